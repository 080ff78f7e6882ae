package controller

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/cli/dryrun"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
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
			{name: "new", files: policy("blog", served), want: dryrun.Changes, parts: []string{"HTTPRoute blog/web", "BackendTLSPolicy: (none) -> verified", noFleetChange}},
			{name: "other CA", files: policy("shop", tlsPolicySpec("ConfigMap/next")), want: dryrun.Changes, parts: []string{"BackendTLSPolicy: changed", noFleetChange}},
			{name: "options", files: policy("shop", served+", options: {a.b/c: d}"), want: dryrun.WouldFail, parts: []string{"spec.options is not supported"}},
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
