// Package pack converts an output to the light form in which it is stored, and back. It is pure.
//
// The packed form is itself a valid output, so package checkpoint publishes and verifies it like any other. It has the
// same configuration and maps, and differs in three ways:
//
//   - Certificates with a private key are combined into packs. A pack is a secret file, so other objects have only its
//     seal. A hash of the path selects one of 64 buckets, so renewing a certificate normally rewrites one pack.
//   - The plan's sections, backends and profiles are in the general file RecordsPath, without their digests. That file
//     also has the paths of the packed certificates. It does not change when a certificate is renewed.
//   - The plan does not repeat the entries of the map files, and has the number of routes instead. It has its own schema
//     version, because other readers would take that for damage. Unpack also accepts version 1, which has the entries.
//
// The packed plan has one section, whose name contains the ID of the full plan. Unpack recomputes all digests and
// compares that ID, so it returns either the original output or an error.
//
// A large fleet also stores its large files in chunks, with another schema version. See PackLarge.
//
// See docs/design/stored-format.md for the formats.
//
// A reader first verifies the packed form like any other checkpoint, except that there are no map entries to compare.
// Unpack reads them from the map files, and the restored plan has schemaVersion 1. The plan ID and the evidence cover
// holdfastRoutes, but no reader counts the routes again.
package pack
