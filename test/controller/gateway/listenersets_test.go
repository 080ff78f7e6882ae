package gateway

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const (
	setCRD = "listenersets.gateway.networking.k8s.io"
	// gatewayWithSets is the spec of edge/public.
	gatewayWithSets = "gatewayClassName: holdfast, allowedListeners: {namespaces: {from: All}}, listeners: [" + TenantListener + "]"
	// smallTeam leaves the namespace team too little room for manyHosts.
	smallTeam = GatewaySettings + "limits: {namespaces: {team: {routes: 8}}}"
	// noFleetChange is for ExpectPreview.
	noFleetChange = "!The fleet's settings"
	// routeOnSet is the spec of a route for all hosts of its namespace's set.
	routeOnSet = "parentRefs: [{kind: ListenerSet, name: web}], rules: [{backendRefs: [{name: web, port: 80}]}]"
)

// runSets is like RunGateways, but all namespaces may add ListenerSets to the Gateway.
func runSets(t *testing.T, test func(t *testing.T, s *Tenants)) {
	t.Helper()
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.PutYAML("Gateway", "edge/public", "spec: {"+gatewayWithSets+"}")
		test(t, s)
	})
}

// setSpec returns the spec of a set on edge/public, with an HTTPS listener for each host.
func setSpec(hosts ...string) string {
	var listeners []string
	for at, host := range hosts {
		listeners = append(listeners, fmt.Sprintf("{name: l%d, protocol: HTTPS, port: 443, hostname: '%s', tls: {certificateRefs: [{name: tls}]}}", at, host))
	}
	return "parentRef: {namespace: edge, name: public}, listeners: [" + strings.Join(listeners, ", ") + "]"
}

func putSet(s *Tenants, namespace string, hosts ...string) {
	s.PutYAML("ListenerSet", namespace+"/web", "spec: {"+setSpec(hosts...)+"}")
}

// addTeam creates a namespace with an application, a certificate, a set and a route. It returns a line of the certificate.
func addTeam(s *Tenants, namespace string, hosts ...string) string {
	s.PutYAML("Namespace", "/"+namespace, "{}")
	s.AddApplication(namespace)
	certificate := s.Issue(namespace+"/tls", func(c *x509.Certificate) { c.DNSNames = hosts })
	putSet(s, namespace, hosts...)
	s.PutYAML("HTTPRoute", namespace+"/web", "spec: {"+strings.Replace(routeOnSet, "rules:", "hostnames: ['*.example'], rules:", 1)+"}")
	return certificate
}

func manyHosts() []string {
	hosts := []string{"team.example"}
	for i := range 10 {
		hosts = append(hosts, fmt.Sprintf("team%d.example", i))
	}
	return hosts
}

func mentions(text string) func(Files) bool {
	return func(f Files) bool {
		for _, content := range f {
			if bytes.Contains(content, []byte(text)) {
				return true
			}
		}
		return false
	}
}

// expectSetStatus checks the conditions of a namespace's set, each as TYPE=REASON.
func expectSetStatus(s *Tenants, namespace string, want ...string) {
	s.T.Helper()
	stored, err := s.ClientFor("ListenerSet", namespace).Get(s.T.Context(), "web", metav1.GetOptions{})
	s.Must(err)

	var got []string
	for _, c := range Decode[gatewayv1.ListenerSet](s.T, stored.Object).Status.Conditions {
		got = append(got, c.Type+"="+c.Reason)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.T.Errorf("conditions of the set in %s (-want +got):\n%s", namespace, diff)
	}
}

func expectSetEvent(s *Tenants, namespace, reason, part string) {
	s.T.Helper()
	found := slices.ContainsFunc(s.Server.Objects("events"), func(stored map[string]any) bool {
		e := Decode[corev1.Event](s.T, stored)
		isAboutSet := e.InvolvedObject.Kind == "ListenerSet" && e.InvolvedObject.Namespace == namespace
		return isAboutSet && e.Reason == reason && strings.Contains(e.Message, part)
	})
	if !found {
		s.T.Errorf("the set in %s has no event %s with %q; all such events: %q", namespace, reason, part, s.Warnings(reason))
	}
}

func TestListenerSet_Scope(t *testing.T) {
	runSets(t, func(t *testing.T, s *Tenants) {
		s.PutYAML("Gateway", "edge/public", "spec: {gatewayClassName: other}")
		s.Restart()
		var certificate string
		s.ExpectNoRender(func() { certificate = addTeam(s, "team", "team.example") })
		expectSetStatus(s, "team")
		if s.Stores(`"namespace":"team"`) {
			t.Error("the stored inputs have objects of a set whose Gateway has another class")
		}

		s.PutYAML("Gateway", "edge/public", "spec: {"+gatewayWithSets+"}")
		s.Within(Promptly, "the set and its route enter with the Gateway", Reaches("team"))
		s.ExpectServed(certificate)
		Pass(10 * time.Second)
		expectSetStatus(s, "team", "Accepted=Accepted", "Programmed=Programmed")

		s.PutYAML("Gateway", "edge/public", "spec: {gatewayClassName: other}")
		s.ExpectUnreachable(Promptly, "team")
		Pass(time.Minute)
		expectSetStatus(s, "team", "Accepted=Pending", "Programmed=Pending")
		if s.StoresAsBase(`"resource":"holdfast.listenersets"`) {
			t.Error("the set is still an input, although its Gateway has another class")
		}
	})
}

func TestListenerSet_StatusWaitsForDeployment(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(_ *testing.T, s *Tenants) {
		s.Restart()
		s.Haproxy.SetDelay(5 * time.Second)
		s.AddRouteSites("wiki")
		Pass(2 * time.Second)
		addTeam(s, "team", "team.example")

		s.Within(5*time.Second, "the earlier change is deployed", Reaches("wiki"))
		Pass(time.Second)
		s.ExpectUnreachable(0, "team")
		expectSetStatus(s, "team")

		s.Within(15*time.Second, "the set is deployed", Reaches("team"))
		Pass(time.Second)
		expectSetStatus(s, "team", "Accepted=Accepted", "Programmed=Programmed")
	})
}

func TestListenerSet_EditIsHeldForCapacity(t *testing.T) {
	runSets(t, func(_ *testing.T, s *Tenants) {
		s.SetSettings(smallTeam)
		certificate := addTeam(s, "team", "team.example")
		s.Restart()
		s.Within(0, "the site is served", Reaches("team"))

		putSet(s, "team", manyHosts()...)
		for _, d := range []Disruption{SameLeader, NewLeader} {
			d.Do(s)
			s.ExpectHeld("holdfast.listenersets team/web")
			expectSetStatus(s, "team", "Accepted=Accepted", "Programmed=ChangeHeld")
			expectSetEvent(s, "team", status.EventChangeHeld, "limit")
			s.Within(0, "the earlier revision is served", Reaches("team"))
			s.ExpectServed(certificate)
		}

		s.Remove("ListenerSet", "team/web")
		s.ExpectUnreachable(Promptly, "team")
		s.Within(0, "the certificate is gone", func(f Files) bool { return !mentions(certificate)(f) })
		Pass(10 * time.Second)
		s.ExpectHeld()
	})
}

func TestListenerSet_CreationIsHeldForCapacity(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(_ *testing.T, s *Tenants) {
		s.SetSettings(smallTeam)
		addTeam(s, "team", "team.example")
		s.Remove("ListenerSet", "team/web")
		s.Restart()

		putSet(s, "team", manyHosts()...)
		Pass(10 * time.Second)
		s.ExpectHeld("holdfast.listenersets team/web")
		expectSetStatus(s, "team", "Accepted=ChangeHeld", "Programmed=ChangeHeld")
		s.ExpectUnreachable(0, "team")

		addTeam(s, "evil", "team1.example")
		s.Always("the held set reserves its hosts", func(f Files) bool { return !Reaches("evil")(f) })
		s.Restart()

		s.SetSettings(GatewaySettings)
		s.Apply()
		s.Within(time.Minute, "a higher limit admits the set", Reaches("team"))
	})
}

func TestListenerSet_DeletionIsNeverHeld(t *testing.T) {
	effort.SkipIfShort(t)
	for _, d := range []Disruption{SameLeader, NewLeader} {
		t.Run(d.Name, func(t *testing.T) {
			runSets(t, func(_ *testing.T, s *Tenants) {
				s.CustomizeLibrary()
				s.Spec.HAProxyConfig.Template += "\n" + strings.Replace(IngressTags, "ingresses", "holdfast.httproutes", 1)
				addTeam(s, "team", "team.example")
				s.Restart()

				s.PutYAML("HTTPRoute", "team/web", "{metadata: {annotations: {tag: faulty}}, spec: {"+routeOnSet+"}}")
				s.Remove("ListenerSet", "team/web")
				d.Do(s)
				s.ExpectUnreachable(0, "team")
				s.ExpectHeld("holdfast.httproutes team/web")
			})
		})
	}
}

// A tenant attaches large routes to a set of another class, and then makes them this fleet's. They must be checked like new
// routes, or they would fill the fleet and block other namespaces. The template reads objects directly.
func TestListenerSet_RoutesOfAnotherClassJoinWithinLimits(t *testing.T) {
	effort.SkipIfShort(t)
	const listeners = "listeners: [{name: l, protocol: HTTP, port: 80, hostname: evil.test}]"
	var hostnames []string
	for at := range 16 {
		hostnames = append(hostnames, fmt.Sprintf("h%d.evil.test", at))
	}

	for name, change := range map[string]func(*Tenants){
		"the set is deleted":     func(s *Tenants) { s.Remove("ListenerSet", "evil/web") },
		"its Gateway is deleted": func(s *Tenants) { s.Remove("Gateway", "other/public") },
		"the set moves to the fleet": func(s *Tenants) {
			s.PutYAML("ListenerSet", "evil/web", "spec: {parentRef: {namespace: edge, name: public}, "+listeners+"}")
		},
	} {
		t.Run(name, func(t *testing.T) {
			runSets(t, func(_ *testing.T, s *Tenants) {
				s.CustomizeLibrary()
				s.Spec.HAProxyConfig.Template += "\n" + IngressTags
				s.PutYAML("Namespace", "/evil", "{}")
				s.PutYAML("Gateway", "other/public", "spec: {gatewayClassName: other, "+listeners+"}")
				s.PutYAML("ListenerSet", "evil/web", "spec: {parentRef: {namespace: other, name: public}, "+listeners+"}")
				for at := range 6 {
					s.PutYAML("HTTPRoute", fmt.Sprint("evil/r", at), "spec: {parentRefs: [{kind: ListenerSet, name: web}], "+
						"hostnames: ["+strings.Join(hostnames, ",")+"], rules: ["+RulesWithLongPaths(fmt.Sprint(at), 16)+"]}")
				}
				s.Restart()

				change(s)
				Pass(time.Minute)
				s.AddRouteSites("wiki")
				s.Within(time.Minute, "a new route of another namespace is served", Reaches("wiki"))
			})
		})
	}
}

func TestListenerSet_WatchesSecretOfAnotherType(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(t *testing.T, s *Tenants) {
		putOpaque := func() string {
			certificate := s.Issue("team/typed", nil)
			typed, err := s.ClientFor("Secret", "team").Get(t.Context(), "typed", metav1.GetOptions{})
			s.Must(err)
			s.Put("Secret", "team/tls", map[string]any{"data": typed.Object["data"]})
			return certificate
		}
		s.Restart()
		s.PutYAML("Namespace", "/team", "{}")
		putSet(s, "team", "team.example")
		Pass(10 * time.Second)
		expectSetStatus(s, "team", "Accepted=Accepted", "Programmed=Programmed")

		s.Within(Promptly, "the certificate is served", mentions(putOpaque()))
		s.Restart()
		s.Within(Promptly, "the renewed certificate is served", mentions(putOpaque()))
	})
}

// The newer set comes first by name, and its namespace's route is the older one.
func TestListenerSet_RepeatedHostnameHarmsNoSite(t *testing.T) {
	runSets(t, func(_ *testing.T, s *Tenants) {
		foreign := addTeam(s, "evil", "team.example")
		s.Remove("ListenerSet", "evil/web")
		Pass(time.Second)
		certificate := addTeam(s, "team", "team.example")
		s.Restart()
		s.KeepReaching("team")
		s.Always("the site has its own certificate", func(f Files) bool { return mentions(certificate)(f) && !mentions(foreign)(f) })

		putSet(s, "evil", "team.example")
		s.PutYAML("ListenerSet", "team/again", "spec: {"+setSpec("team.example")+"}")
		for _, d := range []Disruption{SameLeader, NewLeader} {
			d.Do(s)
			s.ExpectUnreachable(0, "evil")
			expectSetStatus(s, "team", "Accepted=Accepted", "Programmed=Programmed")
			expectSetStatus(s, "evil", "Accepted=ListenersNotValid", "Programmed=ListenersNotValid")
			expectSetEvent(s, "evil", "HostTaken", "team.example")
		}
	})
}

func TestListenerSet_ResumeKeepsHeldEdit(t *testing.T) {
	effort.SkipIfShort(t)
	setPaths := func(s *Tenants, count int) {
		var rules []string
		for i := range count {
			rules = append(rules, fmt.Sprintf("{matches: [{path: {value: /%d}}], backendRefs: [{name: web, port: 80}]}", i))
		}
		s.PutYAML("HTTPRoute", "team/web", "spec: {parentRefs: [{kind: ListenerSet, name: web}], rules: ["+strings.Join(rules, ", ")+"]}")
	}
	for name, tc := range map[string]struct {
		edit func(*Tenants)
		held string
	}{
		"too many listeners":           {func(s *Tenants) { putSet(s, "team", manyHosts()...) }, "holdfast.listenersets team/web"},
		"listeners multiply the paths": {func(s *Tenants) { putSet(s, "team", manyHosts()[:4]...) }, "holdfast.listenersets team/web"},
		"too many paths":               {func(s *Tenants) { setPaths(s, 12) }, "holdfast.httproutes team/web"},
	} {
		for _, when := range []string{"before the rollback", "while pinned"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				runSets(t, func(_ *testing.T, s *Tenants) {
					s.SetSettings(smallTeam)
					certificate := addTeam(s, "team", "team.example")
					setPaths(s, 3)
					s.RollBackGateways(func() {
						if when == "before the rollback" {
							tc.edit(s)
						}
						s.Remove("HTTPRoute", "blog/web")
					})
					s.KeepReaching("team", "blog")
					s.Always("the certificate is served", mentions(certificate))

					if when == "while pinned" {
						tc.edit(s)
					}
					s.SetRoute("blog", "blog", "")
					s.Resume()
					s.ExpectHeld(tc.held)
				})
			})
		}
	}
}

func TestListenerSet_ResumeKeepsPinnedRevision(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(_ *testing.T, s *Tenants) {
		s.SetSettings(smallTeam)
		for _, team := range []string{"team", "second", "third", "fourth"} { // the removal check allows the loss of one
			addTeam(s, team, team+".example")
		}
		s.RollBackGateways(func() { putSet(s, "team", "undone.example") })
		s.Always("the undone revision is not served", func(f Files) bool { return !mentions("undone.example")(f) })
		s.KeepReaching("team")

		putSet(s, "team", manyHosts()...)
		s.Restart()
		s.Resume()
		s.ExpectHeld("holdfast.listenersets team/web")
	})
}

// putHTTPSet creates or edits a set on edge/public, with the given number of HTTP listeners.
func putHTTPSet(s *Tenants, key string, listeners int, hostOf func(listener int) string) {
	var all []string
	for at := range listeners {
		all = append(all, fmt.Sprintf("{name: l%d, protocol: HTTP, port: 80, hostname: %s}", at, hostOf(at)))
	}
	s.PutYAML("ListenerSet", key, "spec: {parentRef: {namespace: edge, name: public}, listeners: ["+strings.Join(all, ", ")+"]}")
}

// A tenant enlarges its sets until they no longer fit. When the fleet resumes after a rollback, the large sets must not
// displace the sites that it serves.
func TestListenerSet_ResumeLeavesRoomForServedRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	putSets := func(s *Tenants, listenersEach int, seed string) {
		for set := range 12 {
			putHTTPSet(s, fmt.Sprint("evil/s", set), listenersEach, func(at int) string {
				return strings.Repeat(Noise(fmt.Sprint(seed, set, "-", at), 60)+".", 4) + "test"
			})
		}
		Pass(time.Minute)
	}

	for name, tc := range map[string]struct{ inCheckpoint, isEditUndone bool }{
		"new sets":                   {},
		"edits of served sets":       {inCheckpoint: true},
		"edits after an undone edit": {inCheckpoint: true, isEditUndone: true},
	} {
		t.Run(name, func(t *testing.T) {
			runSets(t, func(_ *testing.T, s *Tenants) {
				s.PutYAML("Namespace", "/evil", "{}")
				if tc.inCheckpoint {
					putSets(s, 1, "pinned")
				}
				s.AddLargeSite("first", 90)
				s.AddLargeSite("second", 90)
				certificate := addTeam(s, "team", "team.example")
				s.RollBackGateways(func() {
					if tc.isEditUndone {
						putSets(s, 1, "undone")
					}
					putSets(s, 64, "held")
					s.Remove("HTTPRoute", "blog/web")
				})

				s.SetRoute("blog", "blog", "")
				s.Resume()
				s.ExpectCondition(v1alpha1.ConditionValidated, "True")
				s.Within(0, "the first large site is served", mentions("www.first.example@http"))
				s.Within(0, "the second large site is served", mentions("www.second.example@http"))
				s.Within(0, "the set of another tenant is served", mentions(certificate))
			})
		})
	}
}

// A tenant changes the hostnames of 63 listeners, so that each of its routes counts 64 times instead of once. That edit must
// stay held when the fleet resumes after a rollback, and must not displace the new set of shop.
func TestListenerSet_ResumeChargesSetForItsServedRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(_ *testing.T, s *Tenants) {
		putEvilSet := func(matching int) {
			putHTTPSet(s, "evil/web", 64, func(at int) string {
				if at < matching {
					return fmt.Sprintf("h%d.evil.test", at)
				}
				return fmt.Sprintf("h%d.idle.test", at)
			})
		}
		s.PutYAML("Namespace", "/evil", "{}")
		s.AddApplication("evil")
		putEvilSet(1)
		for at := range 15 {
			name := fmt.Sprint("evil/r", at)
			s.PutYAML("HTTPRoute", name, "spec: {parentRefs: [{kind: ListenerSet, name: web}], hostnames: ['*.evil.test'], rules: ["+RulesWithLongPaths(name, 1)+"]}")
		}

		s.RollBackGateways(func() {
			putEvilSet(64)
			Pass(time.Minute)
			s.Remove("HTTPRoute", "blog/web")
		})
		s.KeepReaching("shop")
		putHTTPSet(s, "shop/web", 1, func(int) string { return "shop.example" })
		s.PutYAML("HTTPRoute", "shop/web", "spec: {"+routeOnSet+"}")
		s.SetRoute("blog", "blog", "")

		s.Resume()
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
		s.ExpectHeld("holdfast.listenersets evil/web")
	})
}

func TestListenerSet_ResumeRestoresUndoneSetInFullFleet(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(_ *testing.T, s *Tenants) {
		s.AddLargeSite("first", 90)
		s.AddLargeSite("second", 90)
		s.AddLargeSite("third", 58)
		s.PutYAML("HTTPRoute", "first/app", "spec: {parentRefs: [{namespace: edge, name: public}], hostnames: [app.example], rules: [{backendRefs: [{name: web, port: 80}]}]}")
		s.RollBackGateways(func() {
			putHTTPSet(s, "first/web", 1, func(int) string { return "app.example" })
			s.PutYAML("HTTPRoute", "first/app", "spec: {"+routeOnSet+"}")
			Pass(time.Minute)

			// A small namespace fills the fleet beyond the point at which a large one may add a set.
			s.SetRoute("shop", "shop", "", RulesWithLongPaths("shop", 11))
			Pass(time.Minute)
			s.ExpectHeld()
		})

		s.Resume()
		s.ExpectHeld()
		s.Within(0, "the route that has moved to the set is served", mentions("app.example@http"))
	})
}

func TestListenerSet_CRDIsOptional(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(_ *testing.T, s *Tenants) {
		s.Remove(KindCRD, "/"+setCRD)
		s.PutYAML("HTTPRoute", "shop/early", "spec: {"+routeOnSet+"}")
		s.Restart()
		s.KeepReaching("shop", "blog")
		s.ExpectUnblocked("wiki")

		s.Must(s.Server.InstallGatewayAPI())
		addTeam(s, "team", "team.example")
		s.Within(10*time.Second, "the set is served", Reaches("team"))
		s.KeepReaching("team")
		Pass(time.Minute)
		expectSetStatus(s, "team", "Accepted=Accepted", "Programmed=Programmed")

		s.Remove(KindCRD, "/"+setCRD)
		s.Restart()
		s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", setCRD+" is missing", "team/web")
	})
}

func TestListenerSet_IsCauseOfChange(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(t *testing.T, s *Tenants) {
		addTeam(s, "team", "team.example")
		addTeam(s, "second", "second.example")
		s.Restart()
		earlier := s.FirstCheckpoint()

		putSet(s, "team", "new.example")
		s.ExpectChange(fencing.ChangeCause{Kind: "ListenerSet", Namespace: "team", Name: "web", FieldManager: "tenant"}, "listenerset team/web")
		s.Remove("ListenerSet", "team/web")
		s.ExpectChange(fencing.ChangeCause{Kind: "ListenerSet", Namespace: "team", Name: "web", Deleted: true}, "listenerset team/web (deleted)")

		report, err := s.GatewayCluster().Verify(t.Context())
		s.Must(err)
		from, fromErr := content.Restore(t.Context(), report, earlier)
		to, toErr := content.Restore(t.Context(), report, s.FirstCheckpoint())
		s.Must(errors.Join(fromErr, toErr))
		ExpectPreview(t, compare.Checkpoints(from, to), "HTTPRoute team/web:", "removed team.example@https", "team.example of namespace team", noFleetChange)
	})
}

func TestListenerSet_DryRun(t *testing.T) {
	effort.SkipIfShort(t)
	route := func(namespace, hostnames string) string {
		return ManifestOf("HTTPRoute", namespace+"/web", "", "hostnames: ["+hostnames+"], "+routeOnSet)
	}
	set := func(namespace string, hosts ...string) string {
		return ManifestOf("ListenerSet", namespace+"/web", "", setSpec(hosts...))
	}
	runSets(t, func(t *testing.T, s *Tenants) {
		s.SetSettings(smallTeam)
		addTeam(s, "team", "team.example")
		s.PutYAML("Namespace", "/new", "{}")
		s.AddApplication("new")
		s.Restart()
		Pass(time.Minute)

		for _, tc := range []struct {
			name, files, base string
			want              dryrun.Result
			parts             []string
		}{
			{name: "unchanged", files: set("team", "team.example"), want: dryrun.NoChange},
			{
				name: "new team", files: set("new", "new.example") + route("new", "new.example"), want: dryrun.Changes,
				parts: []string{"added   new.example@https/", "certificate: (none) -> Secret new/tls", "!team.example", noFleetChange},
			},
			{
				name: "wildcard", files: set("new", "*.new.example") + route("new", "a.new.example, a.b.new.example"), want: dryrun.Changes,
				parts: []string{"added   a.b.new.example@https/", "!problems", "!on, on"},
			},
			{
				name: "stranger", files: set("new", "team.example") + route("new", "team.example"), want: dryrun.WouldFail,
				parts: []string{"ListenerSet new/web", "HostnameConflict"},
			},
			{name: "too large", files: set("team", manyHosts()...), want: dryrun.WouldFail, parts: []string{"team/web would be held"}},
			{name: "deleted", base: set("team", "team.example"), want: dryrun.WouldFail, parts: []string{"HTTPRoute team/web: https://team.example"}},
			{
				name: "no longer allowed", want: dryrun.WouldFail, parts: []string{"ListenerSet team/web", "allowedListeners"},
				files: ManifestOf("Gateway", "edge/public", "", strings.Replace(gatewayWithSets, "from: All", "from: Same", 1)),
			},
		} {
			report := s.DryRunOn(s.GatewayCluster(), tc.files, tc.base)
			if report.Result != tc.want {
				t.Errorf("%s: result = %s, want %s", tc.name, report.Result, tc.want)
			}

			var text strings.Builder
			s.Must(report.Print(&text))
			ExpectPreview(t, tc.name+":\n"+text.String(), tc.parts...)
		}
	})
}

func TestListenerSet_PreviewOfResume(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(t *testing.T, s *Tenants) {
		addTeam(s, "team", "team.example")
		addTeam(s, "second", "second.example")
		addTeam(s, "evil", "blog.example")
		s.RollBackGateways(func() { putSet(s, "team", "shop.example") })

		var text strings.Builder
		s.Must(dryrun.PrintPending(t.Context(), &text, s.GatewayCluster(), Namespace, TemplateName))
		ExpectPreview(t, text.String(), "removed team.example@https", "ListenerSet team/web: HostnameConflict", "!evil")
	})
}
