package store

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// applications imitates the built-in template's output for applications that each have a host, a
// certificate and two endpoints.
type applications struct {
	rng            *rand.Rand
	backends, rows [][]byte
	content        record.Content
}

func newApplications(n int) *applications {
	a := &applications{rng: rand.New(rand.NewPCG(1, 0)), backends: make([][]byte, n), rows: make([][]byte, n)}
	a.content = record.Content{Files: map[string][]byte{}, Routes: make([]contents.Route, n), Certificates: map[string]string{}}
	for i := range n {
		host := fmt.Sprintf("app-%04d.example.org", i)
		a.content.Routes[i] = contents.Route{Map: "maps/prefix.map", Key: host + "/"}
		a.content.Certificates[host] = record.Digest([]byte(host))
		a.content.Files["maps/tls.map"] = fmt.Appendln(a.content.Files["maps/tls.map"], host, "yes")
		a.content.Files["maps/hosts.map"] = fmt.Appendln(a.content.Files["maps/hosts.map"], host, "no_route")
		a.redirect(i)
	}
	return a
}

func (a *applications) redirect(i int) {
	route := &a.content.Routes[i]
	route.Backend = fmt.Sprintf("team-%d_app-%d-v%d_http", i/30, i, a.rng.IntN(100))
	a.rows[i] = fmt.Appendln(nil, route.Key, route.Backend)
	a.moveEndpoints(i)
}

func (a *applications) moveEndpoints(i int) {
	a.backends[i] = fmt.Appendf(nil, "backend %s\n    # Service team-%d/app-%d\n", a.content.Routes[i].Backend, i/30, i)
	for range 2 {
		a.backends[i] = fmt.Appendf(a.backends[i], "    server srv-10-244-%d-%d-8000 10.244.%[1]d.%[2]d:8000\n", a.rng.IntN(256), a.rng.IntN(256))
	}
}

// change points one host at another Service, and replaces the endpoints of five applications.
func (a *applications) change(number int, now time.Time) Entry {
	i := a.rng.IntN(len(a.rows))
	a.redirect(i)
	for range 5 {
		a.moveEndpoints(a.rng.IntN(len(a.rows)))
	}
	a.content.Files["haproxy.cfg"] = bytes.Join(a.backends, nil)
	a.content.Files["maps/prefix.map"] = bytes.Join(a.rows, nil)
	a.content.Checksum = fmt.Sprintf("%016x", a.rng.Uint64())
	a.content.Shape = record.Digest([]byte(a.content.Checksum))
	diff := &views.RoutingDiff{Routes: views.ChangeCounts{Changed: 1}, Backends: views.ChangeCounts{Added: 1, Removed: 1}, BackendNames: []string{a.content.Routes[i].Backend}}
	cause := views.ChangedObject{Kind: "Ingress", Namespace: fmt.Sprint("team-", i/30), Name: fmt.Sprint("app-", i), ResourceVersion: fmt.Sprint(a.rng.Int32()), FieldManager: "argocd-controller"}
	return Entry{Content: &a.content, Change: views.Change{
		Type: views.ChangeDeployed, Time: metav1.NewMicroTime(now), Template: views.TemplateReference{UID: "7b0e6f0c-52c1-4d0a-9a53-1f6a3c8e2d94"},
		Summary: "1 route changed", Checksum: a.content.Checksum, Outcome: views.OutcomeRetained, Diff: diff,
		Reported: &views.ReportedChange{Time: metav1.NewTime(now), Number: int64(number), Epoch: 1, Diff: diff, Causes: []views.ChangedObject{cause}},
	}}
}

func liveHeap() float64 {
	runtime.GC()
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

// BenchmarkLog records 10,000 changes of 3,000 applications. Run it with -benchtime=1x.
func BenchmarkLog(b *testing.B) {
	const changes = 10000
	fleet := record.Fleet{Namespace: "holdfast", NamespaceUID: "c4a1d7e2-08b9-4f35-b6d1-92e75a0c3f68", Template: "edge"}
	c := newCluster(b)
	apps := newApplications(3000)
	timed := func(unit string, per float64, f func()) {
		began := time.Now()
		f()
		b.ReportMetric(time.Since(began).Seconds()*1000/per, unit)
	}
	empty := liveHeap()
	cache := viewcache.New(viewcache.Options[views.ChangeRecord]{
		Versions: viewcache.NewVersions(start), Fields: func(*views.ChangeRecord) fields.Set { return fields.Set{} }, OnSlowWatcher: func() {},
	})
	defer cache.Close()
	store := New(Options{Secrets: c.secrets, Limits: c.limits, Now: c.secrets.Now, OnSet: cache.Set})
	timed("ms/append", changes, func() {
		for n := range changes {
			c.now = c.now.Add(time.Duration(apps.rng.Int64N(int64(10 * time.Minute))))
			c.check(store.Append(b.Context(), fleet, apps.change(n+1, c.now)))
		}
	})

	stored := map[string]float64{}
	for _, secret := range c.secrets.Snapshot() {
		stored[secret.Labels[labelPart]] += float64(secret.Size())
	}
	b.ReportMetric(stored[partRecords]/changes, "B/record")
	b.ReportMetric((stored[partRecords]+stored[partContent])/changes, "B/record+content")
	b.ReportMetric(float64(len(c.names(""))), "secrets")
	b.ReportMetric(float64(store.Bytes())/(1<<20), "MiB-counted")

	// The last version of a group is the slowest to read.
	newest := store.Records(fleet)[changes-1]
	timed("ms/read", 1, func() {
		raw, err := store.Content(b.Context(), newest)
		c.check(err)
		content, err := record.DecodeContent(raw, newest.Status.Content.Digest)
		c.check(err)
		if !bytes.Equal(content.Files["haproxy.cfg"], apps.content.Files["haproxy.cfg"]) {
			b.Error("the configuration differs")
		}
		b.ReportMetric(float64(len(raw)), "B/version")
	})
	timed("ms/load", 1, func() { c.start() })
	timed("ms/verify", 1, func() {
		if problems := record.Verify(store.Keys(), store.Records(fleet), nil).Problems; len(problems) > 0 {
			b.Error(problems)
		}
	})
	list := &views.ChangeRecordList{}
	for _, r := range store.Records(fleet) {
		list.Items = append(list.Items, *r)
	}
	timed("ms/list-json", 1, func() {
		raw, err := json.Marshal(list)
		c.check(err)
		c.check(json.Unmarshal(raw, &views.ChangeRecordList{}))
		b.ReportMetric(float64(len(raw))/changes, "B/view")
	})
	list.Items = nil

	c.secrets.Restore(nil) // the Secrets are not in the server's memory
	b.ReportMetric((liveHeap()-empty)/(1<<20), "MiB-heap")
	runtime.KeepAlive(store)
	runtime.KeepAlive(apps)
}
