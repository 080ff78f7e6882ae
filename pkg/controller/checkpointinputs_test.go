package controller_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// rollBackEditOfShop undoes an edit of shop that is valid but wrong.
func rollBackEditOfShop(s *Tenants, afterEdit func()) {
	s.PutYAML("Service", "shop/wrong", `spec: {ports: [{name: http, port: 80}]}`)
	s.RollBackAfter(func() { s.RouteTo("shop", "wrong") }, afterEdit)
	s.Always("the undone edit is not served", func(f Files) bool { return !f.Routes("shop.example/", "shop_wrong") })
}

func TestCheckpointInputs_PinnedRevisionOutlastsFailedSuccessor(t *testing.T) {
	typo := func(s *Tenants) { s.RouteTo("shop", "typo") }
	for name, tc := range map[string]struct{ beforeRollback, whilePinned func(*Tenants) }{
		"held typo":           {typo, func(*Tenants) {}},
		"restart":             {typo, func(s *Tenants) { s.Restart() }},
		"key rotation":        {typo, func(s *Tenants) { s.RotateKey(); Pass(4 * time.Minute); s.Restart() }},
		"typo while pinned":   {func(*Tenants) {}, typo},
		"rejected by HAProxy": {func(*Tenants) {}, func(s *Tenants) { s.SetTag("shop", "faulty") }},
		"check hangs":         {func(*Tenants) {}, func(s *Tenants) { s.SetTag("shop", "slow") }},
		"invalid annotation": {func(*Tenants) {}, func(s *Tenants) {
			s.PutYAML("Ingress", "shop/web", fmt.Sprintf(`{metadata: {annotations: {nginx.ingress.kubernetes.io/backend-protocol: HTTP2}},
				spec: {ingressClassName: holdfast, rules: [%s]}}`, Rule("shop.example", "/", "web")))
		}},
		"failover while resuming": {typo, func(s *Tenants) {
			s.SetPin("")
			Pass(time.Second)
			s.CrashLeader()
			s.Restart()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "restart" {
				effort.SkipIfShort(t)
			}
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				rollBackEditOfShop(s, func() { tc.beforeRollback(s) })
				s.KeepUp("shop", "blog")
				s.AddSites("later")
				tc.whilePinned(s)

				s.Resume()
				s.ExpectUp(0, "later")
				s.ExpectHeld("ingresses shop/web")
			})
		})
	}
}

func TestCheckpointInputs_OutlastLeadersAndRecoveryController(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		recovery := s.Start(RecoveryName, recoveryOnly)
		rollBackEditOfShop(s, func() {
			s.Restart()
			s.RouteTo("shop", "typo")
			Pass(2 * time.Minute)
			s.Leader.End()
		})
		s.ExpectPin(recovery, "Applied")
		s.KeepUp("shop", "blog")

		s.SetPin("")
		s.Launch()
		Pass(3 * time.Minute)
		s.ExpectHeld("ingresses shop/web")
	})
}

func TestCheckpointInputs_InvalidObjectOfAnyKindBlocksNothing(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(_ *testing.T, s *Scenario) {
		s.StartSites()
		good := s.FirstCheckpoint()
		s.SetSite("a/site", "a2")
		Pass(time.Minute)
		s.SetPin(good)
		Pass(time.Minute)
		s.SetSite("a/site", "faulty")
		s.SetSite("b/site", "b2")
		s.Restart()

		s.SetPin("")
		Pass(time.Minute)
		s.ExpectHistory("a1 b1", "a2 b1", "a1 b1", "a1 b2")
		s.ExpectHeld("sites a/site")
	})
}

func TestCheckpointInputs_ReplaceUnreachableHTTPResource(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(_ *testing.T, s *Scenario) {
		s.UseDocuments(true, "a1", "b1")
		s.Restart()
		good := s.FirstCheckpoint()
		s.Publish("a", "a2")
		Pass(time.Minute)
		s.SetPin(good)
		Pass(time.Minute)
		s.Publish("b", "b2")
		s.Restart(func() { s.Web.Serve("/a", "") })

		s.SetPin("")
		Pass(time.Minute)
		s.ExpectHistory("a1 b1", "a2 b1", "a1 b1", "a1 b2")
	})
}

// A site that was created under the later template may rely on its protections.
func TestCheckpointInputs_ReplacedTemplateServesNoLaterObject(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(_ *testing.T, s *Scenario) {
		s.StartSites()
		good := s.FirstCheckpoint()
		s.SetConfig(ConfigHead + SiteTags + "  log-tag 'guard'\n" + SiteBackends)
		Pass(time.Minute)
		s.SetSite("c/site", "c1")
		Pass(time.Minute)
		s.SetPin(good)
		Pass(time.Minute)
		s.SetSite("a/site", "faulty")

		first := len(s.Pod.Loaded())
		s.SetPin("")
		Pass(time.Minute)
		s.ExpectServed("'a1'", "'c1'")
		s.ExpectHeld("sites a/site")
		for _, f := range s.Pod.OutputsSince(first) {
			if text := fmt.Sprintf("%s", f); strings.Contains(text, "'c1'") && !strings.Contains(text, "'guard'") {
				s.T.Error("the new site was served with the earlier template")
			}
		}
	})
}

func TestCheckpointInputs_UnrepairedEditMeetsRemovalCheck(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.RollBackAfter(func() {
			for _, site := range []string{"news", "wiki", "mail"} {
				s.PutYAML("Ingress", site+"/web", "spec: {ingressClassName: holdfast}")
			}
		}, func() {})
		s.KeepUp("news", "wiki", "mail")

		s.Resume()
		s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes")
	})
}

// The first output after resuming lacks the Ingress of wiki, because another change makes the check hang.
func TestCheckpointInputs_UndoneOwnerKeepsHostDuringSearch(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.Restart()
		good := s.FirstCheckpoint()
		s.AddSites("wiki")
		Pass(time.Minute)
		s.AddHost("blog", "wiki.example")
		Pass(time.Minute)
		s.SetPin(good)
		Pass(time.Minute)
		s.SetTag("shop", "slow")
		s.Always("blog does not get the host", func(f Files) bool { return !f.Routes("wiki.example/", "blog") })

		s.Resume()
		s.ExpectUp(0, "wiki")
	})
}

func TestCheckpointInputs_LossIsReportedAndKeepsUnchangedRevisions(t *testing.T) {
	effort.SkipIfShort(t)
	for name, lose := range map[string]func(*Tenants){
		"earlier release": func(s *Tenants) { s.ForgetCheckpointInputs() },
		"forged list":     func(s *Tenants) { s.ForgeCheckpointInputs() },
	} {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(t *testing.T, s *Tenants) {
				rollBackEditOfShop(s, func() { s.RouteTo("wiki", "typo") })
				s.KeepUp("shop", "wiki", "blog")
				s.SetTag("shop", "repaired")
				s.AddSites("later")
				s.Restart(func() { lose(s) })
				if name == "earlier release" {
					ExpectPreview(t, s.PreviewResume(), "The pinned checkpoint has no stored inputs", "shop/web.")
				}

				s.Resume()
				s.ExpectUp(0, "later")
				s.ExpectHeld("ingresses wiki/web")
				s.ExpectWarning(status.ReasonInputsNotStored, "the pinned checkpoint has no stored inputs")
			})
		})
	}
}

func TestCheckpointInputs_ArePrunedWithTheirCheckpoints(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Spec.Controller.ConfigPublishing.EarlierCheckpoints = new(int32(2))
		s.Spec.Controller.ConfigPublishing.EarlierCheckpointsMaxAge = &metav1.Duration{Duration: 10 * time.Minute}
		s.StartSites()
		for i := range 12 {
			s.SetSite("a/site", fmt.Sprint("edit", i))
			Pass(time.Duration(1+i%3) * 500 * time.Millisecond)
		}

		// All checkpoints share the template and two pieces. Each has its own index, and its own piece of namespace a.
		expectCheckpoints := func(want int) {
			t.Helper()
			if got := len(s.InputSecrets()); got != 3+2*want {
				t.Errorf("got %d input Secrets, want those of %d checkpoints", got, want)
			}
		}
		Pass(3 * time.Minute)
		expectCheckpoints(4)
		s.Restart()
		expectCheckpoints(4)
		Pass(10 * time.Minute)
		expectCheckpoints(2)
	})
}

func TestCheckpointInputs_KeepNoCopyOfSecret(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Spec.WatchedResources["sites"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: "secrets", Namespaces: []string{"*"}}
		set := func(key, value string) {
			s.Put("Secret", key, map[string]any{"data": map[string]any{"v": value}})
			Pass(time.Minute)
		}
		set("a/site", "private")
		s.Restart()
		set("a/site", "faulty")
		set("b/site", "b1")
		good := s.FirstCheckpoint()
		set("b/site", "b2")

		// The copy for the held change still serves after a rollback.
		s.SetPin(good)
		Pass(time.Minute)
		s.SetPin("")
		Pass(time.Minute)
		s.ExpectServed("private", "b2")

		set("a/site", "repaired")
		if s.Stores("private") {
			t.Error("the content of a Secret outlasts its held change")
		}
	})
}
