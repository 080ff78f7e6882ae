package recorder

import (
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/apiserver/logstore"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/views/changelog"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A Deployed record combines two sources, which can arrive in either order: an entry in the history of the intent's Lease
// says what has changed and why, and a checkpoint has the content. For each observation, fleetLog.decide runs these steps:
//
//  1. observe adds an output for each new history entry.
//  2. nextRequest chooses a checkpoint to read, and setContent attaches its content to the output.
//  3. takeDue releases the records in order, once each has both parts or has waited long enough (see isWaiting).
//
// Written records never change. Content that arrives too late gets its own record with the reason ContentAdded, and a
// checkpoint that no entry explains gets one with the reason NotReported.

const (
	// contentTimeout is how long the record of the intended output waits for a checkpoint. It covers the default
	// publish interval three times.
	contentTimeout = 30 * time.Second
	// streamLag is how long an event of one watch waits for a related event of another.
	streamLag = 5 * time.Second
	// publishLag is how long after its replacement an output can still get a checkpoint.
	publishLag = 2 * time.Minute
	// maxOutputs is the number of written outputs to remember. It exceeds the length of the Lease's history.
	maxOutputs = 128
	// maxChecksums is the number of endpoint changes by which a checkpoint may lag behind the intent.
	maxChecksums = 256
)

// output stands for one deployed change, together with the later outputs that differ from it only in their servers.
// They have the same shape (see shapeOf), and share one Deployed record.
type output struct {
	// change has no Reported if the recorder knows the output only from a checkpoint.
	change views.Change
	// checksums identifies those later outputs.
	checksums []string
	// replacedAt is when the next reported output was observed, or zero.
	replacedAt time.Time
	// checkpointRead is true once a checkpoint of the output was read. It stays true when content is dropped, which
	// happens when the record is written, or if too much content is waiting.
	checkpointRead bool
	shape          string
	content        *changelog.Content
	// written is true once takeDue has released the record. That can happen without checkpointRead, if the wait times out.
	written bool
}

// is reports whether the output was created from the history entry.
func (out *output) is(e *fencing.HistoryEntry) bool {
	return out.change.Reported != nil && out.change.Reported.Number == e.Change.Number && out.change.Checksum == clean(e.Change.Checksum)
}

func (out *output) has(checksum string) bool {
	return out.change.Checksum == checksum || slices.Contains(out.checksums, checksum)
}

// add remembers the checksum of a later output with the same shape. It keeps the newest maxChecksums.
func (out *output) add(checksum string) {
	if checksum = clean(checksum); !out.has(checksum) {
		out.checksums = append(out.checksums[max(0, len(out.checksums)+1-maxChecksums):], checksum)
	}
}

// deployments decides the Deployed records of one template.
type deployments struct {
	// outputs is ordered oldest first. current is the last one that the controller reported, or nil.
	outputs []*output
	current *output
	// writtenShape is the shape of the last written content. It is empty if there is none, or if the recorder could
	// not load it at its start. For example, an administrator may have deleted the content to remove a leaked password.
	writtenShape string
	// newestRead is the last checkpoint that was read while it was the fleet's newest. It is nil after a start.
	newestRead *views.RetainedCheckpoint
}

// resume rebuilds the state from a record that is already in the change log. Call it for each record, oldest first.
func (d *deployments) resume(c *views.Change) {
	if c.Type != views.ChangeDeployed {
		return
	}
	if c.Reported != nil {
		d.setCurrent(&output{change: *c, written: true})
		d.trim()
	}
	if c.Content != nil && d.current != nil {
		d.current.checkpointRead = true
	}
}

func (d *deployments) setCurrent(out *output) {
	if d.current != nil {
		d.current.replacedAt = out.change.Time.Time
	}
	d.current = out
	d.outputs = append(d.outputs, out)
}

// observe adds an output for each new entry of the Lease's history. It returns a Gap record if their numbers do not continue the
// known ones. It never copies an entry twice, so rewriting the Lease changes no record.
func (d *deployments) observe(now time.Time, o *inventory.Observation) (gaps []views.Change) {
	firstNew := 0
	for i := range o.Changes {
		e := &o.Changes[i]
		if at := slices.IndexFunc(d.outputs, func(out *output) bool { return out.is(e) }); at >= 0 {
			firstNew = i + 1
			d.outputs[at].add(e.Checksum)
			d.outputs[at].change.Outcome = outcomeOf(e)
		}
	}
	for _, e := range o.Changes[firstNew:] {
		if last := d.current; last != nil && e.Change.Number != last.change.Reported.Number+1 && gaps == nil {
			gaps = append(gaps, newGap(gapHistoryIncomplete, last.change.Time.Time, now))
		}
		d.setCurrent(&output{change: reportedChange(now, &e)})
		d.current.add(e.Checksum)
	}
	return gaps
}

// contentRequest asks for the content of a checkpoint.
type contentRequest struct {
	checkpoint *views.RetainedCheckpoint
	// output is the output that needs the content. It is nil if the checkpoint is read to detect an unreported change,
	// which shows as a shape other than knownShape.
	output     *output
	knownShape string
	// matchesIntent means that the fleet must run this checkpoint, so it never counts as superseded. For example, after
	// a restore of etcd, the intent can name an earlier output.
	matchesIntent bool
}

// nextRequest returns the next checkpoint to read, or nil. Pass the result of the read to setContent.
func (d *deployments) nextRequest(o *inventory.Observation) *contentRequest {
	if request := d.requestMissingContent(o); request != nil {
		return request
	}
	return d.requestNewCheckpoint(o)
}

// requestMissingContent returns a request for the oldest output that lacks content and has a checkpoint, or nil.
func (d *deployments) requestMissingContent(o *inventory.Observation) *contentRequest {
	for _, out := range d.outputs {
		tooLateForContent := out.written && out != d.current
		if out.checkpointRead || tooLateForContent {
			continue
		}
		for _, c := range o.Checkpoints {
			if out.has(c.Status.Checksum) {
				return &contentRequest{checkpoint: c, output: out}
			}
		}
	}
	return nil
}

// requestNewCheckpoint returns a request for the newest checkpoint, or nil if there is no new one. Every new checkpoint
// is examined, because HAPTIC reports no changes, and a compromised controller can omit one.
func (d *deployments) requestNewCheckpoint(o *inventory.Observation) *contentRequest {
	if len(o.Checkpoints) == 0 {
		return nil
	}
	newest := o.Checkpoints[len(o.Checkpoints)-1]
	if newest.Status.Position != views.PositionNewest {
		return nil
	}
	matchesIntent := newest.Name == o.Status.Checkpoint
	if last := d.newestRead; last != nil {
		// Removing a pointer makes an older checkpoint the newest one, but does not deploy it.
		olderAndNotIntended := newest.CreationTimestamp.Before(&last.CreationTimestamp) && !matchesIntent
		if last.Name == newest.Name || olderAndNotIntended {
			return nil
		}
	}
	return &contentRequest{checkpoint: newest, knownShape: d.newestShape(), matchesIntent: matchesIntent}
}

// newestShape returns the shape of the newest content, whether it is written or still waiting.
func (d *deployments) newestShape() string {
	for _, out := range slices.Backward(d.outputs) {
		if out.checkpointRead && !out.written {
			return out.shape
		}
	}
	return d.writtenShape
}

// setContent attaches the content that was read for a request to an output. If no output has asked for it, it is
// dropped if it has the known shape or is superseded. content has no files if it has the known shape, or is too large.
func (d *deployments) setContent(now time.Time, request *contentRequest, content *changelog.Content) {
	// Call isSuperseded before setting newestRead, because it recognizes a start by that field being nil.
	superseded := !request.matchesIntent && d.isSuperseded(now, request.checkpoint)
	if request.checkpoint.Status.Position == views.PositionNewest {
		d.newestRead = request.checkpoint
	}
	if request.output == nil && (content.Shape == request.knownShape || superseded) {
		return
	}

	out := d.captureOutput(now, request, content.Checksum)
	out.shape = content.Shape
	if content.Files == nil {
		out.change.NoContent = "the output exceeds the size limit for content"
		return
	}
	out.content = content
	d.limitWaitingContent()
}

// captureOutput returns the output whose record gets the content of a request, with checkpointRead set. That is the
// request's own output if its record is not written yet, and otherwise a new one.
func (d *deployments) captureOutput(now time.Time, request *contentRequest, checksum string) *output {
	out := request.output
	if out == nil {
		// Without earlier content to compare with (see writtenShape), the checkpoint is no evidence of an unreported change.
		lacksEarlierContent := request.knownShape == "" && d.current != nil
		if lacksEarlierContent {
			return d.addUnreported(now, reasonContentAdded, checksum)
		}
		return d.addUnreported(now, reasonNotReported, checksum)
	}
	out.checkpointRead = true
	// If the checkpoint arrived before its history entry, it has a pending NotReported record. Withdraw that.
	d.outputs = slices.DeleteFunc(d.outputs, func(other *output) bool {
		return !other.written && other.change.Reason == reasonNotReported && other.has(checksum)
	})
	if out.written {
		return d.addUnreported(now, reasonContentAdded, out.change.Checksum)
	}
	return out
}

// limitWaitingContent bounds the memory by dropping the oldest content if too much is waiting.
func (d *deployments) limitWaitingContent() {
	holding := slices.DeleteFunc(slices.Clone(d.outputs), func(other *output) bool { return other.content == nil })
	if len(holding) > maxUnwrittenContent {
		holding[0].content = nil
		holding[0].change.NoContent = tooMuchContent
	}
}

// isSuperseded reports whether a checkpoint belongs to an output before the current one. Its record would follow that
// of the current output, and so claim that the fleet had returned to it.
func (d *deployments) isSuperseded(now time.Time, c *views.RetainedCheckpoint) bool {
	switch {
	case d.current == nil || d.current.has(c.Status.Checksum):
		return false
	case isRollback(d.current.change.Reported) && !c.CreationTimestamp.After(d.current.change.Time.Time):
		// The recovery controller does not reorder the pointers, so the checkpoint that it has replaced stays the newest.
		return true
	case d.newestRead == nil && !d.current.checkpointRead:
		// A recorder that has just started does not know all checksums of the earlier outputs. It therefore assumes that
		// a checkpoint belongs to one of them, unless it was created at least publishLag after the current output.
		return c.CreationTimestamp.Sub(d.current.change.Time.Time) < publishLag
	}
	// An earlier output's checkpoint may simply have been published late. After publishLag, it counts as a real return.
	return slices.ContainsFunc(d.outputs, func(out *output) bool { return out.has(c.Status.Checksum) && now.Sub(out.replacedAt) < publishLag })
}

// addUnreported adds an output for a record that has no history entry of its own.
func (d *deployments) addUnreported(now time.Time, reason, checksum string) *output {
	out := &output{change: newChange(views.ChangeDeployed, now, reason, summaries[reason]), checkpointRead: true}
	out.change.Checksum = checksum
	d.outputs = append(d.outputs, out)
	return out
}

// takeDue returns the records that have nothing more to wait for, in order.
func (d *deployments) takeDue(now time.Time) (due []logstore.Entry) {
	for _, out := range d.outputs {
		if now.Sub(out.replacedAt) > publishLag && out != d.current {
			out.checksums = nil
		}
		if out.written {
			continue
		}
		if out.isWaiting(now) {
			break
		}
		due = append(due, out.entry())
		out.written = true
		out.content = nil
		if out.checkpointRead {
			d.writtenShape = out.shape
		}
	}
	d.trim()
	return due
}

// trim forgets the written outputs that cannot appear in the Lease's history: unreported ones, and those beyond maxOutputs.
func (d *deployments) trim() {
	d.outputs = slices.DeleteFunc(d.outputs, func(out *output) bool { return out.written && out.change.Reported == nil })
	for len(d.outputs) > maxOutputs && d.outputs[0].written {
		d.outputs = d.outputs[1:]
	}
}

// isWaiting reports whether the record should wait for its checkpoint, or for the history entry that explains it.
func (out *output) isWaiting(now time.Time) bool {
	age := now.Sub(out.change.Time.Time)
	switch {
	case out.change.Reason == reasonNotReported:
		return age < streamLag
	case out.checkpointRead:
		return false
	case !out.replacedAt.IsZero():
		return now.Sub(out.replacedAt) < streamLag
	}
	return age < contentTimeout
}

func (out *output) entry() logstore.Entry {
	c := out.change
	switch {
	case out.checkpointRead:
		c.Outcome = views.OutcomeRetained
	case out.replacedAt.IsZero():
		c.NoContent = "no checkpoint of the output could be read in time"
	default:
		c.NoContent = "the output was replaced before a checkpoint of it could be read"
		if c.Outcome == views.OutcomePending {
			c.Outcome = views.OutcomeReplaced
		}
	}
	return logstore.Entry{Change: c, Content: out.content}
}
