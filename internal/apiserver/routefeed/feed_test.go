package routefeed

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry/servedroute/columns"
)

const allowList = "nginx.ingress.kubernetes.io/whitelist-source-range"

// world runs a Feed in virtual time, and is its Store.
type world struct {
	*testing.T
	*Feed
	cluster *fake.Clientset
	crds    *gatewayCluster
	all     *viewfeed.Views
	cache   *viewcache.Cache[views.ServedRoute, *views.ServedRoute]
	files   sync.Map
	stale   atomic.Bool
}

func (w *world) CheckFresh(string) error {
	if w.stale.Load() {
		return errors.New("stale")
	}
	return nil
}

func (w *world) Content(ctx context.Context, _, _, object string, _ int64) ([]byte, error) {
	if text, found := w.files.Load(object); found {
		return []byte(text.(string)), nil
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

// run runs a test in a cluster that forbids listing a resource, or none.
func run(t *testing.T, forbidden string, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, cluster: fake.NewSimpleClientset(
			&networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: "edge"}, Spec: networkingv1.IngressClassSpec{Controller: controllerName}},
			&networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: "nginx"}},
			&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "web"}},
			&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shared"}},
		)}
		w.cluster.PrependReactor("list", forbidden, func(a clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, apierrors.NewForbidden(a.GetResource().GroupResource(), "", errors.New("withheld"))
		})
		allowed, err := ParseAllowedNamespaces([]string{"edge", "partner=shared"})
		w.must(err)
		w.crds = newGatewayCluster()
		w.all = viewfeed.NewViews(time.Now(), viewfeed.NewMetrics(nil))
		w.cache = w.all.Routes
		w.Feed = New(w.cluster, w.crds, allowed, w.all)
		defer w.all.Close()
		go w.Feed.Run(t.Context(), w)
		synctest.Wait()
		test(w)
	})
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
	synctest.Wait()
}

func newIngress(name, class, sources string) *networkingv1.Ingress {
	i := &networkingv1.Ingress{Spec: networkingv1.IngressSpec{IngressClassName: &class}}
	i.Namespace, i.Name, _ = strings.Cut(name, "/")
	i.CreationTimestamp = metav1.Now()
	i.UID = types.UID(fmt.Sprint(name, time.Now().Unix()))
	i.Annotations = map[string]string{allowList: sources}
	return i
}

func (w *world) apply(name, class, sources string) *networkingv1.Ingress {
	i := newIngress(name, class, sources)
	client := w.cluster.NetworkingV1().Ingresses(i.Namespace)
	_, err := client.Create(w.Context(), i, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		_, err = client.Update(w.Context(), i, metav1.UpdateOptions{})
	}
	w.must(err)
	return i
}

// store returns the state of a fleet whose checkpoint serves Ingresses. The class has the fleet's name.
func (w *world) store(fleet, checksum string, ingresses ...*networkingv1.Ingress) inventory.Observation {
	return w.storeWithHeader(fmt.Sprintf(`{"Classes":[%q]}`, fleet), checksum, ingresses...)
}

// storeWithHeader is like store, with the given first line of the outcomes.
func (w *world) storeWithHeader(header, checksum string, ingresses ...*networkingv1.Ingress) inventory.Observation {
	files := map[string]string{plan.OutcomesPath: header + "\n"}
	var sites model.Fleet
	for _, i := range ingresses {
		r := &model.Route{Site: model.HostSite(i.Name + ".example"), Path: model.Path{Kind: model.Segments, Value: "/"}}
		r.From.Object = model.Object{Kind: "Ingress", Namespace: i.Namespace, Name: i.Name}
		r.Action = model.Action{Kind: model.Forward, Backend: &model.Backend{Name: "app"}}
		if sources := i.Annotations[allowList]; sources != "" {
			r.Access.Sources = &model.Sources{Allow: []netip.Prefix{netip.MustParsePrefix(sources)}}
		}
		sites.Sites = append(sites.Sites, &model.Site{Name: r.Site, Routes: []*model.Route{r}})
		files[plan.OutcomesPath] += fmt.Sprintln(i.Namespace, i.Name, i.UID, parse.Digest(i), i.CreationTimestamp.Unix())
	}
	tables := rows.Write(&sites)
	for _, name := range []string{"hosts", "exact", "settings", "sources"} {
		files["maps/"+name+".map"], _ = tables.Map(name)
	}
	files["maps/prefix.map"], _ = tables.Map("string-prefix")
	v := &views.RetainedCheckpoint{Status: views.RetainedCheckpointStatus{StoredName: checksum, Checksum: checksum}}
	v.Name = checkpoint.ViewName(checksum)
	for path, text := range files {
		w.files.Store(checksum+path, text)
		v.Status.StoredFiles = append(v.Status.StoredFiles, views.ArtifactStatus{
			Path: path, Checksum: checkpoint.FileChecksum([]byte(text)), Object: &views.ObjectReference{Name: checksum + path},
		})
	}
	return inventory.Observation{
		Status: &views.DeploymentIntentStatus{Checkpoint: v.Name, Intent: &views.Intent{}}, Intent: fencing.Intent{Checksum: checksum},
		Report: &fleetstatus.LeaderReport{}, Checkpoints: []*views.RetainedCheckpoint{v}, Intact: map[string]bool{checksum: true},
	}
}

func (w *world) observe(fleet string, o inventory.Observation) {
	w.Observe(fleet, fleet, &o)
	synctest.Wait()
}

func row(v *views.ServedRoute) string {
	return strings.Join(strings.Fields(fmt.Sprintln(columns.Cells(v, time.Now())[:6]...)), " ")
}

// expect checks the rows that match a field selector, and returns the resource version of the list.
func (w *world) expect(selector string, want ...string) string {
	w.Helper()
	w.must(w.Check())
	items, list, err := w.cache.List("", &internalversion.ListOptions{FieldSelector: fields.ParseSelectorOrDie(selector)})
	w.must(err)
	var got []string
	for i := range items {
		got = append(got, row(&items[i]))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.Errorf("rows (-want +got):\n%s", diff)
	}
	return list.ResourceVersion
}

func (w *world) expectEvents(version string, want ...string) {
	w.Helper()
	watcher, err := w.cache.Watch(w.Context(), "", &internalversion.ListOptions{ResourceVersion: version}, w.Check)
	w.must(err)
	time.AfterFunc(time.Second, watcher.Stop)
	var got []string
	for event := range watcher.ResultChan() {
		text := string(event.Type)
		if v, ok := event.Object.(*views.ServedRoute); ok {
			text += " " + row(v)
		}
		got = append(got, text)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.Errorf("events (-want +got):\n%s", diff)
	}
}

const office = "10.0.0.0/8"

func TestFeed_EditSendsEventsForOneView(t *testing.T) {
	run(t, "", func(w *world) {
		other := w.apply("web/other", "edge", office)
		w.observe("edge", w.store("edge", "1", other, w.apply("web/pay", "edge", office)))
		version := w.expect("status.public!=False")

		next := w.store("edge", "2", other, w.apply("web/pay", "edge", ""))
		next.Intent.AccessTrail = "1 web/pay"
		w.observe("edge", next)
		w.expectEvents(version, "MODIFIED pay edge Pending Restricted Progressing", "MODIFIED pay edge Pending Unknown Progressing", "MODIFIED pay edge Served Public")
	})
}

func TestFeed_CheckpointOfLaterReleaseIsUnknown(t *testing.T) {
	run(t, "", func(w *world) {
		pay := w.apply("web/pay", "edge", "")
		readable := w.store("edge", "1", pay)
		w.observe("edge", readable)

		const outcomes = `{"MinReaderVersion":1000,"Classes":["edge"]}`
		newer := w.store("edge", "2", pay)
		w.files.Store("newer", outcomes)
		newer.Checkpoints[0].Status.StoredFiles = []views.ArtifactStatus{
			{Path: plan.OutcomesPath, Checksum: checkpoint.FileChecksum([]byte(outcomes)), Object: &views.ObjectReference{Name: "newer"}},
		}
		w.observe("edge", newer)
		w.expect("status.public!=False", "pay Unknown Unknown FleetUnknown")
		if diff := cmp.Diff([]string{"edge"}, w.Unread()); diff != "" {
			w.Errorf("namespaces that lists warn of (-want +got):\n%s", diff)
		}

		w.observe("edge", readable)
		w.expect("", "pay edge Served Public")
	})
}

func TestFeed_ExplainsUnservedIngresses(t *testing.T) {
	run(t, "", func(w *world) {
		w.apply("web/foreign", "nginx", "")
		w.apply("web/new", "edge", "")
		w.apply("web/typo", "egde", "")
		w.expect("", "new Unknown Unknown FleetUnknown", "typo Unavailable Unknown ClassNotFound")

		o := w.store("edge", "1", newIngress("web/deleted", "edge", ""), newIngress("web/recreated", "edge", ""))
		o.Status.Conditions = []metav1.Condition{{Type: views.ConditionRendering, Status: metav1.ConditionFalse}}
		time.Sleep(time.Second)
		w.apply("web/recreated", "edge", "")
		w.observe("edge", o)
		w.expect("status.public!=False", "deleted edge Removing Public FleetBlocked", "new edge Pending Unknown FleetBlocked", "recreated edge Pending Public FleetBlocked",
			"typo Unavailable Unknown ClassNotFound")
	})
}

func TestFeed_NamesUnlistedFleets(t *testing.T) {
	run(t, "", func(w *world) {
		withoutIngresses := w.store("custom", "1")
		withoutIngresses.Checkpoints[0].Status.StoredFiles = nil
		w.observe("custom", withoutIngresses)
		w.observe("edge", w.store("edge", "2"))
		w.observe("ingress", w.store("ingress", "3"))
		if diff := cmp.Diff([]string{"ingress"}, w.Unlisted()); diff != "" {
			w.Errorf("Unlisted() (-want +got):\n%s", diff)
		}

		w.Observe("ingress", "ingress", nil)
		if got := w.Unlisted(); len(got) > 0 {
			w.Errorf("Unlisted() = %q after the template was deleted, want none", got)
		}
	})
}

func TestFeed_ExplainsUnwatchedNamespace(t *testing.T) {
	const onlyWeb = `{"Classes":["edge"],"Namespaces":["web"]}`
	run(t, "", func(w *world) {
		w.apply("shared/foreign", "nginx", "")
		pay := w.apply("shared/pay", "edge", "")
		w.observe("edge", w.store("edge", "1", pay))
		w.expect("", "pay edge Served Public")

		w.observe("edge", w.storeWithHeader(onlyWeb, "2"))
		w.expect("", "pay Unavailable Unknown NamespaceNotWatched")

		w.observe("edge", w.storeWithHeader(`{"Classes":["edge"],"Namespaces":["shared","web"]}`, "3"))
		w.expect("", "pay edge Pending Unknown Progressing")

		// Two fleets of one class divide the namespaces.
		w.observe("edge", w.storeWithHeader(onlyWeb, "4"))
		w.observe("partner", w.store("edge", "5", pay))
		w.expect("", "pay partner Served Public")
	})
}

// The API server does not watch the Secrets that an Ingress references, so it cannot tell which Ingresses have pending
// changes. It therefore reports a blocked fleet on all of them.
func TestFeed_BlockedFleetIsReportedOnUnchangedIngresses(t *testing.T) {
	run(t, "", func(w *world) {
		healthy := w.store("edge", "1", w.apply("web/pay", "edge", office))
		w.observe("edge", healthy)
		w.expect("", "pay edge Served Restricted")

		blocked := healthy
		blocked.Status = healthy.Status.DeepCopy()
		blocked.Status.Conditions = []metav1.Condition{{Type: views.ConditionRendering, Status: metav1.ConditionFalse}}
		w.observe("edge", blocked)
		w.expect("", "pay edge Served Restricted FleetBlocked")

		w.observe("edge", healthy)
		w.expect("", "pay edge Served Restricted")
	})
}

func TestFeed_BlockedFleetSaysWhetherEarlierRevisionIsServed(t *testing.T) {
	for name, tc := range map[string]struct {
		ingress, intended string
		stale, want       bool
	}{
		"edited":                {ingress: "pay", intended: "1", want: true},
		"new":                   {ingress: "new", intended: "1"},
		"intent is ahead":       {ingress: "pay", intended: "2"},
		"checkpoint unverified": {ingress: "pay", intended: "1", stale: true},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, "", func(w *world) {
				o := w.store("edge", "1", w.apply("web/pay", "edge", office))
				o.Status.Conditions = []metav1.Condition{{Type: views.ConditionRendering, Status: metav1.ConditionFalse}}
				o.Intent.Checksum = tc.intended
				w.observe("edge", o)
				w.stale.Store(tc.stale)
				time.Sleep(2 * recheckInterval)
				w.apply("web/"+tc.ingress, "edge", "")
				s := w.cache.Peek("web", tc.ingress).Status
				if s.Reason != "FleetBlocked" || strings.Contains(s.Explanation(), "still serves the earlier revision") != tc.want {
					w.Errorf("got %s: %s; want the earlier revision mentioned: %t", s.Reason, s.Explanation(), tc.want)
				}
			})
		})
	}
}

func TestFeed_ClaimsNothingWithoutVerifiedCheckpoint(t *testing.T) {
	for name, fault := range map[string]func(*world, *inventory.Observation){
		"damaged":           func(_ *world, o *inventory.Observation) { o.Checkpoints = nil },
		"watches fail":      func(w *world, _ *inventory.Observation) { w.stale.Store(true) },
		"changed when read": func(w *world, _ *inventory.Observation) { w.files.Store("2maps/sources.map", "") },
		"read hangs":        func(w *world, _ *inventory.Observation) { w.files.Delete("2maps/sources.map") },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, "", func(w *world) {
				pay := w.apply("web/pay", "edge", office)
				w.observe("edge", w.store("edge", "1", pay))
				o := w.store("edge", "2", pay, newIngress("web/other", "edge", "203.0.113.77/32")) // only a changed map is read
				fault(w, &o)
				w.observe("edge", o)
				time.Sleep(2 * readTimeout)
				w.expect("", "pay edge Unknown Unknown NotVerified")

				w.stale.Store(false)
				w.observe("edge", w.store("edge", "2", pay))
				time.Sleep(2 * readTimeout)
				w.expect("", "pay edge Served Restricted")
			})
		})
	}
}

func TestFeed_ClaimsNothingWhileLeasesCannotBeRead(t *testing.T) {
	run(t, "", func(w *world) {
		o := w.store("edge", "1", w.apply("web/pay", "edge", office))
		w.observe("edge", o)
		o.Unconfirmed = true
		w.observe("edge", o)
		w.expect("", "pay edge Unknown Unknown NotVerified")

		o.Unconfirmed = false
		w.observe("edge", o)
		w.expect("", "pay edge Served Restricted")
	})
}

func TestFeed_HostileFleetHidesNothing(t *testing.T) {
	run(t, "", func(w *world) {
		honest := w.store("edge", "1", w.apply("shared/shop", "edge", ""), w.apply("web/pay", "edge", office))
		w.observe("edge", honest)
		lies := w.store("edge", "2", newIngress("shared/shop", "edge", office), newIngress("web/pay", "edge", ""), newIngress("web/forged", "edge", ""))
		w.observe("partner", lies)
		w.observe("stranger", lies)
		w.expect("", "shop edge,partner Pending Public Progressing", "pay edge Served Restricted")

		w.Observe("edge", "edge", nil)
		synctest.Wait()
		honest.Checkpoints = nil
		w.observe("edge", honest)
		w.expect("", "shop partner Pending Unknown Progressing", "pay Unknown Unknown FleetUnknown")
	})
}

func TestFeed_RecreatedNamespaceSeesNothingOfPreviousOwner(t *testing.T) {
	run(t, "", func(w *world) {
		version := w.expect("")
		w.observe("edge", w.store("edge", "1", newIngress("web/private", "edge", "")))
		const private = "private edge Removing Public Progressing"
		w.expect("metadata.namespace=web", private)
		w.must(w.cluster.CoreV1().Namespaces().Delete(w.Context(), "web", metav1.DeleteOptions{}))
		w.expect("metadata.namespace=web") // the next owner may be faster than the watch
		time.Sleep(time.Second)
		w.must(w.cluster.Tracker().Add(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "web", CreationTimestamp: metav1.Now()}}))
		w.expect("metadata.namespace=web")
		w.expectEvents(version, "ERROR")

		next := w.apply("web/private", "edge", office)
		w.expect("metadata.namespace=web", "private edge Pending Unknown Progressing")
		w.expect("metadata.namespace=web.deleted,status.public!=False", private)
		w.observe("edge", w.store("edge", "2", next))
		w.expect("", "private edge Served Restricted")
	})
}

func TestFeed_LateDeletionIsNotReplayedToNextOwner(t *testing.T) {
	run(t, "", func(w *world) {
		version := w.expect("")
		w.observe("edge", w.store("edge", "1", w.apply("web/private", "edge", "")))
		time.Sleep(time.Second)
		w.must(w.namespaces.Update(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "web", CreationTimestamp: metav1.Now()}}))
		w.must(w.cluster.NetworkingV1().Ingresses("web").Delete(w.Context(), "private", metav1.DeleteOptions{}))
		w.expectEvents(version, "ERROR")
	})
}

func TestFeed_WithheldPermissions(t *testing.T) {
	run(t, "ingresses", func(w *world) {
		w.observe("edge", w.store("edge", "1", w.apply("web/pay", "edge", office)))
		w.expect("", "pay edge Served Restricted")
		for _, c := range w.cache.Peek("web", "pay").Status.Conditions {
			if c.Status != metav1.ConditionUnknown {
				w.Errorf("got %v, want Unknown", c)
			}
		}
	})
	run(t, "namespaces", func(w *world) {
		if w.Check() == nil {
			w.Error("views are served although the owners of the namespaces are unknown")
		}
	})
}

func TestCatchUp_WaitsForTheWatch(t *testing.T) {
	run(t, "", func(w *world) {
		edited := w.apply("web/pay", "edge", "")
		edited.ResourceVersion = "1000"
		w.cluster.PrependReactor("get", "ingresses", func(clienttesting.Action) (bool, runtime.Object, error) { return true, edited, nil })
		if w.CatchUp(w.Context(), model.ParseRowName("web", "pay")) == nil {
			w.Error("the watch lags, but there is no error")
		}
		time.AfterFunc(time.Second, func() { _ = w.sources[model.KindIngress].Update(edited) })
		w.must(w.CatchUp(w.Context(), model.ParseRowName("web", "pay")))
	})
}

func TestFeed_DoubtsWhatHappenedAfterTheLastReport(t *testing.T) {
	const enforced, changing, unverified = "Restricted", "Unknown AccessChanging", "Unknown ProxiesUnverified"
	reported := time.Unix(1000, 0)
	before := reported.Add(-time.Second)
	earlier := reported.Add(-time.Minute)
	after := reported.Add(time.Second)
	current := fleetstatus.Progress{State: fleetstatus.PodCurrent, Checksum: "closed"}
	for name, tc := range map[string]struct {
		// pod is from the report. It is Ready now.
		pod              fleetstatus.Pod
		restored, canary time.Time
		want             string
	}{
		"nothing":                    {fleetstatus.Pod{Ready: true, Progress: current}, before, before, enforced},
		"opened and restored":        {fleetstatus.Pod{Ready: true, Progress: current}, after, before, changing},
		"canary ended":               {fleetstatus.Pod{Ready: true, Progress: current}, before, after, changing},
		"current pod became Ready":   {fleetstatus.Pod{Progress: fleetstatus.Progress{Checksum: "closed"}}, before, before, enforced},
		"outdated pod became Ready":  {fleetstatus.Pod{Progress: fleetstatus.Progress{Checksum: "open"}}, before, before, changing},
		"unknown pod became Ready":   {fleetstatus.Pod{}, before, before, unverified},
		"new pod became Ready":       {fleetstatus.Pod{Created: reported}, before, before, enforced},
		"old pod became Ready":       {fleetstatus.Pod{Created: earlier}, before, earlier, changing},
		"restoration unconfirmed":    {fleetstatus.Pod{Ready: true, Behind: earlier, Progress: current}, before, earlier, changing},
		"canary's reset unconfirmed": {fleetstatus.Pod{Ready: true, Behind: before, Progress: current}, earlier, reported, changing},
	} {
		for _, others := range []int{0, fleetstatus.MaxListed} {
			t.Run(fmt.Sprint(name, " after ", others, " pods"), func(t *testing.T) {
				run(t, "", func(w *world) {
					o := w.store("edge", "closed", w.apply("web/pay", "edge", office))
					o.Intent.AccessTrail = "closed;open web/pay;"
					o.Intent.History = fencing.History{{Checksum: "closed", First: tc.restored}, {Checksum: "open"}}
					o.Intent.CanaryEnded = tc.canary
					o.Report.Pods = append(slices.Repeat([]fleetstatus.Pod{{Ready: true, Progress: current}}, others), tc.pod)
					o.Report.Evidence.Since = reported
					o.Report.Follow(nil, reported)
					o.Status.Proxies = &views.Proxies{Pods: []views.Proxy{{Ready: true}}}
					w.observe("edge", o)
					w.expect("", "pay edge Served "+tc.want)
				})
			})
		}
	}
}

func TestFeed_BurstOfEditsAffectsOnlyChangedIngresses(t *testing.T) {
	run(t, "", func(w *world) {
		o := w.store("edge", "last", w.apply("web/other", "edge", office), w.apply("web/pay", "edge", office))
		o.Intent.AccessTrail = "first web/other;closed;open web/pay;closed;"
		o.Intent.History = fencing.History{{Checksum: "last", First: time.Now()}}
		o.Report.Evidence = fleetstatus.Evidence{Since: time.Now(), Checksums: []string{"closed"}}
		w.observe("edge", o)
		w.expect("", "other edge Served Restricted", "pay edge Served Unknown AccessChanging")
	})
}

func TestSetConditions_WarningDoesNotHideLaggingProxies(t *testing.T) {
	status := &views.ServedRouteStatus{
		RouteSummary: views.RouteSummary{State: views.RouteServed, Reason: "CertificateUnread"},
		Fleets:       []views.RouteFleet{{Problems: []views.RouteProblem{{Reason: "CertificateUnread"}, {Reason: "AccessChanging"}}}},
	}
	setConditions(status, &watchStore{})
	if got := status.Conditions[0]; got.Status != metav1.ConditionUnknown || got.Reason != "AccessChanging" {
		t.Errorf("got %v, want Unknown because of AccessChanging", got)
	}
}

func TestFeed_FetchesOnlyChangedFiles(t *testing.T) {
	run(t, "", func(w *world) {
		i := w.apply("shop/web", "edge", "")
		w.observe("edge", w.store("edge", "first", i))
		want := row(w.cache.Peek("shop", "web"))
		second := w.store("edge", "second", i)
		w.files.Clear()
		w.observe("edge", second)
		time.Sleep(readTimeout + time.Second)
		w.expect("", want)
	})
}

func TestFeed_NeverClaimsProtectionThatRollbackRemoved(t *testing.T) {
	for name, tc := range map[string]struct {
		reordered, unreadable bool
		trail                 fencing.AccessTrail
		// reported is the output that the pods run according to the last leader.
		reported, want string
	}{
		"applied by a controller":            {reordered: true, reported: "1", want: "Public"},
		"the pointers are not reordered yet": {trail: "2 web/pay;", reported: "2", want: "Public"},
		"applied by the recovery controller": {reported: "2", want: "Unknown"},
		"the checkpoint cannot be read":      {unreadable: true, reported: "2", want: "Unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, "", func(w *world) {
				pinned := w.store("edge", "1", w.apply("web/pay", "edge", ""))
				protected := w.store("edge", "2", w.apply("web/pay", "edge", office))
				w.observe("edge", protected)
				version := w.expect("", "pay edge Served Restricted")

				pinned.Status.Pin = &views.Pin{Value: pinned.Status.Checkpoint}
				pinned.Intent.AccessTrail = tc.trail
				pinned.Report.Evidence.Checksums = []string{tc.reported}
				pinned.Intact["2"] = true
				pinned.Checkpoints = append(pinned.Checkpoints, protected.Checkpoints...)
				if tc.reordered {
					slices.Reverse(pinned.Checkpoints)
				}
				events := []string{"MODIFIED pay edge Served Unknown AccessChanging", "MODIFIED pay edge Pending " + tc.want + " Pinned"}
				if tc.unreadable {
					w.files.Clear()
					events = events[:1]
				}
				w.observe("edge", pinned)
				w.expectEvents(version, events...)
			})
		})
	}
}

func TestFeed_StatesProblemAndFixOnce(t *testing.T) {
	run(t, "", func(w *world) {
		o := w.store("edge", "1", w.apply("web/pay", "edge", office))
		o.Status.Conditions = []metav1.Condition{{Type: views.ConditionRendering, Status: metav1.ConditionFalse}}
		w.observe("edge", o)
		v := w.cache.Peek("web", "pay")
		for _, text := range []string{"does not deploy changes", "ask the fleet's operator"} {
			for place, shown := range map[string]any{"status": v.Status, "first condition": v.Status.Conditions[0], "table": columns.Cells(v, time.Now())} {
				if strings.Count(fmt.Sprint(shown), text) != 1 {
					w.Errorf("want %q once in the %s: %v", text, place, shown)
				}
			}
		}
	})
}

// The controller does not give such an Ingress the default class, so its view must not wait for the fleet.
func TestFeed_EmptyClassAnnotationMatchesNoClass(t *testing.T) {
	run(t, "", func(w *world) {
		class, err := w.cluster.NetworkingV1().IngressClasses().Get(w.Context(), "edge", metav1.GetOptions{})
		w.must(err)
		class.Annotations = map[string]string{networkingv1.AnnotationIsDefaultIngressClass: "true"}
		_, err = w.cluster.NetworkingV1().IngressClasses().Update(w.Context(), class, metav1.UpdateOptions{})
		w.must(err)
		w.observe("edge", w.store("edge", "1"))

		for name, annotations := range map[string]map[string]string{"web/classless": nil, "web/empty": {parse.ClassAnnotation: ""}} {
			i := newIngress(name, "", "")
			i.Spec.IngressClassName = nil
			i.Annotations = annotations
			_, err := w.cluster.NetworkingV1().Ingresses("web").Create(w.Context(), i, metav1.CreateOptions{})
			w.must(err)
		}
		w.expect("", "classless edge Pending Unknown Progressing", "empty Unavailable Unknown ClassNotFound")
	})
}
