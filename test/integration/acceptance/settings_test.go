//go:build integration

package acceptance

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

func (s *scenario) kubectl(args ...string) error {
	_, err := owncluster.Output(exec.CommandContext(s.t.Context(), "kubectl", append([]string{"-n", s.namespace}, args...)...))
	return err
}

func (s *scenario) patchSpec(spec string, flags ...string) error {
	return s.kubectl(append([]string{"patch", "htplcfg", templateName, "--type=merge", "-p", "spec: " + spec}, flags...)...)
}

// storeUnderLaxCRD patches the spec while the CRD does not validate it. No other test may run meanwhile.
func (s *scenario) storeUnderLaxCRD(spec string) {
	const lax = `[{op: replace, path: /spec/versions/0/schema/openAPIV3Schema/properties/spec, value: {type: object, x-kubernetes-preserve-unknown-fields: true}}]`
	if err := s.kubectl("patch", "crd", "haproxytemplateconfigs."+v1alpha1.GroupName, "--type=json", "-p", lax); err != nil {
		s.t.Fatal(err)
	}
	s.await("the lax CRD admits the spec", func(context.Context) error { return s.patchSpec(spec) })
	if err := s.kubectl("replace", "-f", "../../../manifests/base/crd/haproxy-haptic.org_haproxytemplateconfigs.yaml"); err != nil {
		s.t.Fatal(err)
	}
	s.await("the real CRD is in force", func(context.Context) error {
		err := s.patchSpec("{controller: {configPublishing: {earlierCheckpointsMaxAge: 8d}}}", "--dry-run=server")
		if err == nil || !strings.Contains(err.Error(), "such as 168h") {
			return fmt.Errorf("got %v, want a refusal", err)
		}
		return nil
	})
}

func TestSettings_StoredBadValuesStopNeitherNewProxyNorRollback(t *testing.T) {
	if *strict {
		t.Skip("strict mode has no rollbacks")
	}
	s := newScenario(t)
	first := s.awaitCheckpoint()
	s.release("v2", 2)
	s.restartControllers(func() {
		s.storeUnderLaxCRD(`{rolout: {}, dataplane: {deploymentTimeout: 1ms}, httpResources: {daily: {url: "http://127.0.0.1:1/", interval: 1d}},
  controller: {configPublishing: {earlierCheckpointsMaxAge: 7d}, leaderElection: {leaseName: Edge_Leader, leaseDuration: 5s, retryPeriod: 1d}}}`)
	})
	s.scale(proxyDeployment, 3)
	s.awaitRelease("v2", 3)
	s.await("the status names the field", func(ctx context.Context) error {
		template, err := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(s.namespace).Get(ctx, templateName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		validated := owncluster.Condition(template.Status.Conditions, v1alpha1.ConditionValidated)
		if validated.Reason != "TemplateInvalid" || !strings.Contains(validated.Message, "earlierCheckpointsMaxAge") {
			return fmt.Errorf("the condition is %+v", validated)
		}
		return nil
	})

	rollback := owncluster.Command(t.Context(), "kubectl-retained", "rollback", "-n", s.namespace, checkpoint.ViewName(first.Name), "--yes", "--reopen")
	if out, err := rollback.CombinedOutput(); err != nil {
		t.Fatalf("rolling back: %v\n%s", err, out)
	}
	s.awaitRelease(firstRelease, 3)
}

// The agents and the real clock matter at these bounds. The controller's own tests cover the others.
func TestSettings_NewProxyStartsWithTightestTimings(t *testing.T) {
	s := newScenario(t)
	s.restartControllers(func() {
		err := s.patchSpec(`{podSelector: null, controller: {leaderElection: {leaseDuration: 5s, renewDeadline: 4s, retryPeriod: 2s}},
  dataplane: {deploymentTimeout: 10s, minDeploymentInterval: 30s, driftPreventionInterval: 5s, configPublishInterval: 0s}}`)
		if err != nil {
			t.Fatal(err)
		}
	})
	s.scale(proxyDeployment, 3)
	s.awaitRelease(firstRelease, 3)
}
