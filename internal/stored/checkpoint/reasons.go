package checkpoint

// Reason is the code that operators and alerts see in a finding, a condition or an event. There is one reason for
// each remedy, and the message has the detail. The values are stable. This package declares the reasons of
// verification, and package fleetstatus those of the fleet.
type Reason string

// Reasons for a successful or pending verification.
const (
	// ReasonVerified means that every check passed.
	ReasonVerified Reason = "Verified"
	// ReasonVerifying means that the content has not been read yet. The state is Unknown until it has.
	ReasonVerifying Reason = "Verifying"
)

// Reasons for damage.
const (
	// ReasonContentModified means that stored content cannot be decoded, or does not match its name, its checksum or
	// the plan. The message names the object and the field.
	ReasonContentModified Reason = "ContentModified"
	// ReasonObjectMissing means that a checkpoint, a file, the list of files or the current HAProxyCfg does not
	// exist.
	ReasonObjectMissing Reason = "ObjectMissing"
	// ReasonMetadataModified means that an owner reference or a label does not name the owner of the object.
	ReasonMetadataModified Reason = "MetadataModified"
	// ReasonFieldPruned means that spec.retainedPlan is empty, or that status.auxiliaryFiles lacks a declared file.
	ReasonFieldPruned Reason = "FieldPruned"
	// ReasonTerminating means that the object is being deleted.
	ReasonTerminating Reason = "Terminating"
	// ReasonTooLarge means that the configuration exceeds the limit on its size, its files or its
	// sections.
	ReasonTooLarge Reason = "TooLarge"
)

// Reasons for a check that could not run.
const (
	// ReasonUncommitted means that publication is in progress or was interrupted.
	ReasonUncommitted Reason = "Uncommitted"
	// ReasonUnsupportedFormat means that this release does not know a kind, schema version, file family, set ID form
	// or field.
	ReasonUnsupportedFormat Reason = "UnsupportedFormat"
	// ReasonNotPermitted means that RBAC denies reading an object.
	ReasonNotPermitted Reason = "NotPermitted"
	// ReasonNotGiven means that a check lacks an input: an object that is not in the input files, or the HMAC key that
	// verifies the seal of a secret file.
	ReasonNotGiven Reason = "NotGiven"
)

// Reasons for notes, which do not affect the result.
const (
	// ReasonBlobReferences means that the configuration refers to blobs, which exist only in pods and at their
	// source.
	ReasonBlobReferences Reason = "BlobReferences"
	// ReasonReceiptMissing means that no entry in status.deployedToPods proves that a worker ran the
	// configuration.
	ReasonReceiptMissing Reason = "ReceiptMissing"
)

// Reasons that do not concern a single checkpoint.
const (
	// ReasonFormatDowngraded means that the files of the current HAProxyCfg are stored in an older format, with
	// weaker checks, than files that were verified earlier.
	ReasonFormatDowngraded Reason = "FormatDowngraded"
	// ReasonNothingFound means that the input contains nothing to verify.
	ReasonNothingFound Reason = "NothingFound"
	// ReasonExportAltered means that a file in an export does not match the stored objects.
	ReasonExportAltered Reason = "ExportAltered"
)

// remedies is repeated verbatim in docs/troubleshooting/reasons.md.
var remedies = map[Reason]string{
	ReasonContentModified:   "Find out who modified the stored objects. If rendering works, the leader repairs the newest checkpoint automatically; older checkpoints are eventually garbage collected.",
	ReasonObjectMissing:     "Restore the object from a backup. If rendering works, the leader publishes the checkpoint again.",
	ReasonMetadataModified:  "Restore the owner reference or label shown in the message. If the checkpoint belongs to an earlier template, as after a restore, see docs/tasks/backup-and-restore.md#remove-ownerless-checkpoints.",
	ReasonFieldPruned:       "Check whether an outdated HAProxyCfg CRD prunes spec.retainedPlan or a list in status.auxiliaryFiles, and install the current CRD.",
	ReasonTooLarge:          "Reduce the size of the configuration, or split the template.",
	ReasonUnsupportedFormat: "Upgrade Holdfast and the kubectl plugin to a release that supports the stored format. If no newer release wrote the object, find out who modified it.",
	ReasonTerminating:       "Wait for the next checkpoint to be published. If the deletion is stuck, check the object for finalizers.",
	ReasonUncommitted:       "Wait for publication to finish. If it does not, check the controller logs.",
	ReasonNotPermitted:      "Grant RBAC permission to read the object.",
	ReasonBlobReferences:    "Keep the source of these blobs reachable. New pods can only start while a running pod or the source has them.",
	ReasonReceiptMissing:    "Wait until a pod has applied the configuration. If none does, check lastError in status.deployedToPods of the HAProxyCfg.",
}

// Remedy returns one or two sentences of advice for a reason of verification, or "" if it has none.
func Remedy(r Reason) string { return remedies[r] }
