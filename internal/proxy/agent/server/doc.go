// Package server implements the agent that runs next to HAProxy in every proxy
// pod. The agent manages HAProxy's files, CLI sockets and reloads, and serves the
// HTTP API defined in package api.
//
// # Terms
//
// A file set ("set") is a directory with all files of one output. The symlink
// "current" points to the set that HAProxy loads. Changing that symlink is called
// a switch. A set is committed once a worker is verified to run it. The journal
// records the committed set and the fencing state across agent restarts.
//
// A set's nonce is derived from its random ID. HAProxy reads the nonce from a
// second configuration file, nonce.cfg, and reports it in "show info". nonce.cfg is
// a symlink that resolves through "current", so the configuration and the nonce
// change together. A worker is owned if it reports the committed set's nonce, and
// foreign otherwise. A pod is disowned if the agent cannot tell what it runs.
//
// # Guarantees
//
//   - HAProxy's container can restart at any time and finds a complete set. Each
//     set is written to its own directory and becomes current in one rename.
//   - An apply is reported as reloaded only after the master's current worker has
//     reported that set's nonce. A response to the reload command is not enough.
//   - If HAProxy does not run an output, the previous one is restored, including on disk.
//   - Nothing is written for a request that is fenced, malformed, or addressed to
//     another pod or template.
//   - A foreign worker, modified files and a lost journal are reported as such.
//     The agent does not guess what is running.
//   - Private keys never appear in logs, errors, metrics or the reported state.
//   - Every CLI response is read to its end; see haproxy.CLI.
//
// # Reloads
//
// Reloads are rate-limited. A reload that comes too early is scheduled and then
// loads the newest accepted output; until then, the committed set stays current.
// The number of old workers is limited too. At the limit, the agent closes the
// least needed worker's connections and delays the reload until that worker has exited.
//
// # Endpoints
//
// Package streamed changes the servers of backends that name a Service port, without
// the agent's lock. This package tells it which outputs a worker may run (endpoints.go),
// and fills the servers into the configuration that HAProxy loads (filled.go).
//
// # Verified reads
//
// A verified read is a state request with verify=1. It hashes the files and
// compares the worker's maps, ACLs, certificates, crt-lists and servers with them,
// as far as HAProxy exposes these. A difference is called drift.
// Verified reads wait for applies, because the new worker would appear foreign
// during one.
//
// An update without a reload hashes and compares only the files that it changes
// and, in a large configuration, only the servers of the backends that it changes.
// Every file is hashed before a reload.
//
// # Limitations
//
// HAProxy does not show private keys, so only certificates are compared.
// CA files and crt-lists with options or without SNI filters are not compared, and
// neither are the servers of backends with conditional blocks (".if"). The agent
// does not start HAProxy; it gets the version from the running process.
//
//   - If a failed reload has replaced the serving worker's Unix sockets, the agent reloads the restored files.
//   - If a crt-list has lines with unknown options or without filters, the agent cannot tell whether two certificates
//     match the same host. A renewal in such a list needs no reload, but can change which of the two HAProxy prefers
//     until the next reload.
//
// For the limits that users notice, see docs/reference/limits.md#when-a-proxy-stops-or-crashes.
//
// # The volume
//
// The files are in a tmpfs. The kernel charges each page to the container that wrote it, which is the agent. The files
// thus take nothing from HAProxy's limit, on which the memory guard relies. After the agent restarts, its earlier files
// count only towards the pod's total. The volume has no sizeLimit, which could make updates fail while memory is still
// free.
package server
