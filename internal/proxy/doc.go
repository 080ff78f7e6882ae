// Package proxy groups the programs that run beside HAProxy in a proxy pod, and their protocols: the agent, the
// authentication helper and the log relay. The planning of runtime operations is part of the agent's protocol.
//
// The group has no access to the Kubernetes API. It may import endpoints, stored/plan, stored/unreachable, routes/rows, routes/policy,
// haproxy/syntax and util.
package proxy
