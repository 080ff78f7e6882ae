// Package publish stores the outputs that a leader renders, and the checkpoints of outputs that
// pods have acknowledged, as Kubernetes objects.
//
// # Ordinary output and checkpoints
//
// The ordinary output (ADR-0031) is the HAProxyCfg that shows the latest rendered configuration.
// Its files are content-addressed child objects, and a single status update commits the references
// to all of them.
//
// A checkpoint (ADR-0033) is a separate HAProxyCfg from which recovery can start pods. It is
// written only after a pod has returned a receipt for the output. It is then read back and
// verified, and finally promoted: a pointer to it is added to status.retainedConfigs of the
// ordinary output. If publication is interrupted at any write, the previous pointers remain
// usable.
//
// # Writes
//
// Every write reads its target, checks that the term still holds both Leases, and sends the
// resourceVersion that it read. After a conflict, publication restarts from the read. One Lease
// check covers one batch of concurrent file writes. Deletions have UID and resourceVersion
// preconditions. An object that the API server rejects permanently is not sent again. CheckSize
// detects oversized outputs before they become the intent.
//
// # Reads
//
// Outside strict mode, list requests return only metadata. An object's content is fetched when it is needed,
// and cached until its UID or resourceVersion changes.
// Files in custom resources are also read again after 30 seconds. An
// unchanged checkpoint is verified once. Rehearsals share the cached content and verdicts through Clients.
//
// # Receipts
//
// Receipts wait in a bounded queue, one per output, and their checkpoints are promoted in render
// order. A receipt that a newer one has superseded is stored only if the intent names its output.
// The current output and checkpoint are verified every minute, and repaired if another client has
// modified them. A shorter driftPreventionInterval also applies to the ordinary output.
//
// # Pacing and retention
//
// Outside strict mode, the wait after a checkpoint depends on the bytes that it wrote, and earlier
// checkpoints are kept for rollbacks. See checkpoint.NextPointers.
//
// # Pod entries
//
// A pod entry is an item of status.deployedToPods that shows what one pod runs. Entries are
// collected for a second, and written to the ordinary output in one update, or together with the
// references to a new output's files. In strict mode, each entry
// is applied separately, and files get their entries in a resync that runs every minute.
// If an object cannot be read, its entries are applied without comparing them first. Entry
// writes pause during a drain.
//
// # Concurrency and limitations
//
// A Publisher belongs to one term and is discarded with it. It runs one step at a time. Only the
// files of one output are written concurrently.
//
//   - A checkpoint can be repaired only if this term has a receipt for its output.
//   - A file that is being deleted blocks every publication that needs it.
//   - Shared files are identified by their owner reference, so every checkpoint publication lists
//     all files in the namespace.
//   - The leader deletes expired checkpoints only while it can store the newest checkpoint, or when a ResourceQuota
//     rejects the newest checkpoint.
package publish
