package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"
)

const (
	// minJudgedLife and minJudgedSamples are what a series needs to show a leak.
	minJudgedLife    = 20 * time.Minute
	minJudgedSamples = 20
	// minJudgedRun is the shortest run whose leader is spared for at least minJudgedLife.
	minJudgedRun = 2 * minJudgedLife
)

// gauge is a quantity that the soak samples.
type gauge struct {
	title string
	// slack is the growth, in addition to levelGrowth, that still counts as level.
	slack float64
	// required has the subjects that must get a verdict.
	required []string
}

var (
	mainProcesses = []string{subjectLeader, partRecovery, partServer, partAgent}

	heapGauge       = gauge{"Live heap, MiB", heapSlackMiB, mainProcesses}
	goroutinesGauge = gauge{"Goroutines", 5, mainProcesses}
	filesGauge      = gauge{"Open files", 3, append([]string{partHAProxy}, mainProcesses...)}
	residentGauge   = gauge{"Resident memory, MiB", heapSlackMiB, []string{partHAProxy}}
	objectsGauge    = gauge{"Stored objects", 5, []string{subjectFleet, subjectChangeLog}}
	etcdGauge       = gauge{"etcd in use after compaction, MiB", 1, []string{subjectCluster}}
	// levelGauges must level off.
	levelGauges = []gauge{heapGauge, goroutinesGauge, filesGauge, residentGauge, objectsGauge, etcdGauge}

	// limitGauge must never exceed 100.
	limitGauge = gauge{title: "Peak memory, % of the limit"}
)

// series has samples in chronological order.
type series struct {
	seriesID
	minutes, values []float64
}

func (s *series) lifeMinutes() float64 { return s.minutes[len(s.minutes)-1] - s.minutes[0] }

func (s *series) isTooShort() bool {
	return len(s.values) < minJudgedSamples || s.lifeMinutes() < minJudgedLife.Minutes()
}

// quarter returns the median of the nth quarter of the samples, counting from 1.
func (s *series) quarter(n int) float64 {
	return median(s.values[(n-1)*len(s.values)/4 : n*len(s.values)/4])
}

// isLevel ignores the first quarter, in which caches and histories fill.
func (s *series) isLevel(g gauge) bool { return s.quarter(4) <= s.quarter(2)*(1+levelGrowth)+g.slack }

// soakResults is the content of a journal.
type soakResults struct {
	conditions string
	minutes    float64
	// steps and failures are counts by the name of the step.
	steps, failures map[string]int
	series          map[seriesID]*series
}

func newSoakResults() *soakResults {
	return &soakResults{steps: map[string]int{}, failures: map[string]int{}, series: map[seriesID]*series{}}
}

func loadSoakResults(dir string) (*soakResults, error) {
	encoded, err := readResults(dir, journalFile)
	if err != nil {
		return nil, err
	}
	results := newSoakResults()
	for line := range bytes.Lines(encoded) {
		var entry journalEntry
		if err := json.Unmarshal(line, &entry); err != nil {
			return nil, fmt.Errorf("decoding %s: %w", journalFile, err)
		}
		results.add(entry)
	}
	return results, nil
}

func (r *soakResults) add(entry journalEntry) {
	r.minutes = entry.Seconds / 60
	switch {
	case entry.Conditions != "":
		r.conditions = entry.Conditions
	case entry.Step != "":
		r.steps[entry.Step]++
		if entry.Error != "" {
			r.failures[entry.Step]++
		}
	default:
		s := cmp.Or(r.series[entry.seriesID], &series{seriesID: entry.seriesID})
		s.minutes = append(s.minutes, r.minutes)
		s.values = append(s.values, entry.Value)
		r.series[entry.seriesID] = s
	}
}

// seriesOf returns the series of a gauge, sorted by subject.
func (r *soakResults) seriesOf(g gauge) []*series {
	all := slices.SortedFunc(maps.Values(r.series), func(a, b *series) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Instance, b.Instance))
	})
	return slices.DeleteFunc(all, func(s *series) bool { return s.Gauge != g.title })
}

func (r *soakResults) judgedSeriesOf(g gauge) []*series {
	return slices.DeleteFunc(r.seriesOf(g), (*series).isTooShort)
}

// unjudgedSubjects returns the required subjects that have no series that is long enough.
func (r *soakResults) unjudgedSubjects(g gauge) []string {
	judged := r.judgedSeriesOf(g)
	return slices.DeleteFunc(slices.Clone(g.required), func(subject string) bool {
		return slices.ContainsFunc(judged, func(s *series) bool { return s.Subject == subject })
	})
}

// peaks returns the highest sample of limitGauge for each subject.
func (r *soakResults) peaks() map[string]float64 {
	peaks := map[string]float64{}
	for _, s := range r.seriesOf(limitGauge) {
		peaks[s.Subject] = max(peaks[s.Subject], slices.Max(s.values))
	}
	return peaks
}

// check returns all reasons for which the run failed.
func (r *soakResults) check() error {
	var errs []error
	if r.steps[finalStep] == 0 {
		errs = append(errs, errors.New("the run did not finish"))
	}
	for _, step := range []string{requestStep, applicationStep, endpointStep, epochStep} {
		if r.steps[step] == 0 {
			errs = append(errs, fmt.Errorf("%s: the step never ran", step))
		}
	}
	for _, g := range append([]gauge{limitGauge}, levelGauges...) {
		if len(r.seriesOf(g)) == 0 {
			errs = append(errs, fmt.Errorf("%s: there is no sample", g.title))
		}
	}
	for step, count := range r.failures {
		errs = append(errs, fmt.Errorf("%s: %d of %d failed", step, count, r.steps[step]))
	}
	for subject, peak := range r.peaks() {
		if peak > 100 {
			errs = append(errs, fmt.Errorf("%s used %.0f%% of its memory limit", subject, peak))
		}
	}
	for _, g := range levelGauges {
		for _, s := range r.judgedSeriesOf(g) {
			if !s.isLevel(g) {
				errs = append(errs, fmt.Errorf("%s: %s grows", g.title, cmp.Or(s.Instance, s.Subject)))
			}
		}
		if unjudged := r.unjudgedSubjects(g); len(unjudged) > 0 && r.minutes >= minJudgedRun.Minutes() {
			errs = append(errs, fmt.Errorf("%s: too few samples of %q", g.title, unjudged))
		}
	}
	return errors.Join(errs...)
}

// print writes Markdown tables.
func (r *soakResults) print(w io.Writer) {
	outcome := "passed"
	if r.steps[finalStep] == 0 {
		outcome = "did not finish"
	} else if r.check() != nil {
		outcome = "failed"
	} else if r.minutes < minJudgedRun.Minutes() {
		outcome = "passed, but was too short to rule out a leak"
	}
	fmt.Fprintf(w, "Measured for %.0f minutes with %s. The run %s.\n", r.minutes, r.conditions, outcome)

	fmt.Fprint(w, "\n| Step | Count | Failed |\n|---|--:|--:|\n")
	for _, step := range slices.Sorted(maps.Keys(r.steps)) {
		printRow(w, step, strconv.Itoa(r.steps[step]), strconv.Itoa(r.failures[step]))
	}

	fmt.Fprintf(w, "\n| Container | %s |\n|---|--:|\n", limitGauge.title)
	peaks := r.peaks()
	for _, subject := range slices.Sorted(maps.Keys(peaks)) {
		printRow(w, subject, formatFigure(peaks[subject]))
	}

	fmt.Fprint(w, "\n| Series | Minutes | Second quarter | Third quarter | Last quarter | Verdict |\n|---|--:|--:|--:|--:|---|\n")
	for _, g := range levelGauges {
		for _, s := range r.judgedSeriesOf(g) {
			verdict := "**grows**"
			if s.isLevel(g) {
				verdict = "level"
			}
			printRow(w, g.title+": "+s.Subject, fmt.Sprintf("%.0f", s.lifeMinutes()),
				formatFigure(s.quarter(2)), formatFigure(s.quarter(3)), formatFigure(s.quarter(4)), verdict)
		}
		for _, subject := range r.unjudgedSubjects(g) {
			printRow(w, g.title+": "+subject, "", "", "", "", "too short")
		}
	}
}
