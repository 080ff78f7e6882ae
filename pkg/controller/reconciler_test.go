package controller_test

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

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func expectChecks(s *Scenario, want int64) {
	s.T.Helper()
	if got := s.Haproxy.Checks.Load(); got != want {
		s.T.Errorf("haproxy -c ran %d times, want %d", got, want)
	}
}

func TestReconciler_DeploysOnlyChangedOutputs(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.SetSite("a/site", "one")
		s.Restart()
		Pass(10 * time.Minute)
		s.Put("Service", "a/unused", map[string]any{})
		Pass(time.Second)
		s.SetSite("a/site", "two")
		Pass(time.Second)
		s.ExpectHistory("one", "two")
		expectChecks(s, 2)
		if got := s.Renders(); got != 3 {
			t.Errorf("got %d renders, want the first and one for each change", got)
		}
	})
}

func TestReconciler_RendersPromptlyWhenRendersAreFast(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Restart()
		for i := range 3 { // the events of one change
			s.SetSite("a/site", fmt.Sprint(i))
			Pass(leader.MinQuiet / 2)
		}
		Pass(leader.MinQuiet)
		if got := s.Renders(); got != 2 {
			t.Errorf("got %d renders after one change, want 2", got)
		}
		for i := range 10 {
			s.SetSite("a/site", fmt.Sprint("x", i))
			Pass(2 * leader.MinQuiet)
			if got := s.Renders(); got != 3+i {
				t.Errorf("got %d renders after %d changes", got, i+2)
			}
		}
	})
}

func TestReconciler_BatchesChangesWhenRendersAreSlow(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Haproxy.SetDelay(leader.MaxQuiet)
		s.Restart()
		before := s.Renders()
		for i := range 60 {
			s.SetSite("a/site", fmt.Sprint("x", i))
			Pass(leader.MaxQuiet / 2)
		}
		Pass(time.Second)
		if got := s.Renders() - before; got < 8 || got > 13 {
			t.Errorf("got %d renders in three seconds of changes, want three or four per second", got)
		}
	})
}

func TestReconciler_DeploysWhenInputsChangeFasterThanChecks(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Haproxy.SetDelay(3 * time.Second)
		s.Launch()
		for i := range 60 {
			s.SetSite("a/site", fmt.Sprint("v", i))
			Pass(500 * time.Millisecond)
		}
		if got := len(s.Pod.History()); got < 5 {
			t.Errorf("got %d deployments in 30 seconds of changes, want at least 5", got)
		}
	})
}

func TestReconciler_InvalidOutputIsNeitherRecordedNorDeployed(t *testing.T) {
	config := func(text string) func(*Scenario) {
		return func(s *Scenario) { s.SetConfig(text) }
	}
	tests := []struct {
		name string
		fail func(*Scenario)
		want []string
	}{
		{"syntax error", config("{{ end }}"), []string{"TemplateInvalid haproxyConfig: line 1: unexpected {{end}}"}},
		{"render error", config(`{{ fail "broken" }}`), []string{`RenderFailed haproxyConfig: line 1: at <fail "broken">: error calling fail: broken`}},
		{"unavailable watched resource", func(s *Scenario) {
			s.Spec.WatchedResources["absent"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: "absent"}
			s.Apply()
		}, []string{`InputUnavailable watched resource "absent"`}},
		{"invalid HTTP resource", func(s *Scenario) {
			s.Spec.HTTPResources = map[string]v1alpha1.HTTPResource{"a": {URL: "http:///?token=secret"}}
			s.Apply()
		}, []string{`TemplateInvalid httpResource "a": url`}},
		{"output too large to store", func(s *Scenario) {
			noise := make([]byte, 2<<20)
			_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
			s.Web.Serve("/large", fmt.Sprintf("%x", noise))
			s.Spec.HTTPResources = map[string]v1alpha1.HTTPResource{"a": {URL: "http://host/large", Critical: true, MaxBytes: new(int64(5 << 20))}}
			s.Spec.Files = map[string]v1alpha1.Template{"large.txt": {Template: `{{ http "a" }}`}}
			s.Apply()
		}, []string{"TooLarge", "large.txt"}},
		{"rejected by HAProxy", config(ConfigHead + "  faulty\n"), []string{"CheckFailed HAProxy 3.0 rejects the configuration: unknown keyword in faulty (from haproxyConfig line 3)"}},
	}
	for _, tc := range tests {
		for _, strict := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/strict=%t", tc.name, strict), func(t *testing.T) {
				RunScenario(t, func(t *testing.T, s *Scenario) {
					s.Spec.Recovery.Strict = strict
					s.SetSite("a/site", "one")
					s.Restart()
					good := s.Spec.DeepCopy()
					before := s.Intent()
					tc.fail(s)
					Pass(time.Second)
					s.ExpectCondition(v1alpha1.ConditionValidated, "False "+tc.want[0], tc.want[1:]...)
					s.ExpectHistory("one")
					if got := s.Intent(); !got.Matches(before.PlanID, before.Checksum) {
						t.Errorf("intent = %v, want %v", got, before)
					}
					s.Haproxy.Verdict.Store(nil)
					s.SetSite("a/site", "three")
					s.Set(*good)
					Pass(2 * time.Second)
					s.ExpectHistory("one", "three")
					s.ExpectCondition(v1alpha1.ConditionValidated, "True")
				})
			})
		}
	}
}

func TestReconciler_UnfinishedCheckIsReported(t *testing.T) {
	effort.SkipIfShort(t)
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			RunScenario(t, func(t *testing.T, s *Scenario) {
				s.Spec.Recovery.Strict = strict
				s.SetSite("a/site", "one")
				s.Restart()
				before := s.Intent()
				s.Haproxy.Verdict.Store(&check.Validation{Outcome: check.Unknown, Message: "took too long"})
				s.SetSite("a/site", "two")
				Pass(2 * time.Second)
				s.ExpectCondition(v1alpha1.ConditionValidated, "False CheckUnfinished haproxy -c did not finish: took too long")
				s.ExpectHistory("one")
				if got := s.Intent(); !got.Matches(before.PlanID, before.Checksum) {
					t.Errorf("intent = %v, want %v", got, before)
				}
				s.Haproxy.Verdict.Store(nil)
				s.SetSite("a/site", "three")
				Pass(5 * time.Second)
				s.ExpectHistory("one", "three")
				s.ExpectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

func TestReconciler_ReportsTemplateErrorWithAllObjects(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.SetSite("a/site", "one")
		s.Spec.HAProxyConfig.Template = `{{ $_ := required "no object" (first (resources "sites")) }}{{ .noSuchValue }}`
		s.Restart()
		s.ExpectCondition(v1alpha1.ConditionValidated, "False", "noSuchValue")
	})
}

func isIntentWrite(c fakeapi.Call) bool {
	return c.Writes() && c.Resource == "leases" && c.Name == RetainedName
}

func TestReconciler_RetriesFailedIntentWrite(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.SetSite("a/site", "one")
		s.Restart()
		s.FailRequests(errors.New("timeout"), isIntentWrite)
		s.SetSite("a/site", "two")
		Pass(5 * time.Second)
		s.ExpectHistory("one")
		s.Server.Hooks(fakeapi.Hooks{})
		Pass(leader.RetryBackoff.Max)
		s.ExpectHistory("one", "two")
		expectChecks(s, 2)
	})
}

// If the drain hid that the output was accepted, the publisher would stay blocked and the
// output would get no checkpoint.
func TestReconciler_StopDuringDeploymentReportsOutput(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Spec.Recovery.Strict = true
		s.Spec.Maps = Version(1).Maps
		s.Spec.Files = Version(1).Files
		s.SetSite("a/site", "one")
		s.Restart()
		good := s.Spec.HAProxyConfig.Template
		s.SetConfig(`{{ fail "broken" }}`)
		s.SetSite("a/site", "two")
		Pass(time.Minute)
		var stopped atomic.Bool
		s.Server.Hooks(fakeapi.Hooks{After: func(_ context.Context, c fakeapi.Call, _ int) error {
			if isIntentWrite(c) && !stopped.Swap(true) {
				s.Leader.Stop()
				time.Sleep(10 * time.Millisecond)
			}
			return nil
		}})
		s.SetConfig(good)
		Pass(time.Minute)
		s.ExpectHistory("one", "two")
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
		if got, want := s.Newest().Checksum, s.Intent().Checksum; got != want || !stopped.Load() {
			t.Errorf("newest checkpoint = %q, want %q; stopped = %t", got, want, stopped.Load())
		}
	})
}

func TestReconciler_RetriesUnfinishedCheckWithBackoff(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Haproxy.Verdict.Store(&check.Validation{Outcome: check.Unknown, Message: "took too long"})
		s.SetSite("a/site", "one")
		s.Launch()
		Pass(10 * time.Minute)
		if got := s.Haproxy.Checks.Load(); got < 5 || got > 30 { // with and without the site, about once a minute
			t.Errorf("haproxy -c ran %d times in ten minutes, want 5 to 30", got)
		}
		s.Haproxy.Verdict.Store(nil)
		Pass(leader.RetryBackoff.Max + time.Second)
		s.ExpectHistory("one")
	})
}

func TestReconciler_WaitsForWatchesToSync(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Objects.Discoverable = make(chan struct{})
		s.SetSite("a/site", "one")
		s.Launch()
		Pass(leader.SyncGrace - time.Second)
		if got := s.Condition(v1alpha1.ConditionValidated); got != nil {
			t.Errorf("Validated = %q within the grace period, want none", got)
		}
		Pass(leader.RetryBackoff.Max)
		s.ExpectCondition(v1alpha1.ConditionValidated, "False InputsLoading")
		close(s.Objects.Discoverable)
		Pass(leader.RetryBackoff.Max)
		s.ExpectHistory("one")
	})
}

// endpointHistory returns the last byte of the endpoint in each output that the pod loaded.
func endpointHistory(p *ProxyPod) (history []int) {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	for _, files := range p.Outputs {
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
		change func(*Scenario)
		// served is text that the pod must serve after the given number of checks.
		served string
		checks int64
	}{
		{"new route", func(s *Scenario) { s.SetSite("new/site", "route") }, "'route'", 1},
		{"new template", func(s *Scenario) { s.SetConfig(harmlessConfig) }, "maxconn 10", 1},
		{"invalid template", func(s *Scenario) { s.SetConfig(ConfigHead + Typo) }, "'one'", 1},
		{"route that changes during its check", func(s *Scenario) {
			s.SetSite("new/site", "first")
			Pass(100 * time.Millisecond)
			s.SetSite("new/site", "second")
		}, "'second'", 2},
		{"search", func(s *Scenario) {
			s.SetSite("x/site", "faulty")
			s.SetSite("y/site", "route")
		}, "'route'", 4},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			runCanaryScenario(t, func(t *testing.T, s *Scenario) {
				s.SetSite("a/site", "one")
				s.SetEndpoint("10.0.0.1")
				s.Restart()
				const checkTime = 3100 * time.Millisecond
				s.Haproxy.SetDelay(checkTime)
				tc.change(s)
				var address string
				for i := range int(tc.checks)*4 + 1 {
					Pass(800*time.Millisecond - 2*leader.MaxQuiet)
					address = fmt.Sprint("10.0.0.", i+2)
					s.SetEndpoint(address)
					Pass(2 * leader.MaxQuiet)
				}
				s.ExpectServed(tc.served)
				Pass(2 * checkTime)
				s.ExpectServed(address + ":")
				if got := endpointHistory(s.Pod); !slices.IsSorted(got) {
					t.Errorf("endpoints were rolled back: %v", got)
				}
			})
		})
	}
}

func TestReconciler_EndpointChangeThatNeedsCheckIsNotDeployedDuringAnother(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.SetEndpoint("10.0.0.1")
		s.Restart()
		s.Haproxy.SetDelay(3 * time.Second)
		s.SetSite("new/site", "route")
		Pass(time.Second)
		s.SetEndpoint("faulty")
		Pass(time.Minute)
		s.ExpectHistory("", "route")
		s.ExpectHeld("endpoints app/app")
	})
}

func TestQueue_InvalidObjectAffectsOnlyItself(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		for _, name := range []string{"w", "x", "y"} {
			s.SetSite(name+"/site", name+"1")
		}
		s.Restart()
		s.Remove("ConfigMap", "w/site")
		s.SetSite("x/site", "faulty")
		s.SetSite("y/site", "y2")
		s.SetSite("z/site", "faulty too")
		Pass(500 * time.Millisecond)
		s.ExpectTags("x1 y2")
		s.ExpectHeld("sites x/site", "sites z/site")
		s.ExpectCondition(v1alpha1.ConditionInputsAccepted, "False", "HAProxy 3.0 rejects the configuration: unknown keyword")
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")

		checks := s.Haproxy.Checks.Load()
		s.SetSite("y/site", "y3")
		Pass(100 * time.Millisecond)
		s.ExpectTags("x1 y3")
		expectChecks(s, checks+1)

		s.SetSite("x/site", "x4")
		s.SetSite("z/site", "z4")
		Pass(time.Second)
		s.ExpectTags("x4 y3 z4")
		s.ExpectHeld()
	})
}

// kubectl apply sends the objects one by one. The old template rejects each new object, and
// the new template rejects all old ones.
func TestQueue_NewTemplateReleasesObjectsThatItNeeds(t *testing.T) {
	effort.SkipIfShort(t)
	requiring := func(value string) string {
		return ConfigHead + `{{ range resources "sites" }}{{ if ne .data.v "` + value + `" }}{{ fail "wrong value" }}{{ end }}{{ end }}` + SiteTags
	}
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Haproxy.SetDelay(200 * time.Millisecond)
		s.Spec.HAProxyConfig.Template = requiring("old")
		s.SetSite("a/site", "old")
		s.SetSite("b/site", "old")
		s.Restart()
		for _, key := range []string{"a/site", "b/site"} {
			s.SetSite(key, "new")
			Pass(time.Second)
		}
		s.SetConfig(requiring("new"))
		Pass(time.Minute)
		s.ExpectHistory("old old", "new new")
		s.ExpectHeld()
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
	})
}

func TestQueue_NewLeaderRemovesNothingDuringItsSearch(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.SetSite("a/site", "first")
		s.Restart()
		want := []string{"first"}
		s.Restart(func() {
			for i := range 200 {
				want = append(want, fmt.Sprint("v", i))
				s.SetSite(fmt.Sprintf("n%03d/site", i), fmt.Sprint("v", i))
				if i == 125 || i == 150 {
					s.SetSite(fmt.Sprintf("n%03d/wrong", i), "faulty")
				}
			}
		})
		s.ExpectTags(strings.Join(want, " "))
		served := sets.New[string]()
		for i, output := range s.Pod.History() {
			if tags := strings.Fields(output); len(served.Insert(tags...)) != len(tags) {
				t.Errorf("output %d lacks a site that was served before", i)
			}
		}
		s.ExpectHeld("sites n125/wrong", "sites n150/wrong")
	})
}

// One tenant has more invalid objects than there are valid ones, and more than the condition
// lists. The other tenant's objects share a name.
func TestQueue_ObjectsAddedBetweenLeadersDoNotAffectOtherTenants(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.SetSite("shop/web", "shop")
		s.Put("Service", "shop/web", map[string]any{})
		s.Restart()
		const count = status.MaxListedInputs + 5
		s.Restart(func() {
			for i := range count {
				s.SetSite(fmt.Sprint("tenant/web", i), "faulty")
			}
		})
		s.ExpectCondition(v1alpha1.ConditionInputsAccepted, "False", "; and 5 more. ")
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
		Pass(time.Minute)
		checks := s.Haproxy.Checks.Load()
		Pass(time.Minute)
		expectChecks(s, checks) // the search has ended, and its retries back off
		for i := range count {
			s.Remove("ConfigMap", fmt.Sprint("tenant/web", i))
		}
		Pass(time.Second)
		s.ExpectHeld()
		s.ExpectHistory("shop")
	})
}

func TestQueue_FlappingObjectsDoNotStarveValidRoute(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Haproxy.SetDelay(50 * time.Millisecond)
		s.Restart()
		s.Leader.End()
		revision := 0
		flap := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); Pass(250 * time.Millisecond) {
				revision++
				for i := range 20 {
					s.SetSite(fmt.Sprint("tenant/site", i), fmt.Sprint("faulty", revision))
				}
			}
		}
		flap(time.Second)
		s.SetSite("valid/site", "first")
		s.Launch()
		flap(5 * time.Second)
		s.ExpectTags("first")
		s.SetSite("valid/site", "second")
		flap(4 * time.Second)
		s.ExpectTags("second")
	})
}

func TestReconciler_NewApplicationIsRenderedOnce(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		const gap = 200 * time.Millisecond
		s.UseIngressLibrary("{}", "[]")
		s.Restart()
		before := s.Renders()
		expectRenders := func(after string, want int) {
			t.Helper()
			if got := s.Renders() - before; got != want {
				t.Errorf("%d renders after %s, want %d", got, after, want)
			}
		}

		certificate := s.SetCertificate("shop/new", true)
		Pass(gap)
		s.PutYAML("Service", "shop/new", `spec: {ports: [{port: 80}]}`)
		Pass(gap)
		expectRenders("the Secret and the Service", 0)
		s.PutYAML("Ingress", "shop/new", `spec: {ingressClassName: holdfast, tls: [{secretName: new}], rules: [{host: shop.example, http: {paths: [
			{path: /new, pathType: Prefix, backend: {service: {name: new, port: {number: 80}}}}]}}]}`)
		Pass(gap)
		expectRenders("the Ingress", 1)
		Pass(10 * time.Second)
		expectRenders("a pause", 1)
		s.ExpectServed(certificate, "shop_new_80")
	})
}
