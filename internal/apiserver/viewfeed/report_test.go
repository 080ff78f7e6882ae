package viewfeed

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/common/expfmt"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// report returns the Lease with a healthy report that was written at the given time.
func (f *fixture) report(at time.Time) *coordinationv1.Lease {
	r := &fleetstatus.LeaderReport{
		TemplateUID: string(f.template.GetUID()), Holder: *f.election.Spec.HolderIdentity, Generation: f.template.GetGeneration(),
		Rendering: fleetstatus.True(fleetstatus.ReasonAsExpected, ""), InUse: fleetstatus.True(fleetstatus.ReasonReady, ""),
	}
	r.SetPods([]fleetstatus.Pod{{Name: "proxy-1", Ready: true}})
	lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: checkpoint.ReportLeaseName(templateName)}}
	return fleetstatus.WithReport(lease, f.template, r, at)
}

func readyPod() *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "proxy-1", Labels: map[string]string{fleetstatus.ProxyLabel: fleetstatus.ProxyLabelValue}},
		Status:     corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
	}
}

// withProxy stores the fixture with a Ready pod and a report of the given age.
func withProxy(reportAge time.Duration) func(*fakeCluster, *fixture, *Config) {
	return func(c *fakeCluster, f *fixture, _ *Config) {
		time.Sleep(30 * 365 * 24 * time.Hour) // virtual time starts before the fixture's timestamps
		f.template.Object["spec"] = map[string]any{"podSelector": map[string]any{"matchLabels": map[string]any{fleetstatus.ProxyLabel: fleetstatus.ProxyLabelValue}}}
		f.election.Spec.AcquireTime = new(metav1.NowMicro())
		c.putAll(append(f.all(), readyPod(), f.report(time.Now().Add(-reportAge))))
	}
}

// conditionSeries returns the number of series that report a condition with a status.
func conditionSeries(t *testing.T, m *Metrics, conditionType, status string) (count float64) {
	t.Helper()
	text, err := testutil.CollectAndFormat(m.fleets, expfmt.TypeTextPlain, "holdfast_apiserver_intent_condition")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if strings.Contains(line, fmt.Sprintf("condition=%q", conditionType)) && strings.Contains(line, fmt.Sprintf("status=%q", status)) {
			count++
		}
	}
	return count
}

func TestFeed_ReadyNeedsFreshReportAndReadyPod(t *testing.T) {
	withFeed(t, withProxy(time.Hour), func(p *pipeline) {
		start := time.Now()
		expect := func(want string, since time.Duration) {
			t.Helper()
			synctest.Wait()
			c := inventory.FindCondition(p.intent().Status.Conditions, views.ConditionReady)
			if got := fmt.Sprint(c.Status, " ", c.Reason); got != want || since > 0 && c.LastTransitionTime.Sub(start) != since {
				t.Errorf("Ready = %s after %s, want %s after %s", got, c.LastTransitionTime.Sub(start), want, since)
			}
		}
		expect("Unknown ReportMissing", 0)
		for range 4 {
			time.Sleep(fleetstatus.Interval)
			p.put(p.fixture.report(time.Now().Add(-10 * time.Minute))) // the leader's clock is wrong
			expect("True Ready", fleetstatus.Interval)
		}
		time.Sleep(time.Minute)
		expect("Unknown ReportMissing", time.Minute+fleetstatus.MaxAge)
		p.remove(readyPod())
		expect("False NoReadyProxy", 2*time.Minute)
	})
}

func TestFeed_PendingEndsWithoutAnEvent(t *testing.T) {
	withFeed(t, withProxy(0), func(p *pipeline) {
		moved := p.fixture.retained.DeepCopy()
		moved.Annotations[v1alpha1.AnnotationDeploymentIntent] = strings.ReplaceAll(moved.Annotations[v1alpha1.AnnotationDeploymentIntent], p.fixture.checksum, "0123456789abcdef")
		p.put(moved)
		for _, want := range []views.RecoveryState{views.IntentPending, views.IntentUnrecoverable} {
			if got := p.intent().Status.Recovery; got != want {
				t.Errorf("state = %s, want %s", got, want)
			}
			advance(25 * time.Second)
		}
	})
}
