package routelist

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakesecrets"
	"github.com/holdfast-project/holdfast/test/framework/logapi"
)

const (
	recordInterval = 5 * time.Minute
	recordsPerDay  = int(24 * time.Hour / recordInterval)
)

// recordTime returns the time of a record in busyLog.
func recordTime(n int) time.Time {
	return time.Date(2026, 3, 1, 0, 0, 0, 1000, time.UTC).Add(time.Duration(n) * recordInterval)
}

// ordinaryContent imitates the content for applications with a certificate, two paths and two annotations each.
func ordinaryContent(applications int) *record.Content {
	c := &record.Content{
		Template: record.TemplateBuiltIn, Certificates: map[string]string{}, Versions: map[string]string{},
		Files: map[string][]byte{"maps/exact.map": nil, "maps/sources.map": nil},
	}
	add := func(path, format string, args ...any) {
		c.Files[path] = fmt.Appendf(c.Files[path], format+"\n", args...)
	}
	for i := range applications {
		namespace := fmt.Sprintf("team-catalog-%d", i/10)
		name := fmt.Sprintf("checkout-identity-web-%d", i)
		host := name + ".catalog.prod.example"
		backend := namespace + "_" + name + "_80.light"
		certificate := "ssl/" + namespace + "_" + name + "-tls.pem"

		add("haproxy.cfg", "backend %s from light\n    guid be:%[1]s\n    # holdfast:service %s/%s:80", backend, namespace, name)
		add("maps/hosts.map", "%s no_route", host)
		add("maps/tls.map", "%s yes", host)
		add("maps/settings.map", "%s/%s|body-size 8388608\n%[1]s/%[2]s|read-timeout 120000", namespace, name)
		add("files/certificates.txt", "%s %s", certificate, host)
		for _, path := range []string{"/", "/api/v1/"} {
			add("maps/prefix.map", "%s%s %s|%s|%s|%[5]s|%[4]s/%[5]s|,body-size,read-timeout,", host, path, backend, namespace, name)
			c.Routes = append(c.Routes, contents.Route{Map: "maps/prefix.map", Key: host + path, Backend: backend})
		}

		c.Certificates[host] = record.Digest([]byte(host))
		c.Versions[certificate] = record.Digest([]byte(certificate))[:16]
	}
	return c
}

// busyLog serves a log in which record N changes a path of application N, from /api/v1 to /api/v2.
func busyLog(t testing.TB, applications, records int) *logapi.API {
	log := store.New(store.Options{Secrets: fakesecrets.New(), Limits: record.DefaultLimits(), Now: time.Now})
	content := ordinaryContent(applications)
	for n := range records {
		key := fmt.Sprintf("-%d.catalog.prod.example/api/", n)
		content.Files["maps/prefix.map"] = bytes.Replace(content.Files["maps/prefix.map"], []byte(key+"v1"), []byte(key+"v2"), 1)
		change := views.Change{Type: views.ChangeDeployed, Time: metav1.NewMicroTime(recordTime(n)), Checksum: fmt.Sprint(n)}
		if err := log.Append(t.Context(), record.Fleet{Namespace: "edge", NamespaceUID: "uid", Template: "edge"}, store.Entry{Change: change, Content: content}); err != nil {
			t.Fatal(err)
		}
	}
	return logapi.OfStore(t, "edge", log)
}

// readBetween reads the period between two records, or the instant of one.
func readBetween(t testing.TB, api *logapi.API, first, last int) *Past {
	t.Helper()
	period := changes.Period{From: recordTime(first), Until: recordTime(last)}
	now := recordTime(100 * recordsPerDay)
	logs, err := changes.ReadLogsAround(t.Context(), api.Cluster, "", nil, period, now)
	if err != nil {
		t.Fatal(err)
	}

	var past *Past
	if first == last {
		past, err = ReadAt(t.Context(), logs, period.From.Format(time.RFC3339Nano), now)
	} else {
		past, err = ReadPeriod(t.Context(), logs, period, now)
	}
	if err != nil || len(past.Warnings) > 0 {
		t.Fatalf("got %v and %v, want an answer without warnings", past, err)
	}
	return past
}

func TestReadPeriod_ReadsOnlyItsRecordsAndEachGroupOnce(t *testing.T) {
	api := busyLog(t, 120, 200)
	past := readBetween(t, api, 90, 110)
	if api.Records > 50 || api.Downloads != 2 {
		t.Errorf("read %d of 200 records and made %d downloads, want at most 50 records and 2 downloads", api.Records, api.Downloads)
	}

	var text strings.Builder
	for _, n := range []int{90, 91, 110, 111} {
		host := fmt.Sprintf("checkout-identity-web-%d.catalog.prod.example", n)
		text.Reset()
		Explain(&text, past.Routes, host)

		hasOld := strings.Contains(text.String(), host+"/api/v1/")
		hasNew := strings.Contains(text.String(), host+"/api/v2/")
		if hasOld != (n > 90) || hasNew != (n <= 110) {
			t.Errorf("application %d has the wrong paths:\n%s", n, &text)
		}
	}
}

func BenchmarkPast(b *testing.B) {
	api := busyLog(b, 3000, recordsPerDay)
	for name, first := range map[string]int{"instant": recordsPerDay - 1, "day": 0} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if past := readBetween(b, api, first, recordsPerDay-1); len(past.Routes) != 3000 {
					b.Fatalf("got %d routes", len(past.Routes))
				}
			}
		})
	}
}
