package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The passes of the commands benchmark. Each runs the rows that name it, and the first runs all that need no busy day.
const (
	passPlain      = "plain"
	passViewer     = "viewer"
	passDelay      = "delay"
	passFullLog    = "full-log"
	passHTTPRoutes = "httproutes"
)

// targetSize is the number of applications for which the targets hold.
const targetSize = 3000

// commandSettings holds the flags of the commands benchmark.
type commandSettings struct {
	rows    *regexp.Regexp
	kubectl string
}

func (s *commandSettings) addFlags() {
	s.rows = regexp.MustCompile("")
	flag.Func("commands", `regular expression for the rows of the commands benchmark, such as "^plain: history" (default all)`, func(text string) (err error) {
		s.rows, err = regexp.Compile(text)
		return err
	})
	flag.StringVar(&s.kubectl, "kubectl", "bin/kubectl", "path of kubectl, for the commands benchmark")
}

// rowsOf returns the selected rows of a pass.
func (s *commandSettings) rowsOf(pass string) []commandRow {
	return slices.DeleteFunc(commandRows(), func(row commandRow) bool {
		isInPass := pass == passPlain && !row.needsBusyDay || slices.Contains(row.passes, pass)
		return !isInPass || !s.rows.MatchString(pass+": "+row.line)
	})
}

// commandRow is a command line. The words in capitals are placeholders.
type commandRow struct {
	// line starts with "get" for kubectl, and otherwise with a command of the plugin.
	line   string
	passes []string
	// exitCodes are those that are accepted besides 0.
	exitCodes []int
	// isPublished repeats a row that has no target, because the manual shows its median.
	isPublished bool
	// isPaged ends the command after its first screen, and isPinned runs it while the fleet is paused.
	isPaged, isPinned bool
	// needsBusyDay calls recordBusyDay first. That changes the log, so such rows come last.
	needsBusyDay bool

	// The targets of the plain pass. Zero means none.
	maxYardsticks float64
	maxRequests   int
	// maxWithFullLog is the target for the CPU time in that pass.
	maxWithFullLog time.Duration
	// maxYardsticksWithFullLog is the target for the elapsed time in that pass.
	maxYardsticksWithFullLog float64
}

var yardstick = commandRow{line: "get ingress -A -o yaml"}

func commandRows() []commandRow {
	viewer := []string{passViewer, passDelay, passHTTPRoutes}
	remote := []string{passDelay, passHTTPRoutes}
	log := []string{passFullLog}
	differs := []int{1}
	return []commandRow{
		{line: "get retainedcheckpoints", passes: viewer},
		{line: "get deploymentintents"},
		{line: "get servedroutes -A", passes: viewer},
		{line: "get changerecords", passes: log},
		{line: "get haproxytemplateconfigs"},
		{line: "get haproxycfgs"},
		{line: "get haproxymapfiles,haproxygeneralfiles,haproxycrtlistfiles"},
		{line: "version"},
		{line: "check"},
		{line: "public-key"},
		{line: "expand"},
		{line: "status", passes: slices.Concat(viewer, log)},
		{line: "report -o -", passes: slices.Concat(remote, log)},
		{line: "routes", passes: viewer},
		{line: "routes HOST", passes: viewer, maxRequests: 5},
		{line: "history", passes: []string{passViewer, passFullLog}},
		{line: "history --site HOST", passes: slices.Concat(viewer, log), maxRequests: 5},
		{line: "history --since 1h", passes: log, maxWithFullLog: 500 * time.Millisecond},
		{line: "history AS-TEAM", passes: log, maxYardsticksWithFullLog: 0.1},
		{line: "history -p", passes: remote, isPaged: true, maxYardsticks: 1},
		{line: "history --verify", passes: log},
		{line: "config", passes: remote, isPublished: true},
		{line: "config --at now"},
		{line: "export OLDER -o NEW-FILE"},
		{line: "diff OLDER", passes: slices.Concat(remote, log), exitCodes: differs},
		{line: "diff -f MANIFEST", passes: remote, exitCodes: differs, maxYardsticks: 1.5},
		{line: "preview --class " + firstClass, passes: []string{passDelay}, exitCodes: []int{1, 2}, maxYardsticks: 2},
		{line: "verify", passes: remote},
		{line: "pause --dry-run"},
		{line: "rollback", passes: remote, maxYardsticks: 1},
		{line: "rollback OLDER --dry-run", passes: slices.Concat(remote, log)},
		{line: "resume --dry-run", passes: []string{passHTTPRoutes}, isPinned: true, maxYardsticks: 1.5},
		{line: "routes --at DAY-END", passes: log, needsBusyDay: true, maxYardsticksWithFullLog: 0.5},
		{line: "routes --at DAY-START --until DAY-END", passes: log, needsBusyDay: true, maxYardsticksWithFullLog: 2},
	}
}

func (row commandRow) hasTargetIn(pass string) bool {
	if pass == passFullLog {
		return row.maxWithFullLog > 0 || row.maxYardsticksWithFullLog > 0
	}
	return pass == passPlain && (row.maxYardsticks > 0 || row.maxRequests > 0)
}

// commandsRun is the state of the commands benchmark.
type commandsRun struct {
	*ordinaryRun
	// dir holds the files that the commands read and write.
	dir string
	// host is served, and olderCheckpoint is not the newest one.
	host, olderCheckpoint string
	// extraFlags are passed to every command of the current pass.
	extraFlags []string
	yardstick  time.Duration
	// dayStart and dayEnd are the times of the first and the last record of recordBusyDay, or empty.
	dayStart, dayEnd string
}

// measureCommands times commands against one growing fleet of ordinary applications. Only the plain pass runs at every
// size, because the log stays full and the HTTPRoutes replace the Ingresses.
func measureCommands(ctx context.Context, c *cluster, s settings, results *report) error {
	hasRows := func(pass string) bool { return len(s.commands.rowsOf(pass)) > 0 }
	if !slices.ContainsFunc([]string{passPlain, passViewer, passDelay, passFullLog, passHTTPRoutes}, hasRows) {
		return fmt.Errorf("-commands %q matches no row", s.commands.rows)
	}

	backend, err := serveBackend("")
	if err != nil {
		return err
	}
	defer backend.Close()

	r := &commandsRun{ordinaryRun: &ordinaryRun{cluster: c, fleet: firstFleet, report: results, apps: ordinaryApps{core: c.core, class: firstClass}}}
	if r.dir, err = os.MkdirTemp("", "commands"); err != nil {
		return err
	}
	defer os.RemoveAll(r.dir)

	if err := r.scaleProxies(ctx, 1); err != nil {
		return err
	}

	var failures error
	for _, size := range s.applications {
		if err := r.prepareIngresses(ctx, size); err != nil {
			r.logConditions(ctx)
			return errors.Join(failures, err)
		}

		failures = errors.Join(failures, r.runPass(ctx, passPlain, nil))
	}
	return errors.Join(failures,
		r.runPass(ctx, passViewer, r.actAsViewer), r.runPass(ctx, passDelay, r.addDelay),
		r.runPass(ctx, passFullLog, r.fillLog), r.runPass(ctx, passHTTPRoutes, r.moveToHTTPRoutes))
}

// runPass measures the selected rows of a pass, and continues after one fails. prepare may be nil. Its context ends with the pass.
func (r *commandsRun) runPass(ctx context.Context, pass string, prepare func(context.Context) error) (failures error) {
	rows := r.commands.rowsOf(pass)
	if len(rows) == 0 || ctx.Err() != nil {
		return nil
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.extraFlags = nil
	if prepare != nil {
		if err := prepare(ctx); err != nil {
			r.logConditions(ctx)
			return fmt.Errorf("preparing the pass %s: %w", pass, err)
		}
	}

	logf("  %s, with %d applications", pass, r.size)
	logf("    %-38.38s %s", "", costHeading)
	if pass == passPlain || pass == passFullLog && r.yardstick == 0 {
		cost, err := r.medianCost(ctx, r.commands.kubectl, yardstick, r.ordinary.repeats)
		if err != nil {
			return err
		}

		logf("    %-38.38s %s", yardstick.line, cost)
		r.yardstick = cost.elapsed
	}

	for _, row := range rows {
		if err := r.measureRow(ctx, pass, row); err != nil {
			logf("    FAILED: %v", err)
			failures = errors.Join(failures, fmt.Errorf("%s: %w", pass, err))
		}
	}
	return failures
}

func (r *commandsRun) measureRow(ctx context.Context, pass string, row commandRow) (err error) {
	if row.needsBusyDay && r.dayEnd == "" {
		if err := r.recordBusyDay(ctx); err != nil {
			return fmt.Errorf("recording a busy day: %w", err)
		}
	}
	if row.isPinned {
		if err := r.runPlugin(ctx, "pause"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, r.runPlugin(ctx, "resume")) }()
	}

	program := r.ordinary.plugin
	if strings.HasPrefix(row.line, "get ") {
		program = r.commands.kubectl
	}

	isLargest := r.size == r.applications[len(r.applications)-1]
	hasTarget := isLargest && row.hasTargetIn(pass)
	repeats := 1
	if hasTarget || isLargest && row.isPublished && pass == passPlain {
		repeats = r.ordinary.repeats
	}

	cost, err := r.medianCost(ctx, program, row, repeats)
	if err != nil {
		return err
	}

	logf("    %-38.38s %s", row.line, cost)
	if hasTarget && r.size == targetSize {
		r.addTargets(pass, row, cost)
	}
	return nil
}

// addTargets reports the targets of a row.
func (r *commandsRun) addTargets(pass string, row commandRow, cost commandCost) {
	add := func(value, bound float64, unit string) {
		if bound > 0 {
			name := "command-" + strings.Join(strings.FieldsFunc(row.line, func(c rune) bool { return c == ' ' || c == '-' }), "-")
			r.report.add(target{name: name, value: value, bound: bound, unit: unit, relation: ceiling})
		}
	}
	if pass == passFullLog {
		add(cost.cpu.Seconds(), row.maxWithFullLog.Seconds(), "s")
		add(cost.elapsed.Seconds()/r.yardstick.Seconds(), row.maxYardsticksWithFullLog, "x")
		return
	}

	add(cost.elapsed.Seconds()/r.yardstick.Seconds(), row.maxYardsticks, "x")
	add(float64(cost.requests), float64(row.maxRequests), "")
}

// medianCost returns the run with the median elapsed time.
func (r *commandsRun) medianCost(ctx context.Context, program string, row commandRow, repeats int) (commandCost, error) {
	costs := make([]commandCost, max(1, repeats))
	for i := range costs {
		var err error
		if costs[i], err = r.costOf(ctx, program, row); err != nil {
			return commandCost{}, err
		}
	}

	slices.SortFunc(costs, func(a, b commandCost) int { return cmp.Compare(a.elapsed, b.elapsed) })
	return costs[len(costs)/2], nil
}
