package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// settings holds the command-line flags. The targets assume the default values.
type settings struct {
	only     string
	turns    int
	profiles string
	etcdctl  string
	soak     time.Duration
	// applications has the sizes of the peers benchmark, in ascending order.
	applications         []int
	baseline             int
	changes, routes      int
	kind                 string
	withTraefik          bool
	window, idle         time.Duration
	fleets               int
	proxies              []int
	manifests            string
	results, environment string
	ordinary             ordinarySettings
	platform             platformSettings
	commands             commandSettings
}

func main() {
	var s settings
	flag.StringVar(&s.only, "only", "", "the benchmark to run: "+strings.Join(slices.Sorted(maps.Keys(benchmarks)), ", "))
	flag.IntVar(&s.turns, "turns", 5, "number of turns whose median the requests and passthrough benchmarks report")
	flag.StringVar(&s.profiles, "profiles", "", "directory to which the peers benchmark writes pprof profiles of the API server")
	flag.DurationVar(&s.soak, "soak", 10*time.Minute, "duration of the soak")
	flag.StringVar(&s.etcdctl, "etcdctl", "bin/etcdctl", "path of etcdctl, for the soak")
	flag.DurationVar(&s.window, "window", time.Minute, "duration of each measurement of CPU usage, recoverability and etcd writes under churn")
	flag.DurationVar(&s.idle, "idle", time.Minute, "duration of the measurements of idling, and of isolated changes in the peers benchmark; use a multiple of driftPreventionInterval")
	s.applications = []int{3000}
	flag.Func("applications", "comma-separated numbers of applications in the peers and commands benchmarks (default 3000)", sizesFlag(&s.applications, minApplications))
	flag.IntVar(&s.baseline, "baseline", 300, "number of applications of each fleet in the scale benchmark")
	flag.IntVar(&s.routes, "routes", 3000, "number of routes that the peers benchmark adds one by one")
	flag.IntVar(&s.changes, "changes", 3, "number of changes of each kind whose median the peers and ordinary benchmarks report")
	flag.BoolVar(&s.withTraefik, "traefik", true, "also measure Traefik in the peers benchmark")
	flag.StringVar(&s.kind, "kind", "", "Ingress or HTTPRoute: the peers benchmark instead takes the measurements that compare these kinds, at the smallest size")
	flag.IntVar(&s.fleets, "fleets", 10, "number of fleets in the scale benchmark")
	s.proxies = []int{1, 10, 50}
	flag.Func("proxies", "comma-separated numbers of proxies in the scale benchmark (default 1,10,50)", sizesFlag(&s.proxies, 1))
	flag.StringVar(&s.manifests, "manifests", "", "file with the installed manifests, from which the scale benchmark copies the fleet")
	flag.StringVar(&s.results, "results", "_output/bench", "directory for the JSON results of the requests, peers, scale and soak benchmarks")
	flag.StringVar(&s.environment, "environment", "", "description of the versions and the machine, to store with the results")
	s.ordinary.addFlags()
	s.platform.addFlags()
	s.commands.addFlags()
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	results := &report{}
	err := run(ctx, s, results)
	stop()
	results.print(os.Stdout)
	if err != nil {
		fmt.Fprintf(os.Stderr, "bench: %v\n", err)
		os.Exit(1)
	}
}

// sizesFlag returns a function that parses a comma-separated list into ascending sizes.
func sizesFlag(sizes *[]int, least int) func(string) error {
	return func(list string) error {
		*sizes = nil
		for item := range strings.SplitSeq(list, ",") {
			size, err := strconv.Atoi(item)
			if err != nil || size < least {
				return fmt.Errorf("%q is not a number of at least %d", item, least)
			}
			*sizes = append(*sizes, size)
		}
		slices.Sort(*sizes)
		return nil
	}
}

// benchmark is a measurement.
type benchmark struct {
	// measure runs the benchmark. If local is true, it needs no cluster and c is nil.
	measure func(ctx context.Context, c *cluster, s settings, r *report) error
	local   bool
}

var benchmarks = map[string]benchmark{
	"requests":    {measure: measureRequestCost, local: true},
	"passthrough": {measure: measurePassthroughCost, local: true},
	"peers":       {measure: measurePeers},
	"ordinary":    {measure: measureOrdinary},
	"commands":    {measure: measureCommands},
	"platform":    {measure: measurePlatform},
	"soak":        {measure: measureSoak},
	"scale":       {measure: measureScale},
	"docs":        {measure: generateDocs, local: true},
}

// run executes the selected benchmark. It returns an error if that fails, is interrupted or misses a target.
func run(ctx context.Context, s settings, r *report) error {
	b, found := benchmarks[s.only]
	if !found {
		return fmt.Errorf("-only is %q, but must be one of %q", s.only, slices.Sorted(maps.Keys(benchmarks)))
	}
	if s.profiles != "" {
		if err := os.MkdirAll(s.profiles, 0o750); err != nil {
			return err
		}
	}

	var c *cluster
	if !b.local {
		var err error
		if c, err = connect(s); err != nil {
			return err
		}
	}

	logf("running %s", s.only)
	err := b.measure(ctx, c, s, r)
	return errors.Join(err, context.Cause(ctx), r.check())
}
