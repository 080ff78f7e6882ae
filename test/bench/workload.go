package main

import (
	"context"
	_ "embed"
	"fmt"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

const (
	// The application serves 1 KiB at smallPath, and 1 MiB at largePath.
	smallPath = "/static/small"
	largePath = "/static/large"
	// userAgent has a browser's length, on which the cost of an access log depends.
	userAgent          = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36"
	requestConnections = 10
	turnTimeout        = 30 * time.Second
)

// browserHeaders has one header on each line. hack/bench/instructions.sh sends them too.
//
//go:embed browser-headers.txt
var browserHeaders string

// workload describes the requests of a turn, and the figure to derive from it.
type workload struct {
	path string
	// requests ends the turn. With a duration instead, h2load sometimes never stops.
	requests int
	// https selects HTTP/2 over TLS instead of plain HTTP/1.1.
	https bool
	// http1 keeps HTTP/1.1 over TLS.
	http1 bool
	// headers are sent in addition to the user agent, one for each line.
	headers string
	// rate is in requests per second. 0 means as many as possible.
	rate int
	// busyCores keeps all cores busy during the turn, so that the proxy's threads are preempted as on a shared node.
	busyCores bool
	figure    func(turnResult) float64
}

var (
	smallResponses = workload{path: smallPath, requests: 20000, figure: turnResult.cpuMicrosPerRequest}
	fixedRate      = workload{path: smallPath, requests: 2000, rate: 1000, figure: turnResult.p99Millis}
	onBusyCores    = workload{path: smallPath, requests: 5000, rate: 2000, busyCores: true, figure: turnResult.cpuMicrosPerRequest}
	largeResponses = workload{path: largePath, requests: 2000, figure: turnResult.responsesPerSecond}
)

func (w workload) overHTTPS() workload {
	w.https = true
	return w
}

func (w workload) fromBrowser() workload {
	w.headers = browserHeaders
	return w.overHTTPS()
}

// throughLoadBalancer adds the header in which a load balancer names its client.
func (w workload) throughLoadBalancer() workload {
	w.headers += "x-forwarded-for: 198.51.100.7\n"
	return w
}

// occupyCores keeps each core busy until ctx ends.
func occupyCores(ctx context.Context) {
	for range runtime.NumCPU() {
		go func() {
			for ctx.Err() == nil {
				continue
			}
		}()
	}
}

// run loads the proxy with h2load for one turn. It fails if any request fails.
func (w workload) run(ctx context.Context, p *localProxy) (turnResult, error) {
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	if w.busyCores {
		occupyCores(ctx)
	}

	logFile := filepath.Join(p.dir, "h2load.log")
	defer os.Remove(logFile) // h2load appends to it
	before, err := p.cpu()
	if err != nil {
		return turnResult{}, err
	}
	output, err := exec.CommandContext(ctx, "h2load", w.arguments(p, logFile)...).CombinedOutput()
	if err != nil {
		return turnResult{}, fmt.Errorf("running h2load: %w: %s", err, output)
	}
	after, err := p.cpu()
	if err != nil {
		return turnResult{}, err
	}
	result, err := readTurn(logFile)
	if err != nil {
		return turnResult{}, fmt.Errorf("reading the log of h2load: %w", err)
	}
	if len(result.latencies) != w.requests {
		return turnResult{}, fmt.Errorf("only %d of %d requests succeeded: %s", len(result.latencies), w.requests, output)
	}
	result.cpu = after - before
	return result, nil
}

func (w workload) arguments(p *localProxy, logFile string) []string {
	args := []string{
		fmt.Sprint("--clients=", requestConnections), fmt.Sprint("--requests=", w.requests),
		"--header=user-agent: " + userAgent, "--log-file=" + logFile,
	}
	for header := range strings.Lines(w.headers) {
		args = append(args, "--header="+strings.TrimSpace(header))
	}
	if w.rate > 0 {
		args = append(args, fmt.Sprint("--rps=", w.rate/requestConnections))
	}
	if w.https {
		protocol := "--npn-list=h2"
		if w.http1 {
			protocol = "--h1"
		}
		return append(args, protocol, "--groups=X25519", "--tls13-ciphers=TLS_AES_128_GCM_SHA256",
			"--connect-to="+p.ip+":8443", "https://"+p.host(httpsApplication)+w.path)
	}
	return append(args, "--h1", "--connect-to="+p.ip+":8080", "http://"+p.host(httpApplication)+w.path)
}

// readTurn reads the responses with the status 200 from h2load's log.
func readTurn(logFile string) (turnResult, error) {
	log, err := os.ReadFile(logFile)
	if err != nil {
		return turnResult{}, err
	}
	var result turnResult
	began := int64(math.MaxInt64)
	ended := int64(0)
	for line := range strings.Lines(string(log)) {
		var start, status, micros int64
		if _, err := fmt.Sscan(line, &start, &status, &micros); err != nil {
			return turnResult{}, err
		}
		began = min(began, start)
		ended = max(ended, start+micros)
		if status == http.StatusOK {
			result.latencies = append(result.latencies, time.Duration(micros)*time.Microsecond)
		}
	}
	result.elapsed = time.Duration(ended-began) * time.Microsecond
	return result, nil
}

// turnResult has the duration of one turn, the proxy's CPU time, and the latency of each response.
type turnResult struct {
	elapsed, cpu time.Duration
	latencies    []time.Duration
}

func (t turnResult) cpuMicrosPerRequest() float64 {
	return float64(t.cpu.Microseconds()) / float64(len(t.latencies))
}

// p99Millis ignores the first tenth of the responses, which waited for new connections.
func (t turnResult) p99Millis() float64 {
	return percentile(t.latencies[len(t.latencies)/10:], 0.99).Seconds() * 1000
}

func (t turnResult) responsesPerSecond() float64 {
	return float64(len(t.latencies)) / t.elapsed.Seconds()
}
