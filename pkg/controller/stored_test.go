package controller

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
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
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func (s *scenario) inputSecrets() []corev1.Secret {
	s.t.Helper()
	list, err := s.core.CoreV1().Secrets(namespace).List(s.t.Context(), metav1.ListOptions{LabelSelector: v1alpha1.LabelInputsFor})
	s.must(err)
	return list.Items
}

// stores reports whether an input Secret contains text.
func (s *scenario) stores(text string) bool {
	return slices.ContainsFunc(s.inputSecrets(), func(secret corev1.Secret) bool {
		r, err := gzip.NewReader(bytes.NewReader(secret.Data["content.gz"]))
		if err != nil {
			return false
		}
		content, err := io.ReadAll(r)
		return err == nil && bytes.Contains(content, []byte(text))
	})
}

// startSites deploys two sites and an endpoint, and waits for their checkpoint.
func (s *scenario) startSites() {
	s.setSite("a/site", "a1")
	s.setSite("b/site", "b1")
	s.setEndpoint("10.0.0.1")
	s.restart()
}

func (s *scenario) breakTemplate() {
	s.setConfig(configHead + typo + siteTags + siteBackends)
	pass(5 * time.Second)
}

func (s *scenario) repairTemplate() {
	s.setConfig(configHead + "  maxconn 10\n" + siteTags + siteBackends)
	pass(time.Second)
}

// See kubernetes #109414.
func TestStoredInputs_EndpointsStayLiveDuringTemplateError(t *testing.T) {
	for name, config := range map[string]string{"syntax error": "{{ end }}", "render error": `{{ fail "broken" }}`, "typo": configHead + typo} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, func(t *testing.T, s *scenario) {
				s.startSites()
				s.setConfig(config)
				pass(time.Second)
				s.setEndpoint("10.0.0.2")
				pass(time.Second)
				s.expectServed("10.0.0.2")
				s.restart(func() { s.setEndpoint("10.0.0.3") })
				s.expectServed("10.0.0.3")
				s.setSite("c/site", "c1")
				pass(time.Second)
				s.expectTags("a1 b1 c1")
			})
		})
	}
}

func TestStoredInputs_HeldTemplateIsReported(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		gauge := func() float64 {
			return testutil.ToFloat64(s.leader.metrics.Held.WithLabelValues(queue.TemplateName))
		}
		s.startSites()
		s.expectEarlierRevisions()
		since := time.Now()
		s.breakTemplate()
		if got := s.warnings(status.EventChangesHeld); len(got) != 1 {
			t.Errorf("events = %q, want one", got)
		}
		for range 2 {
			s.expectEarlierRevisions("template (CheckFailed)")
			if got := s.report().Held[0].Since; got.Sub(since).Abs() > status.MinVerdictInterval {
				t.Errorf("the template is held since %s, want %s", got, since)
			}
			if problem := s.leader.problem(health.ComponentRender); !strings.Contains(problem, "sever") || gauge() != 1 {
				t.Errorf("/healthz = %q, gauge = %v; want the template's error and 1", problem, gauge())
			}
			s.restart()
		}
		s.repairTemplate()
		s.expectEarlierRevisions()
		if problem := s.leader.problem(health.ComponentRender); problem != "" || gauge() != 0 || len(s.report().Held) > 0 {
			t.Errorf("after the repair: /healthz = %q, gauge = %v, held changes = %v", problem, gauge(), s.report().Held)
		}
	})
}

func TestStoredInputs_LeasesQuoteNoInput(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useDocuments(true, "private", "b1")
		s.startSites()
		s.setSite("a/site", "faulty")
		pass(time.Second)
		s.breakTemplate()
		s.restart(func() { s.web.serve("/a", "") })
		if got := s.report().Held; len(got) != 3 {
			t.Errorf("held changes = %v, want the template, an HTTP resource and an object", got)
		}
		leases := fmt.Sprint(s.server.Objects("leases"))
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
			runScenario(t, func(t *testing.T, s *scenario) {
				lose := func() {
					secrets := s.core.CoreV1().Secrets(namespace)
					for _, secret := range s.inputSecrets() {
						s.must(secrets.Delete(t.Context(), secret.Name, metav1.DeleteOptions{}))
						if damaged {
							secret.UID = ""
							secret.ResourceVersion = ""
							secret.Data = map[string][]byte{"content.gz": []byte("garbage")}
							_, err := secrets.Create(t.Context(), &secret, metav1.CreateOptions{})
							s.must(err)
						}
					}
				}
				s.startSites()
				s.setSite("a/site", "faulty")
				pass(time.Second)
				s.breakTemplate()
				lose()
				pass(2 * time.Minute)
				if !s.stores("haproxyConfig") || !s.stores(`"a1"`) {
					t.Error("the leader did not rewrite the Secrets")
				}

				s.restart(lose)
				s.expectCondition(v1alpha1.ConditionInputsStored, "False "+status.ReasonInputsNotStored, "cannot restore the template from Secret holdfast-inputs-")
				s.expectHistory("a1 b1")
				s.repairTemplate()
				pass(time.Minute)
				s.expectHistory("a1 b1")

				s.setSite("a/site", "a2")
				pass(10 * time.Second)
				s.expectTags("a2 b1")
				s.expectCondition(v1alpha1.ConditionInputsStored, "True")
			})
		})
	}
}

func TestStoredInputs_FullQuotaStopsNoDeployment(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.startSites()
		s.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Verb == "create" && c.Resource == "secrets" {
				return apierrors.NewForbidden(corev1.Resource("secrets"), c.Name, errors.New("exceeded quota"))
			}
			return nil
		}})
		s.repairTemplate()
		s.expectServed("maxconn 10")
		s.expectCondition(v1alpha1.ConditionInputsStored, "False "+status.ReasonInputsNotStored, "cannot store the template", "exceeded quota")
		if reference, events := s.intent().Inputs.Template, s.warnings(status.ReasonInputsNotStored); reference != "" || len(events) != 1 {
			t.Errorf("reference = %q, events = %q; want no reference and one event", reference, events)
		}
		s.setSite("a/site", "faulty")
		s.setSite("c/site", "c1")
		pass(time.Second)
		s.expectTags("a1 b1 c1")
		s.restart(func() { s.setSite("a/site", "a2") })
		s.remove("ConfigMap", "b/site")
		pass(time.Second)
		s.expectTags("a2 c1")

		s.server.Hooks(fakeapi.Hooks{})
		pass(time.Minute)
		s.expectCondition(v1alpha1.ConditionInputsStored, "True")
		if s.intent().Inputs.Template == "" {
			t.Error("the template is not referenced after the quota was raised")
		}
	})
}

func TestStoredInputs_StreamedEndpointsAndRetriesWriteNoSecret(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		s.restart()
		s.setTag("blog", "faulty")
		pass(time.Minute)
		s.server.ResetRequests()
		s.passWithChurn(80 * time.Second)
		s.rollOut("shop", promptly)
		for _, r := range s.server.Requests() {
			if r.Writes() && r.Resource == "secrets" {
				t.Errorf("unexpected request: %s", text(r))
			}
		}
	})
}

func TestStoredInputs_CollectsUnreferencedSecrets(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.startSites()
		s.setSite("a/site", "faulty")
		pass(time.Second)
		if !s.stores(`"a1"`) {
			t.Error("the proven revision is not stored")
		}
		s.remove("ConfigMap", "a/site")
		s.repairTemplate()
		pass(leader.StoreInterval)
		if got := len(s.inputSecrets()); got != 5 || s.deltaSecret(s.intent()) == nil || s.stores(`"a1"`) {
			t.Errorf("got %d input Secrets, want only the newest inputs and the delta", got)
		}
		pass(15 * time.Second) // the checkpoint replaces the delta
		if got := len(s.inputSecrets()); got != 4 || !s.stores("maxconn 10") || s.stores(`"a1"`) {
			t.Errorf("got %d input Secrets, want only the newest template, the index and the pieces of two namespaces", got)
		}
	})
}

func TestStoredInputs_BudgetIsPerNamespace(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		for _, name := range []string{"one", "three"} {
			noise := make([]byte, len(name)*80<<10)
			_, _ = rand.Read(noise)
			s.put("ConfigMap", "large/"+name, map[string]any{"data": map[string]any{"v": name, "padding": hex.EncodeToString(noise)}})
		}
		s.setSite("small/site", "small1")
		s.restart()
		for _, key := range []string{"large/one", "large/three", "small/site"} {
			s.setSite(key, "faulty")
		}
		pass(time.Second)
		s.expectHistory("one three small1")
		s.expectCondition(v1alpha1.ConditionInputsStored, "False", "sites large/three", "512 KiB")
		if !s.stores(`"v":"one"`) || s.stores(`"v":"three"`) || !s.stores(`"v":"small1"`) {
			t.Error("want all revisions stored except large/three")
		}
		s.restart()
		s.expectServed("'one'", "'small1'")
	})
}

func TestStoredInputs_IntentWithoutInputsRemovesNoRoute(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.startSites()
		s.setSite("a/site", "faulty, and long enough for the error to name it")
		pass(time.Second)
		s.restart(func() {
			intent := s.intent()
			intent.Inputs = fencing.InputRefs{}
			s.update(convert.WithIntent(s.lease(retainedName), intent))
		})
		s.expectHistory("a1 b1")
		s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", "backend a_site", "sites a/site", v1alpha1.AnnotationOverride+"=1-")

		s.overrideRefusal()
		pass(10 * time.Second)
		s.expectHistory("a1 b1", "b1")
		s.expectHeld("sites a/site")
		s.expectCondition(v1alpha1.ConditionValidated, "True")
	})
}

func TestStoredInputs_StandbyKeepsAcceptedRevision(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.startSites()
		s.start("standby")
		s.setSite("a/site", "faulty")
		s.setSite("b/site", "b2")
		pass(time.Minute)
		var recorded atomic.Bool
		s.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			recorded.CompareAndSwap(false, c.Client == "standby" && isIntentWrite(c))
			return nil
		}})
		s.leader.end()
		pass(time.Minute)
		s.setSite("b/site", "b3")
		pass(time.Second)
		s.expectHistory("a1 b1", "a1 b2", "a1 b3")
		if !recorded.Load() {
			t.Error("the standby did not take over")
		}
	})
}

func TestStoredInputs_DeletionOfRequiredObjectBetweenLeadersIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(_ *testing.T, s *scenario) {
		s.spec.HAProxyConfig.Template += `{{ $_ := required "no site" (resource "sites" "a" "site") }}`
		s.startSites()
		s.restart(func() { s.remove("ConfigMap", "a/site") })
		for _, address := range []string{"10.0.0.2", "10.0.0.3"} {
			s.setEndpoint(address)
			pass(time.Second)
			s.expectServed(address, "'a1'")
			s.expectHeld("sites a/site")
			s.restart()
		}
	})
}

func TestStoredInputs_SecretIsStoredOnlyWhileItsChangeIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.spec.WatchedResources["sites"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: "secrets", Namespaces: []string{"*"}}
		set := func(value string) { s.put("Secret", "a/site", map[string]any{"data": map[string]any{"v": value}}) }
		expect := func(stored, served bool) {
			t.Helper()
			pass(time.Second)
			if s.stores("private") != stored || s.pod.serves("private") != served || s.stores("faulty") {
				t.Errorf("stored = %t, served = %t; want %t and %t, and never the held revision", s.stores("private"), s.pod.serves("private"), stored, served)
			}
		}
		set("private")
		s.restart()
		expect(false, true)
		set("faulty")
		expect(true, true)
		s.restart()
		expect(true, true)
		s.remove("Secret", "a/site")
		set("faulty")
		expect(false, false)
	})
}

// floodWithSecrets creates unused Secrets whose names do not fit into one Secret, and share a piece with the Ingress web.
// The names are longer than Kubernetes allows, so that fewer objects are needed.
func (s *tenants) floodWithSecrets(namespace string) {
	shardOf := func(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) % 16 }
	random := make([]byte, 1000)
	for created := 0; created < 1100; {
		_, _ = rand.Read(random)
		if name := hex.EncodeToString(random); shardOf(name) == shardOf("web") {
			s.putKeyPair(namespace+"/"+name, nil, nil)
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
			runTenants(t, func(t *testing.T, s *tenants) {
				rules := rule("shop.example", "/admin", "web") + "," + rule("admin.example", "/", "web")
				setProtected := func(tag string) {
					s.putYAML("Ingress", "shop/web", fmt.Sprintf(`{metadata: {annotations: {tag: %q, nginx.ingress.kubernetes.io/whitelist-source-range: 10.0.0.0/8}},
						spec: {ingressClassName: holdfast, rules: [%s]}}`, tag, rules))
				}
				setProtected("")
				s.setRules("shop/public", "[]", "shop.example/")
				s.addSites("wiki")
				s.floodWithSecrets("shop")
				s.restart()
				s.setRules("blog/rival", "[]", "admin.example/")
				s.keepUp("blog")
				s.always("the shop keeps its host", func(f files) bool { return !f.routes("admin.example/", "blog") })
				s.always("/admin does not fall through to /", func(f files) bool { return bytes.Contains(f["maps/prefix.map"], []byte("shop.example/admin/ ")) })

				for i := range edit.paths {
					rules += "," + rule("admin.example", fmt.Sprint("/", i), "web")
				}
				setProtected(edit.tag)
				s.setTag("blog", "faulty")
				pass(promptly)
				s.expectCondition(v1alpha1.ConditionInputsStored, "False", "namespace shop")

				s.restart(func() { s.remove("Ingress", "wiki/web") })
				s.within(0, "the wiki is deleted", func(f files) bool { return !f.routes("wiki.example/", "wiki") })
				s.expectCondition(v1alpha1.ConditionValidated, "True")
				s.expectHeld("ingresses blog/web", "ingresses shop/web")
				s.expectPrefixRows("shop.example/admin/ closed_route|shop|", 1)
				s.expectUp(0, "shop", "blog")
				if got := testutil.ToFloat64(s.leader.metrics.InputsNotStored); got != 1 {
					t.Errorf("inputs_not_stored = %v, want 1", got)
				}
			})
		})
	}
}

func TestStoredInputs_LongOverrideLeavesIntentReadable(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		s.restart()
		s.setClass("holdfast", "other")
		sameLeader.do(s)
		client := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace)
		template, err := client.Get(t.Context(), tplName, metav1.GetOptions{})
		s.must(err)
		metav1.SetMetaDataAnnotation(&template.ObjectMeta, v1alpha1.AnnotationOverride, template.Status.Override+","+strings.Repeat("x", 66<<10))
		_, err = client.Update(t.Context(), template, metav1.UpdateOptions{})
		s.must(err)
		s.within(time.Minute, "the override has taken effect", func(f files) bool { return !f.routes("shop.example/", "shop") })
		pass(30 * time.Second)
		epoch := s.intent().Epoch
		s.restart()
		if s.intent().Epoch <= epoch {
			t.Error("no new term has started")
		}
		s.expectCondition(v1alpha1.ConditionValidated, "True")
	})
}
