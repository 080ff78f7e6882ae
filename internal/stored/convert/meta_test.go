package convert

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func at(second int64) *metav1.Time { return ptr.To(metav1.Unix(second, 0)) }

func TestModifiedAt_CountsStatusWritesOnlyIfRequested(t *testing.T) {
	m := &metav1.ObjectMeta{CreationTimestamp: *at(100), ManagedFields: []metav1.ManagedFieldsEntry{
		{Time: at(300)}, {}, {Time: at(50)}, {Time: at(500), Subresource: "status"},
	}}
	for withStatus, want := range map[bool]int64{true: 500, false: 300} {
		if got := ModifiedAt(m, withStatus).Unix(); got != want {
			t.Errorf("ModifiedAt with status %t: %d, want %d", withStatus, got, want)
		}
	}
	if got := ModifiedAt(&metav1.ObjectMeta{CreationTimestamp: *at(100)}, true).Unix(); got != 100 {
		t.Errorf("ModifiedAt without managed fields: %d, want the creation at 100", got)
	}
}

func TestTemplateOf(t *testing.T) {
	owner := metav1.OwnerReference{APIVersion: "haproxy-haptic.org/v1alpha1", Kind: "HAProxyTemplateConfig", Name: "web", UID: "t", Controller: ptr.To(true)}
	labels := map[string]string{"haproxy-haptic.org/template-config": "labelled", "haproxy-haptic.org/retained-for": "l"}
	tests := []struct {
		name   string
		change func(o *metav1.OwnerReference)
		want   []string
	}{
		{name: "the owner takes precedence over the labels", change: func(*metav1.OwnerReference) {}, want: []string{"web", "t"}},
		{name: "the owner's API version does not matter", change: func(o *metav1.OwnerReference) { o.APIVersion = "haproxy-haptic.org/v2" }, want: []string{"web", "t"}},
		{name: "an owner of a different kind is ignored", change: func(o *metav1.OwnerReference) { o.Kind = "HAProxyCfg" }, want: []string{"labelled", "l"}},
		{name: "an owner in a different group is ignored", change: func(o *metav1.OwnerReference) { o.APIVersion = "example.org/v1alpha1" }, want: []string{"labelled", "l"}},
		{name: "a non-controller owner is ignored", change: func(o *metav1.OwnerReference) { o.Controller = nil }, want: []string{"labelled", "l"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			changed := owner
			tc.change(&changed)
			cfg := &v1alpha1.HAProxyCfg{ObjectMeta: metav1.ObjectMeta{Labels: labels, OwnerReferences: []metav1.OwnerReference{changed}}}
			name, uid := TemplateOf(cfg)
			if diff := cmp.Diff(tc.want, []string{name, uid}); diff != "" {
				t.Errorf("TemplateOf (-want +got):\n%s", diff)
			}
		})
	}
}

func TestControllerOwner(t *testing.T) {
	m := objectMeta()
	want := checkpoint.Owner{APIVersion: "haproxy-haptic.org/v1alpha1", Kind: "HAProxyTemplateConfig", Name: "web", UID: "t", Controller: true}
	if diff := cmp.Diff(want, ControllerOwner(&m)); diff != "" {
		t.Errorf("controller owner (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(checkpoint.Owner{}, ControllerOwner(&metav1.ObjectMeta{})); diff != "" {
		t.Errorf("controller owner of an object without owners (-want +got):\n%s", diff)
	}
}
