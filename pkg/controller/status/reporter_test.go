package status

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
)

// reportedTemplate stores one template and enforces resourceVersions.
type reportedTemplate struct {
	object *v1alpha1.HAProxyTemplateConfig
	writes int
	events []string
}

func newReportedTemplate() *reportedTemplate {
	s := &reportedTemplate{object: &v1alpha1.HAProxyTemplateConfig{}}
	s.object.Name = "edge"
	s.object.UID = "u"
	s.object.ResourceVersion = "1"
	s.object.Generation = 3
	return s
}

func (s *reportedTemplate) Get(context.Context, string, metav1.GetOptions) (*v1alpha1.HAProxyTemplateConfig, error) {
	return s.object.DeepCopy(), nil
}

func (s *reportedTemplate) UpdateStatus(_ context.Context, o *v1alpha1.HAProxyTemplateConfig, _ metav1.UpdateOptions) (*v1alpha1.HAProxyTemplateConfig, error) {
	if o.ResourceVersion != s.object.ResourceVersion {
		return nil, apierrors.NewConflict(v1alpha1.Resource("haproxytemplateconfigs"), o.Name, errors.New("modified"))
	}
	s.writes++
	s.object = o.DeepCopy()
	s.object.ResourceVersion += "y"
	return s.object.DeepCopy(), nil
}

func (s *reportedTemplate) Event(_ runtime.Object, kind, reason, message string) {
	s.events = append(s.events, fmt.Sprintf("%s %s: %s", kind, reason, message))
}

func (s *reportedTemplate) validated() metav1.Condition {
	return ptr.Deref(meta.FindStatusCondition(s.object.Status.Conditions, v1alpha1.ConditionValidated), metav1.Condition{})
}

func failedState(reason, message string) State {
	return State{QueueReport: queue.QueueReport{Blocked: &build.Failure{Reason: reason, Message: message}}}
}

func acceptedState() State {
	return State{QueueReport: queue.QueueReport{NewestAccepted: true, Output: &build.BuiltOutput{Check: &build.Check{}}}}
}

// withReporter runs a test with a reporter for the template, in virtual time.
func withReporter(t *testing.T, test func(t *testing.T, s *reportedTemplate, report func(State))) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := newReportedTemplate()
		current := func() *v1alpha1.HAProxyTemplateConfig { return s.object.DeepCopy() }
		r := NewReporter(ReporterConfig{
			Template: s.object, Events: s, Health: health.New(), Metrics: NewMetrics(prometheus.NewRegistry()),
			Ingresses: NewIngressWriter(IngressConfig{}),
		})
		r.Status = NewLeaderTemplateWriter(TemplateConfig{Client: s, Template: s.object, Cached: current}, func(context.Context) error { return nil })
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { r.Status.Run(ctx) })
		running.Go(func() { r.Ingresses.Run(ctx) })
		test(t, s, func(o State) {
			o.Template = current()
			r.Report(ctx, o)
			time.Sleep(time.Second)
			synctest.Wait()
		})
		stop()
		running.Wait()
	})
}

func TestReporter_ReportsOnlyChanges(t *testing.T) {
	withReporter(t, func(t *testing.T, s *reportedTemplate, report func(State)) {
		for range 3 {
			report(failedState("RenderFailed", "line 3: no key"))
		}
		if s.writes != 1 {
			t.Errorf("%d writes for one failure reported three times", s.writes)
		}
		want := []metav1.Condition{{Type: "Validated", Status: metav1.ConditionFalse, Reason: "RenderFailed", Message: "line 3: no key", ObservedGeneration: 3}}
		if diff := cmp.Diff(want, []metav1.Condition{s.validated()}, cmpopts.IgnoreFields(metav1.Condition{}, "LastTransitionTime")); diff != "" {
			t.Errorf("conditions (-want +got):\n%s", diff)
		}
		report(acceptedState())
		report(acceptedState())
		wantEvents := []string{"Warning RenderFailed: line 3: no key", "Normal Accepted: " + messageAccepted}
		if diff := cmp.Diff(wantEvents, s.events); diff != "" {
			t.Errorf("events (-want +got):\n%s", diff)
		}
		if s.validated().Status != metav1.ConditionTrue || s.validated().ObservedGeneration != 3 || s.writes != 2 {
			t.Errorf("after the repair: %d writes, status %+v", s.writes, s.object.Status)
		}
	})
}

func TestReporter_ReportsHTTPResourceProblems(t *testing.T) {
	withReporter(t, func(t *testing.T, s *reportedTemplate, tell func(State)) {
		s.object.Spec.HTTPResources = map[string]v1alpha1.HTTPResource{"a": {URL: "http://host/"}}
		report := func(problems ...string) []metav1.Condition {
			state := acceptedState()
			state.FetchError = strings.Join(problems, "; ")
			tell(state)
			var out []metav1.Condition
			for _, c := range s.object.Status.Conditions {
				if c.Type == v1alpha1.ConditionHTTPResources {
					out = append(out, metav1.Condition{Status: c.Status, Reason: c.Reason, Message: c.Message})
				}
			}
			return out
		}
		want := []metav1.Condition{{Status: metav1.ConditionFalse, Reason: ReasonNotCurrent, Message: "a is refused; b is away"}}
		if diff := cmp.Diff(want, report("a is refused", "b is away")); diff != "" {
			t.Errorf("condition with problems (-want +got):\n%s", diff)
		}
		writes := s.writes
		report("a is refused", "b is away")
		if s.writes != writes {
			t.Error("the same problems were written twice")
		}
		if diff := cmp.Diff([]metav1.Condition{{Status: metav1.ConditionTrue, Reason: ReasonAsExpected}}, report()); diff != "" {
			t.Errorf("condition without problems (-want +got):\n%s", diff)
		}
		s.object.Spec.HTTPResources = nil
		if got := report(); len(got) > 0 {
			t.Errorf("a template without documents has the condition %v", got)
		}
		wantEvents := []string{"Warning HTTPResourcesNotCurrent: a is refused; b is away", "Normal Accepted: " + messageAccepted}
		if diff := cmp.Diff(wantEvents, s.events); diff != "" {
			t.Errorf("events (-want +got):\n%s", diff)
		}
	})
}

func TestMetrics_CountIngressProblemsByReason(t *testing.T) {
	m := NewMetrics(prometheus.NewRegistry())
	taken := string(model.ReasonHostTaken)
	m.observeProblems(routes.StatusReport{Problems: []model.Problem{
		problem("shop", model.ReasonHostTaken, "one"), problem("blog", model.ReasonHostTaken, "two"), problem("blog", model.ReasonPathTaken, "three"),
	}})
	m.observeState(failedState("RenderFailed", ""))
	if got := testutil.ToFloat64(m.Problems.WithLabelValues(taken)); got != 2 {
		t.Errorf("got %v host problems while rendering is blocked, want 2", got)
	}
	m.observeProblems(routes.StatusReport{})
	if got := testutil.CollectAndCount(m.Problems); got != 0 {
		t.Errorf("got %d reasons after all problems were fixed, want 0", got)
	}
}
