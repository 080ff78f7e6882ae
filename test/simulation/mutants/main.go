package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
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

type options struct {
	schedules, workers int
	only, root         string
}

func run(ctx context.Context, o options) error {
	pattern, err := regexp.Compile(o.only)
	if err != nil {
		return err
	}
	chosen := slices.DeleteFunc(slices.Clone(mutants), func(m mutant) bool { return !pattern.MatchString(m.name) })
	if len(chosen) == 0 {
		return fmt.Errorf("no mutant's name matches %q", o.only)
	}
	dir, err := os.MkdirTemp("", "holdfast-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	fmt.Printf("mutants: building the tests for %d mutants\n", len(chosen))
	if err := build(ctx, o.root, dir, chosen); err != nil {
		return err
	}
	var killed atomic.Int64
	var group errgroup.Group
	group.SetLimit(o.workers)
	for _, m := range chosen {
		group.Go(func() error {
			began := time.Now()
			caughtBy, err := runMutant(ctx, o, dir, m)
			if err != nil {
				fmt.Printf("%-55s %4.0fs  NOT CAUGHT: %v\n", m.name, time.Since(began).Seconds(), err)
				return errors.New("some mutants were not caught")
			}
			killed.Add(1)
			fmt.Printf("%-55s %4.0fs  %s\n", m.name, time.Since(began).Seconds(), caughtBy)
			return nil
		})
	}
	err = group.Wait()
	fmt.Printf("mutants %d killed %d\n", len(chosen), killed.Load())
	return err
}

var (
	// violationLine matches the message with which TestSchedulesInOneProcess fails.
	violationLine = regexp.MustCompile(`first violation with (seed \d+: [^:]*)`)
	failureLine   = regexp.MustCompile(`--- FAIL: (\S+)`)
)

// runMutant returns the test, or the seed and the invariant, that caught a mutant. dir holds the test binaries.
func runMutant(ctx context.Context, o options, dir string, m mutant) (caughtBy string, err error) {
	d := m.detector
	args := []string{"-test.failfast", "-test.timeout=10m", "-test.run=^" + d.test + "$"}
	evidence := failureLine
	if d.test == "" {
		args = []string{"-test.run=^TestSchedulesInOneProcess$", "-until", strconv.Itoa(o.schedules), "-seed", strconv.FormatUint(d.seed, 10)}
		evidence = violationLine
	}
	command := exec.CommandContext(ctx, filepath.Join(dir, filepath.Base(d.pkg)+".test"), args...)
	command.Dir = filepath.Join(o.root, d.pkg)
	// One thread is faster in virtual time, and makes a seed more repeatable.
	command.Env = append(os.Environ(), mutantVariable+"="+m.name, "GOMAXPROCS=1", "GODEBUG=gcshrinkstackoff=1")
	output, err := command.CombinedOutput()
	if found := evidence.FindAllSubmatch(output, -1); found != nil {
		return string(found[len(found)-1][1]), nil
	}
	return "", errors.Join(err, errors.New(strings.TrimSpace(string(output[max(0, len(output)-600):]))))
}

// build compiles the tests that the chosen mutants need into dir. It includes all mutants, so that the build cache
// serves any later choice.
func build(ctx context.Context, root, dir string, chosen []mutant) error {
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
	command := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-w", "-overlay", file, "-o", dir)
	for _, m := range chosen {
		if pkg := "./" + m.detector.pkg; !slices.Contains(command.Args, pkg) {
			command.Args = append(command.Args, pkg)
		}
	}
	command.Dir = root
	command.Stdout = os.Stdout
	command.Stderr = os.Stderr
	if err := command.Run(); err != nil {
		return fmt.Errorf("building the mutated tests: %w", err)
	}
	return nil
}
