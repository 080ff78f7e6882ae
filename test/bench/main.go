package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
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
	only         string
	checkpoints  int
	certificates int
	rounds       int
	turns        int
	profiles     string
	etcdctl      string
	soak         time.Duration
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
	flag.StringVar(&s.only, "only", "", "comma-separated benchmarks to run: "+strings.Join(names(), ", ")+" (default: all except ingresses, requests, passthrough, peers, ordinary, commands, platform, soak, scale and docs)")
	flag.IntVar(&s.checkpoints, "checkpoints", 1000, "number of checkpoints to store")
	flag.IntVar(&s.certificates, "certificates", 3000, "number of certificates of the fleet in the restart benchmark")
	flag.IntVar(&s.rounds, "rounds", 200, "number of rounds in the tamper benchmark")
	flag.IntVar(&s.turns, "turns", 5, "number of turns whose median the requests and passthrough benchmarks report")
	flag.StringVar(&s.profiles, "profiles", "", "directory to write pprof profiles to")
	flag.DurationVar(&s.soak, "soak", 10*time.Minute, "duration of the soak and soak-views benchmarks")
	flag.StringVar(&s.etcdctl, "etcdctl", "bin/etcdctl", "path of etcdctl, for the soak")
	flag.DurationVar(&s.window, "window", time.Minute, "duration of each measurement of CPU usage, recoverability and etcd writes under churn")
	flag.DurationVar(&s.idle, "idle", time.Minute, "duration of the measurements of idling, and of isolated changes in the peers benchmark; use a multiple of driftPreventionInterval")
	s.applications = []int{3000}
	flag.Func("applications", "comma-separated numbers of applications in the peers, commands and ingresses benchmarks (default 3000)", sizesFlag(&s.applications, minApplications))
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

// benchmark is a named measurement.
type benchmark struct {
	name string
	// measure runs the benchmark. If local is true, it needs no cluster and c can be nil.
	measure func(ctx context.Context, c *cluster, s settings, r *report) error
	local   bool
	// demo is true if the benchmark needs a full installation, such as the demo, or other
	// programs. It then runs only if it is selected by name.
	demo bool
}

// benchmarks returns all benchmarks in execution order. Those that need a fresh API server come
// first, and later ones reuse the stored objects.
func benchmarks() []benchmark {
	return []benchmark{
		{name: "verification", measure: measureVerification, local: true},
		{name: "memory", measure: measureMemory},
		{name: "lists", measure: measureLists},
		{name: "restart", measure: measureRestart},
		{name: "tamper", measure: measureTamper},
		{name: "watchers", measure: measureWatchers},
		{name: "soak-views", measure: measureViewSoak},
		{name: "ingresses", measure: measureIngresses, demo: true},
		{name: "requests", measure: measureRequestCost, local: true, demo: true},
		{name: "passthrough", measure: measurePassthroughCost, local: true, demo: true},
		{name: "peers", measure: measurePeers, demo: true},
		{name: "ordinary", measure: measureOrdinary, demo: true},
		{name: "commands", measure: measureCommands, demo: true},
		{name: "platform", measure: measurePlatform, demo: true},
		{name: "soak", measure: measureSoak, demo: true},
		{name: "scale", measure: measureScale, demo: true},
		{name: "docs", measure: generateDocs, local: true, demo: true},
	}
}

func names() []string {
	var all []string
	for _, b := range benchmarks() {
		all = append(all, b.name)
	}
	return all
}

// run executes the selected benchmarks. It continues after a failure and returns all errors.
func run(ctx context.Context, s settings, r *report) error {
	var wanted []string
	if s.only != "" {
		wanted = strings.Split(s.only, ",")
	}
	for _, name := range wanted {
		if !slices.Contains(names(), name) {
			return fmt.Errorf("unknown benchmark %q: must be one of %s", name, strings.Join(names(), ", "))
		}
	}
	if s.profiles != "" {
		if err := os.MkdirAll(s.profiles, 0o750); err != nil {
			return err
		}
	}
	var c *cluster
	var errs []error
	for _, b := range benchmarks() {
		if byDefault := wanted == nil && !b.demo; !byDefault && !slices.Contains(wanted, b.name) {
			continue
		}
		if !b.local && c == nil {
			var err error
			if c, err = connect(ctx, s, b.demo); err != nil {
				return errors.Join(append(errs, err)...)
			}
		}
		logf("running %s", b.name)
		if err := b.measure(ctx, c, s, r); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", b.name, err))
		}
		if ctx.Err() != nil {
			return errors.Join(append(errs, context.Cause(ctx))...)
		}
	}
	return errors.Join(errs...)
}
