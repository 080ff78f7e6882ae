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
// See docs/concepts/endpoints.md and docs/design/agent.md#streamed-endpoints for the rules.
//
// This group must work while rendering fails, so it imports only stored/plan, stored/unreachable and util.
//
// A sender watches the namespaces that --endpoint-namespaces lists, or all. Its stream to an agent stays open even if
// the template is deleted or no longer selects the agent's pod. It lists Services and EndpointSlices again for each new
// proxy pod, and for an agent that switches to it. Until that list completes, endpoint updates are delayed for all pods
// that follow this sender.
package endpoints
