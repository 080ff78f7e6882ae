package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// plainRoutes is the number of applications that have no annotations.
	plainRoutes     = 10
	annotatedRoutes = 3000
	// These two applications get all requests.
	httpsApplication = 0
	httpApplication  = 1
	// longHost is the host of the ordinary route.
	longHost           = "storefront.production.eu-central.shop.example"
	haproxyWithHeaders = "HAProxy with headers"
)

// requestRow is a row of a table, and the proxies that it compares.
type requestRow struct {
	table    *comparison
	quantity quantity
	workload workload
	proxies  []*localProxy
}

// requestRows returns the rows of both tables. Rows share proxies.
func requestRows(results *requestResults) []requestRow {
	products := func(accessLog bool) []*localProxy {
		return []*localProxy{
			{name: holdfast, start: startPod, accessLog: accessLog},
			{name: minimalHAProxy, start: startMinimalHAProxy, accessLog: accessLog},
			{name: haproxyWithHeaders, start: startMinimalHAProxy, accessLog: accessLog, rules: headerRules},
			{name: nginx, start: startNginx, accessLog: accessLog},
			{name: traefik, start: startTraefik, accessLog: accessLog},
		}
	}
	logging := products(true)
	ordinary := products(true)
	for _, p := range ordinary {
		p.ordinary = true
	}
	without := func(lines string) []*localProxy {
		return []*localProxy{logging[0], {name: withoutFeature, start: startPod, accessLog: true, omit: lines}}
	}
	delayed := without("option http-no-delay")
	crowded := []*localProxy{
		{name: holdfast, start: startPod, accessLog: true, annotated: annotatedRoutes},
		{name: withoutFeature, start: startPod, accessLog: true},
	}
	trusting := []*localProxy{{name: holdfast, start: startPod, accessLog: true, trustsClients: true}, crowded[1]}
	product := func(title string) quantity { return quantity{Title: title, Peer: minimalHAProxy} }
	feature := func(title string) quantity { return quantity{Title: title, Peer: withoutFeature} }
	return []requestRow{
		{results.Products, product("CPU per request, HTTP, µs"), smallResponses, logging},
		{results.Products, product("The same without access logs, µs"), smallResponses, products(false)},
		{results.Products, product("CPU per request, HTTPS, µs"), smallResponses.overHTTPS(), logging},
		{results.Products, product("p99 latency at 1,000 requests/s, HTTP, ms"), fixedRate, logging},
		{results.Products, product("p99 latency at 1,000 requests/s, HTTPS, ms"), fixedRate.overHTTPS(), logging},
		{results.Products, product("Large responses, HTTP, MiB/s"), largeResponses, logging},
		{results.Products, product("Large responses, HTTPS, MiB/s"), largeResponses.overHTTPS(), logging},
		{results.Products, product("CPU per request, ordinary route, µs"), smallResponses.fromBrowser(), ordinary},
		{results.Products, product("The same at 2,000 requests/s on busy cores, µs"), onBusyCores.fromBrowser(), ordinary},
		{results.Features, feature("Traffic metrics, CPU per request, µs"), smallResponses, without(trafficMetricsLines)},
		{results.Features, feature("`option http-no-delay`, CPU per request, µs"), smallResponses, delayed},
		{results.Features, feature("`option http-no-delay`, large responses, MiB/s"), largeResponses, delayed},
		{results.Features, feature("3,000 more routes with annotations, CPU per request, µs"), smallResponses, crowded},
		{results.Features, feature("`trustedProxies`, CPU per request, µs"), smallResponses.throughLoadBalancer(), trusting},
	}
}

// measureRequestCost measures CPU time, latency and throughput on keep-alive connections.
func measureRequestCost(ctx context.Context, _ *cluster, s settings, r *report) error {
	versions, err := describeVersions(ctx)
	if err != nil {
		return err
	}
	turns := max(s.turns, 1)
	results := &requestResults{
		Conditions: fmt.Sprintf("%s, %d cores. Each figure is the median of %d turns.", versions, runtime.NumCPU(), turns),
		Products:   newComparison(plainRoutes),
		Features:   newComparison(plainRoutes),
	}
	if err := measureRows(ctx, requestRows(results), turns); err != nil {
		return err
	}
	r.addComparison(results.Products)
	r.addComparison(results.Features)
	return saveResults(s.results, requestsFile, results)
}

// measureRows starts the proxies of the rows, and adds the rows to their tables.
func measureRows(ctx context.Context, rows []requestRow, turns int) error {
	dir, err := os.MkdirTemp("", "bench")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	// 1. Start the application and the proxies.
	application := &localProxy{dir: filepath.Join(dir, "application")}
	defer application.stop()
	if err := startApplication(ctx, application); err != nil {
		return err
	}
	for i, p := range proxiesOf(rows) {
		p.dir = filepath.Join(dir, strconv.Itoa(i))
		p.ip = fmt.Sprint("127.0.80.", i+1)
		defer p.stop()
		if err := p.startAndWait(ctx); err != nil {
			return fmt.Errorf("starting %s: %w", p.name, err)
		}
	}

	// 2. Send the requests.
	for _, row := range rows {
		if err := row.measure(ctx, turns); err != nil {
			return err
		}
	}
	return nil
}

// proxiesOf returns each proxy of the rows once.
func proxiesOf(rows []requestRow) []*localProxy {
	var proxies []*localProxy
	for _, row := range rows {
		for _, p := range row.proxies {
			if !slices.Contains(proxies, p) {
				proxies = append(proxies, p)
			}
		}
	}
	return proxies
}

// measure adds the row to its table. The proxies take turns, so that changes in the machine's speed affect all of them alike.
func (r requestRow) measure(ctx context.Context, turns int) error {
	figures := make([][]float64, len(r.proxies))
	for range turns {
		for i, p := range r.proxies {
			result, err := p.runCounted(ctx, r.workload)
			if err != nil {
				return fmt.Errorf("measuring %q for %s: %w", r.quantity.Title, p.name, err)
			}
			figures[i] = append(figures[i], r.workload.figure(result))
		}
	}
	for i, p := range r.proxies {
		logf("  %s: %s: %.1f", r.quantity.Title, p.name, figures[i])
		figure := median(figures[i])
		if figure <= 0 {
			return fmt.Errorf("%q was not measured for %s: the result is %v", r.quantity.Title, p.name, figure)
		}
		r.table.set(r.quantity, p.name, figure)
	}
	return nil
}

// describeVersions lists the programs that the benchmark needs, with their versions.
func describeVersions(ctx context.Context) (string, error) {
	number := regexp.MustCompile(`\d+\.\d+\.\d+`)
	var versions []string
	for _, program := range []struct{ name, argument string }{{"HAProxy", "-v"}, {nginx, "-v"}, {traefik, "version"}, {"h2load", "--version"}} {
		output, err := exec.CommandContext(ctx, strings.ToLower(program.name), program.argument).CombinedOutput()
		if err != nil {
			return "", fmt.Errorf("running %s (see %s for how to install it): %w", program.name, performancePage, err)
		}
		versions = append(versions, program.name+" "+string(number.Find(output)))
	}
	return strings.Join(versions, ", "), nil
}

// localProxy is a group of processes that serves HTTP on port 8080 and HTTPS on port 8443 of its own loopback address.
type localProxy struct {
	name      string
	start     func(context.Context, *localProxy) error
	accessLog bool
	// annotated is the number of additional routes, which get no requests.
	annotated int
	// trustsClients lists the loopback addresses in trustedProxies.
	trustsClients bool
	// omit is a regular expression for the start of the lines to delete from Holdfast's configuration.
	omit string
	// rules are added to the frontend of the minimal HAProxy.
	rules string
	// ordinary gives httpsApplication a long host. In Holdfast, it also gets two paths and two annotations.
	ordinary bool
	// gatewayAPI and passthrough turn on those settings of Holdfast.
	gatewayAPI, passthrough bool
	// onlyHAProxy leaves the agent out of the CPU time.
	onlyHAProxy bool

	dir, ip string
	// certificate and key belong to httpsApplication. They are also in the files site.crt and site.crt.key.
	certificate, key []byte
	// counter names the metric that counts the requests, if there is one.
	counter   string
	commands  []*exec.Cmd
	transport http.Transport
}

func (p *localProxy) isOrdinary(application int) bool {
	return p.ordinary && application == httpsApplication
}

func (p *localProxy) host(application int) string {
	if p.isOrdinary(application) {
		return longHost
	}
	return applicationHost(application)
}

// startAndWait issues the proxy's certificate, starts the proxy, and waits until it serves.
func (p *localProxy) startAndWait(ctx context.Context) error {
	var err error
	p.certificate, p.key, err = selfSigned(p.host(httpsApplication))
	if err != nil {
		return err
	}
	if err := errors.Join(p.write("site.crt", p.certificate), p.write("site.crt.key", p.key)); err != nil {
		return err
	}
	if err := p.start(ctx, p); err != nil {
		return err
	}
	return owncluster.Poll(ctx, p.name, time.Minute, func(ctx context.Context) error {
		_, err := owncluster.GetOK(ctx, p.transport.RoundTrip, "http://"+net.JoinHostPort(p.ip, "8080")+smallPath, p.host(httpApplication))
		return err
	})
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

// cpu returns the CPU time of the proxy's processes and their descendants.
func (p *localProxy) cpu() (total time.Duration, err error) {
	all, err := findProcesses("")
	parents := map[int]int{}
	for _, found := range all {
		parents[found.PID] = found.PPID
	}

	for _, found := range all {
		if p.onlyHAProxy && found.Comm != "haproxy" {
			continue
		}

		// A worker is the child of HAProxy's master, which is the child of holdfast-logs.
		lineage := []int{found.PID, found.PPID, parents[found.PPID]}
		if slices.ContainsFunc(p.commands, func(c *exec.Cmd) bool { return slices.Contains(lineage, c.Process.Pid) }) {
			total += processes{found}.cpu()
		}
	}
	return total, err
}

// runCounted runs one turn. It fails unless the proxy has counted all requests, and thus paid for its metrics.
func (p *localProxy) runCounted(ctx context.Context, w workload) (turnResult, error) {
	if p.counter == "" {
		return w.run(ctx, p)
	}
	before, err := p.counted(ctx, w)
	if err != nil {
		return turnResult{}, err
	}
	result, err := w.run(ctx, p)
	if err != nil {
		return turnResult{}, err
	}
	return result, owncluster.Poll(ctx, p.counter, 10*time.Second, func(ctx context.Context) error {
		after, err := p.counted(ctx, w)
		if err == nil && after-before < w.requests {
			return fmt.Errorf("it has %d of %d requests", after-before, w.requests)
		}
		return err
	})
}

// counted returns the counter of the workload's application. The agent finds no routes in a
// bootstrap configuration, so it deletes the series of the other application while that is idle.
func (p *localProxy) counted(ctx context.Context, w workload) (int, error) {
	text, err := owncluster.GetOK(ctx, p.transport.RoundTrip, "http://"+net.JoinHostPort(p.ip, "9445")+"/metrics", "")
	if err != nil {
		return 0, err
	}
	name := applicationName(httpApplication)
	if w.https {
		name = applicationName(httpsApplication)
	}
	series := regexp.MustCompile(`(?m)^`+p.counter+`\{.*"`+name+`\b.*$`).FindAllString(text, -1)
	if len(series) == 0 {
		return 0, nil
	}
	sum, err := owncluster.SumMetric(strings.Join(series, "\n"), p.counter)
	return int(sum), err
}
