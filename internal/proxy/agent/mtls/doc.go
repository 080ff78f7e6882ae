// Package mtls provides mutual TLS 1.3 between the controller and the agents. It loads a
// certificate, key and CA bundle from a mounted Secret and reloads them while the process runs.
//
// A renewed Secret takes effect for handshakes after at most recheckInterval. An invalid or
// partially updated Secret is ignored and logged once. Private keys never appear in logs or
// errors.
//
// Existing libraries did not fit. The dynamic certificates of k8s.io/apiserver would link a
// Kubernetes clientset into the agent, controller-runtime's watcher does not reload CAs, and
// gRPC's pemfile logs the key when it does not match the certificate.
//
// When ca.crt changes, the previous CA stays trusted for the duration passed to Open, at most
// MaxPreviousTrust. To revoke a CA immediately, pass zero or restart the process; previous CAs are
// kept only in memory.
//
// Revocation takes effect at the next request, not during one. A peer with a certificate from a
// new CA is reachable only once this side trusts that CA too. To rotate without an outage, first
// put both CAs into ca.crt.
package mtls
