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
	output  *checkpoint.Output
}

// Verify returns the results of pack.Restore, which must not be modified. It reuses those of the previous call if the
// checkpoint, its pointer and the files that it references are equal, including their content.
func (v *verifier) Verify(b checkpoint.Bundle) (checkpoint.Verification, *checkpoint.Output) {
	b.Children = referencedChildren(b)
	v.mu.Lock()
	defer v.mu.Unlock()
	if !reflect.DeepEqual(b, v.bundle) {
		v.bundle = b
		v.output = nil // Do not hold two outputs in memory.
		v.verdict, v.output = pack.Restore(b)
	}
	return v.verdict, v.output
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
