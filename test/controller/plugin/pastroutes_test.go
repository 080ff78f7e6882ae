package plugin

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/dynamic"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/apiserver/recorder"
	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/commands/routelist"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
	"github.com/holdfast-project/holdfast/test/framework/fakesecrets"
	"github.com/holdfast-project/holdfast/test/framework/logapi"
)

const passwordHash = "$2b$10$tBoGNyABXbxUjPzqpLfnG.DnFvSFgdh3ND5APoPM50l6nfu6pTuI6"

// recordedFleet is a fleet with the API server's feed and recorder.
type recordedFleet struct {
	*Tenants
	api *logapi.API
}

func runRecorded(t *testing.T, test func(t *testing.T, s *recordedFleet)) {
	record.Pack([]byte("x")) // the shared encoder must not be created inside a bubble
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.RealPacing = true
		s.PutYAML("Namespace", "/"+Namespace, "{metadata: {}}")
		metrics := viewfeed.NewMetrics(prometheus.NewRegistry())
		caches := viewfeed.NewViews(time.Now(), metrics)
		log := recorder.New(recorder.Config{
			Secrets: fakesecrets.New(), Leases: s.Core.CoordinationV1().Leases("holdfast-log"), Namespaces: s.Core.CoreV1().Namespaces(),
			Limits: record.DefaultLimits(), Cache: caches.Records, Output: io.Discard, Metrics: prometheus.NewRegistry(),
		})
		feed := viewfeed.New(viewfeed.Config{
			Client:     viewfeed.ClusterClient(s.Haptic, s.Core, dynamic.NewForConfigOrDie(s.Server.Config(fakeapi.Admin))),
			Namespaces: []string{Namespace}, Views: caches, Metrics: metrics, Observe: log.Observe,
		})

		ctx, stop := context.WithCancel(klog.NewContext(t.Context(), klog.Logger{}))
		var running sync.WaitGroup
		defer caches.Close()
		defer running.Wait()
		defer stop()
		running.Go(func() { feed.Run(ctx) })
		running.Go(func() { log.Run(ctx, feed, func() bool { return true }) })

		s.Restart()
		test(t, &recordedFleet{s, logapi.New(t, Namespace, caches, log)})
	})
}

// read is "routes --at", with --until if the period has a length. It checks that the output has no key or password.
func (s *recordedFleet) read(period changes.Period) (past *routelist.Past, err error) {
	s.T.Helper()
	logs, err := changes.ReadLogsAround(s.T.Context(), s.api.Cluster, "", nil, period, time.Now())
	s.Must(err)
	if period.From.Equal(period.Until) {
		past, err = routelist.ReadAt(s.T.Context(), logs, period.From.Format(time.RFC3339Nano), time.Now())
	} else {
		past, err = routelist.ReadPeriod(s.T.Context(), logs, period, time.Now())
	}
	if err != nil {
		return nil, err
	}

	var text strings.Builder
	s.Must(routelist.PrintPast(&text, past.Routes, "json"))
	for _, secret := range []string{passwordHash, "PRIVATE KEY", "hunter2"} {
		if strings.Contains(fmt.Sprint(&text, past.Warnings), secret) {
			s.T.Errorf("the output has %q", secret)
		}
	}
	return past, nil
}

// accessByName has the access of objects, and of their paths.
type accessByName map[string]views.Access

// accessOf lists the served paths, and the objects that have one. incomplete names the objects that also have an
// unserved path. Their access includes that of the object which has taken it.
func accessOf(all []*views.ServedRoute) (found accessByName, incomplete []string) {
	found = accessByName{}
	for _, v := range all {
		name := v.Namespace + "/" + v.Name
		for _, r := range v.Status.Fleets[0].Routes {
			if r.Action == views.ActionNotServed {
				incomplete = append(incomplete, name)
				continue
			}

			found[name] = v.Status.Access
			found.open(fmt.Sprint(name, " ", r.Scheme, " ", r.Host, r.Path, " ", r.PathType, r.Matches), r.Access)
		}
	}
	return found, incomplete
}

// open keeps the more open access.
func (a accessByName) open(name string, access views.Access) {
	order := []views.Access{views.AccessPublic, views.AccessUnknown, views.AccessRestricted, views.AccessAuthenticated, views.AccessNone, ""}
	if slices.Index(order, access) < slices.Index(order, a[name]) {
		a[name] = access
	}
}

// changeAtRandom edits or deletes an Ingress or an HTTPRoute. Their hosts and paths often collide.
func (s *recordedFleet) changeAtRandom(random *rand.Rand, exists map[string]bool) {
	pick := func(options ...string) string { return options[random.IntN(len(options))] }
	namespace := pick("shop", "shop", "blog")
	kind := pick("Ingress", "Ingress", "HTTPRoute")
	key := namespace + "/" + pick("a", "b", "c")
	if exists[kind+key] && random.IntN(5) == 0 {
		exists[kind+key] = false
		s.Remove(kind, key)
		return
	}

	annotations := strings.ReplaceAll(pick(
		"", "", "N/allowlist-source-range: 192.0.2.0/24", "N/allowlist-source-range: 0.0.0.0/0", "N/allowlist-source-range: typo",
		"N/auth-type: basic, N/auth-secret: users", "N/auth-type: basic, N/auth-secret: users, N/use-regex: 'true'",
		"N/canary: 'true', N/canary-by-header: X-Beta, N/canary-by-header-value: hunter2", "N/permanent-redirect: 'https://other.example'",
	), "N/", "nginx.ingress.kubernetes.io/")
	path := func() string { return pick("/", "/admin", "/admin/users", "/api") }
	host := func() string {
		return pick("a.", "a.", "b.", "*.") + strings.ToLower(kind) + "." + namespace + ".example"
	}
	spec := fmt.Sprintf("ingressClassName: holdfast, tls: [{secretName: tls}], rules: [%s, %s]", Rule(host(), path(), "web"), Rule(host(), path(), "web"))
	if kind == "HTTPRoute" {
		spec = fmt.Sprintf(`parentRefs: [{namespace: edge, name: public}], hostnames: [%q],
			rules: [{matches: [{path: {value: %s}}], backendRefs: [{name: web, port: 80}]}]`, host(), path())
	}

	exists[kind+key] = true
	s.PutYAML(kind, key, fmt.Sprintf("{metadata: {annotations: {%s}}, spec: {%s}}", annotations, spec))
}

func TestRoutesAt_RepeatsWhatRoutesSaidThen(t *testing.T) {
	runRecorded(t, compareWithEarlierRoutes)
}

func compareWithEarlierRoutes(t *testing.T, s *recordedFleet) {
	random := rand.New(rand.NewPCG(1, 0))
	for _, namespace := range []string{"shop", "blog"} {
		s.Issue(namespace+"/tls", nil)
		s.Put("Secret", namespace+"/users", map[string]any{"data": map[string]any{"auth": base64.StdEncoding.EncodeToString([]byte("ann:" + passwordHash))}})
	}

	// 1. Make changes, and save the routes after each.
	var times []time.Time
	var saved [][]*views.ServedRoute
	exists := map[string]bool{}
	for range effort.Choose(25, 8) {
		s.changeAtRandom(random, exists)
		Pass(40*time.Second + time.Millisecond)
		routes, err := source.ServedRoutesOf(s.Verify())
		s.Must(err)
		times = append(times, time.Now())
		saved = append(saved, routes)
		Pass(time.Second)
	}
	Pass(time.Minute)

	// 2. Ask for each of those times.
	answers := 0
	for i, at := range times {
		past, err := s.read(changes.Period{From: at, Until: at})
		if errors.Is(err, changes.ErrNoContent) {
			continue
		}
		if err != nil || len(past.Warnings) > 0 {
			t.Fatalf("change %d: got %v and %v, want an answer without warnings", i, past, err)
		}

		answers++
		got, _ := accessOf(past.Routes)
		want, incomplete := accessOf(saved[i])
		for _, name := range incomplete {
			delete(got, name)
			delete(want, name)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("access after change %d (-routes +routes --at):\n%s", i, diff)
		}
	}
	if answers < len(times)*3/4 {
		t.Errorf("only %d of %d times have content", answers, len(times))
	}

	s.expectPeriodsCombineInstants()
}

// expectPeriodsCombineInstants checks that a period of several deployments has the most open access of each of them.
// A period evaluates only the differences between outputs, so this shows that it misses none.
func (s *recordedFleet) expectPeriodsCombineInstants() {
	s.T.Helper()
	records, err := s.api.Cluster.SelectRecords(s.T.Context(), "", fields.OneTermEqualSelector(views.FieldType, string(views.ChangeDeployed)))
	s.Must(err)

	instants := make([]accessByName, len(records))
	for i, r := range records {
		if past, err := s.read(changes.Period{From: r.Status.Time.Time, Until: r.Status.Time.Time}); err == nil {
			instants[i], _ = accessOf(past.Routes)
		}
	}

	for first := range len(records) - 1 {
		last := min(first+1+first%4, len(records)-1)
		want := accessByName{}
		for _, instant := range instants[first : last+1] {
			for name, access := range instant {
				want.open(name, access)
			}
		}

		past, err := s.read(changes.Period{From: records[first].Status.Time.Time, Until: records[last].Status.Time.Time})
		s.Must(err)
		if got, _ := accessOf(past.Routes); !cmp.Equal(want, got) {
			s.T.Errorf("access from %s to %s (-want +got):\n%s", records[first].Name, records[last].Name, cmp.Diff(want, got))
		}
	}
}

// An open route for one host takes the requests of a protected route for its wildcard, whose rows do not change.
func TestRoutesAt_PeriodSeesIndirectOpenings(t *testing.T) {
	runRecorded(t, func(t *testing.T, s *recordedFleet) {
		const route = `{metadata: {annotations: {%s}}, spec: {parentRefs: [{namespace: edge, name: public}], hostnames: [%q],
			rules: [{matches: [{path: {value: /admin}}], backendRefs: [{name: web, port: 80}]}]}}`
		s.Remove("HTTPRoute", "shop/web")
		s.PutYAML("HTTPRoute", "shop/all", fmt.Sprintf(route, "nginx.ingress.kubernetes.io/allowlist-source-range: 192.0.2.0/24", "*.shop.example"))
		Pass(time.Minute)
		before := time.Now()
		Pass(time.Second)
		s.PutYAML("HTTPRoute", "shop/one", fmt.Sprintf(route, "", "a.shop.example"))
		Pass(time.Minute)

		for until, want := range map[time.Time]views.Access{before: views.AccessRestricted, time.Now(): views.AccessPublic} {
			past, err := s.read(changes.Period{From: before, Until: until})
			s.Must(err)
			if got, _ := accessOf(past.Routes); got["shop/httproute:all"] != want {
				t.Errorf("access until %s = %v, want shop/httproute:all to be %s", until, got, want)
			}
		}
	})
}

func TestRoutesAt_NamesWhatABurstHasHidden(t *testing.T) {
	runRecorded(t, func(t *testing.T, s *recordedFleet) {
		began := time.Now()
		var times []time.Time
		for i := range 12 {
			s.SetIngress("shop/burst", fmt.Sprint("v", i))
			Pass(300*time.Millisecond + time.Microsecond)
			times = append(times, time.Now())
			Pass(time.Millisecond)
		}
		Pass(time.Minute)

		refusals := 0
		for i, at := range times {
			past, err := s.read(changes.Period{From: at, Until: at})
			if errors.Is(err, changes.ErrNoContent) {
				refusals++
				continue
			}

			s.Must(err)
			if got, _ := accessOf(past.Routes); got[fmt.Sprint("shop/burst  burst.shop.example/v", i, "/ Prefix[]")] != views.AccessPublic {
				t.Errorf("after change %d, the routes are %v", i, got)
			}
		}

		past, err := s.read(changes.Period{From: began, Until: time.Now()})
		s.Must(err)
		if warnings := fmt.Sprint(past.Warnings); refusals == 0 || !strings.Contains(warnings, "lacks the configuration from 2000-01-01T") {
			t.Errorf("%d instants were refused, and the period has the warnings %s; want both to report missing content", refusals, warnings)
		}
	})
}

func TestRoutesAt_CustomTemplateProvesNoProtection(t *testing.T) {
	runRecorded(t, func(t *testing.T, s *recordedFleet) {
		s.SetAdminIngress("nginx.ingress.kubernetes.io/allowlist-source-range: 192.0.2.0/24")
		s.Remove("HTTPRoute", "shop/web")
		Pass(time.Minute)
		builtIn := time.Now()
		Pass(time.Second)

		s.CustomizeLibrary()
		s.SetConfig(s.Spec.HAProxyConfig.Template + "\n# edited\n")
		Pass(3 * time.Minute)
		custom := time.Now()
		Pass(time.Minute)

		for period, want := range map[changes.Period]views.Access{
			{From: builtIn, Until: builtIn}: views.AccessRestricted,
			{From: custom, Until: custom}:   views.AccessUnknown,
			{From: builtIn, Until: custom}:  views.AccessUnknown,
		} {
			past, err := s.read(period)
			s.Must(err)
			if got, _ := accessOf(past.Routes); got["shop/admin"] != want {
				t.Errorf("access %s = %v, want shop/admin to be %s", period, got, want)
			}
		}
	})
}
