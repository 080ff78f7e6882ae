package inventory

import (
	"reflect"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestReuseUnchanged_ComparesEveryField(t *testing.T) {
	before := &views.RetainedCheckpoint{Status: views.RetainedCheckpointStatus{
		Certificates: &views.Certificates{ExpiringFirst: []views.Certificate{{Names: []string{"a"}}}},
		StoredFiles:  []views.ArtifactStatus{{Size: new(int64(1)), Object: &views.ObjectReference{Name: "a"}}},
	}}
	isReused := func(v *views.RetainedCheckpoint) bool {
		reuseUnchanged(v, before)
		return v.Status.Certificates == before.Status.Certificates && &v.Status.StoredFiles[0] == &before.Status.StoredFiles[0]
	}
	if !isReused(before.DeepCopy()) {
		t.Error("equal parts were not reused")
	}
	parts := func(v *views.RetainedCheckpoint) []any {
		return []any{v.Status.Certificates, &v.Status.Certificates.ExpiringFirst[0], &v.Status.StoredFiles[0]}
	}
	for at, part := range parts(before) {
		for i := range reflect.TypeOf(part).Elem().NumField() {
			v := before.DeepCopy()
			switch field := reflect.ValueOf(parts(v)[at]).Elem().Field(i); {
			case !field.IsZero():
				field.SetZero()
			case field.CanInt():
				field.SetInt(1)
			case field.Kind() == reflect.Bool:
				field.SetBool(true)
			case field.Kind() == reflect.String:
				field.SetString("changed")
			default:
				field.Set(reflect.ValueOf(metav1.NewTime(created)))
			}
			if isReused(v) {
				t.Errorf("a change of field %d of %T was lost", i, part)
			}
		}
	}
}
