package controllertest

import (
	"errors"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
)

// UseRelease gives the next controllers the built-in template with one more line. Release v3 refuses tls.hsts.
func (s *Scenario) UseRelease(release, line string) {
	expand := func(spec *v1alpha1.HAProxyTemplateConfigSpec, namespace string) (*v1alpha1.HAProxyTemplateConfigSpec, error) {
		expanded, err := library.Expand(spec, namespace)
		switch {
		case err != nil, spec.Ingress == nil:
			return expanded, err
		case release == "v3" && spec.Ingress.TLS.HSTS != "":
			return nil, errors.New("spec.ingress.tls.hsts: no longer supported")
		}
		expanded.HAProxyConfig.Template += "\nfrontend release\n" + line
		return expanded, nil
	}
	s.Library = &leader.Library{Release: release, Expand: expand}
}

// Upgrade replaces the leader by one of another release, and returns while a canary would still observe its traffic.
func (s *Scenario) Upgrade(release, line string) {
	s.Leader.End()
	s.UseRelease(release, line)
	s.Launch()
	Pass(5 * time.Second)
}

// ReplaceProxy replaces s.Pod by an idle pod that has just become Ready.
func (s *Tenants) ReplaceProxy() {
	s.DeleteProxy(s.Pod)
	s.Pod = s.AddProxy()
	s.SetReadySince(time.Now())
}

func (s *Tenants) SetReadySince(since time.Time) {
	pods := s.Core.CoreV1().Pods(Namespace)
	pod, err := pods.Get(s.T.Context(), s.Pod.Name, metav1.GetOptions{})
	s.Must(err)
	pod.Status.Conditions[0].LastTransitionTime = metav1.NewTime(since)
	_, err = pods.UpdateStatus(s.T.Context(), pod, metav1.UpdateOptions{})
	s.Must(err)
}

// ExpectCheckpointOnly checks that a pod has loaded the intent's checkpoint, and nothing else.
func (s *Scenario) ExpectCheckpointOnly(p *ProxyPod) {
	s.T.Helper()
	if diff := cmp.Diff([]string{"recovered " + s.Intent().PlanID}, p.Loaded()); diff != "" {
		s.T.Errorf("outputs of pod %s (-want +got):\n%s", p.Name, diff)
	}
}

const (
	// LockoutLine passes all probes, but makes a busy pod refuse its traffic.
	LockoutLine   = "  maxconn 7\n"
	LockoutConfig = ConfigHead + LockoutLine + SiteTags + SiteBackends
	// TrialTime includes the pause before the next trial.
	TrialTime = api.ObservationTime + time.Second
)

func (p *ProxyPod) SetBusy(busy bool) {
	p.With(func() {
		p.State.Busy = busy
		p.RefusesTraffic = func(o fakeagent.Output) bool { return o.Contains(LockoutLine) }
	})
}

// OverrideRefusal sets the override annotation to the value that the template's status offers.
func (s *Scenario) OverrideRefusal() {
	s.T.Helper()
	client := s.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace)
	template, err := client.Get(s.T.Context(), TemplateName, metav1.GetOptions{})
	s.Must(err)
	s.ExpectCondition(v1alpha1.ConditionValidated, "False", v1alpha1.OverrideCommand(template, template.Status.Override))
	metav1.SetMetaDataAnnotation(&template.ObjectMeta, v1alpha1.AnnotationOverride, template.Status.Override)
	_, err = client.Update(s.T.Context(), template, metav1.UpdateOptions{})
	s.Must(err)
}

func (s *Scenario) ExpectCanaries(want int, pods ...*ProxyPod) {
	s.T.Helper()
	got := 0
	for _, p := range pods {
		p.Mu.Lock()
		got += p.Canaries
		p.Mu.Unlock()
	}
	if got != want {
		s.T.Errorf("the pods received %d canaries, want %d", got, want)
	}
}

func (s *Scenario) ExpectNoHarm(pods ...*ProxyPod) {
	s.T.Helper()
	for _, p := range pods {
		if p.Serves(HarmfulLine) {
			s.T.Errorf("pod %s runs the harmful template", p.Name)
		}
	}
}
