package build_test

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// libraryFleet runs a queue.Machine with the real builder and the built-in template. HAProxy accepts every output.
type libraryFleet struct {
	testing.TB
	template *v1alpha1.HAProxyTemplateConfig
	renderer *render.Renderer
	builder  build.Builder
	machine  *queue.Machine
	now      time.Time
	objects  map[queue.Key]*queue.Object
	version  int
	// served is what a new leader reads. renders counts the outputs that were built.
	served  build.FleetContents
	renders int
}

func newLibraryFleet(t testing.TB, settings ...string) *libraryFleet {
	spec, err := library.Expand(&v1alpha1.HAProxyTemplateConfigSpec{Ingress: &v1alpha1.IngressConfig{GatewayAPI: &v1alpha1.GatewayAPI{}}}, "edge")
	if err != nil {
		t.Fatal(err)
	}

	f := &libraryFleet{TB: t, machine: queue.New(queue.Stored{}), now: time.Unix(1e9, 0), objects: map[queue.Key]*queue.Object{}}
	f.template = &v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: "edge"}, Spec: *spec}
	rendertest.SetSettings(f.template, settings...)
	if f.renderer, err = render.Compile(f.template); err != nil {
		t.Fatal(err)
	}

	publisher := publish.New(publish.SettingsFor(f.template), publish.Clients{}, nil, nil, publish.NewMetrics(prometheus.NewRegistry()))
	f.builder = build.Builder{Limit: publish.MaxCheckpointBytes, StoredSize: publisher.CheckSize}
	return f
}

// set creates or edits objects. Each line is a manifest.
func (f *libraryFleet) set(lines ...string) {
	manifests := strings.ReplaceAll(strings.Join(lines, "\n"), "\n", "\n---\n")
	for resource, objects := range rendertest.WatchedObjects(f, []byte("---\n"+manifests), f.template) {
		for _, o := range objects {
			key := render.KeyOf(resource, o)
			f.version++
			o.SetResourceVersion(strconv.Itoa(f.version))
			o.SetUID(types.UID(key.Namespace + "-" + key.Name))
			f.objects[key] = o
		}
	}
}

// settle runs the machine for ten seconds, which includes the early retries of held changes.
func (f *libraryFleet) settle() {
	objects := render.Snapshot{}
	for resource := range f.template.Spec.WatchedResources {
		objects[resource] = render.Kind{}
	}
	for _, key := range slices.SortedFunc(maps.Keys(f.objects), queue.Key.Compare) {
		objects[key.Resource] = render.Kind{Objects: append(objects[key.Resource].Objects, f.objects[key])}
	}

	observed := queue.Observed{Newest: queue.Source{Template: "v1", Objects: objects}, Policy: queue.Policy{Generation: 1, MaxRemovedPercent: 30}}
	for range 2 {
		for events := []queue.Event{observed}; len(events) > 0; events = events[1:] {
			for _, effect := range f.machine.Step(f.now, events[0]) {
				events = append(events, f.answer(effect, observed)...)
			}
		}
		f.now = f.now.Add(5 * time.Second)
	}
}

func (f *libraryFleet) answer(effect queue.Effect, observed queue.Observed) []queue.Event {
	switch e := effect.(type) {
	case queue.Observe:
		return []queue.Event{observed}
	case queue.Render:
		result := f.builder.Render(f.Context(), f.renderer, e.Attempt)
		if result.Output != nil {
			f.renders++
			result.Output.Check = &build.Check{}
		}
		return []queue.Event{queue.Rendered{Job: e.Job, Result: result}}
	case queue.Compare:
		return []queue.Event{queue.Compared{Job: e.Job, Served: e.Served, Proposal: e.Proposal}}
	case queue.ReadServed:
		return []queue.Event{queue.ServedRead{Served: f.served}}
	case queue.StartCanary:
		return []queue.Event{queue.CanaryStarted{Job: e.Job}}
	case queue.Record:
		pod := fleet.PodResult{Name: "p1", Ready: true, Loaded: e.Sequence, Answered: e.Sequence}
		return []queue.Event{queue.Recorded{}, queue.PodsReported{Pods: []fleet.PodResult{pod}}}
	}
	return nil
}

// rollBack makes the current output the pinned one, and loses the base.
func (f *libraryFleet) rollBack() {
	output := f.machine.Report().Output
	f.served = build.FleetContents{Table: output.Table, Owners: output.Routes.Owners, Deployed: routes.RevisionsOf(output.Prepared.Output)}
	f.machine = queue.New(queue.Stored{})
}

func (f *libraryFleet) held() (names []string) {
	for _, h := range f.machine.Report().Held {
		names = append(names, h.Key.Namespace+"/"+h.Key.Name)
	}
	return names
}

// repeat formats each number below count.
func repeat(count int, format, separator string) string {
	all := make([]string, count)
	for n := range all {
		all[n] = fmt.Sprintf(format, n)
	}
	return strings.Join(all, separator)
}

func manifest(apiVersion, kind, id, annotations, content string) string {
	namespace, name, _ := strings.Cut(id, "/")
	return "{apiVersion: " + apiVersion + ", kind: " + kind + ", metadata: {namespace: " + namespace + ", name: " + name +
		", annotations: {" + strings.ReplaceAll(annotations, "nginx/", "nginx.ingress.kubernetes.io/") + "}}, " + content + "}"
}

func service(namespace string) string {
	return manifest("v1", "Service", namespace+"/web", "", "spec: {ports: [{port: 80}]}")
}

func ingress(id, annotations string, rules ...string) string {
	return manifest("networking.k8s.io/v1", "Ingress", id, annotations, "spec: {ingressClassName: holdfast, rules: ["+strings.Join(rules, ",")+"]}")
}

func rule(host string, paths ...string) string {
	return "{host: " + host + ", http: {paths: [" + strings.Join(paths, ",") + "]}}"
}

func path(value string) string {
	return "{path: " + value + ", pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}"
}

func httpRoute(id, hostnames, matches string) string {
	return manifest("gateway.networking.k8s.io/v1", "HTTPRoute", id, "", "spec: {parentRefs: [{namespace: edge, name: public}], "+
		"hostnames: ["+hostnames+"], rules: [{matches: ["+matches+"], backendRefs: [{name: web, port: 80}]}]}")
}

// The namespace a is older than t, and may have 1,000 routes.
func TestResume_OversizedRevisionHarmsOnlyItsOwner(t *testing.T) {
	gateway := manifest("gateway.networking.k8s.io/v1", "Gateway", "edge/public", "",
		"spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}]}")
	long := "/%d" + strings.Repeat("x", 1000)
	small := ingress("a/web", "", rule("a.example", path("/")))

	for _, tc := range []struct{ name, before, after string }{
		{
			name:   "a route with many conditions",
			before: httpRoute("a/web", "a.example", "{}"),
			after:  httpRoute("a/web", repeat(16, "a%d.example", ","), repeat(60, "{path: {value: /p%d}, headers: [{name: a, value: b}]}", ",")),
		},
		{name: "long paths", before: small, after: ingress("a/web", "", rule("a.example", repeat(300, path(long), ",")))},
		{
			name: "ACME challenges", before: small,
			after: ingress("a/web", "", rule("a.example", repeat(1500, path("/.well-known/acme-challenge/"+strings.Repeat("t", 39)+"%04d"), ","))),
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := newLibraryFleet(t)
			f.set(gateway, service("a"), service("t"), tc.before, ingress("t/web", "", rule("t.example", repeat(9, path("/p%d"), ","))))
			f.settle()
			f.rollBack()

			f.set(tc.after, ingress("t/new", "", rule("new.example", path("/"))))
			f.settle()

			report := f.machine.Report()
			if report.Blocked != nil {
				t.Fatalf("the fleet is blocked: %s", report.Blocked.Message)
			}
			if diff := cmp.Diff([]string{"a/web"}, f.held()); diff != "" {
				t.Errorf("held objects (-want +got):\n%s", diff)
			}
			if got := report.Output.Table.RoutesByObject(); len(got) != 2 {
				t.Errorf("the routes are %v, want those of both Ingresses of t", got)
			}
		})
	}
}

// oversizedEdits returns edits of u/held0 and so on, by their shape.
func oversizedEdits(paths int) map[string]func(id, host string) string {
	many := repeat(paths, path("/p%d"), ",")
	withAnnotations := func(annotations string) func(id, host string) string {
		return func(id, host string) string { return ingress(id, annotations, rule(host, path("/"), many)) }
	}
	return map[string]func(id, host string) string{
		"paths":     withAnnotations(""),
		"typo":      withAnnotations("nginx/proxy-read-timeout: 6O"),
		"protected": withAnnotations("nginx/allowlist-source-range: 10.0.0.0/8"),
		"hosts": func(id, host string) string {
			return ingress(id, "", rule(host, path("/")), repeat(paths, rule("h%d."+host, path("/")), ","))
		},
	}
}

// newFleetWithHeldEdits returns a fleet in which u has count Ingresses. Each has a held edit, unless edit is nil.
func newFleetWithHeldEdits(t testing.TB, applications, count int, edit func(id, host string) string) *libraryFleet {
	f := newLibraryFleet(t)
	f.set(service("u"), service("t"), repeat(count, ingress("u/held%[1]d", "", rule("held%[1]d.example", path("/"))), "\n"))
	f.set(repeat(applications, service("team%[1]d")+"\n"+ingress("team%[1]d/web", "", rule("team%[1]d.example", path("/"))), "\n"))
	f.settle()
	if edit == nil {
		return f
	}

	for n := range count {
		f.set(edit(fmt.Sprint("u/held", n), fmt.Sprintf("held%d.example", n)))
	}
	f.settle()
	if got := f.held(); len(got) != count {
		t.Fatalf("the held edits are %v, want %d", got, count)
	}
	return f
}

// edit deploys a small change of a namespace, and runs the retries that follow.
func (f *libraryFleet) edit(namespace string) {
	f.set(ingress(namespace+"/small", "", rule(namespace+".example", path(fmt.Sprint("/v", f.version)))))
	f.settle()
}

// Any change causes a retry of the held edits, and every render compares them with their served revisions.
func TestHeldEdits_AddLittleWorkToOtherChanges(t *testing.T) {
	allocationsOf := func(f *libraryFleet, namespace string) float64 {
		return testing.AllocsPerRun(1, func() { f.edit(namespace) })
	}

	const held = 5
	usual := allocationsOf(newFleetWithHeldEdits(t, 100, held, nil), "u")
	for _, shape := range []string{"paths", "typo", "protected"} {
		t.Run(shape, func(t *testing.T) {
			f := newFleetWithHeldEdits(t, 100, held, oversizedEdits(2000)[shape])
			for _, namespace := range []string{"u", "t"} {
				f.renders = 0
				f.edit(namespace)
				if f.renders != 1 {
					t.Errorf("a change of %s took %d renders, want 1", namespace, f.renders)
				}

				got := allocationsOf(f, namespace)
				t.Logf("a change of %s takes %.0f allocations instead of %.0f", namespace, got, usual)
				if got > 2*usual {
					t.Error("want at most twice as many")
				}
			}
		})
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // the arguments are valid
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkHeldEdits compares the CPU time of a change with and without 20 held edits of 2,000 paths each, among 1,000
// applications. The change is in the namespace of those edits, u, or in another one. Run it with -benchtime=1x.
func BenchmarkHeldEdits(b *testing.B) {
	const applications, held, changes = 1000, 20, 40
	for shape, edit := range oversizedEdits(2000) {
		b.Run(shape, func(b *testing.B) {
			measure := func(f *libraryFleet, namespace string) float64 {
				runtime.GC()
				start := cpuTime()
				for range changes {
					f.edit(namespace)
				}
				return float64(cpuTime()-start) / 1e6 / changes
			}

			usual := measure(newFleetWithHeldEdits(b, applications, held, nil), "u")
			burdened := newFleetWithHeldEdits(b, applications, held, edit)
			b.ReportMetric(usual, "usual-cpu-ms")
			b.ReportMetric(measure(burdened, "u")/usual, "own-ratio")
			b.ReportMetric(measure(burdened, "t")/usual, "other-ratio")
			b.ReportMetric(0, "ns/op")
		})
	}
}
