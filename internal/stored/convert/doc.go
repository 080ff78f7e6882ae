// Package convert translates between Kubernetes objects and the plain values that the pure
// packages use. Outputs and their files become values of package checkpoint. Leases are converted
// to and from values of package fencing.
//
// Conversion preserves every field that a check depends on. Malformed data is reported in the
// result and never guessed at. The package does not verify checksums or ownership.
//
// Fields added by newer releases are lost, because the typed objects do not have them. The
// exceptions are the names of unknown reference lists, and unknown artifact families, which appear
// in the payload.
//
// A converted Secret still contains its data. Pass it to package checkpoint, whose summaries keep
// only digests, and do not retain it.
package convert
