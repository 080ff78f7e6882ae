package main

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/cli-runtime/pkg/genericiooptions"
)

func TestHistory_SinceReadsOnlyRecentRecords(t *testing.T) {
	const day = 24 * 60
	l := newFakeLog(t)
	for n := 1; n <= 20; n++ {
		l.deploy(n*day, fmt.Sprint("day-", n), true)
		l.deploy(n*day+30, fmt.Sprint("later-", n), true)
	}

	all := int32(len(l.records))
	for name, tc := range map[string]struct {
		since      int
		flags      string
		maxRecords int32
	}{
		"the previous deployment is close":        {20*day + 10, "", 2},
		"a patch needs the day before":            {20*day - 10, "-p", 2 + 4},
		"a site's next step needs it too":         {20*day - 10, "--site web/pay", 2 + 4},
		"nothing has happened for days":           {23 * day, "", 10},
		"nothing has happened for weeks":          {40 * day, "", all},
		"the period has the first of the records": {-10, "-p", 4 * all},
	} {
		t.Run(name, func(t *testing.T) {
			command := fmt.Sprint("history --since ", minute(tc.since).Format(time.RFC3339), " ", tc.flags)
			l.ignoresTime = true
			want := l.expect(command, 0, "")

			l.ignoresTime = false
			l.sentRecords.Store(0)
			if diff := cmp.Diff(want, l.expect(command, 0, "")); diff != "" {
				t.Errorf("output (-whole log +recent records):\n%s", diff)
			}
			if got := l.sentRecords.Load(); got > tc.maxRecords {
				t.Errorf("%d of %d records were read, want at most %d", got, all, tc.maxRecords)
			}
		})
	}
}

// closedPager fails every write.
type closedPager struct{}

func (closedPager) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

func TestHistory_PrintsFirstPatchBeforeReadingOthers(t *testing.T) {
	l := newFakeLog(t)
	streams := genericiooptions.IOStreams{Out: closedPager{}, ErrOut: io.Discard}
	code := run(t.Context(), strings.Fields("kubectl-retained history -p -n edge --server "+l.url), streams)
	if got := l.sentContents.Load(); code != exitError || got != 2 {
		t.Errorf("exit code %d after reading %d contents, want %d after 2", code, got, exitError)
	}
}

func TestHistory_PrintsNothingIfContentIsForbidden(t *testing.T) {
	l := newFakeLog(t)
	l.forbidden = "content"
	if out := l.expect("history -p", exitError, "retained-config-reader"); out != "" {
		t.Errorf("output %q, want none", out)
	}
}
