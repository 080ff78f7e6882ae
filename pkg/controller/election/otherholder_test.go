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

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// An unreachable admission webhook fails every Lease write with status 500.
func TestStartFailure_ReportsFailingWebhook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		broken := errors.New(`failed calling webhook "validate.policy.example": connection refused`)
		store.setHooks(func(c call) error {
			if c.Verb == "update" || c.Verb == "create" {
				return apierrors.NewInternalError(broken)
			}
			return nil
		}, nil)
		s, c := withFailureRecorder(settings("pod-1_a"))
		p := startProcess(t, s, store, &fakeLeader{}, nil)
		time.Sleep(5 * time.Minute)
		all := c.all()
		if len(all) == 0 || !strings.Contains(all[len(all)-1].Error(), "failed calling webhook") {
			t.Errorf("reported %v, want the webhook error", all)
		}
		store.setHooks(nil, nil)
		p.waitForTerm(t, 1, time.Minute)
		p.shutDown(t)
	})
}

// The holder identities of controller-runtime have the same format as Holdfast's.
func TestStartFailure_ReportsForeignHolder(t *testing.T) {
	for name, edit := range map[string]func(*coordinationv1.Lease) *coordinationv1.Lease{
		"another product": func(l *coordinationv1.Lease) *coordinationv1.Lease { return l },
		"HAPTIC after a Holdfast term": func(l *coordinationv1.Lease) *coordinationv1.Lease {
			l.Spec.HolderIdentity = new("operator-7d9f")
			return convert.WithEpoch(l, 3, web)
		},
		"the controller of another template": func(l *coordinationv1.Lease) *coordinationv1.Lease {
			return convert.WithEpoch(l, 3, fencing.TemplateRef{Name: "shop", UID: "other"})
		},
	} {
		runSynctest(t, name, func(t *testing.T) {
			holder := "operator-7d9f_1f0c3a52-3a1e-4a57-9a53-0a3a4f8f6d11"
			seconds := int32(15)
			held := &coordinationv1.Lease{}
			held.Name = electionLeaseName
			held.Spec.HolderIdentity = &holder
			held.Spec.LeaseDurationSeconds = &seconds
			store := newLeaseStore(edit(held))
			s, c := withFailureRecorder(settings("pod-1_a"))
			p := startProcess(t, s, store, &fakeLeader{}, templates{"other": "shop"})
			for range 100 {
				time.Sleep(2 * time.Second)
				store.edit(electionLeaseName, func(l *coordinationv1.Lease) { now := metav1.NowMicro(); l.Spec.RenewTime = &now })
			}
			all := c.all()
			if len(all) == 0 || all[len(all)-1] == nil || !strings.Contains(all[len(all)-1].Error(), "operator-7d9f") {
				t.Errorf("reported %v, want an error that names the holder", all)
			}
			p.shutDown(t)
		})
	}
}
