// Package inputstore keeps the inputs of the intended output and the signing key in Secrets. With them, a new leader can
// render what its predecessor rendered, even if the template, an HTTP resource or an object has become invalid since.
// The exceptions are objects whose content is not stored: most Secrets and EndpointSlices, and the excess of a namespace.
//
// Each part of the inputs is a compressed, immutable, content-addressed Secret that the template owns: the template's
// spec, the body of each HTTP resource, a piece with the objects of each bucket of namespaces, and the index of those
// pieces. The intent references the parts by SHA-256 and is signed, so they are fenced and authenticated like it.
//
// The delta of the intended output is stored as one more part.
//
// A term calls Load first. It then calls Save and KeepForCheckpoints before each intent write, Recorded after it, and all three
// again when Changed is raised. Run sends every request except those of Load, ReadKeys and DeleteDelta. Save waits
// for up to two seconds until Run has stored new content. docs/design/stored-format.md describes the format.
//
// If a piece exceeds 512 KiB after compression, the largest objects of its largest namespace are reduced to hashes. If
// those do not fit either, one entry with the resource $unlisted replaces that namespace's entries in the piece. A
// watched Secret is copied only while its change is held. The inputs that are kept for a checkpoint never have such a copy.
//
// A rollback keeps the last rendered objects and their held changes in inputs.proven.index. inputs.proven then has no template.
package inputstore
