package controller

import (
	"errors"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// verifyWeb adds a policy and its CA to a namespace, and returns the CA.
func (s *tenants) verifyWeb(namespace string) string {
	ca := s.putCA(namespace+"/ca", 1)
	s.putTLSPolicy(namespace, "ConfigMap/ca")
	return ca
}

func TestBackendTLS_OwnerOfGrantedServiceDecides(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.addApplication("api")
		s.setRoute("shop", "api", "haproxy-haptic.org/ignore-policies: BackendTLSPolicy/web")
		strangers := s.verifyWeb("shop")
		ca := s.verifyWeb("api")
		s.restart()
		s.forbidPlaintext("api")
		s.always("the stranger's CA is not used", func(f files) bool { return !mentions(strangers)(f) })
		s.expectPolicyStatus("api")

		s.grantToShop("web", "")
		s.within(promptly, "the owner's CA is used", verifiesWith("api", ca))
		s.expectPolicyStatus("api", policyAccepted...)
		s.expectPolicyStatus("shop")

		next := s.putCA("api/ca", 1)
		s.within(promptly, "the CA is replaced", verifiesWith("api", next))
		s.expectHosts("shop.example")

		s.remove("ConfigMap", "api/ca")
		s.expectUnreachable(promptly, "api")
		s.expectHosts("shop.example")

		s.remove("ReferenceGrant", "api/shop")
		s.expectPolicyStatus("api")
		s.expectWeakenings()
	})
}

func TestBackendTLS_WaiverIsAWeakening(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.verifyWeb("shop")
		s.restart()

		s.putYAML("Service", "shop/web", "{metadata: {annotations: {haproxy-haptic.org/ignore-policies: BackendTLSPolicy/web}}, spec: {ports: [{name: http, port: 80}]}}")
		s.expectWeakenings("shop/httproute:web: BackendVerificationRemoved ()")
	})
}

func TestBackendTLS_StrictMode(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.spec.Recovery.Strict = true
		ca := s.verifyWeb("shop")
		s.restart()
		s.forbidPlaintext("shop")
		s.keepReaching("blog")
		s.within(0, "the backend is verified", verifiesWith("shop", ca))

		next := s.putCA("shop/ca", 1)
		s.within(promptly, "the CA is replaced", verifiesWith("shop", next))
		s.putCA("shop/ca", 0)
		s.expectUnreachable(promptly, "shop")
		s.restart()
		s.expectUnblocked("wiki")
	})
}

func TestBackendTLS_RollbackAndResume(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		ca := s.verifyWeb("shop")
		var next string
		s.rollBackGateways(func() {
			s.forbidPlaintext("shop")
			s.keepReaching("shop", "blog")
			next = s.putCA("shop/ca", 1)
		})
		s.within(0, "the earlier CA is trusted again", verifiesWith("shop", ca))

		blogs := s.verifyWeb("blog")
		var text strings.Builder
		s.must(dryrun.PrintPending(t.Context(), &text, s.directCluster(), namespace, tplName))
		expectPreview(t, text.String(), "BackendTLSPolicy: (none) -> set, on blog.example")

		s.resume()
		s.within(time.Minute, "the CA is replaced", verifiesWith("shop", next))
		s.within(0, "the new policy is enforced", verifiesWith("blog", blogs))
		s.expectWeakenings()
	})
}

func TestBackendTLS_FailingReadChangesNothing(t *testing.T) {
	effort.SkipIfShort(t)
	for resource, err := range map[string]error{
		"backendtlspolicies": apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("denied")),
		"configmaps":         apierrors.NewServiceUnavailable("overloaded"),
	} {
		t.Run(resource, func(t *testing.T) {
			runGateways(t, func(_ *testing.T, s *tenants) {
				ca := s.verifyWeb("shop")
				s.restart()
				s.always("the backend is verified", verifiesWith("shop", ca))

				s.failRequests(err, func(c fakeapi.Call) bool { return c.Resource == resource })
				s.restart()
				s.expectNewPodStarts()

				s.server.Hooks(fakeapi.Hooks{})
				pass(time.Minute)
				s.expectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

func TestBackendTLS_ForbiddenCAClosesOnlyItsBackends(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.verifyWeb("shop")
		s.restart()
		s.forbidPlaintext("shop")

		s.failRequests(apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("denied")), func(c fakeapi.Call) bool { return c.Resource == "configmaps" })
		s.restart()
		s.expectUnreachable(0, "shop")
		s.expectUnblocked("wiki")
	})
}

func TestBackendTLS_RotationDuringTemplateEdit(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.verifyWeb("shop")
		s.verifyWeb("blog")
		s.restart()
		s.keepReaching("shop", "blog")

		var next string
		s.restart(func() {
			s.putCA("blog/ca", 1)
			next = s.putCA("shop/ca", 1)
			s.setSettings(smallShop)
		})
		s.within(time.Minute, "the CA is replaced", verifiesWith("shop", next))
		pass(time.Minute)
		s.expectCondition(v1alpha1.ConditionValidated, "True")
	})
}
