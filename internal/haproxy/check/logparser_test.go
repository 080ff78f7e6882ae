package check

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// backendWithWarning returns a backend section that HAProxy accepts with a warning.
func backendWithWarning(n int) string { return fmt.Sprintf("backend b%d\n  option httplog\n", n) }

func warning(n int) string {
	return fmt.Sprintf("parsing [haproxy.cfg:%d] : backend 'b%d' : 'option httplog' directive is ignored in backends.", 11+2*n, n)
}

func TestCheck_ReturnsWarningsForValidOutput(t *testing.T) {
	got, err := New(requires.HAProxy(t), "").Check(t.Context(), output(listener+backendWithWarning(0)+backendWithWarning(1)), NewOutput)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{warning(0), warning(1)}, got.Warnings); got.Outcome != Valid || diff != "" {
		t.Errorf("Check() = %v, warnings (-want +got):\n%s", got, diff)
	}
}

func TestCheck_FindsAlertAfterThousandsOfWarnings(t *testing.T) {
	var many strings.Builder
	want := make([]string, 0, maxWarnings+1)
	for n := range 3000 {
		many.WriteString(backendWithWarning(n))
		if n < maxWarnings {
			want = append(want, warning(n))
		}
	}
	want = append(want, fmt.Sprintf("and %d more", 3000-maxWarnings))
	got, err := New(requires.HAProxy(t), "").Check(t.Context(), output(listener+many.String()+"  nonsense\n"), NewOutput)
	if err != nil {
		t.Fatal(err)
	}
	if got.Outcome != Refused || !strings.Contains(got.Message, "unknown keyword 'nonsense'") || got.Line != 6010 {
		t.Errorf("Check() = %v in line %d, want the unknown keyword in line 6010", got, got.Line)
	}
	if diff := cmp.Diff(want, got.Warnings); diff != "" {
		t.Errorf("warnings (-want +got):\n%s", diff)
	}
}

func TestLogParser_JoinsWritesAndTruncatesLongLines(t *testing.T) {
	whole := "[ALERT]    (42) : config : parsing [/private/haproxy.cfg:3] : '" + strings.Repeat("é", maxLineBytes) + "'\n" +
		"[WARNING]  (42) : config : same\n[WARNING]  (43) : config : same\nWarnings were found.\n"
	parser := &logParser{stripPath: "/private/"}
	for i := range len(whole) {
		if n, err := parser.Write([]byte(whole[i : i+1])); n != 1 || err != nil {
			t.Fatalf("Write() = %d, %v", n, err)
		}
	}
	parser.finish()
	if got := parser.errorMessage(); !strings.HasPrefix(got, "parsing [haproxy.cfg:3] : 'é") || !strings.HasSuffix(got, "é…") || len(got) > maxMessageBytes {
		t.Errorf("errorMessage() = %q (%d bytes), want a truncated message without the directory", got, len(got))
	}
	if diff := cmp.Diff([]string{"same"}, parser.warnings.all()); diff != "" {
		t.Errorf("warnings (-want +got):\n%s", diff)
	}
}

// HAProxy 3 puts an error from another file on an indented continuation line.
func TestLogParser_JoinsContinuationLines(t *testing.T) {
	parser := &logParser{}
	if _, err := parser.Write([]byte("[ALERT]    (1) : config : parsing [haproxy.cfg:9] : 'bind :8443' in section 'frontend' : \n" +
		"  'crt-list' : error processing line 2 in file 'ssl.list' : unable to load certificate chain from file 'ssl/b.pem': bad end line\n" +
		"[ALERT]    (1) : config : Fatal errors found in configuration.\n")); err != nil {
		t.Fatal(err)
	}
	parser.finish()
	want := "parsing [haproxy.cfg:9] : 'bind :8443' in section 'frontend' : " +
		"'crt-list' : error processing line 2 in file 'ssl.list' : unable to load certificate chain from file 'ssl/b.pem': bad end line"
	if diff := cmp.Diff(want, parser.errorMessage()); diff != "" {
		t.Errorf("errorMessage() (-want +got):\n%s", diff)
	}
	for files, want := range map[string]string{"ssl.list ssl/b.pem": "ssl/b.pem:0", "ssl.list": "ssl.list:2", "": "haproxy.cfg:9"} {
		file, line := errorLocation(parser.alerts.lines, func(path string) bool { return slices.Contains(strings.Fields(files), path) })
		if got := fmt.Sprintf("%s:%d", file, line); got != want {
			t.Errorf("errorLocation() = %s with files %q, want %s", got, files, want)
		}
	}
}

func TestCheck_KeepsSuggestionAfterListOfKeywords(t *testing.T) {
	got, err := New(requires.HAProxy(t), "").Check(t.Context(), output(listener+"  http-request set-hedaer a b\n"), NewOutput)
	if want := "expects a valid keyword, but got 'set-hedaer'. Did you mean 'set-header'"; err != nil || !strings.Contains(got.Message, want) {
		t.Errorf("Check() = %v, %v; want %q", got, err, want)
	}
}
