package inventory

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// This file computes the Published condition: whether the files that the ordinary HAProxyCfg lists in
// status.auxiliaryFiles (its committed set) exist and match. A file that the inventory lacks may only be late:
//
//  1. The verification notes it as awaited, and the caller finds it with AwaitedFile.
//  2. If it does not arrive in time, the caller calls StopWaiting, which makes it overdue.
//  3. The next verification reports an overdue file as missing.

// publication is the state that the inventory keeps for the ordinary (non-checkpoint) HAProxyCfg of
// one template. HAPTIC's format (ADR-0031) requires readers to remember the last valid set of files.
// This state affects only status.published and the Published condition.
type publication struct {
	templateUID string
	// complete is the last set that passed verification, or nil.
	complete *views.PublishedSet
	// verified is the True verdict about the current set, or nil if the set must be verified. It is cached
	// because every write of a Lease evaluates the template, and a set can have thousands of files.
	verified *fleetstatus.Verdict
	// awaited is a referenced file whose watch event may still arrive. overdue is such a file for
	// which the caller has stopped waiting. At most one of them is set.
	awaited, overdue File
}

// referencedFiles returns the files of a committed set, which may be nil.
func referencedFiles(set *checkpoint.PublishedSet) sets.Set[File] {
	if set == nil {
		return nil
	}
	files := make(sets.Set[File], len(set.Lists))
	for _, ref := range set.Lists {
		files.Insert(File{ref.Kind, ref.Name})
	}
	return files
}

// markPublishers marks a template as stale if its ordinary output references a file that changed.
// before or after is nil if the file did not or does not exist. It ignores changes to the pod
// entries in a file's status, which are frequent.
func (n *Namespace) markPublishers(key File, before, after *storedFile) {
	existsInBoth := before != nil && after != nil
	isUnchanged := existsInBoth && before.modified.Equal(after.modified) && *before.asPublished() == *after.asPublished()
	if isUnchanged {
		return
	}
	for _, output := range n.outputs {
		if output.files.Has(key) {
			n.markPublication(output.owner.Name)
		}
	}
}

// markPublication makes the next Update verify the files of a template's ordinary output.
func (n *Namespace) markPublication(template string) {
	n.staleTemplates.Insert(template)
	if p := n.publications[template]; p != nil {
		p.verified = nil
	}
}

// asPublished returns the file's properties as a child of an ordinary output. It never returns
// nil.
func (f *storedFile) asPublished() *checkpoint.PublishedChild {
	if f.published == nil {
		return &checkpoint.PublishedChild{}
	}
	return f.published
}

// published verifies the committed set of the template's ordinary output. It also returns the last
// complete set, or nil.
func (n *Namespace) published(t *Template) (fleetstatus.Verdict, *views.PublishedSet) {
	p := n.publications[t.Name]
	if p == nil || p.templateUID != t.UID {
		p = &publication{templateUID: t.UID}
		n.publications[t.Name] = p
	}

	children := &publishedChildren{inventory: n, wasOverdue: p.overdue, modified: t.Created}
	state := n.verifyPublished(t, p, children)
	p.awaited = children.awaited
	p.overdue = children.overdue
	if p.overdue != (File{}) {
		p.awaited = File{}
	}
	return state, p.complete
}

// verifyPublished computes the Published condition. It updates p.complete if the set is complete.
func (n *Namespace) verifyPublished(t *Template, p *publication, children *publishedChildren) fleetstatus.Verdict {
	name := checkpoint.OrdinaryName(t.Name)
	output, presence := n.outputOf(checkpoint.TemplateRef{Namespace: n.name, Name: t.Name, UID: t.UID})

	// It is normal to have no set of files until the first publication is committed. After that, its absence is a failure.
	neverPublished := p.complete == nil
	switch {
	case output == nil && presence != checkpoint.Missing:
		return unreadable(presence, "HAProxyCfg/"+name).At(t.Created)
	case output == nil && neverPublished:
		return conditionUnknown(checkpoint.ReasonObjectMissing, "the template has no current HAProxyCfg", t.Created)
	case output == nil:
		return conditionFalse(checkpoint.ReasonObjectMissing, "the template no longer has a current HAProxyCfg", t.Created)
	case output.set == nil && neverPublished:
		message := fmt.Sprintf("HAProxyCfg/%s: status.auxiliaryFiles is not committed yet", name)
		return conditionUnknown(checkpoint.ReasonUncommitted, message, t.Created)
	case output.set == nil:
		message := fmt.Sprintf("HAProxyCfg/%s: status.auxiliaryFiles is no longer present", name)
		return conditionFalse(checkpoint.ReasonObjectMissing, message, output.written)
	}

	if damage := n.verifyOrdinaryContent(t, output); damage.IsFalse() {
		return damage.At(output.written)
	}
	if p.verified != nil {
		return *p.verified
	}

	found := output.set.Verify(p.acceptedFormat(), children)
	switch found.State {
	case checkpoint.Damaged:
		return conditionFalse(found.Reason, found.Message, children.modified)
	case checkpoint.Unknown:
		return conditionUnknown(found.Reason, found.Message, children.modified)
	}

	p.complete = &views.PublishedSet{
		Name:   name,
		SetID:  output.set.SetID,
		Format: views.SetFormat(checkpoint.FormatOf(output.set.SetID).String()),
		Files:  int32(len(output.set.Lists)),
	}
	const message = "all files of the current HAProxyCfg match its committed references"
	p.verified = new(conditionTrue(checkpoint.ReasonVerified, message, children.modified))
	return *p.verified
}

// acceptedFormat returns the newest format that was accepted. It is that of the last complete set,
// because older formats are rejected.
func (p *publication) acceptedFormat() checkpoint.SetFormat {
	return checkpoint.FormatOf(ptr.Deref(p.complete, views.PublishedSet{}).SetID)
}

// publishedChildren is the checkpoint.ChildReader for one verification. It uses only objects from
// lists and watches, and never requests a live read.
type publishedChildren struct {
	inventory *Namespace
	// wasOverdue is publication.overdue from before this verification.
	wasOverdue File

	// modified is the time of the last write to any file that was looked up.
	modified time.Time
	// awaited is the first file that is Pending. overdue is set to wasOverdue if that file is still
	// Pending.
	awaited, overdue File
}

// Child implements checkpoint.ChildReader.
func (c *publishedChildren) Child(kind, name string) *checkpoint.PublishedChild {
	f := c.inventory.files[File{kind, name}]
	if !f.listed() {
		return nil
	}
	c.modified = timeutil.Latest(c.modified, f.stored.modified)
	return f.stored.asPublished()
}

// Absence implements checkpoint.ChildReader.
func (c *publishedChildren) Absence(kind, name string) checkpoint.Presence {
	presence := c.inventory.absence(kind, name, nil)
	if presence != checkpoint.Pending {
		return presence
	}

	switch key := (File{kind, name}); {
	case key == c.wasOverdue:
		c.overdue = key
		return checkpoint.Missing
	case c.awaited == File{}:
		c.awaited = key
	}
	return presence
}

// AwaitedFile returns a file of the template's ordinary output for which a watch event may still
// arrive. The Published condition is not True while there is one. The caller decides how long to
// wait, because this package has no clock, and then calls StopWaiting.
func (n *Namespace) AwaitedFile(template string) (file File, found bool) {
	if p := n.publications[template]; p != nil {
		file = p.awaited
	}
	return file, file != File{}
}

// StopWaiting makes the next Update report the file that AwaitedFile returns as missing.
func (n *Namespace) StopWaiting(template string) {
	if file, found := n.AwaitedFile(template); found {
		n.publications[template].overdue = file
		n.staleTemplates.Insert(template)
	}
}
