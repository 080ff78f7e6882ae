package election

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// causes are the reported reasons why a process' terms were refused.
type causes struct {
	mu       sync.Mutex
	reported []error
}

func (c *causes) add(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reported = append(c.reported, cause)
}

func (c *causes) all() []error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.reported)
}

func recorded(s Settings) (Settings, *causes) {
	c := &causes{}
	s.Refused = c.add
	return s, c
}

// What keeps terms from beginning is reported by each process that tries, until one
// of them leads.
func TestRefusedTermsAreReportedUntilOneBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore(leftR(web, earlier(5)))
		store.edit(leaseR, func(lease *coordinationv1.Lease) {
			lease.Annotations[v1alpha1.AnnotationDeploymentIntent] = "not JSON"
		})
		one, first := recorded(settings(NewIdentity("pod-1")))
		two, second := recorded(settings(NewIdentity("pod-2")))
		a, b := start(t, one, store, &leader{}, nil), start(t, two, store, &leader{}, nil)
		time.Sleep(5 * time.Minute)
		for name, c := range map[string]*causes{"first": first, "second": second} {
			all := c.all()
			if len(all) == 0 || slices.ContainsFunc(all, func(err error) bool { return !errors.Is(err, fencing.ErrUnreadable) }) {
				t.Errorf("the %s process reported %v, want that the intent does not parse", name, all)
			}
		}
		store.edit(leaseR, func(lease *coordinationv1.Lease) {
			*lease = *record.WithIntent(lease, earlier(5))
		})
		time.Sleep(5 * time.Minute)
		if a.led()+b.led() != 1 {
			t.Fatalf("%d and %d terms, want one", a.led(), b.led())
		}
		following := first.all()
		if a.led() == 1 {
			following = second.all()
		}
		if last := following[len(following)-1]; last != nil {
			t.Errorf("the process that follows reported %v last, want nothing any more", last)
		}
		a.end(t)
		b.end(t)
	})
}

// Losing a Lease, or being stopped, is no refusal.
func TestWhatEndsByItselfIsNoRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		hang := make(chan struct{})
		store.hooks(func(c call) error {
			if c.Verb == "create" && c.Name == leaseR {
				store.edit(leaseL, func(lease *coordinationv1.Lease) {
					holder := "pod-2_b"
					lease.Spec.HolderIdentity = &holder
				})
				<-hang
			}
			return nil
		}, nil)
		s, c := recorded(settings("pod-1_a"))
		p := start(t, s, store, &leader{}, nil)
		time.Sleep(5 * time.Second)
		close(hang)
		time.Sleep(5 * time.Second)
		p.end(t)
		if all := c.all(); len(all) > 0 {
			t.Errorf("reported %v, want nothing", all)
		}
	})
}
