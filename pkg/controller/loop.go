package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/httpsource"
	"github.com/holdfast-project/holdfast/pkg/controller/ingress"
	"github.com/holdfast-project/holdfast/pkg/controller/render"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

const (
	// settle is how long inputs must be quiet before a render: one change may come
	// as several events. After changes that came during the last turn it is as long as
	// that turn took, up to debounce, so that a burst takes half of the time at most.
	// Neither keeps changes waiting for more than maxDebounce.
	settle      = 2 * time.Millisecond
	debounce    = 100 * time.Millisecond
	maxDebounce = time.Second
	// atOnce asks for the next turn without a pause.
	atOnce = time.Nanosecond
	// firstRetry is the pause after a failure that may pass without any input
	// changing; it doubles up to maxRetry.
	firstRetry = 2 * time.Second
	maxRetry   = time.Minute
	// syncGrace is how long watched kinds may take before that is a failure.
	syncGrace = 10 * time.Second
)

// outcome is how one turn ended.
type outcome struct {
	template *v1alpha1.HAProxyTemplateConfig
	reason   string
	message  string
	// failed says that the inputs have no valid output, and served that the term has
	// given the fleet one.
	failed, served bool
	// rejected are inputs that are held back, warnings HAProxy's about the output.
	rejected []*rejection
	warnings []string
	// unreadable and unfetched tell of inputs that are used as they were once.
	unreadable, unfetched []string
	// owners is what the delivered output says of Ingresses, nil if it is not made from
	// all inputs that can be used.
	owners  *ingress.Report
	started time.Time
}

// loop takes the newest inputs to the fleet for one term, again and again. It
// begins without an output, and alone knows which one is current.
type loop struct {
	// What a render is made from.
	template func() *v1alpha1.HAProxyTemplateConfig
	objects  interface {
		Snapshot(ctx context.Context) (render.Snapshot, error)
		Problems() []string
	}
	documents interface {
		Documents() ([]httpsource.Document, error)
		Accept(texts map[string]string)
		Problems() []string
	}
	gate Gate
	// checkSize refuses what the store would refuse.
	checkSize func(output *checkpoint.Output) error
	// changed is raised when any of them might give another output.
	changed fleet.Signal

	// What takes the result.
	term interface {
		Record(ctx context.Context, o fencing.Output) error
		Intent(ctx context.Context) (fencing.Intent, error)
	}
	fleet interface {
		Acquire(ctx context.Context) error
		Deploy(output *fleet.Prepared)
	}
	// recorded is called after each attempt to record an intent, retain with what the
	// fleet runs from now on.
	recorded func(err error)
	retain   func(output *fleet.Prepared)
	// outcomes are what became of earlier outputs, by checksum, as far as is known.
	outcomes func() map[string]fencing.Outcome
	// report is called after each turn with news.
	report func(ctx context.Context, o outcome)

	inputs *isolation

	// accepted is the last output that HAProxy accepted, with its warnings, and
	// current is what the fleet got last.
	accepted *checkpoint.Output
	warnings []string
	current  *fleet.Prepared
	// checked says that HAProxy accepted an output since the last one was recorded.
	checked bool
	// wanted is what it was to get last, the same unless that failed.
	wanted *fleet.Prepared
	// unsure says that an attempt to record another intent failed, and may have been
	// stored all the same.
	unsure bool
	// renderer is the compiled form of compiledFrom.
	renderer     *render.Renderer
	compiledFrom *v1alpha1.HAProxyTemplateConfig

	// complaint is the refusal of the newest inputs, which says more than that of an
	// attempt without most of them.
	complaint *refusal

	began    time.Time
	failures int
	// reported is when a search under way was last reported.
	reported time.Time
}

// run makes a turn after each change until renders ends. ctx is the term's: what is
// being recorded then is recorded and handed over.
func (l *loop) run(ctx, renders context.Context) {
	l.began = time.Now()
	due := time.NewTimer(0)
	defer due.Stop()
	var moving, last time.Time // since when changes have waited for a turn, and when anything happened last
	quiet, took := settle, time.Duration(0)
	for {
		select {
		case <-renders.Done():
			return
		case <-l.changed:
			now := time.Now()
			if moving.IsZero() {
				moving, quiet = now, settle
				if now.Sub(last) < settle {
					quiet = min(max(settle, took), debounce)
				}
			}
			last = now
			due.Reset(min(quiet, moving.Add(maxDebounce).Sub(now)))
		case <-due.C:
			moving, last = time.Time{}, time.Now()
			if pause := l.turn(ctx, renders); pause > 0 {
				due.Reset(pause)
			}
			took = time.Since(last)
			last = time.Now()
		}
	}
}

// turn is the whole order in which inputs become what the fleet runs (design,
// section 6). It returns when to make another one without any change, zero for
// never.
func (l *loop) turn(ctx, renders context.Context) time.Duration {
	started := time.Now()
	o := outcome{template: l.template(), started: started}
	if o.template == nil {
		return l.retryPause()
	}
	// 1. Inputs: every watched object and document, complete or not at all.
	newest, err := l.snapshot(renders, o.template)
	if err != nil {
		return l.unread(ctx, renders, o, err)
	}
	try := l.inputs.next(newest, started)
	if kinds := byKind(try.added); len(kinds) > 1 {
		// Endpoints do not wait for the check of new routes that came with them.
		try = l.inheritParts(ctx, renders, try, slices.DeleteFunc(kinds, try.isNew))
	}
	// 2. Render. 3. Check, always before anything is recorded or applied.
	output, v := l.judge(renders, try)
	if renders.Err() != nil {
		return 0
	}
	switch {
	case v.refusal == nil:
		l.inputs.accept(try, v.inherited)
		l.documents.Accept(try.inputs.Documents())
	case v.refusal.passing:
		return l.fail(ctx, renders, o, v.refusal)
	default:
		// 4. Isolate what is refused. What needs no check goes ahead of the search.
		if !l.inputs.doubted {
			l.complaint = v.refusal
		}
		try = l.inheritParts(ctx, renders, try, byKind(try.added))
		if v.refusal.ofTemplate || !l.inputs.refuse(try, v.refusal.message, v.refusal.named, started) {
			return l.fail(ctx, renders, o, l.complaint)
		}
		return atOnce // with the others
	}
	if !l.inputs.served {
		if l.inputs.isSearching() && !l.inputs.isOverdue() {
			return atOnce // a fleet that serves is given no half of its inputs
		}
		if refusal := l.tooMuchLeftOut(renders, newest); refusal != nil {
			return l.fail(ctx, renders, o, refusal)
		}
	}
	// 5. Record. 6. Apply. 7. Retain.
	if err := l.deliver(ctx, renders, output); err != nil {
		return l.retryPause()
	}
	l.failures = 0
	if !l.inputs.isSearching() {
		o.owners = &v.owners
	}
	return l.searchOn(ctx, o)
}

// deliver makes an accepted output what the fleet runs.
func (l *loop) deliver(ctx, renders context.Context, output *fleet.Prepared) error {
	l.wanted = output
	if l.current != nil && l.current.Plan.ID == output.Plan.ID && l.current.Checksum() == output.Checksum() && !l.unsure {
		return nil
	}
	logger := klog.LoggerWithValues(klog.FromContext(ctx), "plan", output.Plan.ID, "checksum", output.Checksum(), "sequence", output.Sequence)
	// No pod may be starting from a checkpoint when another output becomes the intent.
	if err := l.fleet.Acquire(renders); err != nil {
		return err
	}
	err := l.term.Record(ctx, l.entry(output))
	if l.unsure = err != nil; err != nil {
		logger.Error(err, "Could not record the intent, so nothing is applied")
		l.recorded(fmt.Errorf("recording the intent for plan %s: %w", output.Plan.ID, err))
		return err
	}
	l.recorded(nil)
	l.fleet.Deploy(output)
	l.retain(output)
	l.current, l.checked, l.inputs.served = output, false, true
	logger.Info("Recorded and deployed an output", "files", len(output.Artifacts)+1)
	return nil
}

// reportPause is the least time between two reports of a search under way.
const reportPause = 5 * time.Second

// searchOn reports what is known, and asks for the next turn while there is
// something under suspicion.
func (l *loop) searchOn(ctx context.Context, o outcome) time.Duration {
	now := time.Now()
	searching := l.inputs.isSearching()
	if l.inputs.served && (!searching || l.inputs.isOverdue() && now.Sub(l.reported) >= reportPause) {
		l.reported = now
		o.reason, o.served, o.warnings = reasonAccepted, true, l.warnings
		l.reportTurn(ctx, o)
	}
	if searching {
		return atOnce
	}
	return l.inputs.revisitPause(now)
}

// unread is the end of a turn whose inputs are not complete.
func (l *loop) unread(ctx, renders context.Context, o outcome, err error) time.Duration {
	pending := errors.Is(err, render.ErrNotSynced) || errors.Is(err, httpsource.ErrPending)
	if pending && time.Since(l.began) < syncGrace {
		klog.FromContext(ctx).V(2).Info("Waited for the inputs", "err", err)
		return l.retryPause()
	}
	r := refusalOf(err, attempt{})
	r.passing = !r.ofTemplate
	return l.fail(ctx, renders, o, r)
}

// fail reports that the newest inputs have no valid output.
func (l *loop) fail(ctx, renders context.Context, o outcome, r *refusal) time.Duration {
	if renders.Err() != nil {
		return 0 // the failure may come of the stop itself
	}
	// An output that was accepted before is still delivered: its intent may be stored,
	// and no pod is started from a checkpoint any more.
	undelivered := l.wanted != nil && l.deliver(ctx, renders, l.wanted) != nil
	o.failed, o.served, o.reason, o.message = true, l.inputs.served, r.reason, r.message
	l.reportTurn(renders, o)
	if r.passing || undelivered {
		return l.retryPause()
	}
	l.failures = 0
	return 0
}

func (l *loop) reportTurn(ctx context.Context, o outcome) {
	o.rejected = l.inputs.report()
	o.unreadable, o.unfetched = l.objects.Problems(), l.documents.Problems()
	l.report(ctx, o)
}

func (l *loop) retryPause() time.Duration {
	pause := min(firstRetry<<min(l.failures, 10), maxRetry)
	l.failures++
	return pause
}

// inheritParts applies those parts of an attempt that need no check, so that endpoints
// wait neither for a check nor for a search. It returns the attempt with the others. A
// term without an output of its own gives the fleet no part of its inputs.
func (l *loop) inheritParts(ctx, renders context.Context, try attempt, parts [][]render.ObjectKey) attempt {
	if !l.inputs.served || !l.inputs.proven || len(try.added) < 2 {
		return try
	}
	for _, keys := range parts {
		part := l.inputs.only(try.newest, keys)
		output, _, err := l.render(renders, part.inputs)
		if err != nil || len(part.added) == 0 || !l.inherits(output) {
			continue
		}
		l.inputs.accept(part, true)
		l.accepted = output.Output
		if l.deliver(ctx, renders, output) != nil {
			break // the next turn delivers it
		}
		try = try.without(part.added)
	}
	return try
}
