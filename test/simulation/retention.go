package simulation

import (
	"fmt"
	"slices"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// retentionChecker checks that a promotion keeps the checkpoint that the intent names, the parent of its delta, and the
// previously newest checkpoint.
type retentionChecker struct {
	noopChecker
	w        *world
	pointers *pointerChecker
	before   []checkpoint.Pointer

	// lastRead has, by process, the checksum of the intent that its publisher last read.
	lastRead map[string]string
	// readBefore has the value of lastRead at the time that a process sent a pointer list.
	readBefore map[pointerWrite]string
}

// pointerWrite identifies a write of the pointer list by its sender and its content.
type pointerWrite struct{ process, pointers string }

func newRetentionChecker(w *world, pointers *pointerChecker) *retentionChecker {
	return &retentionChecker{w: w, pointers: pointers, lastRead: map[string]string{}, readBefore: map[pointerWrite]string{}}
}

func (c *retentionChecker) onReply(request *item, body []byte) {
	if request.component != "publish" || request.target != "get leases "+retainedName {
		return
	}
	c.lastRead[request.process] = convert.RetainedLease(decode[coordinationv1.Lease](body)).Intent.Value.Checksum
}

func (c *retentionChecker) onSend(i *item) {
	sent := sentOrdinaryStatus(i)
	if sent == nil {
		return
	}
	pointers, _ := convert.PointersAndPods(sent)
	c.readBefore[pointerWrite{i.process, fmt.Sprint(pointers)}] = c.lastRead[i.process]
}

func (c *retentionChecker) onChange(change fakeapi.Change) {
	before := c.before
	now := c.pointers.pointers
	c.before = now
	if change.Name != checkpoint.OrdinaryName(templateName) || change.Type != "MODIFIED" || len(before) == 0 || len(now) == 0 {
		return
	}
	intent := c.w.leases.intent()
	for i, pointer := range before {
		if slices.ContainsFunc(now, pointer.SameTarget) {
			continue
		}
		if pointer.Checksum == intent.Checksum && !c.isOvertakenByRender(pointerWrite{change.Client, fmt.Sprint(now)}) {
			c.w.violate(invariantRetention, "%s dropped the pointer %s, which the intent names", change.Client, pointer.Name)
		}
		if pointer.Checksum == intent.Origin.Parent.Checksum && !c.w.restored {
			c.w.violate(invariantRetention, "%s dropped the pointer %s, which is the parent of the intent's delta", change.Client, pointer.Name)
		}
		if i == 0 {
			c.w.violate(invariantRetention, "%s dropped the pointer %s, which was the newest before this promotion", change.Client, pointer.Name)
		}
	}
}

// isOvertakenByRender reports whether the intended output was rendered and recorded after the writer read the intent.
// The result of such a write is the same as if it had arrived first, because a render relies on no earlier checkpoint
// of its output. A rollback does.
func (c *retentionChecker) isOvertakenByRender(write pointerWrite) bool {
	read := c.readBefore[write]
	return read != "" && read != c.w.leases.intent().Checksum && isRendered(c.w.leases.intents)
}

// isRendered reports whether a render made the output of the last version the intent. A rollback, a claim that adopts a
// legacy intent, and a restore of the store can also do that.
func isRendered(versions []recordedIntent) bool {
	for i := len(versions) - 1; i > 0; i-- {
		before, next := versions[i-1].intent, versions[i].intent
		if next.Checksum != before.Checksum {
			return next.Claim == before.Claim && !versions[i].rollback && !versions[i].restored
		}
	}
	return false
}
