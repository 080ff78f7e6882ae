package checkpoint

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/pkg/intern"
)

// CheckpointFacts is what remains of a checkpoint once it has been read: a few
// KiB whatever its size, and no content. It holds no reference into what it was
// read from.
type CheckpointFacts struct {
	Meta
	TemplateLabel, RetainedFor string
	// Path and Checksum are declared by the object.
	Path, Checksum  string
	SetIDAnnotation string
	References      *References
	Receipts        []PodEntry
	// Configuration is nil if spec.content cannot be read.
	Configuration *Sum
	// PlanID is the plan's declared ID; empty if the payload cannot be read.
	PlanID string
	// Descriptors are the declared artifacts in walk order; empty if the payload
	// cannot be read.
	Descriptors []Descriptor
	// StoredEvidence is empty if the checkpoint carries none.
	StoredEvidence string

	// binding is the digest that must end the object's name; empty without payload.
	binding string
	// readable tells whether the plan was read, so that planJSON and files are complete.
	readable bool
	planJSON Sum
	files    []planFile
	// blobs are the blobs that the configuration names.
	blobs []string
	findings
}

// planFile is what a plan says about one file.
type planFile struct {
	path, digest string
	size         int64
	// entries is the digest of a map's entries.
	entries uint64
}

// planFileAt is what the plan says about the file at a runtime path.
func (f *CheckpointFacts) planFileAt(path string) (planFile, bool) {
	i, ok := slices.BinarySearchFunc(f.files, path, func(file planFile, path string) int { return strings.Compare(file.path, path) })
	if !ok {
		return planFile{}, false
	}
	return f.files[i], true
}

// ChildFacts is what remains of a child once it has been read. It holds no
// reference into what it was read from.
type ChildFacts struct {
	// Name, UID and ResourceVersion are the object's.
	Name, UID, ResourceVersion string
	Terminating                bool
	// hashes tells that the content hashes to Checksum.
	hashes bool
	// Checksum is the declared identity checksum: the file checksum, or the seal of
	// families that have one.
	Checksum string
	// Sum is nil if the content cannot be read.
	Sum *Sum

	// entries is the digest of a map's entries.
	entries  uint64
	findings []Finding
	// blobs are the blobs that the content names, and owners the outputs that own the
	// object without controlling it. There are hardly ever any.
	blobs  []string
	owners []Owner
	// role is a *childRole while the object is at hand. In facts that outlive it, it is
	// a handle: kept once for all children that have it in common.
	role interface{ Value() childRole }
}

// childRole is what a file is in its template, whatever its content: the children
// of thousands of checkpoints have a few of them.
type childRole struct {
	namespace, kind string
	family          Family
	path, fileName  string
	haproxyReads    bool
	// retainedFor and runtimeConfig are the labels.
	retainedFor, runtimeConfig string
	// owner is the controller owner; zero without one.
	owner Owner
}

func newChildRole(s *StoredChild) *childRole {
	return &childRole{
		namespace: s.Namespace, kind: s.Kind, family: s.Family, path: s.Path, fileName: s.FileName,
		haproxyReads: s.HAProxyReads, retainedFor: s.RetainedFor, runtimeConfig: s.RuntimeConfig, owner: s.controller(),
	}
}

func (r *childRole) Value() childRole { return *r }

// Kind is the object's.
func (f *ChildFacts) Kind() string { return f.role.Value().kind }

func (f *ChildFacts) family() Family { return f.role.Value().family }

func (f *ChildFacts) path() string { return f.role.Value().path }

func (f *ChildFacts) fileName() string { return f.role.Value().fileName }

// fileChecksum is that of the content. Mostly it is the one that the object states, and
// verdicts of thousands of checkpoints need not each have a copy.
func (f *ChildFacts) fileChecksum() string {
	if f.hashes {
		return f.Checksum
	}
	return f.Sum.FileChecksum()
}

// maxOwners bounds what is kept of an object's further owners.
const maxOwners = 16

// furtherOwners are the outputs among the owners that are no controller.
func (m Meta) furtherOwners() (owners []Owner) {
	for _, o := range m.Owners {
		if !o.Controller && o.Kind == KindCfg && len(owners) < maxOwners {
			owners = append(owners, Owner{APIVersion: intern.Text(o.APIVersion), Kind: KindCfg, Name: intern.Text(o.Name), UID: intern.Text(o.UID)})
		}
	}
	return owners
}

// keep is a copy of the meta data without what no check needs.
func (m Meta) keep() Meta {
	kept := m
	kept.Namespace, kept.Name = intern.Text(m.Namespace), strings.Clone(m.Name)
	kept.UID, kept.ResourceVersion = strings.Clone(m.UID), strings.Clone(m.ResourceVersion)
	kept.Owners = nil
	if o := m.controller(); o.Controller {
		kept.Owners = []Owner{{
			APIVersion: intern.Text(o.APIVersion), Kind: intern.Text(o.Kind),
			Name: intern.Text(o.Name), UID: intern.Text(o.UID), Controller: true,
		}}
	}
	return kept
}

// sameOrClone is text without memory of its own where it equals another one.
func sameOrClone(text, other string) string {
	if text == other {
		return other
	}
	return strings.Clone(text)
}

// partOrClone is text without memory of its own where whole ends with it.
func partOrClone(text, whole string) string {
	if strings.HasSuffix(whole, text) {
		return whole[len(whole)-len(text):]
	}
	return strings.Clone(text)
}

func (r *References) keep(namespace, setID string) *References {
	if r == nil {
		return nil
	}
	lists := r.Lists[:min(len(r.Lists), MaxFiles+1)]
	kept := &References{SetID: sameOrClone(r.SetID, setID), Lists: make([]Reference, 0, len(lists))}
	for _, ref := range lists {
		ref.Kind, ref.Name, ref.Namespace = intern.Text(ref.Kind), strings.Clone(ref.Name), sameOrClone(ref.Namespace, namespace)
		kept.Lists = append(kept.Lists, ref)
	}
	for _, list := range r.Unsupported[:min(len(r.Unsupported), maxUnsupported)] {
		kept.Unsupported = append(kept.Unsupported, shortened(list))
	}
	return kept
}

// Bounds of what facts keep of lists that have no bound of their own.
const (
	maxUnsupported = 16
	maxReceipts    = 16
)

func keepEntries(entries []PodEntry, checksum, planID string) []PodEntry {
	entries = entries[:min(len(entries), maxReceipts)]
	if len(entries) == 0 {
		return nil
	}
	kept := make([]PodEntry, 0, len(entries))
	for _, e := range entries {
		e.PodName, e.PodUID, e.PodRuntimeID = intern.Text(e.PodName), intern.Text(e.PodUID), intern.Text(e.PodRuntimeID)
		e.Checksum, e.AppliedPlanID = sameOrClone(e.Checksum, checksum), sameOrClone(e.AppliedPlanID, planID)
		e.RunningPlanID, e.WorkerOpsPlanID = sameOrClone(e.RunningPlanID, planID), sameOrClone(e.WorkerOpsPlanID, planID)
		e.Mode, e.LastError = intern.Text(e.Mode), shortened(e.LastError)
		kept = append(kept, e)
	}
	return kept
}

// shortened is the start of a text of which only its presence matters.
func shortened(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxShown)], ""))
}
