// Package ingress computes the hosts, routes, backends, servers and certificates for the Ingresses
// of a cluster, and reports the problems of each object. Decider.Decide lists the steps, and
// docs/reference/templating.md describes the rules.
//
// An Ingress never affects a host that another namespace owns. Equal objects produce an equal
// Result regardless of their order. The current time affects only the reported problems.
//
// Routes fail closed: an annotation that annotationTable does not implement or allow to be ignored
// makes them respond with 403. See docs/reference/annotations.md.
//
// Limitations: only Service backends are supported, and regular expression paths are not. A
// certificate that this package accepts can still be rejected by HAProxy.
package ingress
