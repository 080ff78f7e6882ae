package checkpoint

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/util/intern"
)

// CheckpointSummary holds the names and digests of a checkpoint that verification needs. It has no
// content, so it takes a few KiB regardless of the checkpoint's size. It shares no memory with the
// object it was built from.
//
// Below, the payload is spec.retainedPlan. It holds the plan, and declares the artifacts: the output's files other than
// the configuration.
type CheckpointSummary struct {
	Meta
	TemplateLabel, RetainedFor string
	// Path and Checksum are spec.path and spec.checksum.
	Path, Checksum  string
	SetIDAnnotation string
	References      *References
	Receipts        []PodEntry
	// Configuration is nil if spec.content cannot be decoded.
	Configuration *Sum
	// PlanID is the ID that the plan declares. It is empty if the payload cannot be decoded.
	PlanID string
	// Descriptors lists the declared artifacts in canonical order. It is empty if the payload
	// cannot be decoded.
	Descriptors []Descriptor
	// StoredEvidence is the digest of the whole output that the payload declares (see Evidence). It is empty if
	// there is none, as in HAPTIC's checkpoints.
	StoredEvidence string

	// hashState is the state of the content checksum after the configuration, which is its first
	// input. It is set if Configuration is.
	hashState []byte
	// nameDigest is the digest that the object's name must end with. It is empty if there is no
	// payload.
	nameDigest string
	// planReadable is true if the plan was decoded. Only then are planJSON and files set.
	planReadable bool
	planJSON     Sum
	files        []planFile
	// isChunked is true for the checkpoint of a large fleet.
	isChunked bool
	// blobs holds the digests of the blobs that the configuration refers to. A blob is a downloaded file that is not
	// stored in Kubernetes.
	blobs []string
	findings
}

// planFile is the plan's entry for one file.
type planFile struct {
	path, digest string
	size         int64
	// entries is the digest of the entries if the file is a map.
	entries uint64
}

// planFileAt returns the plan's entry for the file at a runtime path.
func (c *CheckpointSummary) planFileAt(path string) (planFile, bool) {
	i, ok := slices.BinarySearchFunc(c.files, path, func(file planFile, path string) int { return strings.Compare(file.path, path) })
	if !ok {
		return planFile{}, false
	}
	return c.files[i], true
}

// ChildSummary holds the names and digests of a child that verification needs. It shares no memory
// with the object it was built from.
type ChildSummary struct {
	// Name, UID and ResourceVersion are copied from the object's metadata.
	Name, UID, ResourceVersion string
	Terminating                bool
	// checksumMatches is true if the content hashes to Checksum.
	checksumMatches bool
	// Checksum is the checksum that the object declares: the file checksum or, for sealed
	// families, the prefixed seal.
	Checksum string
	// Sum is nil if the content cannot be decoded.
	Sum *Sum

	// entries is the digest of the entries if the file is a map.
	entries  uint64
	findings []Finding
	// blobs holds the digests of the blobs that the content refers to. owners holds the HAProxyCfg
	// owners that are not the controller. Both are almost always empty.
	blobs  []string
	owners []Owner
	// attrs is a *childAttributes during a single Verify call. In a long-lived summary it is a
	// unique.Handle, so that children with equal attributes share one copy.
	attrs interface{ Value() childAttributes }
}

// childAttributes are the properties of a child that do not depend on its content. The children of
// thousands of checkpoints have only a few distinct values.
type childAttributes struct {
	namespace, kind string
	family          Family
	path, fileName  string
	haproxyReads    bool
	// retainedFor and runtimeConfig are the values of the labels with those names.
	retainedFor, runtimeConfig string
	// owner is the controller owner, or zero if there is none.
	owner Owner
}

func newChildAttributes(s *StoredChild) *childAttributes {
	return &childAttributes{
		namespace: s.Namespace, kind: s.Kind, family: s.Family, path: s.Path, fileName: s.FileName,
		haproxyReads: s.HAProxyReads, retainedFor: s.RetainedFor, runtimeConfig: s.RuntimeConfig, owner: s.controller(),
	}
}

func (r *childAttributes) Value() childAttributes { return *r }

// Kind returns the Kubernetes kind of the child.
func (c *ChildSummary) Kind() string { return c.attrs.Value().kind }

func (c *ChildSummary) family() Family { return c.attrs.Value().family }

func (c *ChildSummary) path() string { return c.attrs.Value().path }

func (c *ChildSummary) fileName() string { return c.attrs.Value().fileName }

// lacksSeal reports whether the child's seal is empty. Package convert already reports that as a finding, so the
// checks that need the seal are skipped.
func (c *ChildSummary) lacksSeal() bool { return c.Checksum == sealPrefix }

// fileChecksum returns the checksum of the actual content. It reuses the declared checksum if that
// is correct, so that thousands of verdicts do not each hold a copy.
func (c *ChildSummary) fileChecksum() string {
	if c.checksumMatches {
		return c.Checksum
	}
	return c.Sum.FileChecksum()
}

// maxOwners limits the non-controller owners recorded per child.
const maxOwners = 16

// nonControllerOwners returns the HAProxyCfg owners that are not the controller.
func (m Meta) nonControllerOwners() (owners []Owner) {
	for _, o := range m.Owners {
		if !o.Controller && o.Kind == KindCfg && len(owners) < maxOwners {
			owners = append(owners, Owner{
				APIVersion: intern.String(o.APIVersion),
				Kind:       KindCfg,
				Name:       intern.String(o.Name),
				UID:        intern.String(o.UID),
			})
		}
	}
	return owners
}

// clone returns a copy of the metadata with only the controller owner. The checks need no other
// owner.
func (m Meta) clone() Meta {
	kept := m
	kept.Namespace = intern.String(m.Namespace)
	kept.Name = strings.Clone(m.Name)
	kept.UID = strings.Clone(m.UID)
	kept.ResourceVersion = strings.Clone(m.ResourceVersion)
	kept.Owners = nil
	if o := m.controller(); o.Controller {
		kept.Owners = []Owner{{
			APIVersion: intern.String(o.APIVersion), Kind: intern.String(o.Kind),
			Name: intern.String(o.Name), UID: intern.String(o.UID), Controller: true,
		}}
	}
	return kept
}

// reuseOrClone returns other if it equals text, to save memory, and a copy of text otherwise.
func reuseOrClone(text, other string) string {
	if text == other {
		return other
	}
	return strings.Clone(text)
}

// suffixOrClone returns a substring of whole if whole ends with text, to save memory, and a copy
// of text otherwise.
func suffixOrClone(text, whole string) string {
	if strings.HasSuffix(whole, text) {
		return whole[len(whole)-len(text):]
	}
	return strings.Clone(text)
}

func (r *References) clone(namespace, setID string) *References {
	if r == nil {
		return nil
	}

	lists := r.Lists[:min(len(r.Lists), MaxFiles+1)] // one extra, so that verification sees the excess
	kept := &References{SetID: reuseOrClone(r.SetID, setID), Lists: make([]Reference, 0, len(lists))}
	for _, ref := range lists {
		ref.Kind = intern.String(ref.Kind)
		ref.Name = strings.Clone(ref.Name)
		ref.Namespace = reuseOrClone(ref.Namespace, namespace)
		kept.Lists = append(kept.Lists, ref)
	}

	for _, list := range r.Unsupported[:min(len(r.Unsupported), maxUnsupported)] {
		kept.Unsupported = append(kept.Unsupported, truncate(list))
	}
	return kept
}

// Limits on how many unknown reference lists and pod entries a summary keeps. The stored format
// does not limit them.
const (
	maxUnsupported = 16
	maxReceipts    = 16
)

func clonePodEntries(entries []PodEntry, checksum, planID string) []PodEntry {
	entries = entries[:min(len(entries), maxReceipts)]
	if len(entries) == 0 {
		return nil
	}

	kept := make([]PodEntry, 0, len(entries))
	for _, e := range entries {
		e.PodName = intern.String(e.PodName)
		e.PodUID = intern.String(e.PodUID)
		e.PodRuntimeID = intern.String(e.PodRuntimeID)
		e.Checksum = reuseOrClone(e.Checksum, checksum)
		e.AppliedPlanID = reuseOrClone(e.AppliedPlanID, planID)
		e.RunningPlanID = reuseOrClone(e.RunningPlanID, planID)
		e.WorkerOpsPlanID = reuseOrClone(e.WorkerOpsPlanID, planID)
		e.Mode = intern.String(e.Mode)
		e.LastError = truncate(e.LastError)
		kept = append(kept, e)
	}
	return kept
}

// truncate returns a copy of the first maxQuotedBytes of text.
func truncate(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxQuotedBytes)], ""))
}
