// Package traffic turns the lines that HAProxy sends for each response into Prometheus metrics by
// namespace, Ingress and Service, into the counts by which a canary is judged, and into a list of unreachable backends.
// The log-profiles "traffic" and "unanswered" of the Ingress library define the lines,
// and docs/design/agent.md explains how they are transported.
package traffic
