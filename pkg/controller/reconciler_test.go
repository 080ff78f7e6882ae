package controller

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// renders returns the number of renders that the leader has accepted.
func (s *scenario) renders() int {
	return int(testutil.ToFloat64(s.leader.metrics.Renders.WithLabelValues("accepted")))
}

func (s *scenario) expectChecks(want int64) {
	s.t.Helper()
	if got := s.haproxy.checks.Load(); got != want {
		s.t.Errorf("haproxy -c ran %d times, want %d", got, want)
	}
}

func TestReconciler_DeploysOnlyChangedOutputs(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.setSite("a/site", "one")
		s.restart()
		pass(10 * time.Minute)
		s.put("Service", "a/unused", map[string]any{})
		pass(time.Second)
		s.setSite("a/site", "two")
		pass(time.Second)
		s.expectHistory("one", "two")
		s.expectChecks(2)
		if got := s.renders(); got != 3 {
			t.Errorf("got %d renders, want the first and one for each change", got)
		}
	})
}

func TestReconciler_RendersPromptlyWhenRendersAreFast(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.restart()
		for i := range 3 { // the events of one change
			s.setSite("a/site", fmt.Sprint(i))
			pass(leader.MinQuiet / 2)
		}
		pass(leader.MinQuiet)
		if got := s.renders(); got != 2 {
			t.Errorf("got %d renders after one change, want 2", got)
		}
		for i := range 10 {
			s.setSite("a/site", fmt.Sprint("x", i))
			pass(2 * leader.MinQuiet)
			if got := s.renders(); got != 3+i {
				t.Errorf("got %d renders after %d changes", got, i+2)
			}
		}
	})
}

func TestReconciler_BatchesChangesWhenRendersAreSlow(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.haproxy.setDelay(leader.MaxQuiet)
		s.restart()
		before := s.renders()
		for i := range 60 {
			s.setSite("a/site", fmt.Sprint("x", i))
			pass(leader.MaxQuiet / 2)
		}
		pass(time.Second)
		if got := s.renders() - before; got < 8 || got > 13 {
			t.Errorf("got %d renders in three seconds of changes, want three or four per second", got)
		}
	})
}

func TestReconciler_DeploysWhenInputsChangeFasterThanChecks(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.haproxy.setDelay(3 * time.Second)
		s.launch()
		for i := range 60 {
			s.setSite("a/site", fmt.Sprint("v", i))
			pass(500 * time.Millisecond)
		}
		if got := len(s.pod.history()); got < 5 {
			t.Errorf("got %d deployments in 30 seconds of changes, want at least 5", got)
		}
	})
}

func TestReconciler_InvalidOutputIsNeitherRecordedNorDeployed(t *testing.T) {
	config := func(text string) func(*scenario) { return func(s *scenario) { s.setConfig(text) } }
	tests := []struct {
		name string
		fail func(*scenario)
		want []string
	}{
		{"syntax error", config("{{ end }}"), []string{"TemplateInvalid haproxyConfig: line 1: unexpected {{end}}"}},
		{"render error", config(`{{ fail "broken" }}`), []string{`RenderFailed haproxyConfig: line 1: at <fail "broken">: error calling fail: broken`}},
		{"unavailable watched resource", func(s *scenario) {
			s.spec.WatchedResources["absent"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: "absent"}
			s.apply()
		}, []string{`InputUnavailable watched resource "absent"`}},
		{"invalid HTTP resource", func(s *scenario) {
			s.spec.HTTPResources = map[string]v1alpha1.HTTPResource{"a": {URL: "http:///?token=secret"}}
			s.apply()
		}, []string{`TemplateInvalid httpResource "a": url`}},
		{"output too large to store", func(s *scenario) {
			noise := make([]byte, 2<<20)
			_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
			s.web.serve("/large", fmt.Sprintf("%x", noise))
			s.spec.HTTPResources = map[string]v1alpha1.HTTPResource{"a": {URL: "http://host/large", Critical: true, MaxBytes: new(int64(5 << 20))}}
			s.spec.Files = map[string]v1alpha1.Template{"large.txt": {Template: `{{ http "a" }}`}}
			s.apply()
		}, []string{"TooLarge", "large.txt"}},
		{"rejected by HAProxy", config(configHead + "  faulty\n"), []string{"CheckFailed HAProxy 3.0 rejects the configuration: unknown keyword in faulty (from haproxyConfig line 3)"}},
	}
	for _, tc := range tests {
		for _, strict := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/strict=%t", tc.name, strict), func(t *testing.T) {
				runScenario(t, func(t *testing.T, s *scenario) {
					s.spec.Recovery.Strict = strict
					s.setSite("a/site", "one")
					s.restart()
					good := s.spec.DeepCopy()
					before := s.intent()
					tc.fail(s)
					pass(time.Second)
					s.expectCondition(v1alpha1.ConditionValidated, "False "+tc.want[0], tc.want[1:]...)
					s.expectHistory("one")
					if got := s.intent(); !got.Matches(before.PlanID, before.Checksum) {
						t.Errorf("intent = %v, want %v", got, before)
					}
					s.haproxy.verdict.Store(nil)
					s.setSite("a/site", "three")
					s.set(*good)
					pass(2 * time.Second)
					s.expectHistory("one", "three")
					s.expectCondition(v1alpha1.ConditionValidated, "True")
				})
			})
		}
	}
}

func TestReconciler_UnfinishedCheckIsReported(t *testing.T) {
	effort.SkipIfShort(t)
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			runScenario(t, func(t *testing.T, s *scenario) {
				s.spec.Recovery.Strict = strict
				s.setSite("a/site", "one")
				s.restart()
				before := s.intent()
				s.haproxy.verdict.Store(&check.Validation{Outcome: check.Unknown, Message: "took too long"})
				s.setSite("a/site", "two")
				pass(2 * time.Second)
				s.expectCondition(v1alpha1.ConditionValidated, "False CheckUnfinished haproxy -c did not finish: took too long")
				s.expectHistory("one")
				if got := s.intent(); !got.Matches(before.PlanID, before.Checksum) {
					t.Errorf("intent = %v, want %v", got, before)
				}
				s.haproxy.verdict.Store(nil)
				s.setSite("a/site", "three")
				pass(5 * time.Second)
				s.expectHistory("one", "three")
				s.expectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

func TestReconciler_ReportsTemplateErrorWithAllObjects(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.setSite("a/site", "one")
		s.spec.HAProxyConfig.Template = `{{ $_ := required "no object" (first (resources "sites")) }}{{ .noSuchValue }}`
		s.restart()
		s.expectCondition(v1alpha1.ConditionValidated, "False", "noSuchValue")
	})
}

func isIntentWrite(c fakeapi.Call) bool {
	return c.Writes() && c.Resource == "leases" && c.Name == retainedName
}

func TestReconciler_RetriesFailedIntentWrite(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.setSite("a/site", "one")
		s.restart()
		s.failRequests(errors.New("timeout"), isIntentWrite)
		s.setSite("a/site", "two")
		pass(5 * time.Second)
		s.expectHistory("one")
		s.server.Hooks(fakeapi.Hooks{})
		pass(leader.RetryBackoff.Max)
		s.expectHistory("one", "two")
		s.expectChecks(2)
	})
}

// If the drain hid that the output was accepted, the publisher would stay blocked and the
// output would get no checkpoint.
func TestReconciler_StopDuringDeploymentReportsOutput(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.spec.Recovery.Strict = true
		s.spec.Maps = version(1).Maps
		s.spec.Files = version(1).Files
		s.setSite("a/site", "one")
		s.restart()
		good := s.spec.HAProxyConfig.Template
		s.setConfig(`{{ fail "broken" }}`)
		s.setSite("a/site", "two")
		pass(time.Minute)
		var stopped atomic.Bool
		s.server.Hooks(fakeapi.Hooks{After: func(_ context.Context, c fakeapi.Call, _ int) error {
			if isIntentWrite(c) && !stopped.Swap(true) {
				s.leader.stop()
				time.Sleep(10 * time.Millisecond)
			}
			return nil
		}})
		s.setConfig(good)
		pass(time.Minute)
		s.expectHistory("one", "two")
		s.expectCondition(v1alpha1.ConditionValidated, "True")
		if got, want := s.newest().Checksum, s.intent().Checksum; got != want || !stopped.Load() {
			t.Errorf("newest checkpoint = %q, want %q; stopped = %t", got, want, stopped.Load())
		}
	})
}

func TestReconciler_RetriesUnfinishedCheckWithBackoff(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.haproxy.verdict.Store(&check.Validation{Outcome: check.Unknown, Message: "took too long"})
		s.setSite("a/site", "one")
		s.launch()
		pass(10 * time.Minute)
		if got := s.haproxy.checks.Load(); got < 5 || got > 30 { // with and without the site, about once a minute
			t.Errorf("haproxy -c ran %d times in ten minutes, want 5 to 30", got)
		}
		s.haproxy.verdict.Store(nil)
		pass(leader.RetryBackoff.Max + time.Second)
		s.expectHistory("one")
	})
}

func TestReconciler_WaitsForWatchesToSync(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.objects.discoverable = make(chan struct{})
		s.setSite("a/site", "one")
		s.launch()
		pass(leader.SyncGrace - time.Second)
		if got := s.condition(v1alpha1.ConditionValidated); got != nil {
			t.Errorf("Validated = %q within the grace period, want none", got)
		}
		pass(leader.RetryBackoff.Max)
		s.expectCondition(v1alpha1.ConditionValidated, "False InputsLoading")
		close(s.objects.discoverable)
		pass(leader.RetryBackoff.Max)
		s.expectHistory("one")
	})
}

// endpointHistory returns the last byte of the endpoint in each output that the pod loaded.
func (p *proxyPod) endpointHistory() (history []int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, files := range p.outputs {
		_, rest, _ := strings.Cut(string(files[plan.ConfigPath]), " 10.0.0.")
		number, _, _ := strings.Cut(rest, ":")
		n, _ := strconv.Atoi(number) // 0 if the output has no endpoint
		history = append(history, n)
	}
	return history
}

func TestReconciler_ListedServersFollowCheckInOrder(t *testing.T) {
	effort.SkipIfShort(t)
	tests := []struct {
		name   string
		change func(*scenario)
		// served is text that the pod must serve after the given number of checks.
		served string
		checks int64
	}{
		{"new route", func(s *scenario) { s.setSite("new/site", "route") }, "'route'", 1},
		{"new template", func(s *scenario) { s.setConfig(harmlessConfig) }, "maxconn 10", 1},
		{"invalid template", func(s *scenario) { s.setConfig(configHead + typo) }, "'one'", 1},
		{"route that changes during its check", func(s *scenario) {
			s.setSite("new/site", "first")
			pass(100 * time.Millisecond)
			s.setSite("new/site", "second")
		}, "'second'", 2},
		{"search", func(s *scenario) {
			s.setSite("x/site", "faulty")
			s.setSite("y/site", "route")
		}, "'route'", 4},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			runCanaryScenario(t, func(t *testing.T, s *scenario) {
				s.setSite("a/site", "one")
				s.setEndpoint("10.0.0.1")
				s.restart()
				const checkTime = 3100 * time.Millisecond
				s.haproxy.setDelay(checkTime)
				tc.change(s)
				var address string
				for i := range int(tc.checks)*4 + 1 {
					pass(800*time.Millisecond - 2*leader.MaxQuiet)
					address = fmt.Sprint("10.0.0.", i+2)
					s.setEndpoint(address)
					pass(2 * leader.MaxQuiet)
				}
				s.expectServed(tc.served)
				pass(2 * checkTime)
				s.expectServed(address + ":")
				if got := s.pod.endpointHistory(); !slices.IsSorted(got) {
					t.Errorf("endpoints were rolled back: %v", got)
				}
			})
		})
	}
}

func TestReconciler_EndpointChangeThatNeedsCheckIsNotDeployedDuringAnother(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.setEndpoint("10.0.0.1")
		s.restart()
		s.haproxy.setDelay(3 * time.Second)
		s.setSite("new/site", "route")
		pass(time.Second)
		s.setEndpoint("faulty")
		pass(time.Minute)
		s.expectHistory("", "route")
		s.expectHeld("endpoints app/app")
	})
}

func TestQueue_InvalidObjectAffectsOnlyItself(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		for _, name := range []string{"w", "x", "y"} {
			s.setSite(name+"/site", name+"1")
		}
		s.restart()
		s.remove("ConfigMap", "w/site")
		s.setSite("x/site", "faulty")
		s.setSite("y/site", "y2")
		s.setSite("z/site", "faulty too")
		pass(500 * time.Millisecond)
		s.expectTags("x1 y2")
		s.expectHeld("sites x/site", "sites z/site")
		s.expectCondition(v1alpha1.ConditionInputsAccepted, "False", "HAProxy 3.0 rejects the configuration: unknown keyword")
		s.expectCondition(v1alpha1.ConditionValidated, "True")

		checks := s.haproxy.checks.Load()
		s.setSite("y/site", "y3")
		pass(100 * time.Millisecond)
		s.expectTags("x1 y3")
		s.expectChecks(checks + 1)

		s.setSite("x/site", "x4")
		s.setSite("z/site", "z4")
		pass(time.Second)
		s.expectTags("x4 y3 z4")
		s.expectHeld()
	})
}

// kubectl apply sends the objects one by one. The old template rejects each new object, and
// the new template rejects all old ones.
func TestQueue_NewTemplateReleasesObjectsThatItNeeds(t *testing.T) {
	effort.SkipIfShort(t)
	requiring := func(value string) string {
		return configHead + `{{ range resources "sites" }}{{ if ne .data.v "` + value + `" }}{{ fail "wrong value" }}{{ end }}{{ end }}` + siteTags
	}
	runScenario(t, func(t *testing.T, s *scenario) {
		s.haproxy.setDelay(200 * time.Millisecond)
		s.spec.HAProxyConfig.Template = requiring("old")
		s.setSite("a/site", "old")
		s.setSite("b/site", "old")
		s.restart()
		for _, key := range []string{"a/site", "b/site"} {
			s.setSite(key, "new")
			pass(time.Second)
		}
		s.setConfig(requiring("new"))
		pass(time.Minute)
		s.expectHistory("old old", "new new")
		s.expectHeld()
		s.expectCondition(v1alpha1.ConditionValidated, "True")
	})
}

func TestQueue_NewLeaderRemovesNothingDuringItsSearch(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.setSite("a/site", "first")
		s.restart()
		want := []string{"first"}
		s.restart(func() {
			for i := range 200 {
				want = append(want, fmt.Sprint("v", i))
				s.setSite(fmt.Sprintf("n%03d/site", i), fmt.Sprint("v", i))
				if i == 125 || i == 150 {
					s.setSite(fmt.Sprintf("n%03d/wrong", i), "faulty")
				}
			}
		})
		s.expectTags(strings.Join(want, " "))
		served := sets.New[string]()
		for i, output := range s.pod.history() {
			if tags := strings.Fields(output); len(served.Insert(tags...)) != len(tags) {
				t.Errorf("output %d lacks a site that was served before", i)
			}
		}
		s.expectHeld("sites n125/wrong", "sites n150/wrong")
	})
}

// One tenant has more invalid objects than there are valid ones, and more than the condition
// lists. The other tenant's objects share a name.
func TestQueue_ObjectsAddedBetweenLeadersDoNotAffectOtherTenants(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.setSite("shop/web", "shop")
		s.put("Service", "shop/web", map[string]any{})
		s.restart()
		const count = status.MaxListedInputs + 5
		s.restart(func() {
			for i := range count {
				s.setSite(fmt.Sprint("tenant/web", i), "faulty")
			}
		})
		s.expectCondition(v1alpha1.ConditionInputsAccepted, "False", "; and 5 more. ")
		s.expectCondition(v1alpha1.ConditionValidated, "True")
		pass(time.Minute)
		checks := s.haproxy.checks.Load()
		pass(time.Minute)
		s.expectChecks(checks) // the search has ended, and its retries back off
		for i := range count {
			s.remove("ConfigMap", fmt.Sprint("tenant/web", i))
		}
		pass(time.Second)
		s.expectHeld()
		s.expectHistory("shop")
	})
}

func TestQueue_FlappingObjectsDoNotStarveValidRoute(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.haproxy.setDelay(50 * time.Millisecond)
		s.restart()
		s.leader.end()
		revision := 0
		flap := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); pass(250 * time.Millisecond) {
				revision++
				for i := range 20 {
					s.setSite(fmt.Sprint("tenant/site", i), fmt.Sprint("faulty", revision))
				}
			}
		}
		flap(time.Second)
		s.setSite("valid/site", "first")
		s.launch()
		flap(5 * time.Second)
		s.expectTags("first")
		s.setSite("valid/site", "second")
		flap(4 * time.Second)
		s.expectTags("second")
	})
}

func TestReconciler_NewApplicationIsRenderedOnce(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		const gap = 200 * time.Millisecond
		s.useIngressLibrary("{}", "[]")
		s.restart()
		before := s.renders()
		expectRenders := func(after string, want int) {
			t.Helper()
			if got := s.renders() - before; got != want {
				t.Errorf("%d renders after %s, want %d", got, after, want)
			}
		}

		certificate := s.setCertificate("shop/new", true)
		pass(gap)
		s.putYAML("Service", "shop/new", `spec: {ports: [{port: 80}]}`)
		pass(gap)
		expectRenders("the Secret and the Service", 0)
		s.putYAML("Ingress", "shop/new", `spec: {ingressClassName: holdfast, tls: [{secretName: new}], rules: [{host: shop.example, http: {paths: [
			{path: /new, pathType: Prefix, backend: {service: {name: new, port: {number: 80}}}}]}}]}`)
		pass(gap)
		expectRenders("the Ingress", 1)
		pass(10 * time.Second)
		expectRenders("a pause", 1)
		s.expectServed(certificate, "shop_new_80")
	})
}
