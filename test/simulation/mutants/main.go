package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

func main() {
	schedules := flag.Int("schedules", 2000, "number of schedules within which a mutant must be detected")
	only := flag.String("run", "", "regular expression for the names of the mutants to run")
	workers := flag.Int("workers", 2, "number of mutants to run concurrently")
	root := flag.String("root", ".", "root of the repository")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, options{schedules: *schedules, only: *only, workers: *workers, root: *root}); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

// simulationPackage runs the random schedules and the directed tests.
const simulationPackage = "test/simulation"

// detector returns the package and the test that must fail for a mutant. test is empty if random
// schedules must find a violation.
func detector(name string) (pkg, test string) {
	for pkg, tests := range unitTests {
		if test := tests[name]; test != "" {
			return pkg, test
		}
	}
	return simulationPackage, directedTests[name]
}

type options struct {
	schedules, workers int
	only, root         string
}

func run(ctx context.Context, o options) error {
	pattern, err := regexp.Compile(o.only)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "holdfast-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	fmt.Printf("mutants: building the simulation with %d mutants\n", len(mutants))
	var chosen []mutant
	built := map[string]bool{}
	for _, m := range mutants {
		if !pattern.MatchString(m.name) {
			continue
		}
		chosen = append(chosen, m)
		if pkg, _ := detector(m.name); !built[pkg] {
			built[pkg] = true
			if err := build(ctx, o.root, dir, pkg); err != nil {
				return err
			}
		}
	}
	results := make([]result, len(chosen))
	limit := make(chan struct{}, o.workers)
	var wg sync.WaitGroup
	for i, m := range chosen {
		wg.Go(func() {
			limit <- struct{}{}
			defer func() { <-limit }()
			pkg, directed := detector(m.name)
			results[i] = runMutant(ctx, trial{binary: binaryOf(dir, pkg), dir: filepath.Join(o.root, pkg), name: m.name, directed: directed, schedules: o.schedules})
			fmt.Printf("  %-50s %s\n", m.name, results[i])
		})
	}
	wg.Wait()
	return printSummary(chosen, results, o.schedules)
}

// printSummary prints the result of each mutant, and returns an error if any was not detected.
func printSummary(chosen []mutant, results []result, schedules int) error {
	killed := 0
	fmt.Printf("\n%-50s %10s  %s\n", "MUTANT", "SCHEDULES", "CAUGHT BY")
	for i, m := range chosen {
		r := results[i]
		switch {
		case r.err != nil:
			fmt.Printf("%-50s %10s  %v\n", m.name, "-", r.err)
		case r.caught == 0:
			fmt.Printf("%-50s %10s  survived %d schedules\n", m.name, "-", schedules)
		default:
			killed++
			fmt.Printf("%-50s %10d  %s\n", m.name, r.caught, r.invariant)
		}
	}
	fmt.Printf("mutants %d killed %d\n", len(chosen), killed)
	if killed < len(chosen) {
		return fmt.Errorf("%d mutants were not caught", len(chosen)-killed)
	}
	return nil
}

// result is the result of running one mutant.
type result struct {
	// caught is the number of schedules until the first violation, or 0 if there was none.
	caught int
	// invariant names the violated invariant. detail is the violation's message.
	invariant, detail string
	took              time.Duration
	err               error
}

func (r result) String() string {
	switch {
	case r.err != nil:
		return r.err.Error()
	case r.caught == 0:
		return fmt.Sprintf("survived (%.0fs)", r.took.Seconds())
	}
	return fmt.Sprintf("caught after %d (%.0fs) by %s: %s", r.caught, r.took.Seconds(), r.invariant, r.detail)
}

type trial struct {
	binary, dir, name string
	// directed is the test to run instead of random schedules, if any.
	directed  string
	schedules int
}

// violationLine matches the line that TestUntilViolation prints for the first violation.
var violationLine = regexp.MustCompile(`(?m)^first violation after (\d+) schedules: (.*)$`)

func runMutant(ctx context.Context, t trial) result {
	began := time.Now()
	command := exec.CommandContext(ctx, t.binary, "-test.run=^TestUntilViolation$", "-test.timeout=0", "-until", strconv.Itoa(t.schedules))
	directed := t.directed
	if directed != "" {
		command.Args = []string{t.binary, "-test.failfast", "-test.run=^" + directed + "$"}
	} else if strings.HasPrefix(t.name, tenantsPrefix) {
		command.Args = append(command.Args, "-tenants")
	}
	command.Dir = t.dir
	command.Env = append(os.Environ(), mutantVariable+"="+t.name)
	output, err := command.CombinedOutput()
	r := result{took: time.Since(began)}
	if directed != "" && strings.Contains(string(output), "--- FAIL: "+directed) {
		r.caught = 1
		r.invariant = directed
		r.detail = "the test failed"
		return r
	}
	if found := violationLine.FindSubmatch(output); found != nil {
		r.caught, _ = strconv.Atoi(string(found[1]))
		r.invariant, r.detail, _ = strings.Cut(string(found[2]), ": ")
		return r
	}
	if err != nil {
		r.err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(output[max(0, len(output)-600):])))
	}
	return r
}

func binaryOf(dir, pkg string) string { return filepath.Join(dir, filepath.Base(pkg)+".test") }

// build compiles the tests of a package with all mutants.
func build(ctx context.Context, root, dir, pkg string) error {
	overlay, err := writeOverlay(root, dir)
	if err != nil {
		return err
	}
	raw, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		return err
	}
	file := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(file, raw, 0o600); err != nil {
		return err
	}
	command := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-w", "-overlay", file, "-o", binaryOf(dir, pkg), "./"+pkg)
	command.Dir = root
	command.Stdout = os.Stdout
	command.Stderr = os.Stderr
	if err := command.Run(); err != nil {
		return fmt.Errorf("building the mutated tests of %s: %w", pkg, err)
	}
	return nil
}
