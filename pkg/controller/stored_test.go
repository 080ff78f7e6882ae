package controller_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func repairTemplate(s *Scenario) {
	s.SetConfig(ConfigHead + "  maxconn 10\n" + SiteTags + SiteBackends)
	Pass(time.Second)
}

// See kubernetes #109414.
func TestStoredInputs_EndpointsStayLiveDuringTemplateError(t *testing.T) {
	for name, config := range map[string]string{"syntax error": "{{ end }}", "render error": `{{ fail "broken" }}`, "typo": ConfigHead + Typo} {
		t.Run(name, func(t *testing.T) {
			RunScenario(t, func(t *testing.T, s *Scenario) {
				s.StartSites()
				s.SetConfig(config)
				Pass(time.Second)
				s.SetEndpoint("10.0.0.2")
				Pass(time.Second)
				s.ExpectServed("10.0.0.2")
				s.Restart(func() { s.SetEndpoint("10.0.0.3") })
				s.ExpectServed("10.0.0.3")
				s.SetSite("c/site", "c1")
				Pass(time.Second)
				s.ExpectTags("a1 b1 c1")
			})
		})
	}
}

func TestStoredInputs_HeldTemplateIsReported(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		gauge := func() float64 {
			return testutil.ToFloat64(s.Leader.Metrics.Held.WithLabelValues(queue.TemplateName))
		}
		s.StartSites()
		s.ExpectEarlierRevisions()
		since := time.Now()
		s.BreakTemplate()
		if got := s.Warnings(status.EventChangesHeld); len(got) != 1 {
			t.Errorf("events = %q, want one", got)
		}
		for range 2 {
			s.ExpectEarlierRevisions("template (CheckFailed)")
			if got := s.Report().Held[0].Since; got.Sub(since).Abs() > status.MinVerdictInterval {
				t.Errorf("the template is held since %s, want %s", got, since)
			}
			if problem := s.Leader.Problem(health.ComponentRender); !strings.Contains(problem, "sever") || gauge() != 1 {
				t.Errorf("/healthz = %q, gauge = %v; want the template's error and 1", problem, gauge())
			}
			s.Restart()
		}
		repairTemplate(s)
		s.ExpectEarlierRevisions()
		if problem := s.Leader.Problem(health.ComponentRender); problem != "" || gauge() != 0 || len(s.Report().Held) > 0 {
			t.Errorf("after the repair: /healthz = %q, gauge = %v, held changes = %v", problem, gauge(), s.Report().Held)
		}
	})
}

func TestStoredInputs_LeasesQuoteNoInput(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseDocuments(true, "private", "b1")
		s.StartSites()
		s.SetSite("a/site", "faulty")
		Pass(time.Second)
		s.BreakTemplate()
		s.Restart(func() { s.Web.Serve("/a", "") })
		if got := s.Report().Held; len(got) != 3 {
			t.Errorf("held changes = %v, want the template, an HTTP resource and an object", got)
		}
		leases := fmt.Sprint(s.Server.Objects("leases"))
		for _, word := range []string{"private", "faulty", "sever", "secret", "log-tag"} {
			if strings.Contains(leases, word) {
				t.Errorf("a Lease contains %q: %s", word, leases)
			}
		}
	})
}

func TestStoredInputs_LostSecretRemovesNoRoute(t *testing.T) {
	effort.SkipIfShort(t)
	for _, damaged := range []bool{false, true} {
		t.Run(fmt.Sprint("damaged=", damaged), func(t *testing.T) {
			RunScenario(t, func(t *testing.T, s *Scenario) {
				lose := func() {
					secrets := s.Core.CoreV1().Secrets(Namespace)
					for _, secret := range s.InputSecrets() {
						s.Must(secrets.Delete(t.Context(), secret.Name, metav1.DeleteOptions{}))
						if damaged {
							secret.UID = ""
							secret.ResourceVersion = ""
							secret.Data = map[string][]byte{"content.gz": []byte("garbage")}
							_, err := secrets.Create(t.Context(), &secret, metav1.CreateOptions{})
							s.Must(err)
						}
					}
				}
				s.StartSites()
				s.SetSite("a/site", "faulty")
				Pass(time.Second)
				s.BreakTemplate()
				lose()
				Pass(2 * time.Minute)
				if !s.Stores("haproxyConfig") || !s.Stores(`"a1"`) {
					t.Error("the leader did not rewrite the Secrets")
				}

				s.Restart(lose)
				s.ExpectCondition(v1alpha1.ConditionInputsStored, "False "+status.ReasonInputsNotStored, "cannot restore the template from Secret holdfast-inputs-")
				s.ExpectHistory("a1 b1")
				repairTemplate(s)
				Pass(time.Minute)
				s.ExpectHistory("a1 b1")

				s.SetSite("a/site", "a2")
				Pass(10 * time.Second)
				s.ExpectTags("a2 b1")
				s.ExpectCondition(v1alpha1.ConditionInputsStored, "True")
			})
		})
	}
}

func TestStoredInputs_FullQuotaStopsNoDeployment(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.StartSites()
		s.Server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Verb == "create" && c.Resource == "secrets" {
				return apierrors.NewForbidden(corev1.Resource("secrets"), c.Name, errors.New("exceeded quota"))
			}
			return nil
		}})
		repairTemplate(s)
		s.ExpectServed("maxconn 10")
		s.ExpectCondition(v1alpha1.ConditionInputsStored, "False "+status.ReasonInputsNotStored, "cannot store the template", "exceeded quota")
		if reference, events := s.Intent().Inputs.Template, s.Warnings(status.ReasonInputsNotStored); reference != "" || len(events) != 1 {
			t.Errorf("reference = %q, events = %q; want no reference and one event", reference, events)
		}
		s.SetSite("a/site", "faulty")
		s.SetSite("c/site", "c1")
		Pass(time.Second)
		s.ExpectTags("a1 b1 c1")
		s.Restart(func() { s.SetSite("a/site", "a2") })
		s.Remove("ConfigMap", "b/site")
		Pass(time.Second)
		s.ExpectTags("a2 c1")

		s.Server.Hooks(fakeapi.Hooks{})
		Pass(time.Minute)
		s.ExpectCondition(v1alpha1.ConditionInputsStored, "True")
		if s.Intent().Inputs.Template == "" {
			t.Error("the template is not referenced after the quota was raised")
		}
	})
}

func TestStoredInputs_StreamedEndpointsAndRetriesWriteNoSecret(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.Restart()
		s.SetTag("blog", "faulty")
		Pass(time.Minute)
		s.Server.ResetRequests()
		s.PassWithChurn(80 * time.Second)
		s.RollOut("shop", Promptly)
		for _, r := range s.Server.Requests() {
			if r.Writes() && r.Resource == "secrets" {
				t.Errorf("unexpected request: %s", DescribeRequest(r))
			}
		}
	})
}

func TestStoredInputs_CollectsUnreferencedSecrets(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Spec.Controller.ConfigPublishing.EarlierCheckpoints = new(int32(0))
		s.StartSites()
		s.SetSite("a/site", "faulty")
		Pass(time.Second)
		if !s.Stores(`"a1"`) {
			t.Error("the proven revision is not stored")
		}
		s.Remove("ConfigMap", "a/site")
		Pass(time.Minute)
		s.SetConfig(ConfigHead + "  maxconn 9\n" + SiteTags + SiteBackends) // prunes the checkpoint that has a1
		Pass(2 * time.Minute)
		repairTemplate(s)
		Pass(time.Second)
		if got := len(s.InputSecrets()); got != 6 || s.DeltaSecret(s.Intent()) == nil || s.Stores(`"a1"`) {
			t.Errorf("got %d input Secrets, want only the newest inputs, the proven template and the delta", got)
		}
		Pass(15 * time.Second) // the checkpoint replaces the delta
		if got := len(s.InputSecrets()); got != 4 || !s.Stores("maxconn 10") || s.Stores(`"a1"`) {
			t.Errorf("got %d input Secrets, want only the newest template, the index and the pieces of two namespaces", got)
		}
	})
}

func TestStoredInputs_BudgetIsPerNamespace(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		for _, name := range []string{"one", "three"} {
			noise := make([]byte, len(name)*80<<10)
			_, _ = rand.Read(noise)
			s.Put("ConfigMap", "large/"+name, map[string]any{"data": map[string]any{"v": name, "padding": hex.EncodeToString(noise)}})
		}
		s.SetSite("small/site", "small1")
		s.Restart()
		for _, key := range []string{"large/one", "large/three", "small/site"} {
			s.SetSite(key, "faulty")
		}
		Pass(time.Second)
		s.ExpectHistory("one three small1")
		s.ExpectCondition(v1alpha1.ConditionInputsStored, "False", "sites large/three", "512 KiB")
		if !s.Stores(`"v":"one"`) || s.Stores(`"v":"three"`) || !s.Stores(`"v":"small1"`) {
			t.Error("want all revisions stored except large/three")
		}
		s.Restart()
		s.ExpectServed("'one'", "'small1'")
	})
}

func TestStoredInputs_IntentWithoutInputsRemovesNoRoute(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.StartSites()
		s.SetSite("a/site", "faulty, and long enough for the error to name it")
		Pass(time.Second)
		s.Restart(func() {
			intent := s.Intent()
			intent.Inputs = fencing.InputRefs{}
			s.Update(convert.WithIntent(s.Lease(RetainedName), intent))
		})
		s.ExpectHistory("a1 b1")
		s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", "backend a_site", "sites a/site", v1alpha1.AnnotationOverride+"=1-")

		s.OverrideRefusal()
		Pass(10 * time.Second)
		s.ExpectHistory("a1 b1", "b1")
		s.ExpectHeld("sites a/site")
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
	})
}

func TestStoredInputs_StandbyKeepsAcceptedRevision(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.StartSites()
		s.Start("standby")
		s.SetSite("a/site", "faulty")
		s.SetSite("b/site", "b2")
		Pass(time.Minute)
		var recorded atomic.Bool
		s.Server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			recorded.CompareAndSwap(false, c.Client == "standby" && isIntentWrite(c))
			return nil
		}})
		s.Leader.End()
		Pass(time.Minute)
		s.SetSite("b/site", "b3")
		Pass(time.Second)
		s.ExpectHistory("a1 b1", "a1 b2", "a1 b3")
		if !recorded.Load() {
			t.Error("the standby did not take over")
		}
	})
}

func TestStoredInputs_DeletionOfRequiredObjectBetweenLeadersIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(_ *testing.T, s *Scenario) {
		s.Spec.HAProxyConfig.Template += `{{ $_ := required "no site" (resource "sites" "a" "site") }}`
		s.StartSites()
		s.Restart(func() { s.Remove("ConfigMap", "a/site") })
		for _, address := range []string{"10.0.0.2", "10.0.0.3"} {
			s.SetEndpoint(address)
			Pass(time.Second)
			s.ExpectServed(address, "'a1'")
			s.ExpectHeld("sites a/site")
			s.Restart()
		}
	})
}

func TestStoredInputs_SecretIsStoredOnlyWhileItsChangeIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Spec.WatchedResources["sites"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: "secrets", Namespaces: []string{"*"}}
		set := func(value string) { s.Put("Secret", "a/site", map[string]any{"data": map[string]any{"v": value}}) }
		expect := func(stored, served bool) {
			t.Helper()
			Pass(time.Second)
			if s.Stores("private") != stored || s.Pod.Serves("private") != served || s.Stores("faulty") {
				t.Errorf("stored = %t, served = %t; want %t and %t, and never the held revision", s.Stores("private"), s.Pod.Serves("private"), stored, served)
			}
		}
		set("private")
		s.Restart()
		expect(false, true)
		set("faulty")
		expect(true, true)
		s.Restart()
		expect(true, true)
		s.Remove("Secret", "a/site")
		set("faulty")
		expect(false, false)
	})
}

// floodWithSecrets creates unused Secrets whose names do not fit into one Secret, and share a piece with the Ingress web.
// The names are longer than Kubernetes allows, so that fewer objects are needed.
func floodWithSecrets(s *Tenants, namespace string) {
	shardOf := func(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) % 16 }
	random := make([]byte, 1000)
	for created := 0; created < 1100; {
		_, _ = rand.Read(random)
		if name := hex.EncodeToString(random); shardOf(name) == shardOf("web") {
			s.PutKeyPair(namespace+"/"+name, nil, nil)
			created++
		}
	}
}

func TestStoredInputs_OversizedNamespaceHarmsOnlyItself(t *testing.T) {
	effort.SkipIfShort(t)
	for name, edit := range map[string]struct {
		tag   string
		paths int
	}{
		"refused for capacity": {paths: 1000},
		"named by the error":   {tag: "faulty, and long enough for the error to name it"},
		"named by no error":    {tag: "faulty"},
	} {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(t *testing.T, s *Tenants) {
				rules := Rule("shop.example", "/admin", "web") + "," + Rule("admin.example", "/", "web")
				setProtected := func(tag string) {
					s.PutYAML("Ingress", "shop/web", fmt.Sprintf(`{metadata: {annotations: {tag: %q, nginx.ingress.kubernetes.io/whitelist-source-range: 10.0.0.0/8}},
						spec: {ingressClassName: holdfast, rules: [%s]}}`, tag, rules))
				}
				setProtected("")
				s.SetRules("shop/public", "[]", "shop.example/")
				s.AddSites("wiki")
				floodWithSecrets(s, "shop")
				s.Restart()
				s.SetRules("blog/rival", "[]", "admin.example/")
				s.KeepUp("blog")
				s.Always("the shop keeps its host", func(f Files) bool { return !f.Routes("admin.example/", "blog") })
				s.Always("/admin does not fall through to /", func(f Files) bool {
					return bytes.Contains(f["maps/prefix.map"], []byte("shop.example/admin/ "))
				})

				for i := range edit.paths {
					rules += "," + Rule("admin.example", fmt.Sprint("/", i), "web")
				}
				setProtected(edit.tag)
				s.SetTag("blog", "faulty")
				Pass(Promptly)
				s.ExpectCondition(v1alpha1.ConditionInputsStored, "False", "namespace shop")

				s.Restart(func() { s.Remove("Ingress", "wiki/web") })
				s.Within(0, "the wiki is deleted", func(f Files) bool { return !f.Routes("wiki.example/", "wiki") })
				s.ExpectCondition(v1alpha1.ConditionValidated, "True")
				s.ExpectHeld("ingresses blog/web", "ingresses shop/web")
				s.ExpectPrefixRows("shop.example/admin/ closed_route|shop|", 1)
				s.ExpectUp(0, "shop", "blog")
				if got := testutil.ToFloat64(s.Leader.Metrics.InputsNotStored); got != 1 {
					t.Errorf("inputs_not_stored = %v, want 1", got)
				}
			})
		})
	}
}

func TestStoredInputs_LongOverrideLeavesIntentReadable(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.Restart()
		s.SetClass("holdfast", "other")
		SameLeader.Do(s)
		client := s.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace)
		template, err := client.Get(t.Context(), TemplateName, metav1.GetOptions{})
		s.Must(err)
		metav1.SetMetaDataAnnotation(&template.ObjectMeta, v1alpha1.AnnotationOverride, template.Status.Override+","+strings.Repeat("x", 66<<10))
		_, err = client.Update(t.Context(), template, metav1.UpdateOptions{})
		s.Must(err)
		s.Within(time.Minute, "the override has taken effect", func(f Files) bool { return !f.Routes("shop.example/", "shop") })
		Pass(30 * time.Second)
		epoch := s.Intent().Epoch
		s.Restart()
		if s.Intent().Epoch <= epoch {
			t.Error("no new term has started")
		}
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
	})
}
