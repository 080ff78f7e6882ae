// Package traffic turns the lines that HAProxy sends for each response into Prometheus metrics by
// namespace, Ingress and Service, into the counts by which a canary is judged, and into lists of unreachable and failing backends.
// The log-profiles "traffic", "failures" and "unanswered" of the built-in template define the lines,
// and docs/design/agent.md explains how they are transported.
//
// The lines of all workers arrive through one named pipe, usually from package logrelay. A configuration without rings writes to
// it directly. HAProxy cannot open a file for logging, so the container's command opens it with /bin/sh. The pipe holds
// 1 MiB, or about 10,000 lines, which an agent reads after its restart.
//
// The agent sends those lists with the status of its endpoints. The leader adds their sum to its next
// periodic report. A client that leaves while HAProxy connects gets no response, so a second log sends a line for it,
// which counts as a failure to connect only after a retry.
package traffic
