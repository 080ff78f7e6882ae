package gateway

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	tlsPolicyCRD = "backendtlspolicies.gateway.networking.k8s.io"
	// smallShop leaves the namespace shop too little room for a CA of largeCACopies certificates.
	smallShop     = GatewaySettings + "limits: {namespaces: {shop: {routes: 8}}}"
	largeCACopies = 400
)

var (
	policyAccepted = []string{"public Accepted=Accepted", "public ResolvedRefs=ResolvedRefs"}
	policyLacksCA  = []string{"public Accepted=NoValidCACertificate", "public ResolvedRefs=InvalidCACertificateRef"}
)

// verifiesWith returns a test for a route that reaches the Service of a namespace over TLS, and for the file of a CA.
func verifiesWith(namespace, ca string) func(Files) bool {
	return func(f Files) bool {
		return bytes.Contains(f[rows.TablesMap], []byte(namespace+"_web_80.https.verified-")) && mentions(ca)(f)
	}
}

func TestBackendTLS_FollowsPolicyAndCA(t *testing.T) {
	RunGateways(t, func(t *testing.T, s *Tenants) {
		ca := s.PutCA("shop/ca", 1)
		s.PutTLSPolicy("shop", "ConfigMap/ca")
		s.Restart()
		s.KeepReaching("blog")
		s.ForbidPlaintext("shop")
		s.Within(0, "the backend is verified", verifiesWith("shop", ca))
		s.ExpectPolicyStatus("shop", policyAccepted...)
		s.ExpectNoRender(func() {
			s.PutCA("shop/unrelated", 1)
			s.PutCA("blog/ca", 1)
		})

		next := s.PutCA("shop/ca", 1)
		s.Within(Promptly, "the CA is replaced", func(f Files) bool { return verifiesWith("shop", next)(f) && !mentions(ca)(f) })
		s.ExpectChange(fencing.ChangeCause{Kind: "ConfigMap", Namespace: "shop", Name: "ca", FieldManager: "tenant"}, "configmap shop/ca")
		if s.Stores("hunter2") || s.Stores("BEGIN CERTIFICATE") {
			t.Error("the stored inputs have the content of a ConfigMap")
		}

		s.PutTLSPolicy("shop", "Secret/ca")
		s.ExpectUnreachable(Promptly, "shop")
		ExpectPreview(t, s.ExpectPolicyStatus("shop", policyLacksCA...), "caCertificateRefs[0]: Secret shop/ca does not exist; create it")
		s.ExpectHeld()

		s.Put("Secret", "shop/ca", map[string]any{"type": "Opaque", "data": map[string]any{"ca.crt": base64.StdEncoding.EncodeToString([]byte(ca))}})
		s.Within(Promptly, "the Secret is used", verifiesWith("shop", ca))
		s.ExpectPolicyStatus("shop", policyAccepted...)
		s.ExpectWeakenings(slices.Repeat([]string{"shop/httproute:web: BackendVerificationChanged ()"}, 2)...)

		s.Remove("HTTPRoute", "shop/web")
		s.ExpectPolicyStatus("shop")
	})
}

func TestBackendTLS_OneMissingCAOfTwo(t *testing.T) {
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.PutCA("shop/ca", 1)
		spec := strings.Replace(TLSPolicySpec("ConfigMap/ca"), "Refs: [{group: '', kind: ConfigMap", "Refs: [{group: '', kind: Secret, name: absent}, {group: '', kind: ConfigMap", 1)
		s.PutYAML("BackendTLSPolicy", "shop/web", "spec: {"+spec+"}")
		s.Restart()

		s.ExpectUnreachable(Promptly, "shop")
		s.ExpectPolicyStatus("shop", "public Accepted=Accepted", "public ResolvedRefs=InvalidCACertificateRef")
	})
}

func TestBackendTLS_SwitchToAnotherCAHasNoGap(t *testing.T) {
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.PutCA("shop/ca", 1)
		s.PutTLSPolicy("shop", "ConfigMap/ca")
		s.Restart()
		s.KeepReaching("shop")
		s.ForbidPlaintext("shop")

		next := s.PutCA("shop/next", 1)
		s.PutTLSPolicy("shop", "ConfigMap/next")
		s.Within(Promptly, "the other ConfigMap is used", verifiesWith("shop", next))
		s.Restart()
	})
}

func TestBackendTLS_DeletionIsAWeakening(t *testing.T) {
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		ca := s.PutCA("shop/ca", 1)
		s.PutTLSPolicy("shop", "ConfigMap/ca")
		s.Restart()

		s.Remove("BackendTLSPolicy", "shop/web")
		s.Within(Promptly, "the route uses plaintext", func(f Files) bool { return Reaches("shop")(f) && !mentions(ca)(f) })
		s.ExpectWeakenings("shop/httproute:web: BackendVerificationRemoved ()")
	})
}

func TestBackendTLS_HoldNeverMeansPlaintext(t *testing.T) {
	effort.SkipIfShort(t)
	for name, tc := range map[string]struct {
		edit   func(*Tenants)
		held   string
		status []string
	}{
		"CA": {func(s *Tenants) { s.PutCA("shop/ca", largeCACopies) }, "holdfast.ca-configmaps shop/ca", policyLacksCA},
		"policy": {
			func(s *Tenants) {
				s.PutCA("shop/large", largeCACopies)
				s.PutTLSPolicy("shop", "ConfigMap/large")
			},
			"holdfast.backendtlspolicies shop/web", []string{"public Accepted=ChangeHeld", "public ResolvedRefs=ResolvedRefs"},
		},
	} {
		prepare := func(s *Tenants) {
			s.SetSettings(smallShop)
			s.PutCA("shop/ca", 1)
			s.PutTLSPolicy("shop", "ConfigMap/ca")
		}

		t.Run(name+"/failover", func(t *testing.T) {
			RunGateways(t, func(_ *testing.T, s *Tenants) {
				prepare(s)
				s.Restart()
				s.KeepReaching("blog")
				s.ForbidPlaintext("shop")

				tc.edit(s)
				for _, d := range []Disruption{SameLeader, NewLeader} {
					d.Do(s)
					s.ExpectHeld(tc.held)
					s.ExpectUnreachable(0, "shop")
					s.ExpectPolicyStatus("shop", tc.status...)
				}

				ca := s.PutCA("shop/ca", 1)
				s.PutTLSPolicy("shop", "ConfigMap/ca")
				s.Within(time.Minute, "the repair is served", verifiesWith("shop", ca))
			})
		})
		t.Run(name+"/rollback", func(t *testing.T) {
			RunGateways(t, func(_ *testing.T, s *Tenants) {
				prepare(s)
				s.RollBackGateways(func() {
					s.ForbidPlaintext("shop")
					tc.edit(s)
				})
				s.KeepReaching("blog")

				s.Resume()
				s.ExpectUnreachable(time.Minute, "shop")
				s.ExpectUnblocked("late")
			})
		})
	}
}

func TestBackendTLS_MistypedTargetNeverMeansPlaintext(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.VerifyWeb("shop")
		s.Restart()
		s.ForbidPlaintext("shop")

		for _, target := range []string{
			"group: '', kind: service", "group: '', kind: Services", "group: core, kind: Service", "group: core, kind: service",
		} {
			spec := strings.Replace(TLSPolicySpec("ConfigMap/ca"), "group: '', kind: Service", target, 1)
			s.PutYAML("BackendTLSPolicy", "shop/web", "spec: {"+spec+"}")
			messages := s.ExpectPolicyStatus("shop", "public Accepted=Invalid", "public ResolvedRefs=ResolvedRefs")
			ExpectPreview(t, messages, `set its group to "" and its kind to Service`)
			s.ExpectUnreachable(0, "shop")
		}
	})
}

func TestBackendTLS_CRDIsOptionalUntilItIsUsed(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.Remove(KindCRD, "/"+tlsPolicyCRD)
		s.Restart()
		s.ExpectUnblocked("wiki")

		s.Must(s.Server.InstallGatewayAPI())
		ca := s.PutCA("shop/ca", 1)
		s.PutTLSPolicy("shop", "ConfigMap/ca")
		s.Within(15*time.Second, "the backend is verified", verifiesWith("shop", ca))
		s.ForbidPlaintext("shop")
		Pass(time.Minute)

		s.Remove(KindCRD, "/"+tlsPolicyCRD)
		Pass(time.Minute)
		s.Restart()
		s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", tlsPolicyCRD+" is missing", "shop/web")
	})
}

func TestBackendTLS_OlderVersionClosesRoutesUntilItsCRDIsUpgraded(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		// The fake API server does not convert objects, so each version gets a copy.
		ca := s.PutCA("shop/ca", 1)
		s.PutTLSPolicy("shop", "ConfigMap/ca")
		s.PutYAML(KindCRD, "/"+tlsPolicyCRD, "spec: {versions: [{name: v1alpha3}]}")
		older := WatchedKinds["BackendTLSPolicy"].GroupResource().WithVersion("v1alpha3")
		policy := &unstructured.Unstructured{}
		s.Must(yaml.Unmarshal([]byte("{apiVersion: "+older.GroupVersion().String()+", kind: BackendTLSPolicy, metadata: {name: web}, spec: {"+TLSPolicySpec("ConfigMap/ca")+"}}"), policy))
		_, err := dynamic.NewForConfigOrDie(s.Server.Config(fakeapi.Admin)).Resource(older).Namespace("shop").Create(t.Context(), policy, metav1.CreateOptions{})
		s.Must(err)
		s.Restart()
		s.KeepReaching("blog")
		s.ForbidPlaintext("shop")
		s.ExpectUnreachable(0, "shop")

		s.PutYAML(KindCRD, "/"+tlsPolicyCRD, "spec: {versions: [{name: v1}]}")
		s.Within(time.Minute, "the backend is verified", verifiesWith("shop", ca))
		s.KeepReaching("shop")
		s.ExpectUnblocked("wiki")
	})
}

func TestBackendTLS_FaultyCAHarmsOnlyItsOwner(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		ca := s.PutCA("blog/ca", 1)
		s.PutTLSPolicy("blog", "ConfigMap/ca")
		s.PutTLSPolicy("shop", "ConfigMap/ca")
		s.Restart()
		s.Always("blog is verified", verifiesWith("blog", ca))
		s.ForbidPlaintext("shop")

		for _, tc := range []struct{ content, want string }{
			{"", "ConfigMap shop/ca has no ca.crt; store"},
			{"hunter2", "ca.crt of ConfigMap shop/ca is invalid; store PEM"},
			{ca + "-----BEGIN CERTIFICATE-----\naHVudGVyMg==\n-----END CERTIFICATE-----\n", "ca.crt of ConfigMap shop/ca is invalid"},
			{strings.Repeat(ca, 900<<10/len(ca)), "ca.crt of ConfigMap shop/ca has more than 524288 bytes; remove"},
		} {
			s.Put("ConfigMap", "shop/ca", map[string]any{"data": map[string]any{"ca.crt": tc.content}})
			ExpectPreview(t, s.ExpectPolicyStatus("shop", policyLacksCA...), "spec.validation.caCertificateRefs[0]: "+tc.want)
			s.ExpectUnreachable(0, "shop")
			s.ExpectPolicyStatus("blog", policyAccepted...)
			s.ExpectHeld()
		}

		s.ExpectUnblocked("wiki")
	})
}

func TestBackendTLS_ReadsNothingOfAnotherNamespace(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		foreign := s.PutCA("blog/ca", 1)
		s.Put("Secret", "blog/ca", map[string]any{"type": "Opaque", "data": map[string]any{"ca.crt": base64.StdEncoding.EncodeToString([]byte(foreign))}})
		s.PutYAML("ReferenceGrant", "blog/all", `spec: {from: [{group: gateway.networking.k8s.io, kind: BackendTLSPolicy, namespace: shop}],
			to: [{group: '', kind: ConfigMap}, {group: '', kind: Secret}]}`)
		s.Restart()
		s.Always("the other namespace's CA is not served", func(f Files) bool { return !mentions(foreign)(f) })

		for _, source := range []string{
			"ConfigMap/ca", "ConfigMap/ca, namespace: blog", "Secret/ca, namespace: blog", "ConfigMap/blog/ca", "Secret/'ca,metadata.namespace=blog'",
		} {
			s.PutTLSPolicy("shop", source)
			Pass(10 * time.Second)
			s.ExpectUnreachable(0, "shop")
			if s.Stores(`"namespace":"blog","name":"ca"`) {
				t.Errorf("%s: the other namespace's CA is an input", source)
			}
		}

		s.PutYAML("BackendTLSPolicy", "blog/web", "spec: {"+strings.Replace(TLSPolicySpec("ConfigMap/ca"), "name: web", "name: other", 1)+"}")
		Pass(10 * time.Second)
		if !s.Stores(`"namespace":"blog","name":"ca"`) {
			t.Error("the CA is no input although its own namespace names it, so the checks above prove nothing")
		}
	})
}

func TestBackendTLS_IsEnforcedBeyondTheLimitOfAncestors(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		ca := s.PutCA("shop/ca", 1)
		s.PutTLSPolicy("shop", "ConfigMap/ca")
		var entries, want []string
		for i := range 16 {
			entries = append(entries, fmt.Sprintf(`{"ancestorRef": {"name": "g%d"}, "controllerName": "example.org/other", "conditions": [{"type": "A", "reason": "B"}]}`, i))
			want = append(want, fmt.Sprintf("g%d A=B", i))
		}

		patch := `{"status": {"ancestors": [` + strings.Join(entries, ",") + `]}}`
		_, err := s.ClientFor("BackendTLSPolicy", "shop").Patch(t.Context(), "web", types.MergePatchType, []byte(patch), metav1.PatchOptions{}, "status")
		s.Must(err)
		s.Restart()
		s.Within(0, "the backend is verified", verifiesWith("shop", ca))
		s.ExpectPolicyStatus("shop", want...)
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
		RunGateways(t, func(_ *testing.T, s *Tenants) {
			content := strings.Repeat("x", 100<<10)
			for i := range configMaps {
				s.Put("ConfigMap", fmt.Sprint("shop/unrelated-", i), map[string]any{"data": map[string]any{"ca.crt": content}})
			}

			ca := s.PutCA("shop/ca", 1)
			s.PutTLSPolicy("shop", "ConfigMap/ca")
			before := heap()
			s.Restart()
			s.Within(0, "the backend is verified", verifiesWith("shop", ca))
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
	policy := func(namespace, spec string) string {
		return ManifestOf("BackendTLSPolicy", namespace+"/web", "", spec)
	}
	served := TLSPolicySpec("ConfigMap/ca")
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.PutCA("shop/ca", 1)
		s.PutTLSPolicy("shop", "ConfigMap/ca")
		s.Restart()
		Pass(time.Minute)

		for _, tc := range []struct {
			name, files, base string
			want              dryrun.Result
			parts             []string
		}{
			{name: "unchanged", files: policy("shop", served), want: dryrun.NoChange},
			{name: "new", files: policy("blog", served), want: dryrun.Changes, parts: []string{"HTTPRoute blog/web", "BackendTLSPolicy: (none) -> set", noFleetChange}},
			{name: "other CA", files: policy("shop", TLSPolicySpec("ConfigMap/next")), want: dryrun.Changes, parts: []string{"BackendTLSPolicy: changed", noFleetChange}},
			{name: "options", files: policy("shop", served+", options: {a.b/c: d}"), want: dryrun.WouldFail, parts: []string{"spec.options is not supported"}},
			{name: "CA without a base", files: ManifestOf("ConfigMap", "shop/ca", "", ""), want: dryrun.Changes, parts: []string{"HTTPRoute shop/web:\n  * ConfigMap shop/ca: ", noFleetChange}},
			{name: "unused CA", files: ManifestOf("ConfigMap", "blog/ca", "", ""), want: dryrun.NoChange},
			{name: "other version", files: strings.Replace(policy("shop", served), "/v1", "/v1alpha3", 1), want: dryrun.NotChecked, parts: []string{"apiVersion", "!closed"}},
			{name: "deleted", base: policy("shop", served), want: dryrun.Changes, parts: []string{"BackendVerificationRemoved"}},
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
