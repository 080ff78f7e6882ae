// Package store keeps the change log in the Secrets of one namespace.
//
// Each fleet has three chains of signed records (see package record). The namespace holds these Secrets:
//
//	records-FLEET-CHAIN-FIRST  a segment: consecutive records of one chain, from the sequence number FIRST (segment.go)
//	content-GROUP-N            a chunk of the configurations and files that records refer to (content.go)
//	signing-key                one part of the signing key, and the public keys (key.go)
//
// A chain is a series of segments. A record is appended by updating the newest segment with a
// precondition or, once that segment is closed, by creating the Secret whose name has the next
// sequence number. Two writers therefore cannot fork a chain. Content is written before its record,
// and a Pruned record before any deletion, so the process can be killed at any point.
//
// See docs/design/api-server.md#the-change-log.
//
// # Pruning
//
// The bounds are applied every 30 s, and can be exceeded in between.
//
// A Pruned record is written before anything is deleted. A chain keeps its newest segment and its newest Deployed
// record, however old they are. The exception is a log whose template is gone and whose last change has exceeded the
// age limit. It is deleted as a whole, without a record.
//
// # Failures
//
// The API server verifies its own log. It serves an invalid record with the type Unverified, never rewrites that
// record's Secret, and continues in a new one. If a damaged chain is pruned, the Pruned record names the first problem.
//
//   - If two replicas are active, they extend the same chain. A change that both saw can be recorded twice.
//   - If a ResourceQuota refuses content, the record is written without it, and noContent says why.
//   - If a ResourceQuota refuses a segment, writes to that chain fail, including Pruned records. The operator must
//     raise the ResourceQuota, or purge content.
//   - If etcd is restored while the API server runs, each chain that lost records gets a Gap record with the reason
//     LogRecordsLost and the lost head. The restored output gets a record if it differs from the last recorded content.
//     Otherwise "config --at now" fails until the next change.
//   - If etcd is restored and the API server restarts, it cannot know what was lost, and records its start as a gap. In
//     both cases, verification with a lost head fails.
//
// # Access to the namespace
//
// An account that can read the log's Secrets also reads the recorded content of every fleet. Writing the Secret
// signing-key can cause a recorded rotation, but cannot choose the key. Writing the PodTemplate can add a key, which
// only the auditor's saved public key reveals. An account that can write the log's Secrets can stop the recording,
// which raises an alert, or fill the log so that records are pruned early.
package store
