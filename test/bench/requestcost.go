package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// plainRoutes is the number of applications that have neither TLS nor annotations.
	plainRoutes        = 10
	annotatedRoutes    = 3000
	requestConnections = 8
	// turnDuration is how long one proxy is loaded before it is the next one's turn.
	turnDuration = 500 * time.Millisecond
)

// measureRequestCost measures the CPU time per plain HTTP request on keep-alive connections. The
// proxies take turns, so that changes in the machine's speed affect all of them alike.
func measureRequestCost(ctx context.Context, _ *cluster, s settings, r *report) error {
	backend, err := serveBackend("127.0.0.1")
	if err != nil {
		return err
	}
	defer backend.Close()
	dir, err := os.MkdirTemp("", "bench")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	proxies := []*localProxy{
		{start: startPod, cells: []cell{{requestCPU, holdfast}, {crowdedRequestCPU, withoutAnnotated}}},
		{start: startPod, annotated: annotatedRoutes, cells: []cell{{crowdedRequestCPU, holdfast}}},
		{start: startMinimalHAProxy, cells: []cell{{requestCPU, minimalHAProxy}}},
		{start: startTraefik, cells: []cell{{requestCPU, traefik}}},
		{start: startPod, accessLog: true, cells: []cell{{loggedRequestCPU, holdfast}}},
		{start: startMinimalHAProxy, accessLog: true, cells: []cell{{loggedRequestCPU, minimalHAProxy}}},
		{start: startTraefik, accessLog: true, cells: []cell{{loggedRequestCPU, traefik}}},
	}
	for i, p := range proxies {
		p.dir = filepath.Join(dir, strconv.Itoa(i))
		p.ip = fmt.Sprint("127.0.80.", i+1)
		p.transport.MaxIdleConnsPerHost = requestConnections
		defer p.stop()
		if err := p.start(ctx, p); err != nil {
			return err
		}
		if err := owncluster.Poll(ctx, p.cells[0].product, time.Minute, p.requestAllRoutes); err != nil {
			return err
		}
	}
	for range max(s.window/4/turnDuration, 1) {
		for _, p := range proxies {
			if err := p.load(ctx); err != nil {
				return fmt.Errorf("%s: %w", p.cells[0].product, err)
			}
		}
	}
	results := newComparison(plainRoutes)
	for _, p := range proxies {
		if err := owncluster.Poll(ctx, "the metrics of "+p.cells[0].product, 10*time.Second, p.verifyMetrics); err != nil {
			return err
		}
		for _, c := range p.cells {
			results.set(c.quantity, c.product, float64(p.used.Microseconds())/float64(p.requests.Load()))
		}
	}
	r.addComparison(results)
	return nil
}

// localProxy is a group of processes that serves HTTP on port 8080 of its own loopback address.
type localProxy struct {
	start     func(context.Context, *localProxy) error
	accessLog bool
	// annotated is the number of additional routes, which get no requests.
	annotated int
	cells     []cell

	dir, ip string
	// counter names the metric that counts the requests, if there is one.
	counter   string
	commands  []*exec.Cmd
	transport http.Transport
	requests  atomic.Int64
	used      time.Duration
}

// run starts a process. Its standard output, and thus its access log, goes to the null device.
func (p *localProxy) run(ctx context.Context, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	p.commands = append(p.commands, cmd)
	return nil
}

func (p *localProxy) stop() {
	p.transport.CloseIdleConnections()
	for _, cmd := range slices.Backward(p.commands) {
		_ = cmd.Cancel() // the process may have exited
		_ = cmd.Wait()   // reports the signal
	}
}

// write creates a file in the proxy's directory.
func (p *localProxy) write(name string, content []byte) error {
	file := filepath.Join(p.dir, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return os.WriteFile(file, content, 0o600)
}

func (p *localProxy) requestAllRoutes(ctx context.Context) error {
	for n := range plainRoutes {
		if _, err := get(ctx, &p.transport, "http://"+net.JoinHostPort(p.ip, "8080"), applicationHost(n)); err != nil {
			return err
		}
	}
	return nil
}

// load sends requests for one turn.
func (p *localProxy) load(ctx context.Context) error {
	before, err := p.cpu()
	if err != nil {
		return err
	}
	var clients errgroup.Group
	began := time.Now()
	for range requestConnections {
		clients.Go(func() error {
			for time.Since(began) < turnDuration {
				if err := p.requestAllRoutes(ctx); err != nil {
					return err
				}
				p.requests.Add(plainRoutes)
			}
			return nil
		})
	}
	if err := clients.Wait(); err != nil {
		return err
	}
	after, err := p.cpu()
	p.used += after - before
	return err
}

// cpu returns the CPU time of the proxy's processes and their children.
func (p *localProxy) cpu() (total time.Duration, err error) {
	all, err := findProcesses("")
	for _, found := range all {
		if slices.ContainsFunc(p.commands, func(c *exec.Cmd) bool { return c.Process.Pid == found.PID || c.Process.Pid == found.PPID }) {
			total += processes{found}.cpu()
		}
	}
	return total, err
}

// verifyMetrics fails unless the proxy has counted all requests, and thus paid for its metrics.
func (p *localProxy) verifyMetrics(ctx context.Context) error {
	if p.counter == "" {
		return nil
	}
	text, err := get(ctx, &p.transport, "http://"+net.JoinHostPort(p.ip, "9445")+"/metrics", "")
	if err != nil {
		return err
	}
	counted := 0.0
	for _, found := range regexp.MustCompile(`(?m)^`+p.counter+`\{.* (\S+)$`).FindAllStringSubmatch(text, -1) {
		value, err := strconv.ParseFloat(found[1], 64)
		if err != nil {
			return err
		}
		counted += value
	}
	if sent := p.requests.Load(); int64(counted) < sent {
		return fmt.Errorf("%s has %.0f of %d requests", p.counter, counted, sent)
	}
	return nil
}

// cell identifies one value of a comparison.
type cell struct {
	quantity quantity
	product  string
}
