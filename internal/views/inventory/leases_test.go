package inventory

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

func TestLeasesOf(t *testing.T) {
	lease := func(holder string) *Lease {
		return &Lease{Election: fencing.ElectionLease{Exists: true, Holder: holder}}
	}
	tests := []struct {
		name     string
		template Template
		stored   map[string]*Lease
		// want holds the name of the leader-election Lease and its holder.
		want []string
	}{
		{name: "no Leases exist", template: Template{Name: "web"}, want: []string{"web-leader", ""}},
		{
			name: "Holdfast's default name is preferred", template: Template{Name: "web"},
			stored: map[string]*Lease{"web-leader": lease("ours"), "haptic-leader": lease("theirs")}, want: []string{"web-leader", "ours"},
		},
		{
			name: "HAPTIC's default name is the fallback", template: Template{Name: "web"},
			stored: map[string]*Lease{"haptic-leader": lease("theirs")}, want: []string{"haptic-leader", "theirs"},
		},
		{
			name: "a name in the template overrides both defaults", template: Template{Name: "web", ElectionName: "own"},
			stored: map[string]*Lease{"haptic-leader": lease("theirs")}, want: []string{"own", ""},
		},
		{
			name: "a standalone template has no leader-election Lease", template: Template{Name: "web", Standalone: true},
			stored: map[string]*Lease{"web-leader": lease("left over")}, want: []string{"web-leader", ""},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := leasesOf(&tc.template, tc.stored)
			if diff := cmp.Diff(tc.want, []string{got.ElectionName, got.Election.Holder}); diff != "" {
				t.Errorf("leader-election Lease (-want +got):\n%s", diff)
			}
			if got.RetainedName != "web-retained-state" {
				t.Errorf("retained-state Lease %q", got.RetainedName)
			}
		})
	}
}

func TestReadLease_Times(t *testing.T) {
	written := []metav1.ManagedFieldsEntry{{Time: ptr.To(metav1.Unix(900, 0))}}
	elected := readLease(&coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{ManagedFields: written},
		Spec:       coordinationv1.LeaseSpec{AcquireTime: ptr.To(metav1.NewMicroTime(time.Unix(200, 0)))},
	})
	if elected.Acquired.Unix() != 200 || !elected.Recorded.IsZero() {
		t.Errorf("leader-election Lease: acquired %s, recorded %s", elected.Acquired, elected.Recorded)
	}
	owner := metav1.OwnerReference{APIVersion: "haproxy-haptic.org/v1alpha1", Kind: "HAProxyTemplateConfig", Name: "web", UID: "t", Controller: ptr.To(true)}
	retained := readLease(&coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{ManagedFields: written, OwnerReferences: []metav1.OwnerReference{owner}}})
	if !retained.Acquired.IsZero() || retained.Recorded.Unix() != 900 {
		t.Errorf("retained-state Lease: acquired %s, recorded %s", retained.Acquired, retained.Recorded)
	}
}

func TestPointerTo(t *testing.T) {
	o := &OrdinaryCfg{Pointers: []checkpoint.Pointer{{Name: "a"}, {Name: "b", UID: "2"}, {Name: "b", UID: "3", Checksum: "c"}}}
	if got := o.pointerTo("b", "3", "c"); got == nil || got.UID != "3" {
		t.Errorf("pointerTo(b) = %+v, want the exact match", got)
	}
	if got := o.pointerTo("b", "4", "c"); got == nil || got.UID != "2" {
		t.Errorf("pointerTo(b) = %+v, want the first pointer with that name", got)
	}
	if got := o.pointerTo("c", "", ""); got != nil {
		t.Errorf("pointerTo(c): %+v, want none", got)
	}
	if got := (*OrdinaryCfg)(nil).pointerTo("a", "", ""); got != nil {
		t.Errorf("pointerTo without an output: %+v, want none", got)
	}
}
