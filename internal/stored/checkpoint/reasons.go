package checkpoint

import "slices"

// Reason is a machine-readable cause of a finding, a condition or a refused recovery. The values
// are the constants of this package. They are stable, so operators, alerts and tests can rely on
// them. docs/troubleshooting/reasons.md explains each one.
type Reason string

// Reasons for a successful or pending verification.
const (
	// ReasonVerified means that every check passed.
	ReasonVerified Reason = "Verified"
	// ReasonVerifying means that the content has not been read yet. The state is Unknown until it
	// has.
	ReasonVerifying Reason = "Verifying"
)

// Reasons for the state Damaged that concern the checkpoint object.
const (
	// ReasonOwnerMismatch means that the controller owner has the wrong group, kind, name,
	// namespace or UID.
	ReasonOwnerMismatch Reason = "OwnerMismatch"
	// ReasonTerminating means that the object is being deleted.
	ReasonTerminating Reason = "Terminating"
	// ReasonPointerMismatch means that the pointer's name, UID or checksum does not match the
	// checkpoint.
	ReasonPointerMismatch Reason = "PointerMismatch"
	// ReasonPayloadMissing means that spec.retainedPlan is empty.
	ReasonPayloadMissing Reason = "PayloadMissing"
	// ReasonPayloadUnreadable means that spec.retainedPlan cannot be decoded.
	ReasonPayloadUnreadable Reason = "PayloadUnreadable"
	// ReasonNameMismatch means that the object's name does not match its checksum and payload.
	ReasonNameMismatch Reason = "NameMismatch"
	// ReasonConfigurationUnreadable means that spec.content is empty or cannot be decoded.
	ReasonConfigurationUnreadable Reason = "ConfigurationUnreadable"
	// ReasonConfigurationPathMissing means that spec.path is empty.
	ReasonConfigurationPathMissing Reason = "ConfigurationPathMissing"
	// ReasonContentChecksumMismatch means that the computed content checksum differs from
	// spec.checksum.
	ReasonContentChecksumMismatch Reason = "ContentChecksumMismatch"
	// ReasonEvidenceMismatch means that the evidence in the payload does not match the stored
	// content.
	ReasonEvidenceMismatch Reason = "EvidenceMismatch"
)

// Reasons for the state Damaged that concern the plan.
const (
	// ReasonPlanIDMismatch means that the plan does not hash to its ID.
	ReasonPlanIDMismatch Reason = "PlanIDMismatch"
	// ReasonSectionMismatch means that the lengths or digests of the sections do not match the
	// configuration.
	ReasonSectionMismatch Reason = "SectionMismatch"
	// ReasonSectionKindMismatch means that a section has an unknown kind.
	ReasonSectionKindMismatch Reason = "SectionKindMismatch"
	// ReasonDuplicateSection means that two backend sections or two profile sections have the same
	// name.
	ReasonDuplicateSection Reason = "DuplicateSection"
	// ReasonBackendsMismatch means that the payload, the plan and the sections list different
	// backends.
	ReasonBackendsMismatch Reason = "BackendsMismatch"
	// ReasonBackendRecordMismatch means that a backend's record, which includes its servers, does
	// not match its recordDigest.
	ReasonBackendRecordMismatch Reason = "BackendRecordMismatch"
	// ReasonBackendTextMismatch means that a backend's text does not match its digest in the plan.
	ReasonBackendTextMismatch Reason = "BackendTextMismatch"
	// ReasonProfilesMismatch means that the plan and the sections list different profiles.
	ReasonProfilesMismatch Reason = "ProfilesMismatch"
	// ReasonProfileTextMismatch means that a profile's text does not match its digest in the plan.
	ReasonProfileTextMismatch Reason = "ProfileTextMismatch"
	// ReasonPlanFilesMismatch means that the plan's files differ from the declared artifacts.
	ReasonPlanFilesMismatch Reason = "PlanFilesMismatch"
	// ReasonPlanDigestMismatch means that a file's size or digest does not match the plan.
	ReasonPlanDigestMismatch Reason = "PlanDigestMismatch"
	// ReasonFileKindMismatch means that the kind of a plan file does not match its artifact.
	ReasonFileKindMismatch Reason = "FileKindMismatch"
	// ReasonReloadFlagMismatch means that the plan, the artifact and the child disagree on whether
	// changing the file requires a reload.
	ReasonReloadFlagMismatch Reason = "ReloadFlagMismatch"
	// ReasonSealMismatch means that the plan, the payload's artifact list and the Secret disagree
	// on the seal of a secret file. The seal is the HMAC that is stored instead of the file's
	// hash.
	ReasonSealMismatch Reason = "SealMismatch"
	// ReasonMapsMismatch means that plan.maps does not list exactly the plan's map files.
	ReasonMapsMismatch Reason = "MapsMismatch"
	// ReasonCRTListsMismatch means that a key of plan.crtLists differs from the path in its value.
	ReasonCRTListsMismatch Reason = "CRTListsMismatch"
	// ReasonMapEntriesMismatch means that a map file's entries differ from those in the plan.
	ReasonMapEntriesMismatch Reason = "MapEntriesMismatch"
	// ReasonDuplicatePath means that two files have the same runtime path.
	ReasonDuplicatePath Reason = "DuplicatePath"
	// ReasonDuplicateArtifact means that two artifacts or two children describe the same file.
	ReasonDuplicateArtifact Reason = "DuplicateArtifact"
)

// Reasons for the state Damaged that concern references and children.
const (
	// ReasonReferencesMissing means that a promoted checkpoint has no status.auxiliaryFiles.
	ReasonReferencesMissing Reason = "ReferencesMissing"
	// ReasonSetIDMismatch means that the set ID annotation differs from the set ID in the status.
	ReasonSetIDMismatch Reason = "SetIDMismatch"
	// ReasonReferenceInvalid means that a reference has an invalid kind, name or namespace.
	ReasonReferenceInvalid Reason = "ReferenceInvalid"
	// ReasonDuplicateReference means that an object is referenced twice.
	ReasonDuplicateReference Reason = "DuplicateReference"
	// ReasonChildMissing means that a referenced object does not exist.
	ReasonChildMissing Reason = "ChildMissing"
	// ReasonArtifactMissing means that a declared artifact has no referenced child.
	ReasonArtifactMissing Reason = "ArtifactMissing"
	// ReasonUndeclaredChild means that a referenced child matches no declared artifact.
	ReasonUndeclaredChild Reason = "UndeclaredChild"
	// ReasonPathMismatch means that a child's path differs from its artifact's path.
	ReasonPathMismatch Reason = "PathMismatch"
	// ReasonFileNameMismatch means that a general file's spec.fileName differs from its artifact's
	// name.
	ReasonFileNameMismatch Reason = "FileNameMismatch"
	// ReasonFamilyMismatch means that a child's family does not match its reference list or its
	// artifact.
	ReasonFamilyMismatch Reason = "FamilyMismatch"
	// ReasonPathMissing means that a child has an empty path.
	ReasonPathMissing Reason = "PathMissing"
	// ReasonEmptyMismatch means that a child's spec.empty contradicts its content or
	// spec.compressed.
	ReasonEmptyMismatch Reason = "EmptyMismatch"
	// ReasonContentUnreadable means that a child's content cannot be decoded.
	ReasonContentUnreadable Reason = "ContentUnreadable"
	// ReasonChecksumMismatch means that a child's content does not match its checksum.
	ReasonChecksumMismatch Reason = "ChecksumMismatch"
	// ReasonChildLabelMismatch means that a child's label does not name the template or checkpoint
	// that owns it. HAPTIC's loader rejects such a child.
	ReasonChildLabelMismatch Reason = "ChildLabelMismatch"
	// ReasonChildNameMismatch means that a child's name does not end with the digest of its
	// content.
	ReasonChildNameMismatch Reason = "ChildNameMismatch"
	// ReasonSecretMalformed means that a Secret has the wrong type, label, keys or annotations for
	// the file it stores.
	ReasonSecretMalformed Reason = "SecretMalformed"
)

// Reasons for the state Damaged when a limit is exceeded. No agent could have applied such an
// output.
const (
	// ReasonTooLarge means that one value, or all values together, exceed the size limit.
	ReasonTooLarge Reason = "TooLarge"
	// ReasonTooManyFiles means that the number of artifacts, references or plan files exceeds the
	// limit.
	ReasonTooManyFiles Reason = "TooManyFiles"
	// ReasonTooManySections means that the number of sections in the plan exceeds the limit.
	ReasonTooManySections Reason = "TooManySections"
)

// Reasons for the state Unknown.
const (
	// ReasonUncommitted means that publication is in progress or was interrupted.
	ReasonUncommitted Reason = "Uncommitted"
	// ReasonUnsupportedSchema means that the plan has an unsupported schemaVersion.
	ReasonUnsupportedSchema Reason = "UnsupportedSchema"
	// ReasonUnsupportedFamily means that an artifact family or reference list is unknown to this
	// release.
	ReasonUnsupportedFamily Reason = "UnsupportedFamily"
	// ReasonUnsupportedSetID means that the set ID matches no known form. A newer release wrote
	// it, or it was modified.
	ReasonUnsupportedSetID Reason = "UnsupportedSetID"
	// ReasonNonCanonical means that the payload has a duplicate JSON field, which different
	// parsers may interpret differently.
	ReasonNonCanonical Reason = "NonCanonical"
	// ReasonNotPermitted means that RBAC denies reading an object.
	ReasonNotPermitted Reason = "NotPermitted"
	// ReasonNotGiven means that the input files lack an object that a check needs. It may still
	// exist in the cluster.
	ReasonNotGiven Reason = "NotGiven"
	// ReasonDifferentMoments means that the input files lack an object because their kinds were
	// exported one after another while outputs changed.
	ReasonDifferentMoments Reason = "DifferentMoments"
)

// Reasons for notes, which do not affect the verdict.
const (
	// ReasonSealUnverifiable means that the seal of a secret file cannot be verified without the
	// installation's HMAC key.
	ReasonSealUnverifiable Reason = "SealUnverifiable"
	// ReasonBlobReferences means that the output refers to blobs, which exist only in pods and at
	// their source.
	ReasonBlobReferences Reason = "BlobReferences"
	// ReasonUnknownMembers means that the payload has JSON fields that this release does not know.
	ReasonUnknownMembers Reason = "UnknownMembers"
	// ReasonLabelMismatch means that a label of the checkpoint does not name the template.
	// Recovery relies on the owner reference, so this only affects garbage collection.
	ReasonLabelMismatch Reason = "LabelMismatch"
	// ReasonReceiptMissing means that no entry in status.deployedToPods proves that a worker ran
	// the output.
	ReasonReceiptMissing Reason = "ReceiptMissing"
)

// Reasons that concern a whole namespace or export, not a single checkpoint.
const (
	// ReasonCheckpointMissing means that a pointer names a checkpoint that does not exist.
	ReasonCheckpointMissing Reason = "CheckpointMissing"
	// ReasonNothingFound means that the input contains nothing to verify.
	ReasonNothingFound Reason = "NothingFound"
	// ReasonExportAltered means that a file in an export does not match the stored objects.
	ReasonExportAltered Reason = "ExportAltered"
	// ReasonUnsupportedKind means that this release cannot read an object in the
	// haproxy-haptic.org API group.
	ReasonUnsupportedKind Reason = "UnsupportedKind"
)

// Remedies shared by several reasons. docs/troubleshooting/reasons.md repeats each remedy verbatim.
const (
	remedyModified = "Find out who modified the stored objects. If rendering works, the leader repairs the newest checkpoint automatically; older checkpoints are eventually garbage collected."
	remedyMissing  = "Restore the object from a backup. If rendering works, the leader publishes the checkpoint again."
	remedyLimits   = "Reduce the size of the output, or split the template."
	remedyUpgrade  = "Upgrade Holdfast and the kubectl plugin to a release that supports the stored format."
)

// modifiedReasons are the reasons that only occur if stored objects were modified.
var modifiedReasons = []Reason{
	ReasonPointerMismatch, ReasonPayloadUnreadable, ReasonNameMismatch, ReasonConfigurationUnreadable,
	ReasonConfigurationPathMissing, ReasonContentChecksumMismatch, ReasonEvidenceMismatch, ReasonPlanIDMismatch,
	ReasonSectionMismatch, ReasonSectionKindMismatch, ReasonDuplicateSection, ReasonBackendsMismatch,
	ReasonBackendRecordMismatch, ReasonBackendTextMismatch, ReasonProfilesMismatch, ReasonProfileTextMismatch,
	ReasonPlanFilesMismatch, ReasonPlanDigestMismatch, ReasonFileKindMismatch, ReasonReloadFlagMismatch, ReasonSealMismatch,
	ReasonMapsMismatch, ReasonCRTListsMismatch, ReasonMapEntriesMismatch, ReasonDuplicatePath, ReasonDuplicateArtifact,
	ReasonSetIDMismatch, ReasonReferenceInvalid, ReasonDuplicateReference, ReasonUndeclaredChild, ReasonPathMismatch,
	ReasonFileNameMismatch, ReasonFamilyMismatch, ReasonPathMissing, ReasonEmptyMismatch, ReasonContentUnreadable,
	ReasonChecksumMismatch, ReasonChildNameMismatch, ReasonSecretMalformed, ReasonNonCanonical,
}

// remedies holds the advice for all other reasons that call for action.
var remedies = map[Reason]string{
	ReasonOwnerMismatch:      "Restore the controller owner reference shown in the message. Backup tools often drop owner references during a restore.",
	ReasonTerminating:        "Wait for the next checkpoint to be published. If the deletion is stuck, check the object for finalizers.",
	ReasonPayloadMissing:     "Check whether an outdated HAProxyCfg CRD prunes spec.retainedPlan, and install the current CRD.",
	ReasonReferencesMissing:  remedyMissing,
	ReasonChildMissing:       remedyMissing,
	ReasonArtifactMissing:    "Check whether an outdated HAProxyCfg CRD prunes a list in status.auxiliaryFiles, and install the current CRD.",
	ReasonChildLabelMismatch: "Restore the label shown in the message. A tool that manages labels may have removed it.",
	ReasonTooLarge:           remedyLimits,
	ReasonTooManyFiles:       remedyLimits,
	ReasonTooManySections:    remedyLimits,
	ReasonUncommitted:        "Wait for publication to finish. If it does not, check the controller logs.",
	ReasonUnsupportedSchema:  remedyUpgrade,
	ReasonUnsupportedFamily:  remedyUpgrade,
	ReasonUnsupportedSetID:   "Unless a newer release wrote the checkpoint, find out who modified it. Publishing two different outputs replaces all checkpoints.",
	ReasonNotPermitted:       "Grant RBAC permission to read the object.",
	ReasonBlobReferences:     "Keep the source of these blobs reachable. New pods can only start while a running pod or the source has them.",
	ReasonUnknownMembers:     remedyUpgrade,
	ReasonLabelMismatch:      "Restore the checkpoint label shown in the message. Garbage collection finds checkpoints by this label.",
	ReasonNoLeader:           "Check that a controller runs and can write its Lease. If etcd is full, or RBAC or a webhook rejects the write, the controller's log has the error.",
	ReasonReceiptMissing:     "Wait until a pod has applied the output. If none does, check lastError in status.deployedToPods of the HAProxyCfg.",
}

// Remedy returns one or two sentences of advice for an operator, or "" if the reason calls for no
// action.
func Remedy(r Reason) string {
	if slices.Contains(modifiedReasons, r) {
		return remedyModified
	}
	return remedies[r]
}
