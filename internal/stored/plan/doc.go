// Package plan defines the plan, a structured description of a rendered output. A plan lists the
// sections of the HAProxy configuration, the backends they were generated from, the entries of
// maps and crt-lists, and all files.
//
// The package encodes plans as canonical JSON, byte for byte as HAPTIC does, computes their IDs,
// and decodes plans written by other releases.
//
// A plan contains no configuration text and no key material, and no file content other than map
// and crt-list entries. Its digests are xxHash64, so they detect accidental changes but not
// attacks. The SHA-256 evidence in package checkpoint covers those.
//
// The package is pure: it reads no clock, starts no goroutines, does not log and does not import
// Kubernetes.
package plan
