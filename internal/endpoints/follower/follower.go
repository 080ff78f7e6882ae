// Package follower is the agent's side of the endpoint streams. It follows one sender at a time, and holds the newest
// answer for each Service port that the pod's outputs name. It does not change HAProxy or write files.
//
// A sender is a controller replica, and an answer is the list of addresses that it reports for one Service port.
package follower

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

const (
	// awaitTimeout limits the wait for an answer. It covers a sender's reconnection and its list.
	awaitTimeout = 5 * time.Second
	// maxStreams limits the connected senders. A fleet has three, and twice as many during an upgrade.
	maxStreams = 32
	// tickInterval is the precision of gracePeriod and maxLag.
	tickInterval = 500 * time.Millisecond
)

// ErrNoSender means that no sender answered in time. The caller should retry.
var ErrNoSender = errors.New("no controller has sent the endpoints yet")

// Config configures a Follower. The zero value suits a new pod.
type Config struct {
	// Stored holds the answers of the agent's previous process, and ConfirmedAt the time of their last confirmation.
	Stored      map[endpoints.Key]endpoints.Answer
	ConfirmedAt time.Time
	// UnappliedFor, if set, provides Status.UnappliedFor. It must not block.
	UnappliedFor func() time.Duration
	// Limited, if set, returns more namespaces that exceed their limit on servers, for example because several backends
	// name the same Service port. It must not block.
	Limited func() []string
	// Failures, if set, provides Status.Unreachable and Status.Failing. It must not block.
	Failures func() (unreached, failing unreachable.List)
}

// Follower receives endpoints from senders. It is safe for concurrent use.
type Follower struct {
	unappliedFor func() time.Duration
	limited      func() []string
	failures     func() (unreached, failing unreachable.List)

	mu          sync.Mutex
	table       *table
	senders     senders
	confirmedAt time.Time
	// answered is closed and replaced whenever answers arrive.
	answered chan struct{}
}

// New returns a Follower without a subscription.
func New(config Config) *Follower {
	f := &Follower{
		unappliedFor: config.UnappliedFor, limited: config.Limited, failures: config.Failures, confirmedAt: config.ConfirmedAt,
		table: newTable(config.Stored, time.Now()), answered: make(chan struct{}),
	}
	if f.confirmedAt.IsZero() {
		f.confirmedAt = time.Now()
	}
	return f
}

// Run drops the servers of deleted Services after gracePeriod, and replaces a followed sender that lags behind another
// for maxLag. It returns when ctx ends.
func (f *Follower) Run(ctx context.Context) {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		f.mu.Lock()
		f.table.expire(time.Now())
		f.chooseSender(ctx)
		f.mu.Unlock()
	}
}

// Subscribe replaces the subscription, and forgets the answers for all other keys. If the references of a namespace
// have different limits, the most generous one applies.
func (f *Follower) Subscribe(references []endpoints.Reference) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.table.entries) == 0 {
		f.confirmedAt = time.Now()
	}
	if f.table.subscribe(references) && f.senders.followed != nil {
		f.senders.followed.resubscribe()
	}
}

// Await waits until each reference has an answer, which may be Unknown. The references must be subscribed. It returns
// ErrNoSender after five seconds, or the error of ctx.
func (f *Follower) Await(ctx context.Context, references []endpoints.Reference) error {
	ctx, cancel := context.WithTimeoutCause(ctx, awaitTimeout, ErrNoSender)
	defer cancel()
	for {
		f.mu.Lock()
		missing := slices.ContainsFunc(references, func(r endpoints.Reference) bool { return !f.table.entries[r.Key].answered })
		answered := f.answered
		f.mu.Unlock()
		if !missing {
			return nil
		}

		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-answered:
		}
	}
}

// Answer returns the servers for a key. It is Unknown only if no sender has ever known the key. An Absent answer keeps
// its addresses for five seconds, and those must not be trusted for authentication.
func (f *Follower) Answer(key endpoints.Key) endpoints.Answer {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.table.entries[key].answer
}

// Changed receives a value when TakeChanged has keys to return.
func (f *Follower) Changed() <-chan struct{} { return f.table.signal }

// TakeChanged returns the keys whose Answer has changed since the last call, in no particular order.
func (f *Follower) TakeChanged() []endpoints.Key {
	f.mu.Lock()
	defer f.mu.Unlock()
	keys := slices.Collect(maps.Keys(f.table.changed))
	f.table.changed = map[endpoints.Key]bool{}
	return keys
}

// Status says how current the answers are.
func (f *Follower) Status() endpoints.Status {
	f.mu.Lock()
	status := f.table.status()
	if status.Subscribed > 0 {
		status.UnconfirmedFor = time.Since(f.confirmedAt)
	}
	if f.senders.followed != nil {
		status.Sender = f.senders.followed.name
	}

	f.mu.Unlock()
	if f.unappliedFor != nil {
		status.UnappliedFor = f.unappliedFor()
	}
	if f.failures != nil {
		status.Unreachable, status.Failing = f.failures()
	}
	if f.limited != nil {
		names := slices.Compact(slices.Sorted(slices.Values(append(status.LimitedNamespaces, f.limited()...))))
		status.LimitedNamespaces = names[:min(len(names), endpoints.MaxListedNamespaces)]
	}
	return status
}

// Serve handles one sender's stream until it fails or ctx ends. It closes the stream, and returns why it ended.
func (f *Follower) Serve(ctx context.Context, conn stream.AgentEnd) error {
	defer conn.Close()
	first, err := conn.Receive(ctx)
	if err != nil {
		return err
	}

	s := &sender{name: first.Sender, progress: first.Progress, outdated: wakeup.New()}
	if err := f.add(ctx, s); err != nil {
		return err
	}

	defer f.remove(ctx, s)

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return f.sendRequests(ctx, s, conn) })
	group.Go(func() error {
		for {
			update, err := conn.Receive(ctx)
			if err != nil {
				return err
			}

			f.receive(ctx, s, update)
		}
	})
	return group.Wait()
}

func (f *Follower) add(ctx context.Context, s *sender) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.senders.all) == maxStreams {
		return fmt.Errorf("the limit of %d endpoint streams is reached", maxStreams)
	}
	f.senders.all = append(f.senders.all, s)
	f.chooseSender(ctx)
	return nil
}

func (f *Follower) remove(ctx context.Context, s *sender) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.senders.remove(s)
	f.chooseSender(ctx)
}

// chooseSender changes the followed sender if necessary. The caller holds f.mu.
func (f *Follower) chooseSender(ctx context.Context) {
	next := f.senders.choose(time.Now())
	if next == f.senders.followed {
		return
	}
	klog.FromContext(ctx).Info("Following a sender of endpoints", "sender", next.name)
	f.table.requestAll()
	f.senders.follow(next)
}

// receive notes the progress of any sender, and stores the answers of the followed one.
func (f *Follower) receive(ctx context.Context, s *sender, update stream.Update) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s.progress = update.Progress
	f.chooseSender(ctx)
	if s != f.senders.followed || update.Serial != f.senders.serial {
		return // the update is from another sender, or answers a subscription from before the last switch
	}

	now := time.Now()
	for key, answer := range update.Answers {
		f.table.set(key, answer, now)
		if answer.State != endpoints.Unknown {
			f.senders.requireRelistOfOthers()
		}
	}

	if f.table.hasConfirmedAnswer() {
		f.confirmedAt = now
	}
	if len(update.Answers) > 0 {
		close(f.answered)
		f.answered = make(chan struct{})
	}
}

// sendRequests sends the status with every heartbeat, and a new subscription whenever the sender's is outdated.
func (f *Follower) sendRequests(ctx context.Context, s *sender, conn stream.AgentEnd) error {
	heartbeat := time.NewTicker(stream.HeartbeatInterval)
	defer heartbeat.Stop()
	var subscription *stream.Subscription
	for {
		if err := conn.Send(ctx, stream.Request{Subscription: subscription, Status: f.Status()}); err != nil {
			return err
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-heartbeat.C:
			subscription = nil
		case <-s.outdated:
			subscription = f.subscriptionFor(s)
		}
	}
}

func (f *Follower) subscriptionFor(s *sender) *stream.Subscription {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s != f.senders.followed {
		return &stream.Subscription{}
	}
	return &stream.Subscription{Serial: f.senders.serial, Relist: s.relist, Topics: f.table.topics()}
}
