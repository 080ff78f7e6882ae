package election

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// A webhook that does not answer refuses every write of a Lease with 500.
func TestP64AWebhookThatFailsIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		broken := errors.New(`failed calling webhook "validate.policy.example": connection refused`)
		store.hooks(func(c call) error {
			if c.Verb == "update" || c.Verb == "create" {
				return apierrors.NewInternalError(broken)
			}
			return nil
		}, nil)
		s, c := recorded(settings("pod-1_a"))
		p := start(t, s, store, &leader{}, nil)
		time.Sleep(5 * time.Minute)
		all := c.all()
		if len(all) == 0 || !strings.Contains(all[len(all)-1].Error(), "failed calling webhook") {
			t.Errorf("reported %v, want the webhook's name", all)
		}
		store.hooks(nil, nil)
		p.leadsWithin(t, 1, time.Minute)
		p.end(t)
	})
}

// Identities of controller-runtime look like ours.
func TestP64ALeaseThatOthersRenewIsReported(t *testing.T) {
	for name, edit := range map[string]func(*coordinationv1.Lease) *coordinationv1.Lease{
		"another product": func(l *coordinationv1.Lease) *coordinationv1.Lease { return l },
		"HAPTIC, after a term of ours": func(l *coordinationv1.Lease) *coordinationv1.Lease {
			l.Spec.HolderIdentity = new("operator-7d9f")
			return record.WithEpoch(l, 3, web)
		},
		"another template's": func(l *coordinationv1.Lease) *coordinationv1.Lease {
			return record.WithEpoch(l, 3, fencing.TemplateRef{Name: "shop", UID: "other"})
		},
	} {
		bubble(t, name, func(t *testing.T) {
			holder, seconds := "operator-7d9f_1f0c3a52-3a1e-4a57-9a53-0a3a4f8f6d11", int32(15)
			held := &coordinationv1.Lease{}
			held.Name, held.Spec.HolderIdentity, held.Spec.LeaseDurationSeconds = leaseL, &holder, &seconds
			store := newLeaseStore(edit(held))
			s, c := recorded(settings("pod-1_a"))
			p := start(t, s, store, &leader{}, templates{"other": "shop"})
			for range 100 {
				time.Sleep(2 * time.Second)
				store.edit(leaseL, func(l *coordinationv1.Lease) { now := metav1.NowMicro(); l.Spec.RenewTime = &now })
			}
			all := c.all()
			if len(all) == 0 || all[len(all)-1] == nil || !strings.Contains(all[len(all)-1].Error(), "operator-7d9f") {
				t.Errorf("reported %v, want who has the Lease", all)
			}
			p.end(t)
		})
	}
}
