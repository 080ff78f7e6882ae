package status

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// eventTargets collects the objects that events are recorded on.
type eventTargets []runtime.Object

func (e *eventTargets) Event(object runtime.Object, _, _, _ string) { *e = append(*e, object) }

// See kubernetes-retired/service-catalog#711.
func TestReporter_EmitsEventOnEveryAffectedObject(t *testing.T) {
	template := &v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: "web", UID: "t"}}
	stored := &v1alpha1.HAProxyCfg{ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: "stored", UID: "c"}}
	intent := convert.IntentViewReference("edge", "web", "t")
	var got eventTargets
	r := NewReporter(ReporterConfig{Template: template, Events: &got})
	r.EventWithViews(stored, corev1.EventTypeWarning, EventDamaged, "modified")
	r.EventWithViews(nil, corev1.EventTypeWarning, EventDamaged, "deleted")
	want := eventTargets{template, intent, convert.CheckpointViewReference("edge", "stored", "c"), template, intent}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("objects (-want +got):\n%s", diff)
	}
}
