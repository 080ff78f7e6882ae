// Package streamed keeps HAProxy's servers equal to the endpoints that senders stream to the agent.
//
// The Updater has its own goroutine and its own connection to the worker, so it never waits for an apply. It keeps no
// record of its commands: each turn reads a backend's servers and sends the difference. A new worker, a restarted agent
// and a manual change are therefore all corrected in the same way.
//
// A turn is a bounded amount of work on one backend. A batch is a series of turns that share a connection.
// An answer is the list of addresses that a sender, a controller replica, reports for one Service port.
package streamed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/follower"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/endpointfiles"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/traffic"
	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

// maxRejections is the number of attempts after which only a reload can give a backend its servers.
const maxRejections = 3

// Config configures an Updater. All fields are required.
type Config struct {
	Files   endpointfiles.Dir
	HAProxy *haproxy.Client
	// MaxDraining limits the removed servers that keep their open requests.
	MaxDraining int
	// Failures is the source of endpoints.Status.Unreachable and Failing.
	Failures *traffic.Failures
}

// Updater holds the pod's endpoint state, and applies it to the current worker. It is safe for concurrent use.
//
// Run applies endpoint changes by itself. For a new output, the agent calls these methods in order:
//
//  1. Track subscribes to the output's Service ports.
//  2. Await waits for their endpoints.
//  3. Fill inserts them into the configuration, if a worker is to load it.
//  4. Sync waits until the new or updated worker has its servers.
type Updater struct {
	config   Config
	follower *follower.Follower
	wake     wakeup.Signal
	outcomes chan []traffic.Outcome // from NoteOutcomes
	report   atomic.Pointer[report]
	revision atomic.Uint64

	// fillMu guards lines, so that turns do not wait for a fill.
	fillMu sync.Mutex
	lines  map[string]serverLines // cached between calls of Fill

	// mu is also held during a turn, so a backend gets no more commands once Track has dropped it.
	mu sync.Mutex
	// outputs is keyed by nonce, the ID that a worker reports for its files. A value is nil if it names no Service port.
	outputs map[string]*ParsedOutput
	// answers is the endpoint state. The files have it too, except for the keys in unsaved.
	answers map[endpoints.Key]endpoints.Answer
	unsaved map[endpoints.Key]bool
	worker  *worker
	// progress is closed and replaced after each batch.
	progress chan struct{}
}

// report is the part of the state that can be read without waiting for a turn.
type report struct {
	// failingSince is zero if the last batch reached a worker with a known output.
	failingSince, unappliedSince time.Time
	needsReload                  bool
	// limited names the namespaces that exceed their limit on servers.
	limited     []string
	avoided     map[types.NamespacedName]int
	unreachable unreachable.List
	failing     unreachable.List
}

// New returns an Updater with the stored endpoint state. It does nothing until Track is called.
func New(config Config) *Updater {
	stored, confirmedAt := config.Files.Load()
	u := &Updater{
		config: config, wake: wakeup.New(), outcomes: make(chan []traffic.Outcome, maxOutcomeBatches),
		lines: map[string]serverLines{}, answers: stored, unsaved: map[endpoints.Key]bool{}, progress: make(chan struct{}),
	}
	u.worker = newWorker(&u.config, haproxy.WorkerInfo{})
	u.report.Store(&report{})
	u.follower = follower.New(follower.Config{
		Stored: stored, ConfirmedAt: confirmedAt, UnappliedFor: u.unappliedFor, Limited: u.limited, Failures: u.failures,
	})
	return u
}

// Serve handles one sender's stream until it fails or ctx ends, and returns why it ended.
func (u *Updater) Serve(ctx context.Context, conn stream.AgentEnd) error {
	return u.follower.Serve(ctx, conn)
}

// Status says how current HAProxy's servers are.
func (u *Updater) Status() endpoints.Status { return u.follower.Status() }

// NeedsReload reports whether the worker keeps rejecting the commands for a backend.
func (u *Updater) NeedsReload() bool { return u.report.Load().needsReload }

// Revision changes whenever the result of Fill may have changed.
func (u *Updater) Revision() uint64 { return u.revision.Load() }

func (u *Updater) limited() []string { return u.report.Load().limited }

func (u *Updater) failures() (unreached, failing unreachable.List) {
	r := u.report.Load()
	return r.unreachable, r.failing
}

func (u *Updater) unappliedFor() time.Duration {
	if since := u.report.Load().unappliedSince; !since.IsZero() {
		return time.Since(since)
	}
	return 0
}

// Inherit recovers addresses from the configuration that a previous agent process filled, for the Service ports whose
// stored answer is lost. Only Fill uses them, until a sender answers. They are not applied to the worker, whose servers
// may be newer, and are not stored for holdfast-auth. Inherit must precede the first Track.
func (u *Updater) Inherit(o *ParsedOutput, filled []byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for backend, answer := range parseFilled(filled) {
		if o.Has(backend) && u.answers[o.references[backend].Key].State == endpoints.Unknown {
			u.answers[o.references[backend].Key] = answer
		}
	}
}

// Track sets the outputs that a worker may run, by the nonce that it would report. It subscribes to their Service
// ports, and forgets all others. A worker with another nonce is not changed. The caller must not modify the map.
func (u *Updater) Track(ctx context.Context, outputs map[string]*ParsedOutput) {
	u.mu.Lock()
	defer u.mu.Unlock()
	before := distinct(u.outputs)
	u.outputs = outputs
	if after := distinct(outputs); !maps.Equal(before, after) {
		u.subscribe(ctx, after)
	}
	if o := outputs[u.worker.nonce]; o != u.worker.output {
		u.worker.switchTo(o, u.answers)
	}

	u.wake.Raise()
}

func distinct(outputs map[string]*ParsedOutput) map[*ParsedOutput]bool {
	set := map[*ParsedOutput]bool{}
	for _, o := range outputs {
		set[o] = true
	}
	return set
}

// subscribe asks for the Service ports of the outputs, and deletes the answers and files of all other ports.
func (u *Updater) subscribe(ctx context.Context, outputs map[*ParsedOutput]bool) {
	var references []endpoints.Reference
	unused := maps.Clone(u.answers)
	for o := range outputs {
		if o != nil {
			references = slices.AppendSeq(slices.Grow(references, len(o.references)), maps.Values(o.references))
		}
	}

	for _, r := range references {
		delete(unused, r.Key)
	}

	u.follower.Subscribe(references)
	for key := range unused {
		delete(u.answers, key)
		u.save(ctx, key)
	}
}

// Await waits for answers about the Service ports that a tracked output adds to the running one. It fails like
// follower.Follower.Await. allUnknown is true if there are such ports, and no sender knows any of them.
func (u *Updater) Await(ctx context.Context, incoming, running *ParsedOutput) (allUnknown bool, _ error) {
	if incoming == nil || incoming == running {
		return false, nil
	}

	var added []endpoints.Reference
	for name, r := range incoming.references {
		if running == nil || running.references[name].Key != r.Key {
			added = append(added, r)
		}
	}

	if err := u.follower.Await(ctx, added); err != nil {
		return false, err
	}

	u.receive(ctx)
	isKnown := func(r endpoints.Reference) bool { return u.follower.Answer(r.Key).State != endpoints.Unknown }
	return len(added) > 0 && !slices.ContainsFunc(added, isKnown), nil
}

// Fill returns the configuration of a tracked output with the newest servers. The output must not be nil.
func (u *Updater) Fill(o *ParsedOutput) []byte {
	u.mu.Lock()
	answers := maps.Clone(u.answers)
	u.mu.Unlock()
	u.fillMu.Lock()
	defer u.fillMu.Unlock()
	x := newIndex(o, answers, nil)
	for _, backends := range x.byNamespace {
		divideLimit(backends) // sets the wanted servers of each backend
	}
	return o.fill(func(backend string) endpoints.Answer { return x.byName[backend].want }, u.lines)
}

// errRejected means that a worker did not accept the servers of a backend.
var errRejected = errors.New("worker rejected the servers")

// Sync waits until a worker has the servers of the backends that are new to it. It fails if the worker rejects them or
// ctx ends. The worker's output must be tracked, and must not be nil.
func (u *Updater) Sync(ctx context.Context, id haproxy.WorkerID) error {
	u.wake.Raise()
	for {
		progress, err := u.awaitedProgress(id)
		if progress == nil {
			return err
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting for the servers of worker %d: %w", id.PID, context.Cause(ctx))
		case <-progress:
		}
	}
}

// awaitedProgress returns the channel on which Sync waits next, or a nil channel and the result of Sync.
func (u *Updater) awaitedProgress(id haproxy.WorkerID) (<-chan struct{}, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.worker.id != id {
		return u.progress, nil
	}

	var err error
	for b := range u.worker.awaited {
		if b.rejections == 0 {
			return u.progress, nil
		}

		err = fmt.Errorf("backend %s: %w", b.name, errRejected)
	}
	return nil, err
}

// Audit compares all streamed servers with the endpoint state, and has them corrected. It returns a description of a
// change that someone else has made since the last call, or "". Endpoint changes do not wait for it.
func (u *Updater) Audit(ctx context.Context, id haproxy.WorkerID, actual map[string][]haproxy.Server) (string, error) {
	u.mu.Lock()
	w := u.worker
	backends := w.byName
	u.mu.Unlock()
	if w.id != id {
		return "", nil // A new worker is corrected anyway.
	}

	// actual may be out of date by now, so a turn decides whether a difference is drift.
	for name, b := range backends {
		u.queueIfDrifted(w, b, actual[name])
	}

	if err := u.Sync(ctx, id); err != nil && !errors.Is(err, errRejected) {
		return "", err
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	drift := w.drift
	w.drift = ""
	return drift, nil
}

// queueIfDrifted queues a backend whose servers differ although no change is waiting, and makes Sync wait for it.
func (u *Updater) queueIfDrifted(w *worker, b *backend, actual []haproxy.Server) {
	u.mu.Lock()
	defer u.mu.Unlock()
	commands, _ := b.commands(actual)
	if len(commands) > 0 && w.unapplied[b].IsZero() && w.has(b) {
		w.queue.push(b)
		w.awaited[b] = true
	}
}

// receive stores the changed answers, and only then queues their backends.
func (u *Updater) receive(ctx context.Context) {
	u.mu.Lock()
	defer u.mu.Unlock()
	keys := u.follower.TakeChanged()
	for _, key := range keys {
		u.answers[key] = u.follower.Answer(key)
		u.save(ctx, key)
		u.revision.Add(1)
	}
	u.worker.setAnswers(keys, u.answers)
}

// save stores an answer. If that fails, the next tick retries. HAProxy still gets the change.
func (u *Updater) save(ctx context.Context, key endpoints.Key) {
	err := u.config.Files.Write(key, u.answers[key])
	if err == nil {
		delete(u.unsaved, key)
		return
	}
	if len(u.unsaved) == 0 {
		klog.FromContext(ctx).Error(err, "Failed to store endpoints, will retry", "service", key)
	}
	u.unsaved[key] = true
}
