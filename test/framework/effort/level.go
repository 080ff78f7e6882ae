package effort

import (
	"flag"
	"os"
	"reflect"
	"runtime"
	"strings"
	"testing"
)

// Level says how thorough a run is. A run includes the tests of all lower levels, and those that state no level.
type Level int

const (
	// Quick is the level of "make test", and of "go test -short".
	Quick Level = iota
	// PullRequest is the level of .ci/run, and of a plain "go test".
	PullRequest
	// Nightly is the default level of most make targets with a cluster.
	Nightly
)

// levelVariable holds the makefile's LEVEL. A flag would fail in the packages that do not import this one.
const levelVariable = "HOLDFAST_TEST_LEVEL"

// String returns the value of LEVEL that selects l.
func (l Level) String() string {
	return [...]string{Quick: "quick", PullRequest: "pull-request", Nightly: "nightly"}[l]
}

// Current returns the level of this run. In TestMain, call flag.Parse first.
func Current() Level {
	switch {
	case testing.Short():
		return Quick
	case os.Getenv(levelVariable) == Nightly.String():
		return Nightly
	default:
		return PullRequest
	}
}

// Require skips the test in runs below the level.
func Require(t testing.TB, level Level) {
	t.Helper()
	if Current() < level {
		t.Skipf("runs with LEVEL=%s", level)
	}
}

// RunOnly limits a run to some tests, which stay selected when they are renamed. Call it from TestMain, after flag.Parse.
// A -run flag that names tests takes precedence. One that begins with a slash selects among the subtests.
func RunOnly(tests ...func(*testing.T)) {
	run := flag.Lookup("test.run").Value
	if err := run.Set(narrow(run.String(), tests)); err != nil {
		panic(err)
	}
}

func narrow(pattern string, tests []func(*testing.T)) string {
	if pattern != "" && !strings.HasPrefix(pattern, "/") {
		return pattern
	}

	names := make([]string, len(tests))
	for i, test := range tests {
		qualified := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		names[i] = qualified[strings.LastIndex(qualified, ".")+1:]
	}
	return "^(" + strings.Join(names, "|") + ")$" + pattern
}
