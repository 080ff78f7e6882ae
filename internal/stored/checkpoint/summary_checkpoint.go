package checkpoint

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/intern"
)

// InspectCheckpoint decodes a checkpoint, runs the checks that need only this object, and
// returns its summary. Problems are recorded in the summary and reported by VerifySummary.
//
// It also returns the unverified plan and configuration. Each is nil if it cannot be decoded. The caller must not modify them.
func InspectCheckpoint(s *StoredCheckpoint) (*CheckpointSummary, *plan.Plan, []byte) {
	summary, p := readCheckpoint(s, nil)
	if p.decoded == nil {
		return summary, nil, p.configuration
	}
	return summary, p.decoded.Plan, p.configuration
}

// WithStatusOf returns the summary of s without decoding anything. s must have the name and the spec of the
// object that c summarizes.
func (c *CheckpointSummary) WithStatusOf(s *StoredCheckpoint) *CheckpointSummary {
	summary := *c
	summary.readMetadata(s)
	summary.Receipts = clonePodEntries(s.Receipts, summary.Checksum, summary.PlanID)
	return &summary
}

// readMetadata copies the metadata and the references. Only VerifySummary checks them.
func (c *CheckpointSummary) readMetadata(s *StoredCheckpoint) {
	c.Meta = s.Meta.clone()
	// These labels usually equal the owner's name and UID, which clone has just interned.
	c.TemplateLabel = intern.String(s.TemplateLabel)
	c.RetainedFor = intern.String(s.RetainedFor)
	c.SetIDAnnotation = strings.Clone(s.SetIDAnnotation)
	c.findings.object = objectName{KindCfg, c.Name}
	c.References = s.References.clone(c.Namespace, c.SetIDAnnotation)
}

// readCheckpoint is like InspectCheckpoint but returns all decoded data, which the caller
// must not modify.
func readCheckpoint(s *StoredCheckpoint, budget *Budget) (*CheckpointSummary, *payload) {
	summary := &CheckpointSummary{Path: intern.String(s.Path), Checksum: strings.Clone(s.Checksum)}
	summary.readMetadata(s)
	if summary.Path == "" {
		summary.damaged(CauseConfigurationPathMissing, "spec.path is empty")
	}

	configuration, hasher := summary.readConfiguration(s, budget)
	p := summary.readPayload(s)
	p.configuration = configuration
	p.hasher = hasher
	summary.checkDescriptors(p)
	if p.decoded != nil {
		summary.checkPlan(p)
	}

	summary.Receipts = clonePodEntries(s.Receipts, summary.Checksum, summary.PlanID)
	return summary, p
}

func (c *CheckpointSummary) readConfiguration(s *StoredCheckpoint, budget *Budget) (configuration []byte, hasher contentHasher) {
	if s.Content == "" {
		c.damaged(CauseConfigurationUnreadable, "spec.content is empty")
		return nil, hasher
	}

	configuration, err := decodeNoCopy(s.Content, s.Compressed, budget)
	if err != nil {
		c.unreadable(CauseConfigurationUnreadable, "spec.content", err)
		return nil, hasher
	}

	hasher = newContentHasher(configuration)
	c.Configuration = &Sum{Size: int64(len(configuration)), SHA256: hasher.digest(), PlanDigest: plan.Digest(configuration)}
	c.hashState = hasher.state()
	c.blobs = findBlobs(configuration)
	return configuration, hasher
}

func (c *CheckpointSummary) readPayload(s *StoredCheckpoint) *payload {
	if s.RetainedPlan == "" {
		c.damaged(CausePayloadMissing, "spec.retainedPlan is empty")
		return &payload{}
	}

	c.nameDigest = payloadDigest(s.Checksum, s.RetainedPlan)
	const field = "spec.retainedPlan"
	p, err := decodePayload(s.RetainedPlan)
	if err == nil {
		return p
	}

	schemaErr, otherSchema := errors.AsType[*plan.SchemaError](err)
	limitErr, overLimit := errors.AsType[*plan.LimitError](err)
	switch {
	case otherSchema:
		c.unknown(CauseUnsupportedSchema, "%s: %v", field, schemaErr)
	case errors.Is(err, jsontext.ErrDuplicateName):
		c.unknown(CauseNonCanonical, "%s: %v", field, err)
	case overLimit:
		c.unreadable(cmp.Or(limitCauses[limitErr.What], CauseTooLarge), field, err)
	default:
		c.unreadable(CausePayloadUnreadable, field, err)
	}
	return p
}

var limitCauses = map[string]Cause{plan.LimitFiles: CauseTooManyFiles, plan.LimitSections: CauseTooManySections}

// checkDescriptors records the declared artifacts and reports conflicts between them.
//
// A runtime path must be unique in the output, a path within its family, and a name within its nameScope. The values of
// runtimePaths and names are the paths of the artifacts that use them, for messages.
func (c *CheckpointSummary) checkDescriptors(p *payload) {
	runtimePaths := make(map[string]string, 1+len(p.outer.Artifacts))
	runtimePaths[plan.ConfigPath] = ""
	paths := make(map[artifactKey]bool, len(p.outer.Artifacts))
	names := make(map[artifactKey]string, len(p.outer.Artifacts))
	c.Descriptors = make([]Descriptor, 0, len(p.outer.Artifacts))
	for _, d := range p.outer.Artifacts {
		d.Path = intern.String(d.Path)
		// The name and the runtime path are usually suffixes of the path and can share its memory.
		d.Name = suffixOrClone(d.Name, d.Path)
		d.RuntimePath = suffixOrClone(d.RuntimePath, d.Path)
		c.Descriptors = append(c.Descriptors, d)
		if other, taken := runtimePaths[d.RuntimePath]; taken {
			owner := "the configuration"
			if d.RuntimePath != plan.ConfigPath {
				owner = "artifact " + quote(other)
			}

			c.damaged(CauseDuplicatePath, "artifact %s: runtime path %s is already used by %s",
				quote(d.Path), quote(d.RuntimePath), owner)
		} else {
			runtimePaths[d.RuntimePath] = d.Path
		}
		if !d.Family.Valid() {
			c.unknown(CauseUnsupportedFamily, "artifact %s: unknown family %d, probably from a newer release", quote(d.Path), d.Family)
			continue
		}
		if d.Family.IsSealed() != (d.Seal != "") {
			c.damaged(CauseSealMismatch, "artifact %s of family %s: seal is present: %t, which is invalid for this family", quote(d.Path), d.Family, d.Seal != "")
		}

		key := artifactKey{d.Family, d.Path}
		name := artifactKey{nameScope(d.Family), d.Name}
		other, taken := names[name]
		switch {
		case paths[key]:
			c.damaged(CauseDuplicateArtifact, "artifact %s of family %s is declared twice", quote(d.Path), d.Family)
		case taken:
			c.damaged(CauseDuplicateArtifact, "artifacts %s and %s are both stored as %s",
				quote(other), quote(d.Path), quote(d.Name))
		}

		paths[key] = true
		names[name] = d.Path
	}

	slices.SortStableFunc(c.Descriptors, compareCanonical)
}

// nameScope returns the family within which the names of f's artifacts must be unique. General,
// GeneralCA and CRTList share one scope.
func nameScope(f Family) Family {
	if f == GeneralCA || f == CRTList {
		return General
	}
	return f
}

// checkPlan checks the plan against the rest of the checkpoint object. It also records the plan's
// file entries, which are later compared with the children.
func (c *CheckpointSummary) checkPlan(p *payload) {
	c.planReadable = true
	c.isChunked = p.decoded.Plan.IsChunked()
	c.PlanID = p.decoded.Plan.ID
	c.StoredEvidence = p.outer.Evidence
	c.planJSON = NewSum(p.inner.Plan)
	if c.PlanID != p.decoded.ComputedID {
		c.mismatch(CausePlanIDMismatch, "plan id", c.PlanID, p.decoded.ComputedID)
	}
	if len(p.unknownFields) > 0 {
		c.note(CauseUnknownMembers, "spec.retainedPlan: unknown fields, probably from a newer release: %s",
			quote(strings.Join(p.unknownFields, ", ")))
	}

	c.checkBackends(p)
	c.checkPlanFiles(p.decoded.Plan)
	if p.configuration != nil {
		c.checkSections(p.decoded.Plan, p.configuration)
	}
}

// maxTotalBytes returns the size limit of the configuration and all artifacts together.
func (c *CheckpointSummary) maxTotalBytes() int64 {
	return int64(plan.LimitsFor(c.isChunked).ApplyBytes)
}
