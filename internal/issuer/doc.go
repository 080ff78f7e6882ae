// Package issuer manages TLS certificates for installations without cert-manager. It keeps one
// long-lived CA in a dedicated Secret, and each issued certificate in its own Secret. It can also
// create the APIService once the API server is available, and keep its spec up to date. An
// APIService that never becomes Available is withdrawn and retried, because it would block
// namespace deletion.
//
// Certificates are renewed 30 days before they expire, and are backdated to tolerate clock skew.
// The certificate, key and CA bundle are written in one update with a resourceVersion
// precondition, so multiple issuers can run without leader election. The CA is never rotated
// automatically. See docs/tasks/keys.md for manual rotation.
//
// The issuer never creates or lists Secrets, so its RBAC rules can name every object that it
// accesses. It polls these few objects every few seconds instead of watching them.
//
// The chart's setup and wait Jobs also belong here. The package may import stored, pkg/apis and util.
package issuer
