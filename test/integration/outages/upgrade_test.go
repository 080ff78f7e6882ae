//go:build integration

package outages

import (
	"context"
	"regexp"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// previousPrefix starts the names under which "make test-upgrade" provides the previous binaries.
const previousPrefix = "previous-"

// These match the commands of the controller and agent containers, in YAML and in JSON.
var (
	fleetCommand     = regexp.MustCompile(`(?m)(command:\n *- )(holdfast-(controller|agent))$`)
	fleetCommandJSON = regexp.MustCompile(`("command":\[")(?:` + previousPrefix + `)?(holdfast-(controller|agent)")`)
)

// Controllers and agents of adjacent releases work together in both directions, and an upgrade keeps
// the routes of quarantined objects.
func TestUpgrade_AdjacentReleasesWorkTogether(t *testing.T) {
	if !*upgrade || *kubeContext != "" {
		t.Skip("run make test-upgrade FROM=directory")
	}
	manifests := shippedManifests(t)
	previous := fleetCommand.ReplaceAllString(manifests, "${1}"+previousPrefix+"${2}")
	if !containsAll(previous, "previous-holdfast-controller", "previous-holdfast-agent") {
		t.Fatal("the manifests do not have the expected commands")
	}
	applyManifests(t, previous)

	newSuite(t).run(t, "UpgradeAndRollBack", func(s *scenario) (repair func()) {
		// 1. The previous release quarantines one object that it has served, and one that it has not.
		kiosk := s.newHTTPSSite(tenant, "kiosk")
		shop := s.newSite(bystander, "shop")
		s.serve(kiosk, shop)
		never := invalidSite(kiosk.app, "never")
		s.put(ingresses, never.manifest())
		s.renewWithWeakKey(kiosk)
		s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, kiosk.secret, never.name)

		// 2. The current controllers restore the stored inputs, and deploy to the previous agents.
		s.restartControllers(func() { s.useBinaries(controllerDeployment, "") })
		s.rollOut(shop)
		s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, kiosk.secret, never.name)

		// 3. Upgrade the proxies.
		s.useBinaries(proxyDeployment, "")
		s.awaitRolledOut(proxyDeployment)
		s.rollOut(shop)

		// 4. The previous controllers deploy to the current agents.
		s.restartControllers(func() { s.useBinaries(controllerDeployment, previousPrefix) })
		s.rollOut(shop)
		return func() {
			s.renew(kiosk)
			never.annotations = nil
			s.serve(never)
		}
	})
}

// useBinaries gives the commands of a Deployment's containers a prefix, which may be empty.
func (s *scenario) useBinaries(deployment, prefix string) {
	s.t.Helper()
	client := s.dynamic.Resource(deployments).Namespace(fleetNamespace)
	s.await("Deployment "+deployment+" is updated", func(ctx context.Context) error {
		d, err := client.Get(ctx, deployment, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if err := d.UnmarshalJSON([]byte(fleetCommandJSON.ReplaceAllString(object(d.Object).String(), "${1}"+prefix+"${2}"))); err != nil {
			return err
		}
		_, err = client.Update(ctx, d, metav1.UpdateOptions{})
		return err
	})
}
