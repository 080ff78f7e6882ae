package sender

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

// agentLimits bound the work that one agent can cause in the sender and in kube-apiserver.
type agentLimits struct{ requests, relists *rate.Limiter }

// readiness says how a session answers for a scope, which is one watched namespace or all of them. The order matters:
// a scope has one watcher for Services and one for EndpointSlices, and the lower of their values applies.
type readiness int

const (
	// listing means that answers wait for the list that the agent has asked for.
	listing readiness = iota
	// failing means that all answers are Unknown.
	failing
	ready
)

// session serves one stream. Watchers never wait for it: they only note which Services have changed.
//
// One goroutine runs receiveRequests. Another runs sendUpdates, which repeats these steps:
//
//  1. Wait for a new subscription, a change or the next heartbeat.
//  2. Mark the affected Service ports in the outbox.
//  3. Send one batch of answers from the outbox.
type session struct {
	name    string
	catalog *catalog
	limits  agentLimits
	wake    wakeup.Signal

	// The fields in this group belong to the goroutine that runs sendUpdates. serial and relist are the last values of
	// Subscription.Serial and Subscription.Relist.
	serial, relist uint64
	// requiredLists keeps the session from sending older data than the agent has. A watcher numbers its list requests
	// from 1, and its cache may be used once the list with this number, or a later one, has filled it.
	requiredLists map[*watcher]uint64
	readiness     map[scope]readiness
	outbox        *outbox

	mu sync.Mutex
	// changed is a subset of subscribed, so it stays bounded while the agent does not read.
	subscribed, changed sets.Set[cache.ObjectName]
}

func newSession(name string, c *catalog, limits agentLimits) *session {
	return &session{
		name: name, catalog: c, limits: limits, wake: wakeup.New(), changed: sets.New[cache.ObjectName](),
		requiredLists: map[*watcher]uint64{}, readiness: map[scope]readiness{}, outbox: &outbox{},
	}
}

// run serves a stream until it fails or ctx ends. It closes the stream, and returns why it ended.
func (s *session) run(ctx context.Context, conn stream.SenderEnd, onStatus func(endpoints.Status)) error {
	defer conn.Close()
	unregister := s.catalog.register(s)
	defer unregister()
	subscriptions := make(chan *stream.Subscription)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return s.sendUpdates(ctx, conn, subscriptions) })
	group.Go(func() error { return s.receiveRequests(ctx, conn, onStatus, subscriptions) })
	return group.Wait()
}

// receiveRequests passes on the status and the subscription of each request, no faster than s.limits allow.
func (s *session) receiveRequests(
	ctx context.Context, conn stream.SenderEnd, onStatus func(endpoints.Status), subscriptions chan<- *stream.Subscription,
) error {
	var permitted uint64 // the last Relist that has passed the limiter
	for s.limits.requests.Wait(ctx) == nil {
		request, err := conn.Receive(ctx)
		if err != nil {
			return err
		}

		onStatus(request.Status)
		if request.Subscription == nil {
			continue
		}

		// Wait in this goroutine, so that heartbeats continue.
		if asksForList(request.Subscription, permitted) {
			if err := s.limits.relists.Wait(ctx); err != nil {
				return err
			}

			permitted = request.Subscription.Relist
		}

		select {
		case <-ctx.Done():
		case subscriptions <- request.Subscription:
		}
	}
	return ctx.Err()
}

// asksForList reports whether a subscription must be answered from a new list of Services and EndpointSlices.
// An agent asks for that by changing Relist.
func asksForList(subscription *stream.Subscription, lastRelist uint64) bool {
	return len(subscription.Topics) > 0 && subscription.Relist != lastRelist
}

func (s *session) sendUpdates(ctx context.Context, conn stream.SenderEnd, subscriptions <-chan *stream.Subscription) error {
	heartbeat := time.NewTimer(0)
	defer heartbeat.Stop()
	for {
		heartbeatDue := false
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-heartbeat.C:
			heartbeatDue = true
		case <-s.wake:
		case subscription := <-subscriptions:
			s.subscribe(subscription)
		}

		readinessChanged := s.updateReadiness()
		for service := range s.takeChanged() {
			s.outbox.markService(service)
		}

		answers := s.outbox.take(s.answer)
		if !s.outbox.isEmpty() {
			s.wake.Raise()
		}
		if len(answers) == 0 && !heartbeatDue && !readinessChanged {
			continue
		}

		update := stream.Update{Sender: s.name, Serial: s.serial, Progress: s.catalog.progress(), Answers: answers}
		if err := conn.Send(ctx, update); err != nil {
			return err
		}

		heartbeat.Reset(stream.HeartbeatInterval)
	}
}

func (s *session) subscribe(subscription *stream.Subscription) {
	if asksForList(subscription, s.relist) {
		s.relist = subscription.Relist
		for _, w := range s.catalog.watchers {
			s.requiredLists[w] = w.relist()
		}
	}

	s.serial = subscription.Serial
	s.outbox = newOutbox(subscription.Topics, s.outbox)
	subscribed := sets.KeySet(s.outbox.byService)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.subscribed = subscribed
}

// updateReadiness marks all keys of the scopes whose readiness has changed, and reports whether there were any.
func (s *session) updateReadiness() (changed bool) {
	for namespace, sc := range s.catalog.scopes {
		current := min(s.readinessOf(sc.services), s.readinessOf(sc.slices))
		if current != s.readiness[sc] {
			s.readiness[sc] = current
			s.outbox.markNamespace(namespace)
			changed = true
		}
	}
	return changed
}

func (s *session) readinessOf(w *watcher) readiness {
	switch state := w.state(); {
	case state.err != nil:
		return failing
	case state.listed < max(1, s.requiredLists[w]):
		return listing
	}
	return ready
}

// answer returns the endpoints for a key, or Unknown if its namespace is not watched or cannot be read. It returns false
// while the scope waits for a list. updateReadiness marks the key again when that wait ends.
func (s *session) answer(key endpoints.Key) (endpoints.Answer, bool) {
	sc, watched := s.catalog.scopeOf(key.Namespace)
	if !watched || s.readiness[sc] == failing {
		return endpoints.Answer{}, true
	}
	if s.readiness[sc] == listing {
		return endpoints.Answer{}, false
	}
	return s.catalog.resolve(sc, key), true
}

func (s *session) notify(services []cache.ObjectName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, service := range services {
		if s.subscribed.Has(service) {
			s.changed.Insert(service)
		}
	}
	s.wake.Raise()
}

func (s *session) takeChanged() sets.Set[cache.ObjectName] {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := s.changed
	s.changed = sets.New[cache.ObjectName]()
	return changed
}
