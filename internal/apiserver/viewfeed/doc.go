// Package viewfeed keeps the view caches up to date. It watches stored objects and Leases, passes
// them to package inventory for verification, and writes the resulting views to the caches that
// serve API requests.
//
// A stream is a reflector for one kind, in one namespace or in all. A live read is a request for
// data that no stream provides, such as the content needed to compute a checksum. Many files are
// read with paged lists, and few with GET requests.
//
// Streams are cluster-wide where permissions allow it. A slow or forbidden stream of one namespace
// makes only that namespace unavailable.
//
// File content and private keys from a stream are discarded as soon as they are hashed. Those from
// a live read are held only while a batch of checksums is computed, up to maxBatchBytes.
//
// Changes are applied one at a time, and each one updates only the views that depend on it. An
// object that is forbidden or has not been read yet leads to the status Unknown, not to a damaged
// checkpoint.
//
// Streams of different kinds are not ordered relative to each other, so a view can lag by the
// delay between them. Secrets are watched with a label selector. A referenced Secret without that
// label is fetched with a live read every 30 seconds. The files of an ordinary output are never
// fetched: their streams are sufficient. Agents are never contacted.
package viewfeed
