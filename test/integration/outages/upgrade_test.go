//go:build integration

package outages

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// fleetCommand matches the commands of the controller and agent containers. "make test-upgrade"
// provides the previous binaries under these names with the prefix "previous-".
var fleetCommand = regexp.MustCompile(`(?m)(command:\n *- )(holdfast-(controller|agent))$`)

// The previous controller does not know a field that the current Ingress library uses.
const (
	currentExpression  = "(ingress).HasDefaultCertificate"
	previousExpression = "$.ingress.defaultCertificate"
)

// The previous release has not stored its inputs, so the new leader cannot serve the certificate
// that was held back. It may stay blocked if it says how to proceed, but must not remove the route.
func TestUpgrade_KeepsRoutesOfHeldBackObjects(t *testing.T) {
	if !*upgrade || *kubeContext != "" {
		t.Skip("run make test-upgrade FROM=directory")
	}
	manifests := shippedManifests(t)
	previous := fleetCommand.ReplaceAllString(manifests, "${1}previous-${2}")
	if !containsAll(previous, "previous-holdfast-controller", "previous-holdfast-agent") {
		t.Fatal("the manifests do not have the expected commands")
	}
	applyManifests(t, strings.ReplaceAll(previous, currentExpression, previousExpression))

	newSuite(t).run(t, "UpgradeWithHeldBackObjects", func(s *scenario) (repair func()) {
		// 1. The previous release holds back one object that it has served, and one that it has not.
		kiosk, shop := s.newHTTPSSite(tenant, "kiosk"), s.newSite(bystander, "shop")
		s.serve(kiosk, shop)
		never := invalidSite(kiosk.app, "never")
		s.put(ingresses, never.manifest())
		s.renewWithWeakKey(kiosk)
		s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, kiosk.secret, never.name)

		// 2. Upgrade the controllers, and wait for the new leader's verdict.
		s.restartControllers(func() { s.useCurrentBinaries("holdfast-controller") })
		served := s.served(s.background)
		s.await("the new leader deploys, or names the object and the override", func(ctx context.Context) error {
			template, err := s.templates.Get(ctx, templateName, metav1.GetOptions{})
			if err != nil {
				return err
			}
			c, err := currentCondition(template, v1alpha1.ConditionValidated)
			if err != nil {
				return err
			}
			if c.Status == metav1.ConditionTrue {
				return served(ctx)
			}
			if !containsAll(c.Message, kiosk.secret, v1alpha1.AnnotationForceGeneration) {
				return fmt.Errorf("it is blocked: %s: %s", c.Reason, c.Message)
			}
			return nil
		})

		// 3. The object that was never served does not block deployments.
		s.renew(kiosk)
		s.rollOut(shop)
		s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, never.name)

		// 4. Upgrade the Ingress library and the proxies.
		s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
			spec.HAProxyConfig.Template = strings.ReplaceAll(spec.HAProxyConfig.Template, previousExpression, currentExpression)
		})
		s.useCurrentBinaries("proxy")
		s.await("the proxies are replaced", func(ctx context.Context) error { return s.checkRolledOut(ctx, "proxy") })
		return func() {
			never.annotations = nil
			s.serve(never)
		}
	})
}

func (s *scenario) useCurrentBinaries(deployment string) {
	s.t.Helper()
	client := s.dynamic.Resource(deployments).Namespace(fleetNamespace)
	s.await("Deployment "+deployment+" is updated", func(ctx context.Context) error {
		d, err := client.Get(ctx, deployment, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if err := d.UnmarshalJSON([]byte(strings.ReplaceAll(object(d.Object).String(), "previous-holdfast-", "holdfast-"))); err != nil {
			return err
		}
		_, err = client.Update(ctx, d, metav1.UpdateOptions{})
		return err
	})
}
