package dryrun

import (
	"cmp"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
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

// Change says what happens to a route or a TLS name.
type Change string

// The values of Change.
const (
	Added   Change = "added"
	Removed Change = "removed"
	Changed Change = "changed"
)

// Report is the result of a dry run. Its strings are untrusted.
type Report struct {
	Result Result `json:"result"`
	// Template is the namespace and name of the fleet's template.
	Template string      `json:"template"`
	Routes   []Route     `json:"routes"`
	TLSNames []TLSName   `json:"tlsNames"`
	Weakened []Weakening `json:"weakened"`
	Problems []Problem   `json:"problems"`
	// Files are the paths of the rendered files that differ.
	Files    []string `json:"files"`
	Failures []string `json:"failures"`
	// NotChecked makes the result unreliable. Assumed lists the ordinary limits of a dry run, which do not affect it.
	NotChecked []string `json:"notChecked"`
	Assumed    []string `json:"assumed"`
}

// Route is a map row that differs. Before and After are its backends, which are equal if only settings differ.
type Route struct {
	Change Change `json:"change"`
	Map    string `json:"map"`
	Key    string `json:"key"`
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
	// MayStayClosed means that the served route is closed, and may seem open only because the dry run uses
	// placeholders instead of the real Secrets.
	MayStayClosed bool `json:"mayStayClosed,omitempty"`
}

func (r Route) String() string {
	target := cmp.Or(r.After, r.Before)
	switch {
	case r.Before == r.After:
		target += ", with other settings"
	case r.Change == Changed:
		target += ", was " + r.Before
	}
	if r.MayStayClosed {
		target += "; uncertain: it stays closed if it needs a Secret that is missing or invalid"
	}
	return fmt.Sprintf("%-7s %s (%s) -> %s", r.Change, r.Key, strings.TrimSuffix(path.Base(r.Map), ".map"), target)
}

// TLSName is a name that gets or loses its certificate.
type TLSName struct {
	Change Change `json:"change"`
	Name   string `json:"name"`
}

func (n TLSName) String() string { return fmt.Sprintf("%-7s %s", n.Change, n.Name) }

// Weakening is a change that may admit requests that were refused. Ingress is "*/*" for the fleet's defaults.
type Weakening struct {
	Ingress string `json:"ingress"`
	Before  string `json:"before"`
	After   string `json:"after"`
	Reason  string `json:"reason"`
}

func (w Weakening) String() string {
	return fmt.Sprintf("Ingress %s: %s -> %s: %s", w.Ingress, w.Before, w.After, w.Reason)
}

// Problem is a new error in an object.
type Problem struct {
	Object  string `json:"object"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

func (p Problem) String() string { return p.Object + ": " + p.Reason + ": " + p.Message }

func newReport() *Report {
	return &Report{
		Routes: []Route{}, TLSNames: []TLSName{}, Weakened: []Weakening{}, Problems: []Problem{},
		Files: []string{}, Failures: []string{}, NotChecked: []string{}, Assumed: []string{},
	}
}

// skip records something that could not be checked. The text follows the heading "Not checked:".
func (r *Report) skip(format string, args ...any) {
	r.NotChecked = append(r.NotChecked, fmt.Sprintf(format, args...))
}

// assume adds a sentence to Assumed, which stays sorted and has no duplicates.
func (r *Report) assume(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if at, found := slices.BinarySearch(r.Assumed, text); !found {
		r.Assumed = slices.Insert(r.Assumed, at, text)
	}
}

func (r *Report) conclude() {
	switch {
	case len(r.Failures) > 0:
		r.Result = WouldFail
	case len(r.NotChecked) > 0:
		r.Result = NotChecked
	case len(r.Files)+len(r.Problems) > 0:
		r.Result = Changes
	default:
		r.Result = NoChange
	}
}

// Print prints the report as text.
func (r *Report) Print(out io.Writer) error {
	var text strings.Builder
	printSection(&text, "Routes", r.Routes)
	printSection(&text, "TLS names", r.TLSNames)
	printSection(&text, "Weakened access", r.Weakened)
	printSection(&text, "New problems", r.Problems)
	if len(r.Files) > 0 {
		printSection(&text, "Changed files", []string{textutil.List(r.Files, maxListed)})
	}
	printSection(&text, "Would fail", r.Failures)
	printSection(&text, "Not checked", r.NotChecked)
	printSection(&text, "Assumed", r.Assumed)
	fmt.Fprintf(&text, "Result for %s: %s\n", display.Printable(r.Template), r.Result)
	_, err := io.WriteString(out, text.String())
	return err
}

// printSection starts no line with untrusted text, which a CI system could take for a command.
func printSection[T any](text *strings.Builder, title string, items []T) {
	if len(items) == 0 {
		return
	}
	text.WriteString(title + ":\n")
	for _, item := range items {
		fmt.Fprintf(text, "  * %s\n", display.Printable(fmt.Sprint(item)))
	}
	text.WriteString("\n")
}
