package publish

import (
	"reflect"
	"sync"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
)

// verifier remembers the last verification of a checkpoint.
type verifier struct {
	mu      sync.Mutex
	bundle  checkpoint.Bundle
	verdict checkpoint.Verification
	// output is nil if the checkpoint is not intact, or if nobody has needed it yet.
	output *checkpoint.Output
}

// Verify returns the results of pack.Restore, which must not be modified. It reuses those of the previous call if the
// checkpoint, its pointer and the files that it references are equal, including their content.
func (v *verifier) Verify(b checkpoint.Bundle) (checkpoint.Verification, *checkpoint.Output) {
	v.mu.Lock()
	defer v.mu.Unlock()
	isNew := v.remember(b)
	lacksOutput := v.verdict.State == checkpoint.Verified && v.output == nil
	if isNew || lacksOutput {
		v.verdict, v.output = pack.Restore(v.bundle)
	}
	return v.verdict, v.output
}

// verifyWithoutUnpacking verifies every byte of a checkpoint whose payload the caller has encoded from source. The
// payload's evidence covers all content, so an intact checkpoint holds exactly source, and Verify then returns that
// instead of a second copy. source may be nil.
func (v *verifier) verifyWithoutUnpacking(b checkpoint.Bundle, source *checkpoint.Output) checkpoint.Verification {
	v.mu.Lock()
	defer v.mu.Unlock()
	if isNew := v.remember(b); isNew {
		v.verdict = v.bundle.VerifyOnly()
	}
	if v.verdict.State == checkpoint.Verified && source != nil {
		v.output = source
	}
	return v.verdict
}

// remember replaces the bundle with the parts of b that a verification reads, and reports whether they differ.
// v.mu must be held.
func (v *verifier) remember(b checkpoint.Bundle) (isNew bool) {
	b.Children = referencedChildren(b)
	if p := b.Pointer; p != nil {
		b.Pointer = &checkpoint.Pointer{Name: p.Name, UID: p.UID, Checksum: p.Checksum}
	}
	if reflect.DeepEqual(b, v.bundle) {
		return false
	}

	v.bundle = b
	v.output = nil // Do not hold two outputs in memory.
	return true
}

// referencedChildren returns the children that the checkpoint references, in the order of the references.
func referencedChildren(b checkpoint.Bundle) []*checkpoint.StoredChild {
	if b.Checkpoint.References == nil {
		return nil
	}

	byKey := make(map[objectKey]*checkpoint.StoredChild, len(b.Children))
	for _, child := range b.Children {
		byKey[objectKey{child.Kind, child.Name}] = child
	}

	var children []*checkpoint.StoredChild
	for _, ref := range b.Checkpoint.References.Lists {
		if child := byKey[objectKey{ref.Kind, ref.Name}]; child != nil {
			children = append(children, child)
		}
	}
	return children
}
