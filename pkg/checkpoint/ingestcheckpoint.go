package checkpoint

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/holdfast-project/holdfast/pkg/intern"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// IngestCheckpoint reads a stored checkpoint and keeps nothing of its bytes.
func IngestCheckpoint(s *StoredCheckpoint) *CheckpointFacts {
	facts, _ := readCheckpoint(s, nil)
	return facts
}

// readCheckpoint is ingestion that hands out what it read, which must not be written to.
func readCheckpoint(s *StoredCheckpoint, budget *Budget) (*CheckpointFacts, *payload) {
	f := &CheckpointFacts{
		Meta: s.Meta.keep(),
		// Both are mostly the owner's, which was kept just now.
		TemplateLabel: intern.Text(s.TemplateLabel), RetainedFor: intern.Text(s.RetainedFor),
		Path: intern.Text(s.Path), Checksum: strings.Clone(s.Checksum), SetIDAnnotation: strings.Clone(s.SetIDAnnotation),
	}
	f.findings.object = objectName{KindCfg, f.Name}
	f.References = s.References.keep(f.Namespace, f.SetIDAnnotation)
	if f.Path == "" {
		f.damaged(ReasonConfigurationPathMissing, "spec.path is empty")
	}
	configuration, stream := f.readConfiguration(s, budget)
	p := f.readPayload(s)
	p.configuration, p.stream = configuration, stream
	f.checkDescriptors(p)
	if p.decoded != nil {
		f.checkPlan(p)
	}
	f.Receipts = keepEntries(s.Receipts, f.Checksum, f.PlanID)
	return f, p
}

func (f *CheckpointFacts) readConfiguration(s *StoredCheckpoint, budget *Budget) (configuration []byte, stream contentStream) {
	if s.Content == "" {
		f.damaged(ReasonConfigurationUnreadable, "spec.content is empty")
		return nil, stream
	}
	configuration, err := loadView(s.Content, s.Compressed, budget)
	if err != nil {
		f.unreadable(ReasonConfigurationUnreadable, "spec.content", err)
		return nil, stream
	}
	stream = newContentStream(configuration)
	f.Configuration = &Sum{Size: int64(len(configuration)), SHA256: stream.digest(), PlanDigest: plan.Digest(configuration)}
	f.blobs = blobsIn(configuration)
	return configuration, stream
}

func (f *CheckpointFacts) readPayload(s *StoredCheckpoint) *payload {
	if s.RetainedPlan == "" {
		f.damaged(ReasonPayloadMissing, "spec.retainedPlan is empty")
		return &payload{}
	}
	f.binding = payloadBinding(s.Checksum, s.RetainedPlan)
	const field = "spec.retainedPlan"
	p, err := decodePayload(s.RetainedPlan)
	schema, otherSchema := errors.AsType[*plan.SchemaError](err)
	bound, beyondBound := errors.AsType[*plan.BoundError](err)
	switch {
	case err == nil:
	case otherSchema:
		f.unknown(ReasonUnsupportedSchema, "%s: %v", field, schema)
	case errors.Is(err, jsontext.ErrDuplicateName):
		f.unknown(ReasonNonCanonical, "%s: %v", field, err)
	case beyondBound:
		f.unreadable(cmp.Or(boundReasons[bound.What], ReasonTooLarge), field, err)
	default:
		f.unreadable(ReasonPayloadUnreadable, field, err)
	}
	return p
}

var boundReasons = map[string]Reason{plan.BoundFiles: ReasonTooManyFiles, plan.BoundSections: ReasonTooManySections}

// checkDescriptors keeps the declared artifacts and finds those that contradict
// each other.
func (f *CheckpointFacts) checkDescriptors(p *payload) {
	runtimePaths := make(map[string]string, 1+len(p.outer.Artifacts))
	runtimePaths[plan.ConfigPath] = ""
	paths := make(map[artifactKey]bool, len(p.outer.Artifacts))
	names := make(map[artifactKey]string, len(p.outer.Artifacts))
	f.Descriptors = make([]Descriptor, 0, len(p.outer.Artifacts))
	for _, d := range p.outer.Artifacts {
		d.Path = intern.Text(d.Path)
		// Names are base names of paths or paths themselves, and runtime paths their ends.
		d.Name, d.RuntimePath = partOrClone(d.Name, d.Path), partOrClone(d.RuntimePath, d.Path)
		f.Descriptors = append(f.Descriptors, d)
		if other, taken := runtimePaths[d.RuntimePath]; taken {
			owner := "the configuration"
			if d.RuntimePath != plan.ConfigPath {
				owner = "artifact " + shown(other)
			}
			f.damaged(ReasonDuplicatePath, "artifact %s: runtime path %s belongs to %s already",
				shown(d.Path), shown(d.RuntimePath), owner)
		} else {
			runtimePaths[d.RuntimePath] = d.Path
		}
		if !d.Family.Valid() {
			f.unknown(ReasonUnsupportedFamily, "artifact %s: family %d is of a later release", shown(d.Path), d.Family)
			continue
		}
		if d.Family.IsKeyed() != (d.Seal != "") {
			f.damaged(ReasonSealMismatch, "artifact %s of family %s: has a seal: %t", shown(d.Path), d.Family, d.Seal != "")
		}
		key, name := artifactKey{d.Family, d.Path}, artifactKey{storage(d.Family), d.Name}
		other, taken := names[name]
		switch {
		case paths[key]:
			f.damaged(ReasonDuplicateArtifact, "artifact %s of family %s is declared twice", shown(d.Path), d.Family)
		case taken:
			f.damaged(ReasonDuplicateArtifact, "artifacts %s and %s are both stored as %s",
				shown(other), shown(d.Path), shown(d.Name))
		}
		paths[key], names[name] = true, d.Path
	}
	slices.SortStableFunc(f.Descriptors, compareWalked)
}

// storage is the family in whose name space the family's files lie.
func storage(f Family) Family {
	if f == GeneralCA || f == CRTList {
		return General
	}
	return f
}

// checkPlan checks the plan against everything that the checkpoint itself holds, and
// keeps what children are compared with.
func (f *CheckpointFacts) checkPlan(p *payload) {
	f.readable, f.PlanID, f.StoredEvidence = true, p.decoded.Plan.ID, p.outer.Evidence
	f.planJSON = Summarize(p.inner.Plan)
	if f.PlanID != p.decoded.ComputedID {
		f.mismatch(ReasonPlanIDMismatch, "plan id", f.PlanID, p.decoded.ComputedID)
	}
	if len(p.unknownMembers) > 0 {
		f.note(ReasonUnknownMembers, "spec.retainedPlan: members of a later release: %s", shown(strings.Join(p.unknownMembers, ", ")))
	}
	f.checkBackends(p)
	f.checkPlanFiles(p.decoded.Plan)
	if p.configuration != nil {
		f.checkSections(p.decoded.Plan, p.configuration)
	}
}
