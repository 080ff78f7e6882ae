// Package checkpoint implements the stored format of checkpoints and verifies them. A checkpoint
// is a rendered HAProxy configuration, with its files, that a pod has acknowledged. The format is
// shared with HAPTIC, so everything this package writes must match it byte for byte. See
// docs/design/stored-format.md.
//
// The package is pure: it reads no clock, starts no goroutines, does not log and does not import
// Kubernetes. Package convert builds its inputs from API objects. It does not check Leases,
// intents or pods. Its hashes are not signatures: a user who may replace objects, owner references
// and pointers can replace a checkpoint.
//
// # Terms
//
//   - Artifact: an auxiliary file of an output, such as a map or a certificate.
//   - Family: the type of an artifact.
//   - Child: the Kubernetes object that stores one artifact.
//   - Payload: spec.retainedPlan of a checkpoint, which holds the plan and lists the artifacts.
//   - Ordinary output: the HAProxyCfg with a template's current output. It is not a checkpoint.
//   - Pointer: an entry in status.retainedConfigs of the ordinary output. A checkpoint with a
//     pointer is promoted.
//   - Set ID: a digest of the paths and checksums of all artifacts.
//   - Seal: a keyed or salted hash that replaces the checksum of a secret file outside of its Secret.
//   - Canonical order: artifacts sorted by family number, then bytewise by name.
//
// # Verification
//
// Verification has two steps. InspectCheckpoint and SummarizeChild reduce each object to a
// summary of digests and names, which takes a few KiB regardless of the content size.
// VerifySummary then computes a verdict from the summaries. A server can therefore cache all
// summaries and verify again when one object changes. Bundle.Verify does both steps at once and also
// restores the output. Both paths run the same checks and report all findings, not only the first.
//
// Only the content checksum cannot be computed from summaries, because it hashes all bytes of an
// output in sequence. Callers of VerifySummary compute it once with StreamContentChecksum, cache
// it under the evidence digest (see below), and provide it through VerifyInput.ContentChecksum.
//
// # States
//
//   - Verified: every check passed.
//   - Damaged: stored data does not match its names or checksums.
//   - Unknown: no damage was found, but some check could not run. For example, a newer release
//     wrote the data, RBAC denies reading an object, or the checkpoint is still being published or
//     read.
//
// Findings with the state Note do not affect the verdict. They report unknown JSON fields, wrong
// labels on the checkpoint, a missing receipt (see Verification.Acknowledged) and seals that cannot be
// recomputed.
//
// The checks are those of HAPTIC's checkpoint loader. Anything that it rejects is Damaged here,
// except for a set ID in an unknown form (see SetIDForm).
//
// # Evidence
//
// The outer layer of the payload has the field evidence in addition to plan and artifacts. HAPTIC
// ignores it. Its value is "sha256:" followed by the hex SHA-256 of a list of fields. Every field
// is preceded by its length in bytes, as a big-endian uint64. A number is encoded as one field of
// 8 bytes, big-endian. Content is encoded as two fields: its size as a number, and its 32-byte
// SHA-256. The fields are:
//
//	the string holdfast-evidence-v1
//	content of the configuration
//	content of the plan JSON as stored in the inner layer, including its ID
//	number of artifacts
//	for each artifact in canonical order:
//	    family, one byte
//	    name, path and runtime path, each as a string
//	    reload flag, one byte, 0 or 1
//	    content of the artifact, or of its seal if it has one
//
// Evidence is a digest of digests, so it needs no extra pass over the content and can be checked
// from summaries. Unlike the content checksum, it delimits its inputs and is not truncated. The
// checkpoint's name contains a SHA-256 of the payload, so the name binds both the content and its
// declaration.
//
// # Limits
//
// A single decoded value, and all values of a checkpoint together, may have 64 MiB. A checkpoint
// may have 8,192 files and 65,536 sections. Exceeding one of these limits is reported with its own
// reason and allocates no more memory than the limit. At most 256 findings are reported per
// object.
package checkpoint
