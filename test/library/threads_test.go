package library

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestThreads_AreLimitedUnlessSet(t *testing.T) {
	const limit = "thread-hard-limit 16\n"
	for name, tc := range map[string]struct {
		setting string
		edits   []string
		want    string
	}{
		// HAProxy applies the limit to a forced number as it does to the number of CPUs.
		"a large node":             {setting: "limits.threads: 0", edits: []string{"hard-stop-after", "nbthread 64\n    hard-stop-after"}, want: "16"},
		"more CPUs than the limit": {setting: "limits.threads: 0", edits: []string{limit, "thread-hard-limit 1\n"}, want: "1"},
		"limits.threads is higher": {setting: "limits.threads: 17", want: "17"},
	} {
		t.Run(name, func(t *testing.T) {
			out := renderEdited(t, withSetting(tc.setting), "")
			p := startProxy(t, out.Output, strings.NewReplacer(tc.edits...).Replace(string(out.Configuration)))
			scraper := dial(t, filepath.Join(filepath.Dir(p.web), "8405.sock"))
			defer scraper.Close()

			metrics := exchange(t, scraper, "GET /metrics?scope=global HTTP/1.1", "Host: proxy").body
			got := regexp.MustCompile(`(?m)^haproxy_process_nbthread .*`).FindString(metrics)
			if want := "haproxy_process_nbthread " + tc.want; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
