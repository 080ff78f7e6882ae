// Package traffic turns the lines that HAProxy sends for each response into Prometheus metrics by
// namespace, Ingress and Service, and into the counts by which a canary is judged.
// The log-profile "traffic" of the Ingress library defines the lines,
// and docs/design/agent.md explains how they are transported.
package traffic
