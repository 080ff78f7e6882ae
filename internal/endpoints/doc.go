// Package endpoints defines how an output names a Service port instead of listing servers, and what is known about
// that port's addresses. It is pure, and does not depend on Kubernetes libraries.
//
// An endpoint change passes through the subpackages in this order:
//
//   - sender runs in every controller process, and watches Services and EndpointSlices.
//   - addresses decides which endpoints become servers. Strict mode also uses it, at render time.
//   - stream carries subscriptions and answers between a sender and an agent.
//   - follower runs in the agent. It chooses a sender and holds the newest answers.
//
// See docs/concepts/endpoints.md and docs/design/endpoints.md for the rules.
//
// This group must work while rendering fails, so it imports only stored/plan, stored/unreachable and util.
package endpoints
