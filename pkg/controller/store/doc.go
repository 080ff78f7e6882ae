// Package store keeps the last known good inputs and the signing key in Secrets. With them, a new
// leader can render what its predecessor rendered, even if the template, an HTTP resource or an
// object has become invalid in the meantime.
//
// Each part of the inputs is a compressed, immutable, content-addressed Secret that the template
// owns: the template spec, the body of each HTTP resource, the quarantine list, and for each
// namespace the last accepted revisions of its quarantined objects. The intent references the parts
// by SHA-256 and is signed, so they are fenced and authenticated like the intent.
//
// A term calls Load once. It then calls Save before each intent write, Recorded after it, and both
// again when Changed is raised. Run sends every request except those of Load and ReadKeys, so the
// loop never waits for a Secret. docs/design/stored-format.md describes the format.
package store
