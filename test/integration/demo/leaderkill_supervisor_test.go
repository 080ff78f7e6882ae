//go:build integration

package demo

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// The supervisor is this test binary, re-executed inside the cluster's network so that it can
// reach the agents. It keeps two controllers running. Each controller reaches kube-apiserver
// through its own proxy in the supervisor, which counts the controller's writes and kills it at a
// chosen write.

const (
	// supervisorDirEnv names the environment variable that holds the supervisor's working
	// directory.
	supervisorDirEnv = "HOLDFAST_LEADERKILL_DIR"
	// roundLimit is how long a leader may take to reach its nth write.
	roundLimit = 90 * time.Second
	// electionWrites is the number of writes to the leader-election Lease that are counted: one to
	// acquire it and one to claim an epoch. Later writes are renewals.
	electionWrites = 2
)

// init runs the supervisor if the environment asks for it, before TestMain can parse flags or
// start a demo.
func init() {
	dir := os.Getenv(supervisorDirEnv)
	if dir == "" {
		return
	}
	if err := runSupervisor(dir); err != nil {
		fmt.Println("error", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// supervisorHandle is the test's handle on the supervisor process.
type supervisorHandle struct {
	cmd   *exec.Cmd
	stdin io.WriteCloser
	out   *bufio.Scanner
	dir   string
	// stop stops the controllers gracefully and waits for the supervisor to exit.
	stop func() error
}

// killCount holds the totals that the supervisor reports.
type killCount struct{ kills, writes int }

func (k *leaderKillTest) startSupervisor(ctx context.Context) *supervisorHandle {
	k.t.Helper()
	self, err := os.Executable()
	if err != nil {
		k.t.Fatal(err)
	}
	h := &supervisorHandle{cmd: cluster(ctx, "exec", "--", self), dir: k.dir}
	h.cmd.Env = append(os.Environ(), supervisorDirEnv+"="+k.dir)
	h.cmd.Stderr = os.Stderr
	h.cmd.Cancel = func() error { return h.stdin.Close() }
	h.cmd.WaitDelay = 30 * time.Second
	h.stdin, err = h.cmd.StdinPipe()
	if err != nil {
		k.t.Fatal(err)
	}
	stdout, err := h.cmd.StdoutPipe()
	if err != nil {
		k.t.Fatal(err)
	}
	h.out = bufio.NewScanner(stdout)
	if err := h.cmd.Start(); err != nil {
		k.t.Fatal(err)
	}
	h.stop = sync.OnceValue(func() error {
		_ = h.stdin.Close() // the process may have exited already
		return h.cmd.Wait()
	})
	k.t.Cleanup(func() { _ = h.stop() }) // the test reports this error, unless it failed earlier
	return h
}

// runRounds tells the supervisor to begin, and reads its output until all rounds are done.
func (h *supervisorHandle) runRounds() (killCount, error) {
	var count killCount
	if _, err := io.WriteString(h.stdin, "begin\n"); err != nil {
		return count, fmt.Errorf("starting the rounds: %w", err)
	}
	for h.out.Scan() {
		line := h.out.Text()
		if rest, ok := strings.CutPrefix(line, "error "); ok {
			return count, fmt.Errorf("%s", rest)
		}
		if _, err := fmt.Sscanf(line, "done writes %d", &count.writes); err == nil {
			return count, nil
		}
		fmt.Println("leaderkill", line)
		count.kills++
	}
	return count, fmt.Errorf("the supervisor exited after killing %d leaders: %w", count.kills, cmp.Or(h.out.Err(), io.ErrUnexpectedEOF))
}

// log returns the end of the controllers' log.
func (h *supervisorHandle) log() string {
	raw, err := os.ReadFile(filepath.Join(h.dir, "controllers.log"))
	if err != nil {
		return err.Error()
	}
	return string(raw[max(0, len(raw)-6000):])
}

// supervisor runs the controllers and counts their writes.
type supervisor struct {
	dir       string
	upstream  *url.URL
	transport http.RoundTripper
	log       *os.File
	// kills receives one line for each killed leader.
	kills chan string

	mu sync.Mutex
	// nth is the number of the write at which the next leader is killed, or 0 for none. If
	// afterWrite is set, that write reaches kube-apiserver before the kill.
	nth         int
	afterWrite  bool
	writes      int
	controllers []*controllerProcess
}

// controllerProcess is one run of the controller binary.
type controllerProcess struct {
	*supervisor
	name  string
	cmd   *exec.Cmd
	ended chan struct{}

	// The following fields are guarded by supervisor.mu.
	ownWrites, elections int
	dead                 bool
}

func runSupervisor(dir string) error {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		return err
	}
	s := &supervisor{dir: dir, kills: make(chan string, 1)}
	s.upstream, err = url.Parse(config.Host)
	if err != nil {
		return err
	}
	s.transport, err = rest.TransportFor(config)
	if err != nil {
		return err
	}
	s.log, err = os.Create(filepath.Join(dir, "controllers.log"))
	if err != nil {
		return err
	}
	defer s.log.Close()
	defer s.stop()
	for range 2 {
		if err := s.start(); err != nil {
			return err
		}
	}
	// The test sends a line once the first checkpoint exists, and closes stdin to stop the
	// supervisor.
	stdin := bufio.NewReader(os.Stdin)
	if _, err := stdin.ReadString('\n'); err != nil {
		return err
	}
	over := make(chan struct{})
	go func() {
		defer close(over)
		_, _ = io.Copy(io.Discard, stdin)
	}()
	if err := s.killAll(over); err != nil {
		return err
	}
	fmt.Println("done writes", s.count())
	<-over
	return nil
}

func (s *supervisor) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writes
}

// killAll kills killRounds leaders, one after another. It fails if over is closed first.
func (s *supervisor) killAll(over <-chan struct{}) error {
	for n := 1; n <= killRounds; n++ {
		s.mu.Lock()
		s.nth = n
		s.afterWrite = n%2 == 0
		s.mu.Unlock()
		select {
		case line := <-s.kills:
			fmt.Println(line)
		case <-over:
			return fmt.Errorf("the test ended")
		case <-time.After(roundLimit):
			return fmt.Errorf("no leader reached write %d within %s", n, roundLimit)
		}
		if err := s.start(); err != nil {
			return err
		}
	}
	return nil
}

// start runs a controller behind its own proxy.
func (s *supervisor) start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &controllerProcess{supervisor: s, name: "c" + strconv.Itoa(len(s.controllers)+1), ended: make(chan struct{})}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server := &http.Server{Handler: c.handler(), ReadHeaderTimeout: 5 * time.Second}
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	kubeconfig := filepath.Join(s.dir, c.name+".kubeconfig")
	err = os.WriteFile(kubeconfig, fmt.Appendf(nil, `{"clusters":[{"name":"c","cluster":{"server":"http://%s"}}],`+
		`"contexts":[{"name":"c","context":{"cluster":"c"}}],"current-context":"c"}`, listener.Addr()), 0o600)
	if err != nil {
		return err
	}
	c.cmd = exec.Command(owncluster.Binary("holdfast-controller"),
		"--kubeconfig="+kubeconfig, "--namespace="+leaderKillName, "--template="+leaderKillName, "--identity="+c.name,
		"--agent-cert-dir="+filepath.Join(s.dir, "controller"), "--haproxy="+owncluster.Binary("haproxy"), "--check-dir="+s.dir, "--health-address=127.0.0.1:0")
	c.cmd.Stdout = s.log
	c.cmd.Stderr = s.log
	if err := c.cmd.Start(); err != nil {
		return err
	}
	s.controllers = append(s.controllers, c)
	go func() {
		defer close(c.ended)
		_ = c.cmd.Wait() // an error is expected, because the test kills most controllers
		_ = server.Close()
	}()
	return nil
}

// stop interrupts the remaining controllers and waits for them to exit.
func (s *supervisor) stop() {
	for _, c := range s.controllers {
		_ = c.cmd.Process.Signal(os.Interrupt) // fails for the controllers that were killed
	}
	for _, c := range s.controllers {
		<-c.ended
	}
}
