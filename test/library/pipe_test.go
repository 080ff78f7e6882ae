package library

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/agenttest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// saturatedPod is a pod whose clients send requests as fast as they can. A failed request fails the test.
type saturatedPod struct {
	*agenttest.Agent
	t             *testing.T
	objects       string
	port, reloads int
	served        atomic.Int64
	stopClients   func()
}

func startSaturatedPod(t *testing.T) *saturatedPod {
	t.Helper()
	p := &saturatedPod{Agent: startAgent(t), t: t, objects: startApp(t, respondOK), port: freeport.Reserve(t)}
	p.reload()

	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for range 16 {
		clients.Go(func() { p.sendRequests(ctx) })
	}
	p.stopClients = func() {
		cancel()
		clients.Wait()
	}
	t.Cleanup(p.stopClients)
	return p
}

func (p *saturatedPod) sendRequests(ctx context.Context) {
	client := &http.Client{Transport: &http.Transport{}, Timeout: 30 * time.Second}
	defer client.CloseIdleConnections()
	for ctx.Err() == nil {
		request, _ := http.NewRequest(http.MethodGet, fmt.Sprint("http://127.0.0.1:", p.port), http.NoBody)
		request.Host = "shop.example"
		response, err := client.Do(request)
		if err != nil {
			p.t.Error(err)
			return
		}

		_, err = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
		if err != nil || response.StatusCode != http.StatusOK {
			p.t.Errorf("got %s and the error %v, want 200", response.Status, err)
			return
		}
		p.served.Add(1)
	}
}

func (p *saturatedPod) reload(edits ...string) {
	p.reloads++
	p.Deploy(renderEdited(p.t, func(template *v1alpha1.HAProxyTemplateConfig) {
		rendertest.SetSettings(template, "accessLog.enabled: false")
		runLocally(template, p.RunDir(), p.port, p.reloads, edits...)
	}, p.objects).Output)
}

// awaitRequests waits until n more requests have been served.
func (p *saturatedPod) awaitRequests(n int64) {
	for want := p.served.Load() + n; p.served.Load() < want; time.Sleep(20 * time.Millisecond) {
		if p.t.Failed() {
			p.t.FailNow()
		}
	}
}

// awaitCounted waits until the agent has counted at least n responses, and returns their number.
func (p *saturatedPod) awaitCounted(n int) int {
	p.t.Helper()
	counted := -1
	polling.Pace{Delay: 200 * time.Millisecond}.Eventually(p.t, "waiting for a steady count", 20*time.Second, func() error {
		previous := counted
		counted = p.Metric("holdfast_agent_ingress_requests_total")
		return polling.Expect(counted >= n && counted == previous, "the agent has counted %d responses, want at least %d", counted, n)
	})
	return counted
}

func TestPipe_LosesFewLinesAtSaturationAndAcrossReloads(t *testing.T) {
	effort.SkipIfShort(t)
	p := startSaturatedPod(t)
	for range 5 {
		p.awaitRequests(5000)
		p.reload()
	}
	p.awaitRequests(5000)
	p.stopClients()

	served := int(p.served.Load())
	counted := p.awaitCounted(served - served/500 + 1)
	t.Logf("counted %d of %d responses", counted, served)
	if counted > served {
		t.Error("responses were counted twice")
	}
}

func TestPipe_FullPipeStopsNeitherRequestsNorTheNextAgent(t *testing.T) {
	effort.SkipIfShort(t)
	p := startSaturatedPod(t)
	p.reload("%ST %ts", "%ST %ts"+strings.Repeat("-", 900))
	p.StopAgent()
	p.awaitRequests(3000) // three times what the pipe holds
	p.StartAgent()
	p.awaitRequests(3000)
	p.stopClients()

	p.awaitCounted(2000)
}

func TestPipe_HAProxyStartsAndStopsGracefully(t *testing.T) {
	for name, prepare := range map[string]func(pipe string) error{
		"pipe without a reader": func(string) error { return nil },
		"no pipe":               os.Remove,
	} {
		t.Run(name, func(t *testing.T) {
			pod := newMeteredPod(t)
			pipe := filepath.Join(pod.dir, "traffic.fifo")
			if err := prepare(pipe); err != nil {
				t.Fatal(err)
			}
			arrived := make(chan struct{})
			held, release := context.WithCancel(t.Context())
			defer release()
			p := pod.startWorker(renderObjects(t, startApp(t, func(http.ResponseWriter, *http.Request) {
				close(arrived)
				<-held.Done()
			})))
			client := sendOnly(t, dial(t, p.web), "/", "Connection: close")
			<-arrived

			stopGracefully(t, p)
			release()

			response, err := io.ReadAll(client)
			if want := "HTTP/1.1 200"; err != nil || !strings.HasPrefix(string(response), want) {
				t.Errorf("got %q and the error %v, want %s", response, err, want)
			}
			if info, err := os.Stat(pipe); err == nil && info.Mode().IsRegular() {
				t.Error("the shell has created a file, which would grow without a limit")
			}
		})
	}
}

// stopGracefully sends the container's stop signal, and waits until the worker no longer listens.
func stopGracefully(t *testing.T, p ingressProxy) {
	t.Helper()
	if err := p.process.Signal(syscall.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	for {
		probe, err := net.Dial("unix", p.web)
		if err != nil {
			return
		}
		_ = probe.Close()
		time.Sleep(10 * time.Millisecond)
	}
}
