package inventory

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestViews_OmitOwnershipLabels(t *testing.T) {
	labels := map[string]string{
		"app.kubernetes.io/instance": "edge", "app.kubernetes.io/managed-by": "Helm", "argocd.argoproj.io/instance": "edge",
		"helm.sh/chart": "holdfast-0.1.0", "kustomize.toolkit.fluxcd.io/name": "edge", "release": "edge",
		"team": "platform", "nothelm.sh/chart": "kept", v1alpha1.LabelRetainedFor: "uid",
	}
	want := map[string]string{"team": "platform", "nothelm.sh/chart": "kept", v1alpha1.LabelRetainedFor: "uid"}
	template := &unstructured.Unstructured{}
	template.SetName("web")
	template.SetLabels(labels)
	stored := &v1alpha1.HAProxyCfg{ObjectMeta: metav1.ObjectMeta{Name: "web-haproxycfg-retained-0", Labels: labels}}

	n := New("edge", func(string, string, *checkpoint.Meta) checkpoint.Presence { return checkpoint.Missing })
	for _, obj := range []any{template, stored} {
		read, err := Read(obj)
		if err != nil {
			t.Fatal(err)
		}
		n.Put(read)
	}
	got := make([]map[string]string, 2)
	n.Update(func(e *Evaluation) *views.RetainedCheckpoint {
		if e.View != nil {
			got[0] = e.View.Labels
		}
		return e.View
	}, func(_ string, v *views.DeploymentIntent) {
		if v != nil {
			got[1] = v.Labels
		}
	})
	if diff := cmp.Diff([]map[string]string{want, want}, got); diff != "" {
		t.Errorf("labels of the checkpoint and the intent (-want +got):\n%s", diff)
	}
}
