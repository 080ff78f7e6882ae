package gateway

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func TestBackendTLS_OwnerOfGrantedServiceDecides(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.AddApplication("api")
		s.SetRoute("shop", "api", "haproxy-haptic.org/ignore-policies: BackendTLSPolicy/web")
		strangers := s.VerifyWeb("shop")
		ca := s.VerifyWeb("api")
		s.Restart()
		s.ForbidPlaintext("api")
		s.Always("the stranger's CA is not used", func(f Files) bool { return !mentions(strangers)(f) })
		s.ExpectPolicyStatus("api")

		s.GrantToShop("web", "")
		s.Within(Promptly, "the owner's CA is used", verifiesWith("api", ca))
		s.ExpectPolicyStatus("api", policyAccepted...)
		s.ExpectPolicyStatus("shop")

		next := s.PutCA("api/ca", 1)
		s.Within(Promptly, "the CA is replaced", verifiesWith("api", next))
		s.ExpectHosts("shop.example")

		s.Remove("ConfigMap", "api/ca")
		s.ExpectUnreachable(Promptly, "api")
		s.ExpectHosts("shop.example")

		s.Remove("ReferenceGrant", "api/shop")
		s.ExpectPolicyStatus("api")
		s.ExpectWeakenings("shop/httproute:web: BackendVerificationChanged ()")
	})
}

func TestBackendTLS_WaiverIsAWeakening(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.VerifyWeb("shop")
		s.Restart()

		s.PutYAML("Service", "shop/web", "{metadata: {annotations: {haproxy-haptic.org/ignore-policies: BackendTLSPolicy/web}}, spec: {ports: [{name: http, port: 80}]}}")
		s.ExpectWeakenings("shop/httproute:web: BackendVerificationRemoved ()")
	})
}

func TestBackendTLS_StrictMode(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.Spec.Recovery.Strict = true
		ca := s.VerifyWeb("shop")
		s.Restart()
		s.ForbidPlaintext("shop")
		s.KeepReaching("blog")
		s.Within(0, "the backend is verified", verifiesWith("shop", ca))

		next := s.PutCA("shop/ca", 1)
		s.Within(Promptly, "the CA is replaced", verifiesWith("shop", next))
		s.PutCA("shop/ca", 0)
		s.ExpectUnreachable(Promptly, "shop")
		s.Restart()
		s.ExpectUnblocked("wiki")
	})
}

func TestBackendTLS_RollbackAndResume(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		ca := s.VerifyWeb("shop")
		var next string
		s.RollBackGateways(func() {
			s.ForbidPlaintext("shop")
			s.KeepReaching("shop", "blog")
			next = s.PutCA("shop/ca", 1)
		})
		s.Within(0, "the earlier CA is trusted again", verifiesWith("shop", ca))

		blogs := s.VerifyWeb("blog")
		var text strings.Builder
		s.Must(dryrun.PrintPending(t.Context(), &text, s.DirectCluster(), Namespace, TemplateName))
		ExpectPreview(t, text.String(), "BackendTLSPolicy: (none) -> set, on blog.example")

		s.Resume()
		s.Within(time.Minute, "the CA is replaced", verifiesWith("shop", next))
		s.Within(0, "the new policy is enforced", verifiesWith("blog", blogs))
		s.ExpectWeakenings(slices.Repeat([]string{"shop/httproute:web: BackendVerificationChanged ()"}, 3)...) // the edit, the rollback and the resume
	})
}

func TestBackendTLS_FailingReadChangesNothing(t *testing.T) {
	effort.SkipIfShort(t)
	for resource, err := range map[string]error{
		"backendtlspolicies": apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("denied")),
		"configmaps":         apierrors.NewServiceUnavailable("overloaded"),
	} {
		t.Run(resource, func(t *testing.T) {
			RunGateways(t, func(_ *testing.T, s *Tenants) {
				ca := s.VerifyWeb("shop")
				s.Restart()
				s.Always("the backend is verified", verifiesWith("shop", ca))

				s.FailRequests(err, func(c fakeapi.Call) bool { return c.Resource == resource })
				s.Restart()
				s.ExpectNewPodStarts()

				s.Server.Hooks(fakeapi.Hooks{})
				Pass(time.Minute)
				s.ExpectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

func TestBackendTLS_ForbiddenCAClosesOnlyItsBackends(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.VerifyWeb("shop")
		s.Restart()
		s.ForbidPlaintext("shop")

		s.FailRequests(apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("denied")), func(c fakeapi.Call) bool { return c.Resource == "configmaps" })
		s.Restart()
		s.ExpectUnreachable(0, "shop")
		s.ExpectUnblocked("wiki")
	})
}

func TestBackendTLS_RotationDuringTemplateEdit(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.VerifyWeb("shop")
		s.VerifyWeb("blog")
		s.Restart()
		s.KeepReaching("shop", "blog")

		var next string
		s.Restart(func() {
			s.PutCA("blog/ca", 1)
			next = s.PutCA("shop/ca", 1)
			s.SetSettings(smallShop)
		})
		s.Within(time.Minute, "the CA is replaced", verifiesWith("shop", next))
		Pass(time.Minute)
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
	})
}
