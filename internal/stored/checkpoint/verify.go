package checkpoint

import "bytes"

// Bundle holds all stored objects of one checkpoint, including their content.
type Bundle struct {
	Template   TemplateRef
	Checkpoint *StoredCheckpoint
	// Children may include objects that the checkpoint does not reference.
	Children []*StoredChild
	// Pointer is the pointer to the checkpoint, or nil if the checkpoint is not promoted.
	Pointer *Pointer
}

// loadedChild is a child that is decoded on first use.
type loadedChild struct {
	stored  *StoredChild
	summary *ChildSummary
	content []byte
}

// bundleVerification holds the state of verifying one Bundle. It decodes only referenced children
// and charges them all to one budget.
type bundleVerification struct {
	verifier
	budget   *Budget
	children map[objectName]*loadedChild
	*payload
}

// Verify verifies the checkpoint and restores its output. The output is nil if the verdict is
// Damaged or if some content could not be read.
func (b Bundle) Verify() (Verification, *Output) {
	v := b.read()
	partlyUnread := v.Evidence == "" // this digest needs all of the content
	if v.State == Damaged || partlyUnread {
		return v.Verification, nil
	}
	return v.Verification, v.restore()
}

// VerifyOnly is like Verify but does not restore the output, which avoids copying the content.
func (b Bundle) VerifyOnly() Verification { return b.read().Verification }

// read decodes the bundle and runs the verifier, which calls back for the children and the content checksum.
func (b Bundle) read() *bundleVerification {
	v := &bundleVerification{budget: NewBudget(), children: make(map[objectName]*loadedChild, len(b.Children))}
	for _, child := range b.Children {
		if child.Namespace == b.Checkpoint.Namespace {
			v.children[objectName{child.Kind, child.Name}] = &loadedChild{stored: child}
		}
	}

	v.VerifyInput = VerifyInput{Template: b.Template, Pointer: b.Pointer, Child: v.child}
	v.VerifyInput.Checkpoint, v.payload = readCheckpoint(b.Checkpoint, v.budget)
	v.ContentChecksum = func(string) (string, bool) { return v.hasher.checksumWith(v.artifacts()), true }
	v.verifier.run()
	return v
}

func (v *bundleVerification) child(kind, name string) (*ChildSummary, Presence) {
	c, ok := v.children[objectName{kind, name}]
	if !ok {
		return nil, Missing
	}
	if c.summary == nil {
		c.summary, c.content = readChild(c.stored, v.budget)
	}
	return c.summary, Present
}

// artifacts returns the files that the checkpoint both declares and references, with their decoded content.
func (v *bundleVerification) artifacts() []Artifact {
	artifacts := make([]Artifact, 0, len(v.rows))
	for i := range v.rows {
		if row := &v.rows[i]; row.declared && row.ref != nil {
			artifacts = append(artifacts, Artifact{Descriptor: row.Descriptor, Content: v.children[row.object].content})
		}
	}
	return artifacts
}

// restore rebuilds the output as it was published. The result shares no memory with the bundle.
func (v *bundleVerification) restore() *Output {
	o := &Output{
		ConfigurationPath: v.ConfigurationPath,
		Configuration:     bytes.Clone(v.configuration),
		Plan:              v.decoded.Plan,
		Backends:          v.inner.Backends,
		Artifacts:         v.artifacts(),
	}
	for i := range o.Artifacts {
		o.Artifacts[i].Content = bytes.Clone(o.Artifacts[i].Content)
	}

	if o.Backends == nil {
		o.Backends = map[string]BackendText{}
	}
	return o
}
