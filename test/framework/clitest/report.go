package clitest

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// Stdin returns files that consist of standard input.
func Stdin(input []byte) *source.Files {
	return &source.Files{Paths: []string{"-"}, Stdin: bytes.NewReader(input)}
}

// VerifyFiles reads and verifies files, and fails the test after an error.
func VerifyFiles(t testing.TB, files *source.Files) *source.Report {
	t.Helper()
	in, err := files.Read()
	if err != nil {
		t.Fatalf("reading: %v", err)
	}
	report, err := source.Verify(in)
	if err != nil {
		t.Fatalf("verifying: %v", err)
	}
	return report
}

// VerifyBytes is like VerifyFiles, for the content of one file.
func VerifyBytes(t testing.TB, input []byte) *source.Report {
	t.Helper()
	return VerifyFiles(t, Stdin(input))
}

// Report verifies a backup of the fixture.
func (e *Fixture) Report(t testing.TB) *source.Report {
	t.Helper()
	return VerifyBytes(t, e.YAML(t))
}

// VerifyPath is like VerifyFiles, for one file or directory.
func VerifyPath(t *testing.T, path string) *source.Report {
	t.Helper()
	return VerifyFiles(t, &source.Files{Paths: []string{path}})
}

// Findings returns the sorted, unique "State Cause" pairs of all findings except notes. A notice has only a reason.
func Findings(report *source.Report) []string {
	var all []string
	add := func(f checkpoint.Finding) {
		if f.State != checkpoint.Note {
			all = append(all, string(f.State)+" "+cmp.Or(string(f.Cause), string(f.Reason)))
		}
	}
	for _, c := range report.Checkpoints {
		for _, f := range c.Verdict.Findings {
			add(f)
		}
	}
	for _, n := range report.Notices {
		add(n.Finding)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// WantText checks that a text contains each of the wanted ones.
func WantText(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}
}

// WantHealthy checks that a report has the whole fixture, and that it is verified.
func WantHealthy(t *testing.T, report *source.Report) {
	t.Helper()
	if len(report.Checkpoints) != 2 || len(report.Intents) != 1 || report.Result() != source.ResultVerified {
		t.Errorf("%d checkpoints, %d intents, result %d, findings %v", len(report.Checkpoints), len(report.Intents), report.Result(), Findings(report))
	}
}
