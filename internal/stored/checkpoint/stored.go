package checkpoint

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Owner is a Kubernetes owner reference.
type Owner struct {
	APIVersion, Kind, Name, UID string
	Controller                  bool
}

// Meta is the subset of an object's metadata that verification needs.
type Meta struct {
	Namespace, Name, UID, ResourceVersion string
	Created                               time.Time
	Terminating                           bool
	Owners                                []Owner
}

// TemplateRef identifies an HAProxyTemplateConfig. It is the root of trust: stored objects are only
// accepted if it owns them.
type TemplateRef struct {
	Namespace, Name, UID string
}

// StoredCheckpoint holds the fields of a checkpoint's HAProxyCfg object.
type StoredCheckpoint struct {
	Meta
	// TemplateLabel and RetainedFor are the values of the template-config and retained-for labels.
	TemplateLabel, RetainedFor string
	// Path, Content, Checksum, Compressed and RetainedPlan are the fields of the spec.
	Path, Content, Checksum string
	Compressed              bool
	RetainedPlan            string
	// SetIDAnnotation is the auxiliary-set-id annotation. It must equal References.SetID.
	SetIDAnnotation string
	// References is status.auxiliaryFiles. It is nil until the publisher commits it.
	References *References
	// Receipts is status.deployedToPods. A checkpoint normally has one entry.
	Receipts []PodEntry
}

// StoredChild holds the fields of an object that stores one artifact.
type StoredChild struct {
	Meta
	// Kind is the object's Kubernetes kind. Family is derived from its fields.
	Kind   string
	Family Family
	// RetainedFor and RuntimeConfig are the values of the labels that assign a child to a template
	// or to a single HAProxyCfg.
	RetainedFor, RuntimeConfig string
	// Path is spec.path, or the auxiliary-path annotation of a Secret. FileName is spec.fileName
	// of a general file, and empty for other kinds.
	Path, FileName string
	// Text is the content as stored. It is zstd and base64 if Compressed is set.
	Text string
	// Checksum is the file checksum that the object declares.
	Checksum          string
	Empty, Compressed bool
	// Seal is set for sealed families; see Descriptor.Seal. HAProxyReads is true for a secret file
	// that HAProxy itself reads, as opposed to another process in the pod.
	Seal         string
	HAProxyReads bool
	// SetIDAnnotation is the auxiliary-set-id annotation, which children had before ADR-0031.
	SetIDAnnotation string
	// LabeledFamily and ChecksumAnnotation are what the metadata of a Secret declares, regardless of
	// its data. They are zero for other kinds.
	LabeledFamily      Family
	ChecksumAnnotation string
	// Problems holds findings from converting the object, such as a Secret with an unexpected key.
	Problems []Finding
}

// Reference is one entry in a list of status.auxiliaryFiles.
type Reference struct {
	// List identifies the list that holds the reference. See Family.ReferenceList.
	List                  Family
	Kind, Name, Namespace string
}

// References is status.auxiliaryFiles of a checkpoint, in stored order.
type References struct {
	SetID string
	Lists []Reference
	// Unsupported holds the names of non-empty lists that this release does not know.
	Unsupported []string
}

// PodEntry is one pod's entry in status.deployedToPods.
type PodEntry struct {
	PodName, PodUID, PodRuntimeID                 string
	Checksum                                      string
	AppliedPlanID, RunningPlanID, WorkerOpsPlanID string
	Mode, LastError                               string
}

// Confirms reports whether the entry proves that the pod's HAProxy worker ran the output with
// this content checksum and plan ID. A reload that is only scheduled is not proof. A receipt stays
// valid after its pod is deleted.
func (e PodEntry) Confirms(checksum, planID string) bool {
	return e.whyNotReceipt(checksum, planID) == ""
}

// receiptModes are the apply modes after which the worker runs the output. They exclude
// "scheduled", which has not happened yet, and "rejected".
var receiptModes = map[string]bool{"reload": true, "runtime": true, "file_only": true, "noop": true}

// whyNotReceipt explains why the entry is not a receipt. It returns "" if it is one.
func (e PodEntry) whyNotReceipt(checksum, planID string) string {
	switch {
	case e.PodName == "" || e.PodUID == "" || e.PodRuntimeID == "":
		return "pod name, UID or runtime ID is empty"
	case checksum == "" || e.Checksum != checksum:
		return fmt.Sprintf("checksum: expected %s, found %s", quote(checksum), quote(e.Checksum))
	case planID == "" || e.AppliedPlanID != planID:
		return fmt.Sprintf("appliedPlanID: expected %s, found %s", quote(planID), quote(e.AppliedPlanID))
	case e.RunningPlanID == "":
		return "runningPlanID is empty"
	case e.RunningPlanID != planID && e.WorkerOpsPlanID != planID:
		return fmt.Sprintf("runningPlanID and workerOpsPlanID: expected one of them to be %s, found %s and %s",
			quote(planID), quote(e.RunningPlanID), quote(e.WorkerOpsPlanID))
	case e.LastError != "":
		return "lastError is not empty"
	case !receiptModes[e.Mode]:
		return fmt.Sprintf("mode %s does not mean that the configuration was applied", quote(e.Mode))
	}
	return ""
}

// Pointer is an entry in status.retainedConfigs of the template's ordinary (non-checkpoint)
// HAProxyCfg. A checkpoint that has a pointer is called promoted.
type Pointer struct {
	Name, UID, Checksum string
	// ReplacedAt is when the pointer left the first place of the list, in UTC and whole seconds. It is zero for the
	// first pointer, and if the time was not recorded.
	ReplacedAt time.Time
	// Change tells users what changed since the checkpoint that this one replaced. No decision depends on it.
	Change string
}

// MaxChangeBytes limits Pointer.Change.
const MaxChangeBytes = 100

// SameTarget reports whether two pointers name the same checkpoint. Unlike ==, it ignores ReplacedAt and Change.
func (p Pointer) SameTarget(other Pointer) bool {
	return p.Name == other.Name && p.UID == other.UID && p.Checksum == other.Checksum
}

// expectedOwner identifies the owner that an object must have. The object must be in the same
// namespace.
type expectedOwner struct {
	kind, namespace, name, uid string
}

// controller returns the controller owner, or the zero Owner if there is none.
func (m Meta) controller() Owner {
	if i := slices.IndexFunc(m.Owners, func(o Owner) bool { return o.Controller }); i >= 0 {
		return m.Owners[i]
	}
	return Owner{}
}

// OwnerProblem explains why an object in namespace with the given controller owner does not belong
// to the template. It returns "" if it does. Pass the zero Owner for an object without a
// controller.
func (t TemplateRef) OwnerProblem(controller Owner, namespace string) string {
	return controllerProblem(controller, namespace, expectedOwner{KindTemplate, t.Namespace, t.Name, t.UID})
}

// controllerProblem explains how the controller owner differs from want. It returns "" if they
// match.
func controllerProblem(owner Owner, namespace string, want expectedOwner) string {
	if !owner.Controller {
		return fmt.Sprintf("metadata.ownerReferences: no controller; expected %s %s", want.kind, quote(want.name))
	}
	return ownerProblem(owner, namespace, want)
}

// ownerProblem compares API group, kind, name, namespace and UID. A UID alone could be copied, and
// a name alone could be reused by a new object.
func ownerProblem(owner Owner, namespace string, want expectedOwner) string {
	group, _, _ := strings.Cut(owner.APIVersion, "/")
	for _, field := range [...]struct{ name, want, found string }{
		{"metadata.ownerReferences: uid", want.uid, owner.UID},
		{"metadata.ownerReferences: name", want.name, owner.Name},
		{"metadata.ownerReferences: kind", want.kind, owner.Kind},
		{"metadata.ownerReferences: group of apiVersion", Group, group},
		{"metadata.namespace", want.namespace, namespace},
	} {
		if field.found != field.want || field.found == "" {
			return fmt.Sprintf("%s: expected %s, found %s", field.name, quote(field.want), quote(field.found))
		}
	}
	return ""
}
