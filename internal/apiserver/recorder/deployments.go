package recorder

import (
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A Deployed record combines two sources, which can arrive in either order: an entry in the history of the intent's Lease
// says what has changed and why, and a checkpoint has the content. For each observation, fleetLog.decide runs these steps:
//
//  1. observe adds a deployment for each new history entry.
//  2. nextRequest chooses a checkpoint to read, and setContent attaches its content to the deployment.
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
	// maxDeployments is the number of written deployments to remember. It exceeds the length of the Lease's history.
	maxDeployments = 128
	// maxChecksums is the number of endpoint changes by which a checkpoint may lag behind the intent.
	maxChecksums = 256
)

// deployment is one deployed output, together with the later outputs that differ from it only in their servers.
// They have the same shape (see shapeOf), and share one Deployed record.
type deployment struct {
	// change has no Reported if the recorder knows the output only from a checkpoint.
	change views.Change
	// checksums identifies those later outputs.
	checksums []string
	// replacedAt is when the next reported deployment was observed, or zero.
	replacedAt time.Time
	// checkpointRead is true once a checkpoint of the output was read. It stays true when content is dropped, which
	// happens when the record is written, or if too much content is waiting.
	checkpointRead bool
	shape          string
	content        *record.Content
	// written is true once takeDue has released the record. That can happen without checkpointRead, if the wait times out.
	written bool
}

func (dep *deployment) isFromEntry(e *fencing.HistoryEntry) bool {
	return dep.change.Reported != nil && dep.change.Reported.Number == int64(e.Change.Number) &&
		dep.change.Checksum == clean(e.Change.Checksum)
}

func (dep *deployment) hasOutput(checksum string) bool {
	return dep.change.Checksum == checksum || slices.Contains(dep.checksums, checksum)
}

// addOutput remembers the checksum of a later output with the same shape. It keeps the newest maxChecksums.
func (dep *deployment) addOutput(checksum string) {
	if checksum = clean(checksum); !dep.hasOutput(checksum) {
		dep.checksums = append(dep.checksums[max(0, len(dep.checksums)+1-maxChecksums):], checksum)
	}
}

// isWaiting reports whether the record should wait for its checkpoint, or for the history entry that explains it.
func (dep *deployment) isWaiting(now time.Time) bool {
	age := now.Sub(dep.change.Time.Time)
	switch {
	case dep.change.Reason == reasonNotReported:
		return age < streamLag
	case dep.checkpointRead:
		return false
	case !dep.replacedAt.IsZero():
		return now.Sub(dep.replacedAt) < streamLag
	}
	return age < contentTimeout
}

func (dep *deployment) entry() store.Entry {
	c := dep.change
	switch {
	case dep.checkpointRead:
		c.Outcome = views.OutcomeRetained
	case dep.replacedAt.IsZero():
		c.NoContent = "no checkpoint of the configuration could be read in time"
	default:
		c.NoContent = "the configuration was replaced before a checkpoint of it could be read"
		if c.Outcome == views.OutcomePending {
			c.Outcome = views.OutcomeReplaced
		}
	}
	return store.Entry{Change: c, Content: dep.content}
}

// deployments decides the Deployed records of one template.
type deployments struct {
	// tracked is ordered oldest first. current is the last one that the controller reported, or nil.
	tracked []*deployment
	current *deployment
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
		d.setCurrent(&deployment{change: *c, written: true})
		d.trim()
	}
	if c.Content != nil && d.current != nil {
		d.current.checkpointRead = true
	}
}

func (d *deployments) setCurrent(dep *deployment) {
	if d.current != nil {
		d.current.replacedAt = dep.change.Time.Time
	}
	d.current = dep
	d.tracked = append(d.tracked, dep)
}

// observe adds a deployment for each new entry of the Lease's history. It returns a Gap record if their numbers do not continue the
// known ones. It never copies an entry twice, so rewriting the Lease changes no record.
func (d *deployments) observe(now time.Time, o *inventory.Observation) (gaps []views.Change) {
	firstNew := d.updateKnown(o)
	for _, e := range o.Changes[firstNew:] {
		last := d.current
		breaksSequence := last != nil && int64(e.Change.Number) != last.change.Reported.Number+1
		if breaksSequence && gaps == nil {
			gaps = append(gaps, newGap(gapHistoryIncomplete, last.change.Time.Time, now))
		}

		d.setCurrent(&deployment{change: reportedChange(now, &e)})
		d.current.addOutput(e.Checksum)
	}
	return gaps
}

// updateKnown updates the deployments that are already tracked, and returns the index of the first new history entry.
func (d *deployments) updateKnown(o *inventory.Observation) (firstNew int) {
	for i := range o.Changes {
		e := &o.Changes[i]
		if at := slices.IndexFunc(d.tracked, func(dep *deployment) bool { return dep.isFromEntry(e) }); at >= 0 {
			firstNew = i + 1
			d.tracked[at].addOutput(e.Checksum)
			d.tracked[at].change.Outcome = outcomeOf(e)
		}
	}
	return firstNew
}

// takeDue returns the records that have nothing more to wait for, in order.
func (d *deployments) takeDue(now time.Time) (due []store.Entry) {
	for _, dep := range d.tracked {
		if now.Sub(dep.replacedAt) > publishLag && dep != d.current {
			dep.checksums = nil
		}
		if dep.written {
			continue
		}
		if dep.isWaiting(now) {
			break
		}

		due = append(due, dep.entry())
		dep.written = true
		dep.content = nil
		if dep.checkpointRead {
			d.writtenShape = dep.shape
		}
	}

	d.trim()
	return due
}

// trim forgets the written deployments that cannot appear in the Lease's history: unreported ones, and those beyond maxDeployments.
func (d *deployments) trim() {
	d.tracked = slices.DeleteFunc(d.tracked, func(dep *deployment) bool { return dep.written && dep.change.Reported == nil })
	for len(d.tracked) > maxDeployments && d.tracked[0].written {
		d.tracked = d.tracked[1:]
	}
}
