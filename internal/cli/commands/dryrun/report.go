package dryrun

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/display"
)

// maxListed bounds the names in one line of text.
const maxListed = 10

// Result summarizes a report.
type Result string

// A report has the first of these results that applies.
const (
	WouldFail  Result = "WouldFail"
	NotChecked Result = "NotChecked"
	Changes    Result = "Changes"
	NoChange   Result = "NoChange"
)

// ImpactReport is the result of a dry run. Its strings are untrusted.
type ImpactReport struct {
	Result Result `json:"result"`
	// Template is the namespace and name of the fleet's template.
	Template string `json:"template"`
	*compare.Comparison
	Problems []Problem `json:"problems"`
	Failures []string  `json:"failures"`
	// Assumed lists the ordinary limits of a dry run. Unlike NotChecked, they do not affect the result.
	Assumed []string `json:"assumed"`
}

// Problem is a new error in an object.
type Problem struct {
	Object  string `json:"object"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

func (p Problem) String() string { return p.Object + ": " + p.Reason + ": " + p.Message }

func newReport() *ImpactReport {
	return &ImpactReport{Comparison: compare.New(), Problems: []Problem{}, Failures: []string{}, Assumed: []string{}}
}

// assume adds a sentence to Assumed, which stays sorted and has no duplicates.
func (r *ImpactReport) assume(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if at, found := slices.BinarySearch(r.Assumed, text); !found {
		r.Assumed = slices.Insert(r.Assumed, at, text)
	}
}

func (r *ImpactReport) conclude() {
	switch {
	case len(r.Failures) > 0:
		r.Result = WouldFail
	case len(r.NotChecked) > 0:
		r.Result = NotChecked
	case !r.IsEmpty() || len(r.Problems) > 0:
		r.Result = Changes
	default:
		r.Result = NoChange
	}
}

// Print prints the report as text.
func (r *ImpactReport) Print(out io.Writer) error {
	_, err := fmt.Fprintf(out, "%sResult for %s: %s\n", r.text(), display.Printable(r.Template), r.Result)
	return err
}

func (r *ImpactReport) text() string {
	var text strings.Builder
	compare.WriteSection(&text, "Would fail", r.Failures, 0)
	compare.WriteSection(&text, "New problems", r.Problems, 0)
	// A failure can prevent the comparison, whose emptiness then means nothing.
	if !r.IsEmpty() || len(r.Failures)+len(r.Problems) == 0 {
		text.WriteString(r.Text(0))
	}
	compare.WriteSection(&text, "Assumed", r.Assumed, 0)
	return text.String()
}
