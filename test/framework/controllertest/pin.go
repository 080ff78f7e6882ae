package controllertest

import (
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// SetPin sets the pin, or removes it if value is empty.
func (s *Scenario) SetPin(value string) {
	s.T.Helper()
	s.Must(retry.RetryOnConflict(retry.DefaultRetry, func() error {
		template := s.Template()
		delete(template.Annotations, v1alpha1.AnnotationPin)
		if value != "" {
			metav1.SetMetaDataAnnotation(&template.ObjectMeta, v1alpha1.AnnotationPin, value)
		}
		_, err := s.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).Update(s.T.Context(), template, metav1.UpdateOptions{})
		return err
	}))
}

// FirstCheckpoint returns the name of the RetainedCheckpoint whose pointer is first.
func (s *Scenario) FirstCheckpoint() string {
	s.T.Helper()
	ordinary, err := s.Haptic.HapticV1alpha1().HAProxyCfgs(Namespace).Get(s.T.Context(), checkpoint.OrdinaryName(TemplateName), metav1.GetOptions{})
	s.Must(err)
	return checkpoint.ViewName(ordinary.Status.RetainedConfigs[0].Name)
}

// ExpectPin checks the report and the gauge of the process that applies the pin.
func (s *Scenario) ExpectPin(p *Process, want fleetstatus.PinState) {
	s.T.Helper()
	report := s.Report()
	if p.Name == RecoveryName {
		report = fleetstatus.ReportOf(s.Lease(checkpoint.RecoveryLeaseName(TemplateName)))
	}
	if report.Pin.State != want {
		s.T.Errorf("%s reports the pin %+v, want the state %q", p.Name, report.Pin, want)
	}
	if pinned := testutil.ToFloat64(p.Metrics.Pinned) == 1; pinned != (want != "") {
		s.T.Errorf("%s exports pinned = %t in the state %q", p.Name, pinned, want)
	}
}

func (s *Scenario) ExpectNewPodRuns(planID string) {
	s.T.Helper()
	pod := s.AddPod()
	Pass(20 * time.Second)
	if got := pod.Loaded(); len(got) != 1 || !strings.HasSuffix(got[0], planID) {
		s.T.Errorf("a new pod loaded %q, want plan %s", got, planID)
	}
}

// RouteTo edits the Ingress of a site, and leaves time to deploy or hold the edit.
func (s *Tenants) RouteTo(site, service string) {
	s.PutYAML("Ingress", site+"/web", fmt.Sprintf(`spec: {ingressClassName: holdfast, rules: [%s]}`, Rule(site+".example", "/", service)))
	Pass(20 * time.Second)
}

// RollBackAfter starts a fleet, and rolls it back after these steps: beforeFault, the deletion of blog's Ingress, and
// afterFault. It then restores that Ingress.
func (s *Tenants) RollBackAfter(beforeFault, afterFault func()) {
	s.AddSites("news", "wiki", "mail")
	s.Restart()
	Pass(time.Minute)
	good := s.FirstCheckpoint()

	beforeFault()
	Pass(time.Minute)
	s.Remove("Ingress", "blog/web")
	afterFault()
	Pass(time.Minute)

	s.SetPin(good)
	Pass(time.Minute)
	s.SetTag("blog", "")
}

func (s *Tenants) Resume() {
	s.SetPin("")
	Pass(3 * time.Minute)
}
