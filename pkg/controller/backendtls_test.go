package controller

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	tlsPolicyCRD = "backendtlspolicies.gateway.networking.k8s.io"
	// smallShop leaves the namespace shop too little room for a CA of largeCACopies certificates.
	smallShop     = gatewaySettings + "limits: {namespaces: {shop: {routes: 8}}}"
	largeCACopies = 400
)

var (
	policyAccepted = []string{"public Accepted=Accepted", "public ResolvedRefs=ResolvedRefs"}
	policyLacksCA  = []string{"public Accepted=NoValidCACertificate", "public ResolvedRefs=InvalidCACertificateRef"}
)

// tlsPolicySpec returns the spec of a policy for the Service web. source is a text such as "ConfigMap/ca".
func tlsPolicySpec(source string) string {
	kind, name, _ := strings.Cut(source, "/")
	return fmt.Sprintf("targetRefs: [{group: '', kind: Service, name: web}], "+
		"validation: {hostname: web.internal, caCertificateRefs: [{group: '', kind: %s, name: %s}]}", kind, name)
}

func (s *tenants) putTLSPolicy(namespace, source string) {
	s.putYAML("BackendTLSPolicy", namespace+"/web", "spec: {"+tlsPolicySpec(source)+"}")
}

// putCA stores copies of a new CA in a ConfigMap, and returns the CA.
func (s *tenants) putCA(key string, copies int) string {
	ca := string(certificates.NewAuthority(s.t, "ca").PEM)
	s.put("ConfigMap", key, map[string]any{"data": map[string]any{"ca.crt": strings.Repeat(ca, copies), "other": "hunter2"}})
	return ca
}

// verifiesWith returns a test for a route that reaches the Service of a namespace over TLS, and for the file of a CA.
func verifiesWith(namespace, ca string) func(files) bool {
	return func(f files) bool {
		return bytes.Contains(f[rows.TablesMap], []byte(namespace+"_web_80.https.verified-")) && mentions(ca)(f)
	}
}

func (s *tenants) forbidPlaintext(namespace string) {
	s.t.Helper()
	s.always("no route reaches "+namespace+" in plaintext", func(f files) bool {
		return !bytes.Contains(f[rows.TablesMap], []byte(namespace+"_web_80|"))
	})
}

// expectPolicyStatus checks the conditions of a namespace's policy, each as "GATEWAY TYPE=REASON", and returns their messages.
func (s *tenants) expectPolicyStatus(namespace string, want ...string) (messages string) {
	s.t.Helper()
	pass(10 * time.Second)
	stored, err := s.clientFor("BackendTLSPolicy", namespace).Get(s.t.Context(), "web", metav1.GetOptions{})
	s.must(err)

	var got []string
	for _, ancestor := range decode[gatewayv1.BackendTLSPolicy](s.t, stored.Object).Status.Ancestors {
		for _, c := range ancestor.Conditions {
			got = append(got, fmt.Sprint(ancestor.AncestorRef.Name, " ", c.Type, "=", c.Reason))
			messages += c.Message + "\n"
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Errorf("conditions of the policy in %s (-want +got):\n%s", namespace, diff)
	}
	return messages
}

func TestBackendTLS_FollowsPolicyAndCA(t *testing.T) {
	runGateways(t, func(t *testing.T, s *tenants) {
		ca := s.putCA("shop/ca", 1)
		s.putTLSPolicy("shop", "ConfigMap/ca")
		s.restart()
		s.keepReaching("blog")
		s.forbidPlaintext("shop")
		s.within(0, "the backend is verified", verifiesWith("shop", ca))
		s.expectPolicyStatus("shop", policyAccepted...)
		s.expectNoRender(func() {
			s.putCA("shop/unrelated", 1)
			s.putCA("blog/ca", 1)
		})

		next := s.putCA("shop/ca", 1)
		s.within(promptly, "the CA is replaced", func(f files) bool { return verifiesWith("shop", next)(f) && !mentions(ca)(f) })
		s.expectChange(fencing.ChangeCause{Kind: "ConfigMap", Namespace: "shop", Name: "ca", FieldManager: "tenant"}, "configmap shop/ca")
		if s.stores("hunter2") || s.stores("BEGIN CERTIFICATE") {
			t.Error("the stored inputs have the content of a ConfigMap")
		}

		s.putTLSPolicy("shop", "Secret/ca")
		s.expectUnreachable(promptly, "shop")
		expectPreview(t, s.expectPolicyStatus("shop", policyLacksCA...), "caCertificateRefs[0]: Secret shop/ca does not exist; create it")
		s.expectHeld()

		s.put("Secret", "shop/ca", map[string]any{"type": "Opaque", "data": map[string]any{"ca.crt": base64.StdEncoding.EncodeToString([]byte(ca))}})
		s.within(promptly, "the Secret is used", verifiesWith("shop", ca))
		s.expectPolicyStatus("shop", policyAccepted...)
		s.expectWeakenings()

		s.remove("HTTPRoute", "shop/web")
		s.expectPolicyStatus("shop")
	})
}

func TestBackendTLS_OneMissingCAOfTwo(t *testing.T) {
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.putCA("shop/ca", 1)
		spec := strings.Replace(tlsPolicySpec("ConfigMap/ca"), "Refs: [{group: '', kind: ConfigMap", "Refs: [{group: '', kind: Secret, name: absent}, {group: '', kind: ConfigMap", 1)
		s.putYAML("BackendTLSPolicy", "shop/web", "spec: {"+spec+"}")
		s.restart()

		s.expectUnreachable(promptly, "shop")
		s.expectPolicyStatus("shop", "public Accepted=Accepted", "public ResolvedRefs=InvalidCACertificateRef")
	})
}

func TestBackendTLS_SwitchToAnotherCAHasNoGap(t *testing.T) {
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.putCA("shop/ca", 1)
		s.putTLSPolicy("shop", "ConfigMap/ca")
		s.restart()
		s.keepReaching("shop")
		s.forbidPlaintext("shop")

		next := s.putCA("shop/next", 1)
		s.putTLSPolicy("shop", "ConfigMap/next")
		s.within(promptly, "the other ConfigMap is used", verifiesWith("shop", next))
		s.restart()
	})
}

func TestBackendTLS_DeletionIsAWeakening(t *testing.T) {
	runGateways(t, func(_ *testing.T, s *tenants) {
		ca := s.putCA("shop/ca", 1)
		s.putTLSPolicy("shop", "ConfigMap/ca")
		s.restart()

		s.remove("BackendTLSPolicy", "shop/web")
		s.within(promptly, "the route uses plaintext", func(f files) bool { return reaches("shop")(f) && !mentions(ca)(f) })
		s.expectWeakenings("shop/httproute:web: BackendVerificationRemoved ()")
	})
}

func TestBackendTLS_HoldNeverMeansPlaintext(t *testing.T) {
	effort.SkipIfShort(t)
	for name, tc := range map[string]struct {
		edit   func(*tenants)
		held   string
		status []string
	}{
		"CA": {func(s *tenants) { s.putCA("shop/ca", largeCACopies) }, "holdfast.ca-configmaps shop/ca", policyLacksCA},
		"policy": {
			func(s *tenants) {
				s.putCA("shop/large", largeCACopies)
				s.putTLSPolicy("shop", "ConfigMap/large")
			},
			"holdfast.backendtlspolicies shop/web", []string{"public Accepted=ChangeHeld", "public ResolvedRefs=ResolvedRefs"},
		},
	} {
		prepare := func(s *tenants) {
			s.setSettings(smallShop)
			s.putCA("shop/ca", 1)
			s.putTLSPolicy("shop", "ConfigMap/ca")
		}

		t.Run(name+"/failover", func(t *testing.T) {
			runGateways(t, func(_ *testing.T, s *tenants) {
				prepare(s)
				s.restart()
				s.keepReaching("blog")
				s.forbidPlaintext("shop")

				tc.edit(s)
				for _, d := range []disruption{sameLeader, newLeader} {
					d.do(s)
					s.expectHeld(tc.held)
					s.expectUnreachable(0, "shop")
					s.expectPolicyStatus("shop", tc.status...)
				}

				ca := s.putCA("shop/ca", 1)
				s.putTLSPolicy("shop", "ConfigMap/ca")
				s.within(time.Minute, "the repair is served", verifiesWith("shop", ca))
			})
		})
		t.Run(name+"/rollback", func(t *testing.T) {
			runGateways(t, func(_ *testing.T, s *tenants) {
				prepare(s)
				s.rollBackGateways(func() {
					s.forbidPlaintext("shop")
					tc.edit(s)
				})
				s.keepReaching("blog")

				s.resume()
				s.expectUnreachable(time.Minute, "shop")
				s.expectUnblocked("late")
			})
		})
	}
}

func TestBackendTLS_MistypedTargetNeverMeansPlaintext(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		s.verifyWeb("shop")
		s.restart()
		s.forbidPlaintext("shop")

		for _, target := range []string{
			"group: '', kind: service", "group: '', kind: Services", "group: core, kind: Service", "group: core, kind: service",
		} {
			spec := strings.Replace(tlsPolicySpec("ConfigMap/ca"), "group: '', kind: Service", target, 1)
			s.putYAML("BackendTLSPolicy", "shop/web", "spec: {"+spec+"}")
			messages := s.expectPolicyStatus("shop", "public Accepted=Invalid", "public ResolvedRefs=ResolvedRefs")
			expectPreview(t, messages, `set its group to "" and its kind to Service`)
			s.expectUnreachable(0, "shop")
		}
	})
}

func TestBackendTLS_CRDIsOptionalUntilItIsUsed(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.remove(kindCRD, "/"+tlsPolicyCRD)
		s.restart()
		s.expectUnblocked("wiki")

		s.must(s.server.InstallGatewayAPI())
		ca := s.putCA("shop/ca", 1)
		s.putTLSPolicy("shop", "ConfigMap/ca")
		s.within(15*time.Second, "the backend is verified", verifiesWith("shop", ca))
		s.forbidPlaintext("shop")
		pass(time.Minute)

		s.remove(kindCRD, "/"+tlsPolicyCRD)
		pass(time.Minute)
		s.restart()
		s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", tlsPolicyCRD+" is missing", "shop/web")
	})
}

func TestBackendTLS_OlderVersionClosesRoutesUntilItsCRDIsUpgraded(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		// The fake API server does not convert objects, so each version gets a copy.
		ca := s.putCA("shop/ca", 1)
		s.putTLSPolicy("shop", "ConfigMap/ca")
		s.putYAML(kindCRD, "/"+tlsPolicyCRD, "spec: {versions: [{name: v1alpha3}]}")
		older := watchedKinds["BackendTLSPolicy"].GroupResource().WithVersion("v1alpha3")
		policy := &unstructured.Unstructured{}
		s.must(yaml.Unmarshal([]byte("{apiVersion: "+older.GroupVersion().String()+", kind: BackendTLSPolicy, metadata: {name: web}, spec: {"+tlsPolicySpec("ConfigMap/ca")+"}}"), policy))
		_, err := dynamic.NewForConfigOrDie(s.server.Config(fakeapi.Admin)).Resource(older).Namespace("shop").Create(t.Context(), policy, metav1.CreateOptions{})
		s.must(err)
		s.restart()
		s.keepReaching("blog")
		s.forbidPlaintext("shop")
		s.expectUnreachable(0, "shop")

		s.putYAML(kindCRD, "/"+tlsPolicyCRD, "spec: {versions: [{name: v1}]}")
		s.within(time.Minute, "the backend is verified", verifiesWith("shop", ca))
		s.keepReaching("shop")
		s.expectUnblocked("wiki")
	})
}

func TestBackendTLS_FaultyCAHarmsOnlyItsOwner(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		ca := s.putCA("blog/ca", 1)
		s.putTLSPolicy("blog", "ConfigMap/ca")
		s.putTLSPolicy("shop", "ConfigMap/ca")
		s.restart()
		s.always("blog is verified", verifiesWith("blog", ca))
		s.forbidPlaintext("shop")

		for _, tc := range []struct{ content, want string }{
			{"", "ConfigMap shop/ca has no ca.crt; store"},
			{"hunter2", "ca.crt of ConfigMap shop/ca is invalid; store PEM"},
			{ca + "-----BEGIN CERTIFICATE-----\naHVudGVyMg==\n-----END CERTIFICATE-----\n", "ca.crt of ConfigMap shop/ca is invalid"},
			{strings.Repeat(ca, 900<<10/len(ca)), "ca.crt of ConfigMap shop/ca has more than 524288 bytes; remove"},
		} {
			s.put("ConfigMap", "shop/ca", map[string]any{"data": map[string]any{"ca.crt": tc.content}})
			expectPreview(t, s.expectPolicyStatus("shop", policyLacksCA...), "spec.validation.caCertificateRefs[0]: "+tc.want)
			s.expectUnreachable(0, "shop")
			s.expectPolicyStatus("blog", policyAccepted...)
			s.expectHeld()
		}

		s.expectUnblocked("wiki")
	})
}

func TestBackendTLS_ReadsNothingOfAnotherNamespace(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		foreign := s.putCA("blog/ca", 1)
		s.put("Secret", "blog/ca", map[string]any{"type": "Opaque", "data": map[string]any{"ca.crt": base64.StdEncoding.EncodeToString([]byte(foreign))}})
		s.putYAML("ReferenceGrant", "blog/all", `spec: {from: [{group: gateway.networking.k8s.io, kind: BackendTLSPolicy, namespace: shop}],
			to: [{group: '', kind: ConfigMap}, {group: '', kind: Secret}]}`)
		s.restart()
		s.always("the other namespace's CA is not served", func(f files) bool { return !mentions(foreign)(f) })

		for _, source := range []string{
			"ConfigMap/ca", "ConfigMap/ca, namespace: blog", "Secret/ca, namespace: blog", "ConfigMap/blog/ca", "Secret/'ca,metadata.namespace=blog'",
		} {
			s.putTLSPolicy("shop", source)
			pass(10 * time.Second)
			s.expectUnreachable(0, "shop")
			if s.stores(`"namespace":"blog","name":"ca"`) {
				t.Errorf("%s: the other namespace's CA is an input", source)
			}
		}

		s.putYAML("BackendTLSPolicy", "blog/web", "spec: {"+strings.Replace(tlsPolicySpec("ConfigMap/ca"), "name: web", "name: other", 1)+"}")
		pass(10 * time.Second)
		if !s.stores(`"namespace":"blog","name":"ca"`) {
			t.Error("the CA is no input although its own namespace names it, so the checks above prove nothing")
		}
	})
}

func TestBackendTLS_IsEnforcedBeyondTheLimitOfAncestors(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		ca := s.putCA("shop/ca", 1)
		s.putTLSPolicy("shop", "ConfigMap/ca")
		var entries, want []string
		for i := range 16 {
			entries = append(entries, fmt.Sprintf(`{"ancestorRef": {"name": "g%d"}, "controllerName": "example.org/other", "conditions": [{"type": "A", "reason": "B"}]}`, i))
			want = append(want, fmt.Sprintf("g%d A=B", i))
		}

		patch := `{"status": {"ancestors": [` + strings.Join(entries, ",") + `]}}`
		_, err := s.clientFor("BackendTLSPolicy", "shop").Patch(t.Context(), "web", types.MergePatchType, []byte(patch), metav1.PatchOptions{}, "status")
		s.must(err)
		s.restart()
		s.within(0, "the backend is verified", verifiesWith("shop", ca))
		s.expectPolicyStatus("shop", want...)
	})
}

func TestBackendTLS_UnrelatedConfigMapsUseNoMemory(t *testing.T) {
	effort.SkipIfShort(t)
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}

	// The fake API server shares the heap, so measure only what the start of the controller adds.
	heapOfController := func(configMaps int) (bytes int) {
		runGateways(t, func(_ *testing.T, s *tenants) {
			content := strings.Repeat("x", 100<<10)
			for i := range configMaps {
				s.put("ConfigMap", fmt.Sprint("shop/unrelated-", i), map[string]any{"data": map[string]any{"ca.crt": content}})
			}

			ca := s.putCA("shop/ca", 1)
			s.putTLSPolicy("shop", "ConfigMap/ca")
			before := heap()
			s.restart()
			s.within(0, "the backend is verified", verifiesWith("shop", ca))
			bytes = heap() - before
		})
		return bytes
	}

	with := heapOfController(2000)
	without := heapOfController(0)
	t.Logf("the controller uses %d KiB with the ConfigMaps, and %d KiB without", with>>10, without>>10)
	if with-without > 10<<20 {
		t.Error("the ConfigMaps add more than 10 MiB")
	}
}

func TestBackendTLS_DryRun(t *testing.T) {
	effort.SkipIfShort(t)
	policy := func(namespace, spec string) string { return manifestOf("BackendTLSPolicy", namespace+"/web", "", spec) }
	served := tlsPolicySpec("ConfigMap/ca")
	runGateways(t, func(t *testing.T, s *tenants) {
		s.putCA("shop/ca", 1)
		s.putTLSPolicy("shop", "ConfigMap/ca")
		s.restart()
		pass(time.Minute)

		for _, tc := range []struct {
			name, files, base string
			want              dryrun.Result
			parts             []string
		}{
			{name: "unchanged", files: policy("shop", served), want: dryrun.NoChange},
			{name: "new", files: policy("blog", served), want: dryrun.Changes, parts: []string{"HTTPRoute blog/web", "BackendTLSPolicy: (none) -> set", noFleetChange}},
			{name: "other CA", files: policy("shop", tlsPolicySpec("ConfigMap/next")), want: dryrun.Changes, parts: []string{"BackendTLSPolicy: changed", noFleetChange}},
			{name: "options", files: policy("shop", served+", options: {a.b/c: d}"), want: dryrun.WouldFail, parts: []string{"spec.options is not supported"}},
			{name: "CA without a base", files: manifestOf("ConfigMap", "shop/ca", "", ""), want: dryrun.Changes, parts: []string{"HTTPRoute shop/web:\n  * ConfigMap shop/ca: ", noFleetChange}},
			{name: "unused CA", files: manifestOf("ConfigMap", "blog/ca", "", ""), want: dryrun.NoChange},
			{name: "other version", files: strings.Replace(policy("shop", served), "/v1", "/v1alpha3", 1), want: dryrun.NotChecked, parts: []string{"apiVersion", "!closed"}},
			{name: "deleted", base: policy("shop", served), want: dryrun.Changes, parts: []string{"BackendVerificationRemoved"}},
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
