//go:build integration

package acceptance

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/test/framework/publishtest"
)

// TestRetainedConfigurationChecksCurrentHAProxy simulates an HAProxy upgrade that restarts all
// proxies. The newest acknowledged checkpoint uses the nbproc directive, which the new version has
// removed, so recovery must refuse it.
func TestRetainedConfigurationChecksCurrentHAProxy(t *testing.T) {
	s := newScenario(t)
	s.blockSource()
	s.stopAll(controllerDeployment, controllerName)
	s.stopAll(proxyDeployment, proxyName)
	output := s.renderWithNbproc()
	s.retain(output)

	s.scale(controllerDeployment, 2)
	s.scale(proxyDeployment, 1)
	added := s.awaitNewProxy(nil)
	s.awaitRepeatedRefusal(added, "CheckFailed", output.Checksum(), "nbproc")

	began := time.Now()
	s.source.repair()
	recordTiming(t, "repaired → replacement Ready", s.awaitServing(added, firstRelease).Sub(began))
}

// renderWithNbproc renders the template with an added nbproc directive. The output is not
// validated with HAProxy.
func (s *scenario) renderWithNbproc() *checkpoint.Output {
	s.t.Helper()
	const anchor = "    maxconn 500\n"
	template := s.template.DeepCopy()
	text := template.Spec.HAProxyConfig.Template
	if !strings.Contains(text, anchor) {
		s.t.Fatalf("the template does not contain the line %q", anchor)
	}
	template.Spec.HAProxyConfig.Template = strings.Replace(text, anchor, anchor+"    nbproc 2\n", 1)
	return s.renderTemplate(template)
}

func (s *scenario) kind(object runtime.Object) render.Kind {
	s.t.Helper()
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
	if err != nil {
		s.t.Fatal(err)
	}
	return render.Kind{Objects: []*unstructured.Unstructured{{Object: content}}}
}

// retain records the output as the intent and publishes it as a checkpoint, as a controller does
// after a receipt. No controller may be running.
func (s *scenario) retain(output *checkpoint.Output) {
	s.t.Helper()
	leases := s.core.CoordinationV1().Leases(s.namespace)
	lease, err := leases.Get(s.t.Context(), checkpoint.RetainedStateLeaseName(templateName), metav1.GetOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
	intent := convert.RetainedLease(lease).Intent.Value
	intent.PlanID = output.Plan.ID
	intent.Checksum = output.Checksum()
	if _, err := leases.Update(s.t.Context(), convert.WithIntent(lease, intent), metav1.UpdateOptions{}); err != nil {
		s.t.Fatal(err)
	}

	publishtest.Store(s.t, publish.SettingsFor(s.template), publish.NewClients(s.haptic, s.core, s.namespace), intent, output)
	if _, err := s.intendedCheckpoint(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
}
