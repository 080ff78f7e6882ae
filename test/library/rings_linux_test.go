package library

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/server"
	"github.com/holdfast-project/holdfast/internal/proxy/logrelay"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/agenttest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const requestsCounter = "holdfast_agent_ingress_requests_total"

// installRelay lets the test binary stand in for holdfast-logs.
func installRelay(t *testing.T, runDir string) {
	t.Helper()
	self, err := os.Executable()
	if err == nil {
		err = os.Symlink(self, filepath.Join(runDir, logrelay.Program))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// loggingPod is a pod with holdfast-logs and four threads. Its requests are numbered from 1.
type loggingPod struct {
	*agenttest.Agent
	t             *testing.T
	objects       string
	port, reloads int
	sent          atomic.Int64

	// mu guards logged. A test that holds it blocks the container's output.
	mu sync.Mutex
	// logged counts the lines of each request.
	logged map[int]int
}

func startLoggingPod(t *testing.T, handler http.HandlerFunc, edits ...string) *loggingPod {
	t.Helper()
	p := &loggingPod{t: t, objects: startApp(t, handler), port: freeport.Reserve(t), logged: map[int]int{}}
	output, stdout, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer stdout.Close()
	go p.readOutput(output)

	p.Agent = agenttest.StartWithOutput(t, requires.HAProxy(t), stdout, func(c *server.Config) { installRelay(t, c.Dir+"/run") })
	p.reload(edits...)
	return p
}

var numberedLine = regexp.MustCompile(`^time="[\dT:-]{19}Z" [^/]* uri="/(\d+)" [^/]*/1.1" user_agent="Go-http-client/1.1"$`)

func (p *loggingPod) readOutput(output *os.File) {
	defer output.Close()
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if found := numberedLine.FindStringSubmatch(lines.Text()); found != nil {
			number, _ := strconv.Atoi(found[1])
			p.mu.Lock()
			p.logged[number]++
			p.mu.Unlock()
		}
	}
}

// reload starts a new worker. edits are pairs of old and new text in the snippets.
func (p *loggingPod) reload(edits ...string) {
	p.reloads++
	p.Deploy(renderEdited(p.t, func(template *v1alpha1.HAProxyTemplateConfig) {
		rendertest.SetSettings(template, "limits.threads: 4")
		runLocally(template, p.RunDir(), p.port, p.reloads)
		for name, snippet := range template.Spec.TemplateSnippets {
			template.Spec.TemplateSnippets[name] = v1alpha1.Template{Template: strings.NewReplacer(edits...).Replace(snippet.Template)}
		}
	}, p.objects).Output)
}

// send starts clients that each send a number of requests on one connection.
func (p *loggingPod) send(clients, requests int) (wait func()) {
	var running sync.WaitGroup
	for range clients {
		running.Go(func() {
			client := &http.Client{Transport: &http.Transport{}, Timeout: time.Minute}
			defer client.CloseIdleConnections()
			for range requests {
				if err := p.get(client); err != nil {
					p.t.Error(err)
					return
				}
			}
		})
	}
	p.t.Cleanup(running.Wait)
	return running.Wait
}

func (p *loggingPod) get(client *http.Client) error {
	request, _ := http.NewRequest(http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/%d", p.port, p.sent.Add(1)), http.NoBody)
	request.Host = "shop.example"
	response, err := client.Do(request)
	if err != nil {
		return err
	}

	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return err
	}
	return polling.Expect(response.StatusCode == http.StatusOK, "got %s, want 200", response.Status)
}

// awaitLogged waits until each request from first on has exactly one line.
func (p *loggingPod) awaitLogged(first int) {
	p.t.Helper()
	polling.Fast.Eventually(p.t, "the access log", 20*time.Second, func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		requestsByLines := map[int]int{}
		for number := first; number <= int(p.sent.Load()); number++ {
			requestsByLines[p.logged[number]]++
		}
		return polling.Expect(len(requestsByLines) == 1 && requestsByLines[1] > 0, "requests by number of lines: %v", requestsByLines)
	})
}

func (p *loggingPod) awaitCounted(want int) {
	p.t.Helper()
	polling.Fast.Eventually(p.t, "the traffic metrics", 20*time.Second, func() error {
		got := p.Metric(requestsCounter)
		return polling.Expect(got == want, "the agent has counted %d responses, want %d", got, want)
	})
}

func (p *loggingPod) awaitOneWorker() {
	p.t.Helper()
	polling.Fast.Eventually(p.t, "the exit of old workers", 20*time.Second, func() error {
		workers := p.Workers()
		return polling.Expect(len(workers) == 1, "the workers are %v", workers)
	})
}

func TestRings_LoseNoLineUnderLoadAndReloads(t *testing.T) {
	effort.SkipIfShort(t)
	p := startLoggingPod(t, respondOK)

	// The first worker's rings wrap around.
	p.send(16, 1600)()
	for range 4 {
		wait := p.send(16, 200)
		p.reload()
		wait()
	}

	p.awaitLogged(1)
	p.awaitCounted(int(p.sent.Load()))
}

func TestRings_AgentRestartLosesAndRepeatsNothing(t *testing.T) {
	p := startLoggingPod(t, respondOK)
	p.send(4, 25)()
	p.awaitCounted(100)

	p.StopAgent()
	p.send(4, 50)()
	p.awaitLogged(1)

	p.StartAgent()
	p.send(4, 25)()
	p.awaitCounted(300)
	p.awaitLogged(1)
}

func TestRings_HungRelayHoldsUpNeitherRequestsNorOldWorkers(t *testing.T) {
	p := startLoggingPod(t, respondOK)
	p.send(4, 25)()
	p.awaitLogged(1)

	p.Signal(syscall.SIGSTOP)
	defer p.Signal(syscall.SIGCONT)
	for range 2 {
		p.send(4, 25)()
		p.reload()
		p.awaitOneWorker()
	}
	p.send(4, 25)()

	p.Signal(syscall.SIGCONT)
	p.awaitLogged(1)
	p.awaitCounted(400)
}

func TestRings_BlockedOutputHoldsUpNothingElse(t *testing.T) {
	p := startLoggingPod(t, respondOK, "size 8m", "size 64k")
	func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.send(4, 250)() // more than the pipe, a batch and the ring hold
		p.awaitCounted(1000)
		p.reload()
		p.awaitOneWorker()
	}()

	p.send(4, 25)()
	p.awaitLogged(1001)
}

func TestRings_LastRequestsOfAWorkerAndOfThePodAreLogged(t *testing.T) {
	arrived := make(chan struct{})
	release := make(chan struct{})
	p := startLoggingPod(t, func(http.ResponseWriter, *http.Request) {
		arrived <- struct{}{}
		select {
		case <-release:
		case <-t.Context().Done():
		}
	})

	for _, stopWorker := range []func(){
		func() {
			for range 3 {
				p.reload()
			}
		},
		p.Terminate,
	} {
		wait := p.send(1, 1)
		<-arrived
		stopWorker()
		release <- struct{}{}
		wait()
		p.awaitLogged(1)
	}
	p.awaitCounted(2)
}

// A checkpoint of an earlier release and a custom template log to the descriptors.
func TestRings_OutputsWithoutThemStillLog(t *testing.T) {
	withoutRings := []string{"defined(HOLDFAST_RING_PREFIX)", "0"}
	p := startLoggingPod(t, respondOK, withoutRings...)
	for _, edits := range [][]string{nil, withoutRings, nil} {
		p.send(1, 1)()
		p.awaitLogged(1)
		p.reload(edits...)
	}
	p.awaitCounted(3)
}

func TestRings_CountACrashOnAReusedConnectionOnce(t *testing.T) {
	protocol := podProtocols[0]
	pod := newMeteredPod(t)
	installRelay(t, pod.dir)
	pod.startAgent()
	p := pod.startWorker(renderObjects(t, startCrashingPod(t, protocol)), "defined(HOLDFAST_TRAFFIC_FD)", "0")

	client := protocol.dial(t, "unix", p.web)
	for _, succeeds := range []bool{true, false} {
		if err := client.call(); (err == nil) != succeeds {
			t.Fatalf("error = %v, want success: %t", err, succeeds)
		}
	}

	owner := strings.Repeat(protocol.name+",", 3)
	pod.awaitCounts(map[string]int{owner + "2xx": 1, owner + "5xx": 1})
}
