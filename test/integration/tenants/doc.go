// Package tenants is a randomized test of tenant isolation. A well-behaved tenant, the victim,
// owns its hosts by age, through hostOwners, or because it served them before older Ingresses named them.
// Each seed generates a set of hostile tenants whose
// Ingresses, Services, EndpointSlices and Secrets contain common mistakes and deliberate attacks,
// including values that the API server rejects today. They use every implemented annotation, wildcards,
// regular expressions and long TLS lists, and some of their Ingresses are dormant or held. Their texts are also drawn at, just
// below and just above each limit, with characters that grow when they are escaped.
//
// Half of the fleets also serve the Gateway API. The victim then has routes too, and the hostile tenants have Gateways,
// ListenerSets, grants, BackendTLSPolicies and routes, some without hostnames on the victim's listeners.
// Any of their fields can be corrupted, and none may need a reload.
//
// Half of those pass TLS through. The victim's TLSRoutes must keep their handshakes, and no connection may reach a pod past a
// protection that the view of its TLSRoute shows, or through the TLS listener of a tenant's ListenerSet.
//
// The test renders the built-in template with and without the hostile tenants, and serves the result
// with a real HAProxy. The victim's responses, redirects, certificates and servers must be
// identical. No private key may appear in text that tenants can read: problems, maps and the
// configuration. No annotation may put unparsed text into the configuration.
//
// The one exception is a host below the victim's wildcard, if another tenant already names it in the fleet's first render.
//
// A second test plays random histories on a Gateway with one listener for each host. It checks that a host stays with the
// victim in whichever order the objects come and go. In some histories, the victim or the strangers have TLSRoutes.
//
// A third test plays histories in which the victim has a wildcard or a redirect, and reinstalls its site while the
// refused objects of strangers wait.
//
// A fourth test has no strangers. It plays the ordinary life of innocent sites: reinstalls, moves, renewals and rollouts.
//
// Each backend responds with its own name and the request, in place of its servers. No authentication server runs.
//
// If Go accepts a certificate and HAProxy rejects it, the test does what the controller does: it
// renders again without that file, which must not be the victim's. Any other rejection, by the
// renderer or by HAProxy, fails the test. It would block the changes of all tenants until the
// controller has found the object, so package ingress must skip and report such objects itself.
package tenants
