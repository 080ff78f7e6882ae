//go:debug randseednop=0

package simulation

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

var (
	schedules = flag.Int("schedules", 20, "number of schedules to run")
	firstSeed = flag.Uint64("seed", 1, "seed of the first schedule")
	workers   = flag.Int("workers", 2, "number of worker processes that run schedules")
	stride    = flag.Uint64("stride", 1, "difference between consecutive seeds of one worker process")
	replay    = flag.String("replay", "", "trace file for TestReplay")
	traces    = flag.String("traces", "../../_output/sim", "directory for traces of failed schedules")
	verbose   = flag.Bool("history", false, "add controller logs and store changes to the history, and print it")
	until     = flag.Int("until", 0, "maximum number of schedules for TestSchedulesInOneProcess")
	tenants   = flag.Bool("tenants", false, "skip the seeds whose schedules have no watched objects")
	pins      = flag.Bool("pins", false, "skip the seeds whose schedules set no pins")
	gateways  = flag.Bool("gateways", false, "skip the seeds whose schedules have no Gateways")
	failures  = flag.Int("failures", 10, "number of failed schedules after which a worker process stops")
	only      = flag.Bool("only-schedules", false, "run only the tests of random schedules, as make sim does")
)

// TestMain initializes the compressor outside any synctest bubble. The compressor keeps its
// channels for the life of the process, and a channel from one bubble cannot be used in another.
func TestMain(m *testing.M) {
	flag.Parse()
	if *only {
		effort.RunOnly(TestSchedules, TestSeeds_RepeatTheirDecisions)
	}

	text, compressed := checkpoint.EncodeContent(bytes.Repeat([]byte("a"), 1000), 1)
	if _, err := checkpoint.DecodeContent(text, compressed, nil); err != nil {
		panic(err)
	}
	// client-go's rate-limiting error handler sleeps based on the time of the last error in the
	// process. That goes wrong here, because every schedule's clock starts at the same time.
	utilruntime.ErrorHandlers = nil
	// Schedules are short and allocate a lot, so trade memory for fewer GC cycles.
	debug.SetGCPercent(600)
	os.Exit(m.Run())
}

// runOne runs a schedule in its own synctest bubble.
func runOne(t *testing.T, o Options) (result *Result) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { result = Run(t, o) })
	if result == nil {
		t.Fatalf("seed %d ended early", o.Seed)
	}
	return result
}

// seeds returns a function that returns the next seed that the flags select.
func seeds() func() uint64 {
	next := *firstSeed
	return func() uint64 {
		for (*tenants && !HasTenants(next)) || (*pins && !HasPins(next)) || (*gateways && !HasGateways(next)) {
			next += *stride
		}
		next += *stride
		return next - *stride
	}
}

// TestSchedules runs random schedules in worker processes. Concurrent schedules in one process
// would share the global jitter generator and would not be repeatable.
func TestSchedules(t *testing.T) {
	if *replay != "" {
		t.Skip("-replay is set")
	}
	if *tenants && *gateways {
		t.Fatal("no schedule has both tenants and Gateways")
	}
	began := time.Now()
	outcomes := make([]workerResult, *workers)
	var wg sync.WaitGroup
	for n := range *workers {
		wg.Go(func() { outcomes[n] = runWorker(n) })
	}
	wg.Wait()
	violations := 0
	var coverage Coverage
	for _, outcome := range outcomes {
		violations += outcome.Violations
		coverage.Add(outcome.Coverage)
		if outcome.err != nil {
			t.Errorf("%v\n%s", outcome.err, outcome.output)
		}
	}
	fmt.Printf("sim coverage %+v\n", coverage)
	if *schedules >= minSchedulesForCoverage && coverage.Rollbacks == 0 {
		t.Error("no pin rolled the fleet back")
	}
	if coverage.ResumeTests >= minResumeTests && 2*coverage.HeldOnResume <= coverage.ResumeTests {
		t.Errorf("only %d of %d resumes held the typo, want most", coverage.HeldOnResume, coverage.ResumeTests)
	}
	if *schedules >= minSchedulesForCoverage && coverage.Upgrades == 0 {
		t.Error("no release replaced the library")
	}
	if *schedules >= minSchedulesForCoverage && !*tenants && coverage.Revocations == 0 {
		t.Error("no pod obeyed the revocation of a grant")
	}
	if *schedules >= minSchedulesForCoverage && min(coverage.ExitTakeovers, coverage.FalseTakeovers, coverage.LateExits) == 0 {
		t.Error("want takeovers after true and false reports of an exit, and a late report")
	}
	if *schedules >= minSchedulesForCoverage && coverage.Patches == 0 {
		t.Error("no pod loaded an output from a patch")
	}
	if *schedules >= minSchedulesForCoverage && (coverage.RehearsedYes == 0 || coverage.RehearsedNo == 0) {
		t.Errorf("%d schedules tested %d positive and %d negative rehearsal results, want at least one of each",
			*schedules, coverage.RehearsedYes, coverage.RehearsedNo)
	}
	fmt.Printf("sim schedules %d violations %d seconds %.0f\n", *schedules, violations, time.Since(began).Seconds())
}

// minSchedulesForCoverage is the number of schedules from which the coverage is checked.
const minSchedulesForCoverage = 200

// minResumeTests is so high that chance does not decide their coverage, although one in four must deploy its typo.
const minResumeTests = 50

type workerResult struct {
	Violations int
	Coverage   Coverage
	output     string
	err        error
}

// runWorker runs the nth worker's share of the seeds in a child process.
func runWorker(n int) workerResult {
	share := (*schedules - n + *workers - 1) / *workers
	command := exec.Command(os.Args[0], "-test.run=^TestWorker$", "-test.timeout=0",
		"-schedules", strconv.Itoa(share), "-seed", strconv.FormatUint(*firstSeed+uint64(n), 10),
		"-stride", strconv.Itoa(*workers), "-traces", *traces, "-history="+strconv.FormatBool(*verbose),
		"-tenants="+strconv.FormatBool(*tenants), "-pins="+strconv.FormatBool(*pins), "-gateways="+strconv.FormatBool(*gateways),
		"-failures", strconv.Itoa(*failures))
	// A schedule uses one thread at a time. Its goroutines are short-lived, so shrinking their
	// stacks only makes them grow again.
	command.Env = append(os.Environ(), workerVariable+"=1", "GOMAXPROCS=1", "GODEBUG=gcshrinkstackoff=1")
	output := &progressFilter{}
	command.Stdout = output
	command.Stderr = output
	err := command.Run()
	outcome := workerResult{output: output.kept.String(), err: err}
	for line := range strings.Lines(outcome.output) {
		if rest, ok := strings.CutPrefix(line, workerLine); ok {
			if jsonErr := json.Unmarshal([]byte(rest), &outcome); jsonErr != nil && err == nil {
				outcome.err = jsonErr
			}
		}
	}
	return outcome
}

// progressFilter buffers a worker's output, except for progress lines, which it prints
// immediately.
type progressFilter struct {
	kept bytes.Buffer
}

func (f *progressFilter) Write(b []byte) (int, error) {
	for line := range bytes.Lines(b) {
		if rest, ok := bytes.CutPrefix(line, []byte(progressLine)); ok {
			fmt.Printf("sim: %s", rest)
			continue
		}
		f.kept.Write(line)
	}
	return len(b), nil
}

const (
	// progressEvery is the number of schedules between two progress lines of a worker.
	progressEvery = 500
	progressLine  = "worker progress "
	// workerVariable is set in the environment of the processes that TestSchedules starts.
	workerVariable = "HOLDFAST_SIM_WORKER"
	workerLine     = "worker outcome "
)

func TestWorker(t *testing.T) {
	if os.Getenv(workerVariable) == "" {
		t.Skip("runs only as a child process of TestSchedules")
	}
	var outcome workerResult
	nextSeed := seeds()
	for n := range *schedules {
		result := runOne(t, Options{Seed: nextSeed(), Verbose: *verbose})
		outcome.Coverage.Add(result.Coverage)
		if len(result.Trace.Violations) > 0 {
			outcome.Violations++
			report(t, result)
			fmt.Printf("%sseed %d: %s\n", progressLine, result.Trace.Seed, result.Trace.Violations[0])
		}
		if outcome.Violations >= *failures {
			t.Errorf("stopped after %d of %d schedules", n+1, *schedules)
			break
		}
		if (n+1)%progressEvery == 0 {
			fmt.Printf("%s%d of %d schedules, %d violations\n", progressLine, n+1, *schedules, outcome.Violations)
		}
	}
	raw, err := json.Marshal(outcome)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Printf("\n%s%s\n", workerLine, raw)
}

// historyLines is the number of history lines printed for a failed schedule.
const historyLines = 60

// report fails the test with the seed, the trace file and the end of the history of a failed
// schedule.
func report(t *testing.T, result *Result) {
	t.Helper()
	path, err := result.Write(*traces)
	if err != nil {
		path = "not written: " + err.Error()
	}
	end := result.History[max(0, len(result.History)-historyLines):]
	t.Errorf("seed %d: %s\ntrace: %s (the full history is in the .txt file next to it)\nend of the history:\n%s",
		result.Trace.Seed, strings.Join(result.Trace.Violations, "\n"), path, strings.Join(end, "\n"))
}

// replayAttempts limits how often TestReplay runs a trace. The package's documentation says why runs can differ.
const replayAttempts = 10

// TestReplay runs a trace until it finds a violation. A trace that recorded none only has to be followed to its end.
func TestReplay(t *testing.T) {
	if *replay == "" {
		t.Skip("-replay is not set")
	}
	trace, err := ReadTrace(*replay)
	if err != nil {
		t.Fatal(err)
	}

	var result *Result
	for attempt := 1; attempt <= replayAttempts; attempt++ {
		latest := runOne(t, Options{Seed: trace.Seed, Replay: trace, Verbose: true})
		violated := len(latest.Trace.Violations) > 0
		followed := latest.Diverged == nil
		t.Logf("attempt %d: followed the trace: %t, found a violation: %t", attempt, followed, violated)

		if result == nil || violated || followed {
			result = latest
		}
		if violated || (followed && len(trace.Violations) == 0) {
			break
		}
	}

	if result.Diverged != nil {
		t.Errorf("seed %d: %v", trace.Seed, result.Diverged)
	}
	if len(result.Trace.Violations) > 0 {
		t.Errorf("seed %d: %s", trace.Seed, strings.Join(result.Trace.Violations, "\n"))
	}
	if t.Failed() || *verbose {
		fmt.Fprintln(os.Stderr, strings.Join(result.History, "\n"))
	}
}

// A failed schedule is reported by its seed, so most seeds must produce the same decisions twice. Not all of them do,
// because the Go scheduler also influences a run.
func TestSeeds_RepeatTheirDecisions(t *testing.T) {
	effort.Require(t, effort.Nightly)
	const repeats = 50

	same := 0
	for n := range repeats {
		seed := *firstSeed + uint64(n)
		first := runOne(t, Options{Seed: seed})
		second := runOne(t, Options{Seed: seed})
		if fmt.Sprint(first.Trace.Decisions) == fmt.Sprint(second.Trace.Decisions) {
			same++
			continue
		}
		for i, d := range first.Trace.Decisions[:min(len(first.Trace.Decisions), len(second.Trace.Decisions))] {
			if other := second.Trace.Decisions[i]; fmt.Sprint(d) != fmt.Sprint(other) {
				t.Logf("seed %d, decision %d: first %s, then %s", seed, i+1, d, other)
				break
			}
		}
	}
	t.Logf("%d of %d seeds repeated their decisions", same, repeats)
	if same <= repeats/2 {
		t.Error("want more than half")
	}
}

// TestSchedulesInOneProcess fails at the first violation, and writes no trace. The mutants command parses its message.
func TestSchedulesInOneProcess(t *testing.T) {
	if *until == 0 {
		t.Skip("-until is not set")
	}
	nextSeed := seeds()
	for range *until {
		result := runOne(t, Options{Seed: nextSeed()})
		if len(result.Trace.Violations) > 0 {
			t.Fatalf("first violation with seed %d: %s", result.Trace.Seed, result.Trace.Violations[0])
		}
	}
}

func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".yaml"), func(t *testing.T) {
			scenario, err := ReadScenario(file)
			if err != nil {
				t.Fatal(err)
			}
			var result *Result
			synctest.Test(t, func(t *testing.T) { result = Play(t, scenario) })
			if len(result.Trace.Violations) > 0 {
				end := result.History[max(0, len(result.History)-historyLines):]
				t.Errorf("%s\n%s", strings.Join(result.Trace.Violations, "\n"), strings.Join(end, "\n"))
			}
		})
	}
}

// Files are deleted between a checkpoint's verification and its promotion, so the leader cannot
// notice in time. It must restore them afterwards, one by one.
func TestPromotion_LostFilesAreRestored(t *testing.T) {
	var result *Result
	synctest.Test(t, func(t *testing.T) {
		result = Play(t, &Scenario{Pods: 1, Steps: []Step{
			{When: "publish update haproxycfgs/status web-haproxycfg-retained-"},
			// The checkpoint has been verified, and the pointer update is in flight.
			{When: "publish update haproxycfgs/status web-haproxycfg #"},
			{Fault: loseFile},
			{Fault: loseFile},
			{Until: "rest"},
		}})
	})
	if len(result.Trace.Violations) > 0 {
		t.Errorf("%s\n%s", strings.Join(result.Trace.Violations, "\n"), strings.Join(result.History, "\n"))
	}
}
