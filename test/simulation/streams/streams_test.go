package streams

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/endpoints/follower"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
)

// follow starts the sender "a" and the pod "p", and waits for the pod's answers.
func (w *world) follow(references ...endpoints.Reference) *pod {
	w.startSender("a")
	p := w.startPod("p", references...)
	w.must(p.Await(w.ctx, references))
	advance(time.Second)
	return p
}

func (w *world) lists() (count int) {
	for _, request := range w.server.Requests() {
		if request.Verb == "list" && request.Resource == "services" {
			count++
		}
	}
	return count
}

func TestFollower_KeepsServersWithoutSender(t *testing.T) {
	for _, f := range []fault{disconnected, frozen, refused} {
		t.Run(string(f), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				app := w.addService("n0", "app", 1)
				p := w.follow(app)
				w.setFault("a", f)
				w.move(app, 2)
				advance(time.Minute)
				w.expect(p, app, 1)
				if got := p.Status().UnconfirmedFor; got < 55*time.Second {
					t.Errorf("UnconfirmedFor = %s, want about a minute", got)
				}
				if err := w.senders["a"].Problem(); (err != nil) != (f == refused) {
					t.Errorf("Problem() = %v", err)
				}
				w.setFault("a", healthy)
				advance(10 * time.Second)
				w.expect(p, app, 2)
			})
		})
	}
}

func TestFollower_ReturnsToStaleSenderWithoutOldAddresses(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		app := w.addService("n0", "app", 1)
		p := w.follow(app)
		w.startSender("b")
		w.setFault("a", stalled)
		w.move(app, 2)
		advance(withNewSender)
		w.expect(p, app, 2)

		w.setFault("b", disconnected)
		for range withNewSender / step {
			advance(step)
			w.expect(p, app, 2)
		}
	})
}

func TestFollower_AwaitFailsOnlyForNewKeysWithoutSender(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		both := []endpoints.Reference{w.addService("n0", "old", 1), w.addService("n0", "new", 2)}
		p := w.follow(both[0])
		w.setFault("a", disconnected)
		p.Subscribe(both)
		w.must(p.Await(w.ctx, both[:1]))
		if err := p.Await(w.ctx, both); !errors.Is(err, follower.ErrNoSender) {
			t.Errorf("Await() = %v, want ErrNoSender", err)
		}
	})
}

func TestFollower_GetsForgottenAnswersAgain(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		app := w.addService("n0", "app", 1)
		p := w.follow(app)
		p.Subscribe(nil)
		p.Subscribe([]endpoints.Reference{app})
		advance(step)
		w.expect(p, app, 1)
	})
}

func TestFollower_DeletedServiceKeepsServersBriefly(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		app := w.addService("n0", "app", 1)
		p := w.follow(app)
		w.must(w.admin.CoreV1().Services("n0").Delete(w.ctx, "app", metav1.DeleteOptions{}))
		advance(4900 * time.Millisecond)
		w.expect(p, app, 1)
		if got := p.Answer(app.Key).State; got != endpoints.Absent {
			t.Errorf("state = %q, want absent", got)
		}
		w.senders["a"].stop()
		advance(time.Second)
		w.expect(p, app)
	})
}

func TestSender_ForbiddenNamespaceAffectsNoOther(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.namespaces = []string{"n0", "n1"}
		allowed := w.addService("n0", "app", 1)
		denied := w.addService("n1", "app", 2)
		p := w.follow(allowed, denied, w.addService("unwatched", "app", 3))
		w.setFault("a", forbidden)
		w.move(denied, 4)
		advance(time.Minute)
		w.move(allowed, 5)
		w.expect(p, allowed, 5)
		w.expect(p, denied, 2)
		w.must(w.senders["a"].Problem())
		status, fresh := w.senders["a"].PodStatus("p")
		if !fresh || status.UnconfirmedFor > stream.HeartbeatInterval || !slices.Equal(status.UnknownNamespaces, []string{"n1", "unwatched"}) {
			t.Errorf("PodStatus() = %+v, %t", status, fresh)
		}
	})
}

func TestSender_HealthyFleetNeverChangesSenders(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		app := w.addService("n0", "app", 1)
		p := w.follow(app)
		w.server.AdvanceVersion()
		w.startSender("b")
		w.server.ResetRequests()
		advance(time.Minute)
		for number := range 200 {
			w.move(app, number)
			w.expect(p, app, number)
			advance(step)
		}
		if sender := p.Status().Sender; sender != "a" || w.lists() > 0 {
			t.Errorf("the pod follows %s after %d lists, want a and none", sender, w.lists())
		}
	})
}

func TestSender_DividesTheLimitOfANamespace(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		large := w.addService("n0", "large", 1, 2, 3, 4, 5)
		small := w.addService("n0", "small", 11)
		other := w.addService("n1", "app", 21, 22, 23, 24, 25)
		large.Limit = 4
		small.Limit = 4
		p := w.follow(large, small, other)
		w.expect(p, large, 1, 2, 3)
		w.expect(p, other, 21, 22, 23, 24, 25)
		w.move(small, 11, 12, 13)
		w.expect(p, large, 1, 2)
		w.expect(p, small, 11, 12)
		if got := p.Status().LimitedNamespaces; !slices.Equal(got, []string{"n0"}) {
			t.Errorf("LimitedNamespaces = %v, want n0", got)
		}
		large.Limit = 5
		p.Subscribe([]endpoints.Reference{large})
		advance(step)
		w.expect(p, large, 1, 2, 3, 4, 5)
	})
}

func TestSender_FollowsReservedPorts(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		app := w.addService("n0", "app", 1, 2)
		p := w.follow(app)
		w.updatePods(func() { w.reserved = addresses.Reserved{addressOf(1): true} })
		w.expect(p, app, 2)
		w.updatePods(func() { w.reserved = nil })
		w.expect(p, app, 1, 2)
	})
}

func TestSender_HostileAgentDelaysNoOther(t *testing.T) {
	for _, reads := range []bool{false, true} {
		t.Run(fmt.Sprint("reads=", reads), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				app := w.addService("n0", "app", 1)
				p := w.follow(app)
				flood := func(ctx context.Context, conn stream.AgentEnd) (err error) {
					for n := uint64(1); err == nil; n++ {
						err = conn.Send(ctx, stream.Request{Subscription: &stream.Subscription{Relist: n, Topics: stream.Topics{{Key: app.Key, Resend: true}}}})
						if err == nil && reads {
							_, err = conn.Receive(ctx)
						}
					}
					return err
				}
				w.server.ResetRequests()
				w.updatePods(func() { w.pods["hostile"] = &pod{ctx: w.ctx, serve: flood} })
				for number := range int(time.Minute / step) {
					w.move(app, number)
					w.expect(p, app, number)
					advance(step)
				}
				if w.lists() > 15 {
					t.Errorf("the agent caused %d lists in a minute, want at most 15", w.lists())
				}
			})
		})
	}
}
