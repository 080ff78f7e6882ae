package checkpoint

// Cause identifies the check behind a finding, for code and tests. Operators see its Reason and the message, so
// causes can be added and renamed freely.
type Cause string

// Reason returns the code that operators see. Most checks can only fail if stored content was modified.
func (c Cause) Reason() Reason {
	switch c {
	case CauseChildMissing, CauseReferencesMissing:
		return ReasonObjectMissing
	case CauseOwnerMismatch, CauseChildLabelMismatch, CauseLabelMismatch:
		return ReasonMetadataModified
	case CausePayloadMissing, CauseArtifactMissing:
		return ReasonFieldPruned
	case CauseTooLarge, CauseTooManyFiles, CauseTooManySections:
		return ReasonTooLarge
	case CauseUnsupportedSchema, CauseUnsupportedFamily, CauseUnsupportedSetID, CauseUnknownMembers:
		return ReasonUnsupportedFormat
	case CauseNotGiven, CauseDifferentMoments, CauseSealUnverifiable:
		return ReasonNotGiven
	case CauseVerified:
		return ReasonVerified
	case CauseVerifying:
		return ReasonVerifying
	case CauseTerminating:
		return ReasonTerminating
	case CauseUncommitted:
		return ReasonUncommitted
	case CauseNotPermitted:
		return ReasonNotPermitted
	case CauseBlobReferences:
		return ReasonBlobReferences
	case CauseReceiptMissing:
		return ReasonReceiptMissing
	case CauseFormatDowngraded:
		return ReasonFormatDowngraded
	default:
		return ReasonContentModified
	}
}

// Causes for a successful or pending verification.
const (
	// CauseVerified means that every check passed.
	CauseVerified Cause = "Verified"
	// CauseVerifying means that the content has not been read yet. The state is Unknown until it
	// has.
	CauseVerifying Cause = "Verifying"
)

// Causes for the state Damaged that concern the checkpoint object.
const (
	// CauseOwnerMismatch means that the controller owner has the wrong group, kind, name,
	// namespace or UID.
	CauseOwnerMismatch Cause = "OwnerMismatch"
	// CauseTerminating means that the object is being deleted.
	CauseTerminating Cause = "Terminating"
	// CausePointerMismatch means that the pointer's name, UID or checksum does not match the
	// checkpoint.
	CausePointerMismatch Cause = "PointerMismatch"
	// CausePayloadMissing means that spec.retainedPlan is empty.
	CausePayloadMissing Cause = "PayloadMissing"
	// CausePayloadUnreadable means that spec.retainedPlan cannot be decoded.
	CausePayloadUnreadable Cause = "PayloadUnreadable"
	// CauseNameMismatch means that the object's name does not match its checksum and payload.
	CauseNameMismatch Cause = "NameMismatch"
	// CauseConfigurationUnreadable means that spec.content is empty or cannot be decoded.
	CauseConfigurationUnreadable Cause = "ConfigurationUnreadable"
	// CauseConfigurationPathMissing means that spec.path is empty.
	CauseConfigurationPathMissing Cause = "ConfigurationPathMissing"
	// CauseContentChecksumMismatch means that the computed content checksum differs from
	// spec.checksum.
	CauseContentChecksumMismatch Cause = "ContentChecksumMismatch"
	// CauseEvidenceMismatch means that the evidence in the payload does not match the stored
	// content.
	CauseEvidenceMismatch Cause = "EvidenceMismatch"
)

// Causes for the state Damaged that concern the plan.
const (
	// CausePlanIDMismatch means that the plan does not hash to its ID.
	CausePlanIDMismatch Cause = "PlanIDMismatch"
	// CauseSectionMismatch means that the lengths or digests of the sections do not match the
	// configuration.
	CauseSectionMismatch Cause = "SectionMismatch"
	// CauseSectionKindMismatch means that a section has an unknown kind.
	CauseSectionKindMismatch Cause = "SectionKindMismatch"
	// CauseDuplicateSection means that two backend sections or two profile sections have the same
	// name.
	CauseDuplicateSection Cause = "DuplicateSection"
	// CauseBackendsMismatch means that the payload, the plan and the sections list different
	// backends.
	CauseBackendsMismatch Cause = "BackendsMismatch"
	// CauseBackendRecordMismatch means that a backend's record, which includes its servers, does
	// not match its recordDigest.
	CauseBackendRecordMismatch Cause = "BackendRecordMismatch"
	// CauseBackendTextMismatch means that a backend's text does not match its digest in the plan.
	CauseBackendTextMismatch Cause = "BackendTextMismatch"
	// CauseProfilesMismatch means that the plan and the sections list different profiles.
	CauseProfilesMismatch Cause = "ProfilesMismatch"
	// CauseProfileTextMismatch means that a profile's text does not match its digest in the plan.
	CauseProfileTextMismatch Cause = "ProfileTextMismatch"
	// CausePlanFilesMismatch means that the plan's files differ from the declared artifacts.
	CausePlanFilesMismatch Cause = "PlanFilesMismatch"
	// CausePlanDigestMismatch means that a file's size or digest does not match the plan.
	CausePlanDigestMismatch Cause = "PlanDigestMismatch"
	// CauseFileKindMismatch means that the kind of a plan file does not match its artifact.
	CauseFileKindMismatch Cause = "FileKindMismatch"
	// CauseReloadFlagMismatch means that the plan, the artifact and the child disagree on whether
	// changing the file requires a reload.
	CauseReloadFlagMismatch Cause = "ReloadFlagMismatch"
	// CauseSealMismatch means that the plan, the payload's artifact list and the Secret disagree
	// on the seal of a secret file. The seal is the HMAC that is stored instead of the file's
	// hash.
	CauseSealMismatch Cause = "SealMismatch"
	// CauseMapsMismatch means that plan.maps does not list exactly the plan's map files.
	CauseMapsMismatch Cause = "MapsMismatch"
	// CauseCRTListsMismatch means that a key of plan.crtLists differs from the path in its value.
	CauseCRTListsMismatch Cause = "CRTListsMismatch"
	// CauseMapEntriesMismatch means that a map file's entries differ from those in the plan.
	CauseMapEntriesMismatch Cause = "MapEntriesMismatch"
	// CauseDuplicatePath means that two files have the same runtime path.
	CauseDuplicatePath Cause = "DuplicatePath"
	// CauseDuplicateArtifact means that two artifacts or two children describe the same file.
	CauseDuplicateArtifact Cause = "DuplicateArtifact"
)

// Causes for the state Damaged that concern references and children.
const (
	// CauseReferencesMissing means that a promoted checkpoint has no status.auxiliaryFiles.
	CauseReferencesMissing Cause = "ReferencesMissing"
	// CauseSetIDMismatch means that the set ID annotation differs from the set ID in the status.
	CauseSetIDMismatch Cause = "SetIDMismatch"
	// CauseReferenceInvalid means that a reference has an invalid kind, name or namespace.
	CauseReferenceInvalid Cause = "ReferenceInvalid"
	// CauseDuplicateReference means that an object is referenced twice.
	CauseDuplicateReference Cause = "DuplicateReference"
	// CauseChildMissing means that a referenced object does not exist.
	CauseChildMissing Cause = "ChildMissing"
	// CauseArtifactMissing means that a declared artifact has no referenced child.
	CauseArtifactMissing Cause = "ArtifactMissing"
	// CauseUndeclaredChild means that a referenced child matches no declared artifact.
	CauseUndeclaredChild Cause = "UndeclaredChild"
	// CausePathMismatch means that a child's path differs from its artifact's path.
	CausePathMismatch Cause = "PathMismatch"
	// CauseFileNameMismatch means that a general file's spec.fileName differs from its artifact's
	// name.
	CauseFileNameMismatch Cause = "FileNameMismatch"
	// CauseFamilyMismatch means that a child's family does not match its reference list or its
	// artifact.
	CauseFamilyMismatch Cause = "FamilyMismatch"
	// CausePathMissing means that a child has an empty path.
	CausePathMissing Cause = "PathMissing"
	// CauseEmptyMismatch means that a child's spec.empty contradicts its content or
	// spec.compressed.
	CauseEmptyMismatch Cause = "EmptyMismatch"
	// CauseContentUnreadable means that a child's content cannot be decoded.
	CauseContentUnreadable Cause = "ContentUnreadable"
	// CauseChecksumMismatch means that a child's content does not match its checksum.
	CauseChecksumMismatch Cause = "ChecksumMismatch"
	// CauseChildLabelMismatch means that a child's label does not name the template or checkpoint
	// that owns it. HAPTIC's loader rejects such a child.
	CauseChildLabelMismatch Cause = "ChildLabelMismatch"
	// CauseChildNameMismatch means that a child's name does not end with the digest of its
	// content.
	CauseChildNameMismatch Cause = "ChildNameMismatch"
	// CauseSecretMalformed means that a Secret has the wrong type, label, keys or annotations for
	// the file it stores.
	CauseSecretMalformed Cause = "SecretMalformed"
)

// Causes for the state Damaged when a limit is exceeded. No agent could have applied such an
// output.
const (
	// CauseTooLarge means that one value, or all values together, exceed the size limit.
	CauseTooLarge Cause = "TooLarge"
	// CauseTooManyFiles means that the number of artifacts, references or plan files exceeds the
	// limit.
	CauseTooManyFiles Cause = "TooManyFiles"
	// CauseTooManySections means that the number of sections in the plan exceeds the limit.
	CauseTooManySections Cause = "TooManySections"
)

// Causes for the state Unknown.
const (
	// CauseUncommitted means that publication is in progress or was interrupted.
	CauseUncommitted Cause = "Uncommitted"
	// CauseUnsupportedSchema means that the plan has an unsupported schemaVersion.
	CauseUnsupportedSchema Cause = "UnsupportedSchema"
	// CauseUnsupportedFamily means that an artifact family or reference list is unknown to this
	// release.
	CauseUnsupportedFamily Cause = "UnsupportedFamily"
	// CauseUnsupportedSetID means that the set ID matches no known form. A newer release wrote
	// it, or it was modified.
	CauseUnsupportedSetID Cause = "UnsupportedSetID"
	// CauseNonCanonical means that the payload has a duplicate JSON field, which different
	// parsers may interpret differently.
	CauseNonCanonical Cause = "NonCanonical"
	// CauseNotPermitted means that RBAC denies reading an object.
	CauseNotPermitted Cause = "NotPermitted"
	// CauseNotGiven means that the input files lack an object that a check needs. It may still
	// exist in the cluster.
	CauseNotGiven Cause = "NotGiven"
	// CauseDifferentMoments means that the input files lack an object because their kinds were
	// exported one after another while outputs changed.
	CauseDifferentMoments Cause = "DifferentMoments"
)

// Causes for notes, which do not affect the verdict.
const (
	// CauseSealUnverifiable means that the seal of a secret file cannot be verified without the
	// installation's HMAC key.
	CauseSealUnverifiable Cause = "SealUnverifiable"
	// CauseBlobReferences means that the output refers to blobs, which exist only in pods and at
	// their source.
	CauseBlobReferences Cause = "BlobReferences"
	// CauseUnknownMembers means that the payload has JSON fields that this release does not know.
	CauseUnknownMembers Cause = "UnknownMembers"
	// CauseLabelMismatch means that a label of the checkpoint does not name the template.
	// Recovery relies on the owner reference, so this only affects garbage collection.
	CauseLabelMismatch Cause = "LabelMismatch"
	// CauseReceiptMissing means that no entry in status.deployedToPods proves that a worker ran
	// the output.
	CauseReceiptMissing Cause = "ReceiptMissing"
)

// Causes that only concern the files of the ordinary HAProxyCfg.
const (
	// CauseFormatDowngraded means that the files of the ordinary HAProxyCfg are stored in an older format, with weaker
	// checks, than files that were verified earlier.
	CauseFormatDowngraded Cause = "FormatDowngraded"
	// CauseChildSetMismatch means that a file that is stored in an older format belongs to another set of files than
	// the one that references it.
	CauseChildSetMismatch Cause = "ChildSetMismatch"
)
