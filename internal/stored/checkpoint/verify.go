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
	// verifier works on summaries, and holds the result. The other fields hold the content that the summaries omit.
	verifier verifier
	payload  *payload
	children map[objectName]*loadedChild
	budget   *Budget
}

// Verify verifies the checkpoint and restores its output. The output is nil if the verdict is
// Damaged or if some content could not be read.
func (b Bundle) Verify() (Verification, *Output) {
	v := b.decodeAndVerify()
	result := v.verifier.Verification
	if result.State == Damaged || !result.hasReadAllContent() {
		return result, nil
	}
	return result, v.restore()
}

// hasReadAllContent reports whether the configuration, the plan and every declared artifact could be read. The
// verifier computes Evidence, a digest over all of them, exactly in that case.
func (v Verification) hasReadAllContent() bool { return v.Evidence != "" }

// VerifyOnly is like Verify but does not restore the output, which avoids copying the content.
func (b Bundle) VerifyOnly() Verification { return b.decodeAndVerify().verifier.Verification }

// decodeAndVerify decodes the checkpoint and runs the verifier, which calls back for the children and the content checksum.
func (b Bundle) decodeAndVerify() *bundleVerification {
	v := &bundleVerification{budget: NewBudget(), children: make(map[objectName]*loadedChild, len(b.Children))}
	for _, child := range b.Children {
		if child.Namespace == b.Checkpoint.Namespace {
			v.children[objectName{child.Kind, child.Name}] = &loadedChild{stored: child}
		}
	}

	var summary *CheckpointSummary
	summary, v.payload = readCheckpoint(b.Checkpoint, v.budget)
	v.budget.remaining += summary.maxTotalBytes() - MaxTotalBytes // only the plan says whether the fleet is large

	v.verifier.VerifyInput = VerifyInput{
		Template:        b.Template,
		Checkpoint:      summary,
		Pointer:         b.Pointer,
		Child:           v.child,
		ContentChecksum: v.contentChecksum,
	}
	v.verifier.run()
	return v
}

// contentChecksum implements VerifyInput.ContentChecksum. The evidence is a cache key for callers that lack the
// content. A bundle has the content, so it ignores the key and always knows the checksum.
func (v *bundleVerification) contentChecksum(evidence string) (checksum string, known bool) {
	return v.payload.hasher.checksumWith(v.artifacts()), true
}

// child implements VerifyInput.Child. It keeps the decoded content for artifacts.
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
//
// Call it only once the verifier has read all content. Every declared file then has an entry in v.children, whereas
// the lookup of a missing child would return nil.
func (v *bundleVerification) artifacts() []Artifact {
	pairs := v.verifier.pairs
	artifacts := make([]Artifact, 0, len(pairs))
	for i := range pairs {
		if pair := &pairs[i]; pair.declared && pair.ref != nil {
			artifacts = append(artifacts, Artifact{Descriptor: pair.Descriptor, Content: v.children[pair.object].content})
		}
	}
	return artifacts
}

// restore rebuilds the output as it was published. The result shares no memory with the bundle.
func (v *bundleVerification) restore() *Output {
	o := &Output{
		ConfigurationPath: v.verifier.ConfigurationPath,
		Configuration:     bytes.Clone(v.payload.configuration),
		Plan:              v.payload.decoded.Plan,
		Backends:          v.payload.inner.Backends,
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
