package gate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"k8s.io/klog/v2"
	"k8s.io/utils/lru"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
)

// checkTimeout bounds one check. Names that resolve slowly are what takes
// long, and -dr makes their failure no error.
const checkTimeout = 30 * time.Second

// Environment is what a check runs with, and nothing else. A configuration may
// read these names only, so a pod's values differ but never their presence.
var Environment = []string{
	"POD_IP=127.0.0.1", "POD_NAME=gate", "POD_NAMESPACE=gate", "POD_UID=00000000-0000-0000-0000-000000000000",
}

// Outcome is what is known of an output.
type Outcome string

const (
	// Valid: HAProxy ended with exit code 0.
	Valid Outcome = "valid"
	// Refused: HAProxy ended with another code.
	Refused Outcome = "refused"
	// Unknown: HAProxy gave no answer. It says nothing about the output.
	Unknown Outcome = "unknown"
)

// Verdict is the answer to one check.
type Verdict struct {
	Outcome Outcome
	// Message is HAProxy's own, shortened, or why there is none.
	Message string
	// Warnings are HAProxy's, each once, shortened. A valid output can have some.
	Warnings []string
	// File is the runtime path of the file that a refusal is about: the
	// configuration, or another one whose content HAProxy does not take. It is
	// empty if HAProxy names none.
	File string
	// Line is the line of File that HAProxy names, or 0.
	Line int
	// Version is the version of the binary that answered.
	Version string
	// Cached says that the binary had answered for the same output before.
	Cached bool
}

// Gate checks outputs. It is safe for concurrent use.
type Gate struct {
	// binary is HAProxy's path, or a name to be found in PATH, and dir where private
	// directories are made.
	binary, dir string
	timeout     time.Duration
	queue       queue

	// known are the last verdicts, by fingerprint.
	known *lru.Cache
}

// maxKnown bounds the answers that are remembered: the outputs that a search for
// refused inputs comes back to, and the checkpoints of rehearsals.
const maxKnown = 64

// New makes a Gate. The binary is looked for at each check, so that a missing
// one is an unknown verdict and not the end of the process. An empty directory means
// the system's for temporary files.
func New(binary, dir string) *Gate {
	return &Gate{binary: binary, dir: cmp.Or(dir, os.TempDir()), timeout: checkTimeout, known: lru.New(maxKnown)}
}

// Check waits for a slot and judges an output, or remembers that it did. The only
// error is that ctx ended, or that a rehearsal had to make way for another check;
// whatever else goes wrong is an Unknown verdict.
func (g *Gate) Check(ctx context.Context, output *checkpoint.Output, priority Priority) (Verdict, error) {
	ctx, leave, err := g.queue.enter(ctx, priority)
	if err != nil {
		return Verdict{}, err
	}
	defer leave()
	started := time.Now()
	verdict, err := g.check(ctx, output)
	if err != nil {
		verdict = Verdict{Outcome: Unknown, Message: err.Error(), Version: verdict.Version}
	}
	if err := ctx.Err(); err != nil {
		return Verdict{}, err
	}
	klog.FromContext(ctx).V(2).Info("Checked output", "plan", output.Plan.ID, "outcome", verdict.Outcome,
		"cached", verdict.Cached, "took", time.Since(started), "haproxy", verdict.Version)
	return verdict, nil
}

func (g *Gate) check(ctx context.Context, output *checkpoint.Output) (Verdict, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, g.timeout, errTimeout)
	defer cancel()
	version, err := g.version(ctx)
	if err != nil {
		return Verdict{}, err
	}
	key := fingerprint(version, output)
	if found, ok := g.known.Get(key); ok {
		verdict := found.(Verdict)
		verdict.Cached = true
		return verdict, nil
	}
	verdict, err := g.run(ctx, output)
	verdict.Version = version
	if err == nil {
		g.known.Add(key, verdict)
	}
	return verdict, err
}

var errTimeout = errors.New("the check took too long")

// fingerprint covers the binary's version and every byte that it can see, each
// length-prefixed: the content checksum is short and has no separators.
func fingerprint(version string, output *checkpoint.Output) [sha256.Size]byte {
	h := sha256.New()
	add := func(b []byte) {
		_, _ = fmt.Fprintf(h, "%d:%s", len(b), b) // a hash takes every byte
	}
	add([]byte(version))
	add(output.Configuration)
	for _, a := range output.Artifacts {
		add([]byte(a.RuntimePath))
		add(a.Content)
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// Priority orders the checks that wait: a smaller one is next, and among equal
// ones the first that came.
type Priority int

const (
	// Recovery is for a checkpoint that pods are to be started from.
	Recovery Priority = iota
	// NewOutput is for an output of the newest inputs.
	NewOutput
	// Isolation is for an output that tells which input is refused.
	Isolation
	// Rehearsal is for what pods would be started from if rendering failed now.
	Rehearsal
)

// queue lets one check run at a time. A running one is not interrupted, since it
// ends within its time and what it finds is remembered, but for a rehearsal, for which
// no other check waits.
type queue struct {
	mu sync.Mutex
	// slots are those of the check that runs and of those that wait, in their order.
	slots []*slot
}

type slot struct {
	priority Priority
	// called is closed when the check may run, and end ends its context.
	called chan struct{}
	end    context.CancelFunc
}

// enter returns when the caller's slot is called, or when ctx ends. The check runs in the
// context that it gives, and ends with leave.
func (q *queue) enter(ctx context.Context, priority Priority) (running context.Context, leave func(), err error) {
	running, end := context.WithCancel(ctx)
	s := &slot{priority: priority, called: make(chan struct{}), end: end}
	leave = func() {
		end()
		q.remove(s)
	}
	q.mu.Lock()
	at := len(q.slots)
	for at > 1 && q.slots[at-1].priority > priority {
		at--
	}
	q.slots = slices.Insert(q.slots, at, s)
	if at == 0 {
		close(s.called)
	} else if first := q.slots[0]; first.priority == Rehearsal && priority < Rehearsal {
		first.end()
	}
	q.mu.Unlock()
	select {
	case <-s.called:
		return running, leave, nil
	case <-ctx.Done():
		leave()
		return nil, nil, ctx.Err()
	}
}

// remove lets the next check run if this one was called.
func (q *queue) remove(s *slot) {
	q.mu.Lock()
	defer q.mu.Unlock()
	at := slices.Index(q.slots, s)
	q.slots = slices.Delete(q.slots, at, at+1)
	if at == 0 && len(q.slots) > 0 {
		close(q.slots[0].called)
	}
}
