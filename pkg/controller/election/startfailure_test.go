package election

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// failureRecorder collects the errors passed to Settings.OnStartFailure.
type failureRecorder struct {
	mu       sync.Mutex
	reported []error
}

func (c *failureRecorder) add(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reported = append(c.reported, cause)
}

func (c *failureRecorder) all() []error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.reported)
}

func withFailureRecorder(s Settings) (Settings, *failureRecorder) {
	c := &failureRecorder{}
	s.OnStartFailure = c.add
	return s, c
}

// Every process reports why its terms fail to start, until one of them becomes the leader.
func TestStartFailure_ReportedUntilATermStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore(oldRetainedLease(web, oldIntent(5)))
		store.edit(retainedLeaseName, func(lease *coordinationv1.Lease) {
			lease.Annotations[v1alpha1.AnnotationDeploymentIntent] = "not JSON"
		})
		one, first := withFailureRecorder(settings(NewIdentity("pod-1")))
		two, second := withFailureRecorder(settings(NewIdentity("pod-2")))
		a := startProcess(t, one, store, &fakeLeader{}, nil)
		b := startProcess(t, two, store, &fakeLeader{}, nil)
		time.Sleep(5 * time.Minute)
		for name, c := range map[string]*failureRecorder{"first": first, "second": second} {
			all := c.all()
			if len(all) == 0 || slices.ContainsFunc(all, func(err error) bool { return !errors.Is(err, fencing.ErrUnreadable) }) {
				t.Errorf("the %s process reported %v, want only ErrUnreadable", name, all)
			}
		}
		store.edit(retainedLeaseName, func(lease *coordinationv1.Lease) {
			*lease = *convert.WithIntent(lease, oldIntent(5))
		})
		time.Sleep(5 * time.Minute)
		if a.termCount()+b.termCount() != 1 {
			t.Fatalf("%d and %d terms, want one", a.termCount(), b.termCount())
		}
		following := first.all()
		if a.termCount() == 1 {
			following = second.all()
		}
		if last := following[len(following)-1]; last != nil {
			t.Errorf("the follower's last report is %v, want nil", last)
		}
		a.shutDown(t)
		b.shutDown(t)
	})
}

// Losing the Lease or shutting down is not a start failure.
func TestStartFailure_NotReportedForLostLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		hang := make(chan struct{})
		store.setHooks(func(c call) error {
			if c.Verb == "create" && c.Name == retainedLeaseName {
				store.edit(electionLeaseName, func(lease *coordinationv1.Lease) {
					holder := "pod-2_b"
					lease.Spec.HolderIdentity = &holder
				})
				<-hang
			}
			return nil
		}, nil)
		s, c := withFailureRecorder(settings("pod-1_a"))
		p := startProcess(t, s, store, &fakeLeader{}, nil)
		time.Sleep(5 * time.Second)
		close(hang)
		time.Sleep(5 * time.Second)
		p.shutDown(t)
		if all := c.all(); len(all) > 0 {
			t.Errorf("reported %v, want nothing", all)
		}
	})
}
