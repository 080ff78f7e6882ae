package controller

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
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const (
	setCRD = "listenersets.gateway.networking.k8s.io"
	// gatewayWithSets is the spec of edge/public.
	gatewayWithSets = "gatewayClassName: holdfast, allowedListeners: {namespaces: {from: All}}, listeners: [" + tenantListener + "]"
	// smallTeam leaves the namespace team too little room for manyHosts.
	smallTeam = gatewaySettings + "limits: {namespaces: {team: {routes: 8}}}"
	// noFleetChange is for expectPreview.
	noFleetChange = "!The fleet's settings"
	// routeOnSet is the spec of a route for all hosts of its namespace's set.
	routeOnSet = "parentRefs: [{kind: ListenerSet, name: web}], rules: [{backendRefs: [{name: web, port: 80}]}]"
)

// runSets is like runGateways, but all namespaces may add ListenerSets to the Gateway.
func runSets(t *testing.T, test func(t *testing.T, s *tenants)) {
	t.Helper()
	runGateways(t, func(t *testing.T, s *tenants) {
		s.putYAML("Gateway", "edge/public", "spec: {"+gatewayWithSets+"}")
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

func (s *tenants) putSet(namespace string, hosts ...string) {
	s.putYAML("ListenerSet", namespace+"/web", "spec: {"+setSpec(hosts...)+"}")
}

// addTeam creates a namespace with an application, a certificate, a set and a route. It returns a line of the certificate.
func (s *tenants) addTeam(namespace string, hosts ...string) string {
	s.putYAML("Namespace", "/"+namespace, "{}")
	s.addApplication(namespace)
	certificate := s.issue(namespace+"/tls", func(c *x509.Certificate) { c.DNSNames = hosts })
	s.putSet(namespace, hosts...)
	s.putYAML("HTTPRoute", namespace+"/web", "spec: {"+strings.Replace(routeOnSet, "rules:", "hostnames: ['*.example'], rules:", 1)+"}")
	return certificate
}

func manyHosts() []string {
	hosts := []string{"team.example"}
	for i := range 10 {
		hosts = append(hosts, fmt.Sprintf("team%d.example", i))
	}
	return hosts
}

func mentions(text string) func(files) bool {
	return func(f files) bool {
		for _, content := range f {
			if bytes.Contains(content, []byte(text)) {
				return true
			}
		}
		return false
	}
}

// expectSetStatus checks the conditions of a namespace's set, each as TYPE=REASON.
func (s *tenants) expectSetStatus(namespace string, want ...string) {
	s.t.Helper()
	stored, err := s.clientFor("ListenerSet", namespace).Get(s.t.Context(), "web", metav1.GetOptions{})
	s.must(err)

	var got []string
	for _, c := range decode[gatewayv1.ListenerSet](s.t, stored.Object).Status.Conditions {
		got = append(got, c.Type+"="+c.Reason)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Errorf("conditions of the set in %s (-want +got):\n%s", namespace, diff)
	}
}

func (s *tenants) expectSetEvent(namespace, reason, part string) {
	s.t.Helper()
	found := slices.ContainsFunc(s.server.Objects("events"), func(stored map[string]any) bool {
		e := decode[corev1.Event](s.t, stored)
		isAboutSet := e.InvolvedObject.Kind == "ListenerSet" && e.InvolvedObject.Namespace == namespace
		return isAboutSet && e.Reason == reason && strings.Contains(e.Message, part)
	})
	if !found {
		s.t.Errorf("the set in %s has no event %s with %q; all such events: %q", namespace, reason, part, s.warnings(reason))
	}
}

func TestListenerSet_Scope(t *testing.T) {
	runSets(t, func(t *testing.T, s *tenants) {
		s.putYAML("Gateway", "edge/public", "spec: {gatewayClassName: other}")
		s.restart()
		var certificate string
		s.expectNoRender(func() { certificate = s.addTeam("team", "team.example") })
		s.expectSetStatus("team")
		if s.stores(`"namespace":"team"`) {
			t.Error("the stored inputs have objects of a set whose Gateway has another class")
		}

		s.putYAML("Gateway", "edge/public", "spec: {"+gatewayWithSets+"}")
		s.within(promptly, "the set and its route enter with the Gateway", reaches("team"))
		s.expectServed(certificate)
		pass(10 * time.Second)
		s.expectSetStatus("team", "Accepted=Accepted", "Programmed=Programmed")

		s.putYAML("Gateway", "edge/public", "spec: {gatewayClassName: other}")
		s.expectUnreachable(promptly, "team")
		pass(time.Minute)
		s.expectSetStatus("team", "Accepted=Pending", "Programmed=Pending")
		if s.stores(`"resource":"holdfast.listenersets"`) {
			t.Error("the set is still an input, although its Gateway has another class")
		}
	})
}

func TestListenerSet_StatusWaitsForDeployment(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(_ *testing.T, s *tenants) {
		s.restart()
		s.haproxy.setDelay(5 * time.Second)
		s.addRouteSites("wiki")
		pass(2 * time.Second)
		s.addTeam("team", "team.example")

		s.within(5*time.Second, "the earlier change is deployed", reaches("wiki"))
		pass(time.Second)
		s.expectUnreachable(0, "team")
		s.expectSetStatus("team")

		s.within(15*time.Second, "the set is deployed", reaches("team"))
		pass(time.Second)
		s.expectSetStatus("team", "Accepted=Accepted", "Programmed=Programmed")
	})
}

func TestListenerSet_EditIsHeldForCapacity(t *testing.T) {
	runSets(t, func(_ *testing.T, s *tenants) {
		s.setSettings(smallTeam)
		certificate := s.addTeam("team", "team.example")
		s.restart()
		s.within(0, "the site is served", reaches("team"))

		s.putSet("team", manyHosts()...)
		for _, d := range []disruption{sameLeader, newLeader} {
			d.do(s)
			s.expectHeld("holdfast.listenersets team/web")
			s.expectSetStatus("team", "Accepted=Accepted", "Programmed=ChangeHeld")
			s.expectSetEvent("team", status.EventChangeHeld, "limit")
			s.within(0, "the earlier revision is served", reaches("team"))
			s.expectServed(certificate)
		}

		s.remove("ListenerSet", "team/web")
		s.expectUnreachable(promptly, "team")
		s.within(0, "the certificate is gone", func(f files) bool { return !mentions(certificate)(f) })
		pass(10 * time.Second)
		s.expectHeld()
	})
}

func TestListenerSet_CreationIsHeldForCapacity(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(_ *testing.T, s *tenants) {
		s.setSettings(smallTeam)
		s.addTeam("team", "team.example")
		s.remove("ListenerSet", "team/web")
		s.restart()

		s.putSet("team", manyHosts()...)
		pass(10 * time.Second)
		s.expectHeld("holdfast.listenersets team/web")
		s.expectSetStatus("team", "Accepted=ChangeHeld", "Programmed=ChangeHeld")
		s.expectUnreachable(0, "team")

		s.addTeam("evil", "team1.example")
		s.always("the held set reserves its hosts", func(f files) bool { return !reaches("evil")(f) })
		s.restart()

		s.setSettings(gatewaySettings)
		s.apply()
		s.within(time.Minute, "a higher limit admits the set", reaches("team"))
	})
}

func TestListenerSet_DeletionIsNeverHeld(t *testing.T) {
	effort.SkipIfShort(t)
	for _, d := range []disruption{sameLeader, newLeader} {
		t.Run(d.name, func(t *testing.T) {
			runSets(t, func(_ *testing.T, s *tenants) {
				s.customizeLibrary()
				s.spec.HAProxyConfig.Template += "\n" + strings.Replace(ingressTags, "ingresses", "holdfast.httproutes", 1)
				s.addTeam("team", "team.example")
				s.restart()

				s.putYAML("HTTPRoute", "team/web", "{metadata: {annotations: {tag: faulty}}, spec: {"+routeOnSet+"}}")
				s.remove("ListenerSet", "team/web")
				d.do(s)
				s.expectUnreachable(0, "team")
				s.expectHeld("holdfast.httproutes team/web")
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

	for name, change := range map[string]func(*tenants){
		"the set is deleted":     func(s *tenants) { s.remove("ListenerSet", "evil/web") },
		"its Gateway is deleted": func(s *tenants) { s.remove("Gateway", "other/public") },
		"the set moves to the fleet": func(s *tenants) {
			s.putYAML("ListenerSet", "evil/web", "spec: {parentRef: {namespace: edge, name: public}, "+listeners+"}")
		},
	} {
		t.Run(name, func(t *testing.T) {
			runSets(t, func(_ *testing.T, s *tenants) {
				s.customizeLibrary()
				s.spec.HAProxyConfig.Template += "\n" + ingressTags
				s.putYAML("Namespace", "/evil", "{}")
				s.putYAML("Gateway", "other/public", "spec: {gatewayClassName: other, "+listeners+"}")
				s.putYAML("ListenerSet", "evil/web", "spec: {parentRef: {namespace: other, name: public}, "+listeners+"}")
				for at := range 6 {
					s.putYAML("HTTPRoute", fmt.Sprint("evil/r", at), "spec: {parentRefs: [{kind: ListenerSet, name: web}], "+
						"hostnames: ["+strings.Join(hostnames, ",")+"], rules: ["+rulesWithLongPaths(fmt.Sprint(at), 16)+"]}")
				}
				s.restart()

				change(s)
				pass(time.Minute)
				s.addRouteSites("wiki")
				s.within(time.Minute, "a new route of another namespace is served", reaches("wiki"))
			})
		})
	}
}

func TestListenerSet_WatchesSecretOfAnotherType(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(t *testing.T, s *tenants) {
		putOpaque := func() string {
			certificate := s.issue("team/typed", nil)
			typed, err := s.clientFor("Secret", "team").Get(t.Context(), "typed", metav1.GetOptions{})
			s.must(err)
			s.put("Secret", "team/tls", map[string]any{"data": typed.Object["data"]})
			return certificate
		}
		s.restart()
		s.putYAML("Namespace", "/team", "{}")
		s.putSet("team", "team.example")
		pass(10 * time.Second)
		s.expectSetStatus("team", "Accepted=Accepted", "Programmed=Programmed")

		s.within(promptly, "the certificate is served", mentions(putOpaque()))
		s.restart()
		s.within(promptly, "the renewed certificate is served", mentions(putOpaque()))
	})
}

// The newer set comes first by name, and its namespace's route is the older one.
func TestListenerSet_RepeatedHostnameHarmsNoSite(t *testing.T) {
	runSets(t, func(_ *testing.T, s *tenants) {
		foreign := s.addTeam("evil", "team.example")
		s.remove("ListenerSet", "evil/web")
		pass(time.Second)
		certificate := s.addTeam("team", "team.example")
		s.restart()
		s.keepReaching("team")
		s.always("the site has its own certificate", func(f files) bool { return mentions(certificate)(f) && !mentions(foreign)(f) })

		s.putSet("evil", "team.example")
		s.putYAML("ListenerSet", "team/again", "spec: {"+setSpec("team.example")+"}")
		for _, d := range []disruption{sameLeader, newLeader} {
			d.do(s)
			s.expectUnreachable(0, "evil")
			s.expectSetStatus("team", "Accepted=Accepted", "Programmed=Programmed")
			s.expectSetStatus("evil", "Accepted=ListenersNotValid", "Programmed=ListenersNotValid")
			s.expectSetEvent("evil", "HostTaken", "team.example")
		}
	})
}

func TestListenerSet_ResumeKeepsHeldEdit(t *testing.T) {
	effort.SkipIfShort(t)
	setPaths := func(s *tenants, count int) {
		var rules []string
		for i := range count {
			rules = append(rules, fmt.Sprintf("{matches: [{path: {value: /%d}}], backendRefs: [{name: web, port: 80}]}", i))
		}
		s.putYAML("HTTPRoute", "team/web", "spec: {parentRefs: [{kind: ListenerSet, name: web}], rules: ["+strings.Join(rules, ", ")+"]}")
	}
	for name, tc := range map[string]struct {
		edit func(*tenants)
		held string
	}{
		"too many listeners":           {func(s *tenants) { s.putSet("team", manyHosts()...) }, "holdfast.listenersets team/web"},
		"listeners multiply the paths": {func(s *tenants) { s.putSet("team", manyHosts()[:4]...) }, "holdfast.listenersets team/web"},
		"too many paths":               {func(s *tenants) { setPaths(s, 12) }, "holdfast.httproutes team/web"},
	} {
		for _, when := range []string{"before the rollback", "while pinned"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				runSets(t, func(_ *testing.T, s *tenants) {
					s.setSettings(smallTeam)
					certificate := s.addTeam("team", "team.example")
					setPaths(s, 3)
					s.rollBackGateways(func() {
						if when == "before the rollback" {
							tc.edit(s)
						}
						s.remove("HTTPRoute", "blog/web")
					})
					s.keepReaching("team", "blog")
					s.always("the certificate is served", mentions(certificate))

					if when == "while pinned" {
						tc.edit(s)
					}
					s.setRoute("blog", "blog", "")
					s.resume()
					s.expectHeld(tc.held)
				})
			})
		}
	}
}

func TestListenerSet_ResumeNeverReturnsToUndoneRevision(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(_ *testing.T, s *tenants) {
		s.setSettings(smallTeam)
		for _, team := range []string{"team", "second", "third", "fourth"} { // the gate allows the loss of one
			s.addTeam(team, team+".example")
		}
		s.rollBackGateways(func() { s.putSet("team", "undone.example") })
		s.always("the undone revision is not served", func(f files) bool { return !mentions("undone.example")(f) })

		s.putSet("team", manyHosts()...)
		s.resume()
		s.expectHeld("holdfast.listenersets team/web")
	})
}

// putHTTPSet creates or edits a set on edge/public, with the given number of HTTP listeners.
func (s *tenants) putHTTPSet(key string, listeners int, hostOf func(listener int) string) {
	var all []string
	for at := range listeners {
		all = append(all, fmt.Sprintf("{name: l%d, protocol: HTTP, port: 80, hostname: %s}", at, hostOf(at)))
	}
	s.putYAML("ListenerSet", key, "spec: {parentRef: {namespace: edge, name: public}, listeners: ["+strings.Join(all, ", ")+"]}")
}

// rulesWithLongPaths returns rules that each take about 0.2% of a fleet for each hostname.
func rulesWithLongPaths(seed string, count int) string {
	var rules []string
	for at := range count {
		rules = append(rules, "{matches: [{path: {value: /"+noise(fmt.Sprint(seed, at), 900)+"}}], backendRefs: [{name: web, port: 80}]}")
	}
	return strings.Join(rules, ", ")
}

// addLargeSite creates a namespace that serves NAME.example and www.NAME.example, each with the given number of long paths.
func (s *tenants) addLargeSite(name string, paths int) {
	s.addRouteSites(name)
	s.putYAML("HTTPRoute", name+"/more", fmt.Sprintf("spec: {parentRefs: [{namespace: edge, name: public}], hostnames: [%[1]s.example, www.%[1]s.example], rules: [%s]}",
		name, rulesWithLongPaths(name, paths)))
}

// A tenant enlarges its sets until they no longer fit. When the fleet resumes after a rollback, it checks the capacity for
// every object again. The large sets must not displace the sites that it serves.
func TestListenerSet_ResumeLeavesRoomForServedRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	putSets := func(s *tenants, listenersEach int, seed string) {
		for set := range 12 {
			s.putHTTPSet(fmt.Sprint("evil/s", set), listenersEach, func(at int) string {
				return strings.Repeat(noise(fmt.Sprint(seed, set, "-", at), 60)+".", 4) + "test"
			})
		}
		pass(time.Minute)
	}

	for name, tc := range map[string]struct{ inCheckpoint, isEditUndone bool }{
		"new sets":                   {},
		"edits of served sets":       {inCheckpoint: true},
		"edits after an undone edit": {inCheckpoint: true, isEditUndone: true},
	} {
		t.Run(name, func(t *testing.T) {
			runSets(t, func(_ *testing.T, s *tenants) {
				s.putYAML("Namespace", "/evil", "{}")
				if tc.inCheckpoint {
					putSets(s, 1, "pinned")
				}
				s.addLargeSite("first", 90)
				s.addLargeSite("second", 90)
				certificate := s.addTeam("team", "team.example")
				s.rollBackGateways(func() {
					if tc.isEditUndone {
						putSets(s, 1, "undone")
					}
					putSets(s, 64, "held")
					s.remove("HTTPRoute", "blog/web")
				})

				s.setRoute("blog", "blog", "")
				s.resume()
				s.expectCondition(v1alpha1.ConditionValidated, "True")
				s.within(0, "the first large site is served", mentions("www.first.example@http"))
				s.within(0, "the second large site is served", mentions("www.second.example@http"))
				s.within(0, "the set of another tenant is served", mentions(certificate))
			})
		})
	}
}

// A tenant changes the hostnames of 63 listeners, so that each of its routes counts 64 times instead of once. That edit must
// stay held when the fleet resumes after a rollback, and must not displace the new set of shop.
func TestListenerSet_ResumeChargesSetForItsServedRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(_ *testing.T, s *tenants) {
		putEvilSet := func(matching int) {
			s.putHTTPSet("evil/web", 64, func(at int) string {
				if at < matching {
					return fmt.Sprintf("h%d.evil.test", at)
				}
				return fmt.Sprintf("h%d.idle.test", at)
			})
		}
		s.putYAML("Namespace", "/evil", "{}")
		s.addApplication("evil")
		putEvilSet(1)
		for at := range 15 {
			name := fmt.Sprint("evil/r", at)
			s.putYAML("HTTPRoute", name, "spec: {parentRefs: [{kind: ListenerSet, name: web}], hostnames: ['*.evil.test'], rules: ["+rulesWithLongPaths(name, 1)+"]}")
		}

		s.rollBackGateways(func() {
			putEvilSet(64)
			pass(time.Minute)
			s.remove("HTTPRoute", "blog/web")
		})
		s.keepReaching("shop")
		s.putHTTPSet("shop/web", 1, func(int) string { return "shop.example" })
		s.putYAML("HTTPRoute", "shop/web", "spec: {"+routeOnSet+"}")
		s.setRoute("blog", "blog", "")

		s.resume()
		s.expectCondition(v1alpha1.ConditionValidated, "True")
		s.expectHeld("holdfast.listenersets evil/web")
	})
}

func TestListenerSet_ResumeRestoresUndoneSetInFullFleet(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(_ *testing.T, s *tenants) {
		s.addLargeSite("first", 90)
		s.addLargeSite("second", 90)
		s.addLargeSite("third", 58)
		s.putYAML("HTTPRoute", "first/app", "spec: {parentRefs: [{namespace: edge, name: public}], hostnames: [app.example], rules: [{backendRefs: [{name: web, port: 80}]}]}")
		s.rollBackGateways(func() {
			s.putHTTPSet("first/web", 1, func(int) string { return "app.example" })
			s.putYAML("HTTPRoute", "first/app", "spec: {"+routeOnSet+"}")
			pass(time.Minute)

			// A small namespace fills the fleet beyond the point at which a large one may add a set.
			s.setRoute("shop", "shop", "", rulesWithLongPaths("shop", 11))
			pass(time.Minute)
			s.expectHeld()
		})

		s.resume()
		s.expectHeld()
		s.within(0, "the route that has moved to the set is served", mentions("app.example@http"))
	})
}

func TestListenerSet_CRDIsOptional(t *testing.T) {
	runSets(t, func(_ *testing.T, s *tenants) {
		s.remove(kindCRD, "/"+setCRD)
		s.putYAML("HTTPRoute", "shop/early", "spec: {"+routeOnSet+"}")
		s.restart()
		s.keepReaching("shop", "blog")
		s.expectUnblocked("wiki")

		s.must(s.server.InstallGatewayAPI())
		s.addTeam("team", "team.example")
		s.within(10*time.Second, "the set is served", reaches("team"))
		s.keepReaching("team")
		pass(time.Minute)
		s.expectSetStatus("team", "Accepted=Accepted", "Programmed=Programmed")

		s.remove(kindCRD, "/"+setCRD)
		s.restart()
		s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", setCRD+" is missing", "team/web")
	})
}

func (s *tenants) expectChange(want fencing.ChangeCause, column string) {
	s.t.Helper()
	pass(time.Minute)
	ignore := cmpopts.IgnoreFields(fencing.ChangeCause{}, "ResourceVersion")
	if diff := cmp.Diff([]fencing.ChangeCause{want}, s.intent().History[0].Change.Causes, ignore); diff != "" {
		s.t.Errorf("causes (-want +got):\n%s", diff)
	}

	ordinary, err := s.haptic.HapticV1alpha1().HAProxyCfgs(namespace).Get(s.t.Context(), checkpoint.OrdinaryName(tplName), metav1.GetOptions{})
	s.must(err)
	if got := ordinary.Status.RetainedConfigs[0].Change; got != column {
		s.t.Errorf("the newest checkpoint has the change %q, want %q", got, column)
	}
}

func TestListenerSet_IsCauseOfChange(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(t *testing.T, s *tenants) {
		s.addTeam("team", "team.example")
		s.addTeam("second", "second.example")
		s.restart()
		earlier := s.firstCheckpoint()

		s.putSet("team", "new.example")
		s.expectChange(fencing.ChangeCause{Kind: "ListenerSet", Namespace: "team", Name: "web", FieldManager: "tenant"}, "listenerset team/web")
		s.remove("ListenerSet", "team/web")
		s.expectChange(fencing.ChangeCause{Kind: "ListenerSet", Namespace: "team", Name: "web", Deleted: true}, "listenerset team/web (deleted)")

		report, err := s.gatewayCluster().Verify(t.Context())
		s.must(err)
		from, fromErr := content.Restore(t.Context(), report, earlier)
		to, toErr := content.Restore(t.Context(), report, s.firstCheckpoint())
		s.must(errors.Join(fromErr, toErr))
		expectPreview(t, compare.Checkpoints(from, to), "HTTPRoute team/web:", "removed team.example@https", "team.example of namespace team", noFleetChange)
	})
}

func TestListenerSet_DryRun(t *testing.T) {
	effort.SkipIfShort(t)
	route := func(namespace, hostnames string) string {
		return manifestOf("HTTPRoute", namespace+"/web", "", "hostnames: ["+hostnames+"], "+routeOnSet)
	}
	set := func(namespace string, hosts ...string) string {
		return manifestOf("ListenerSet", namespace+"/web", "", setSpec(hosts...))
	}
	runSets(t, func(t *testing.T, s *tenants) {
		s.setSettings(smallTeam)
		s.addTeam("team", "team.example")
		s.putYAML("Namespace", "/new", "{}")
		s.addApplication("new")
		s.restart()
		pass(time.Minute)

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
				files: manifestOf("Gateway", "edge/public", "", strings.Replace(gatewayWithSets, "from: All", "from: Same", 1)),
			},
		} {
			report := s.dryRunOn(s.gatewayCluster(), tc.files, tc.base)
			if report.Result != tc.want {
				t.Errorf("%s: result = %s, want %s", tc.name, report.Result, tc.want)
			}

			var text strings.Builder
			s.must(report.Print(&text))
			expectPreview(t, tc.name+":\n"+text.String(), tc.parts...)
		}
	})
}

func TestListenerSet_PreviewOfResume(t *testing.T) {
	effort.SkipIfShort(t)
	runSets(t, func(t *testing.T, s *tenants) {
		s.addTeam("team", "team.example")
		s.addTeam("second", "second.example")
		s.addTeam("evil", "blog.example")
		s.rollBackGateways(func() { s.putSet("team", "shop.example") })

		var text strings.Builder
		s.must(dryrun.PrintPending(t.Context(), &text, s.gatewayCluster(), namespace, tplName))
		expectPreview(t, text.String(), "removed team.example@https", "ListenerSet team/web: HostnameConflict", "!evil")
	})
}
