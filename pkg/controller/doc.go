// Package controller runs the controller process for one HAProxyTemplateConfig.
//
// Controller reads the flags, runs the preflight checks, and starts the clients and watches that outlive a term
// (package replica). An electionCandidate takes part in leader election, and runs a leader.Term for each term that it wins.
//
// On a graceful stop, the leader finishes its last deployment and publishes the newest
// receipt before it releases the Lease. A change of the template's UID or of its controller
// or dataplane settings ends the term in the same way.
//
// With Options.RecoveryOnly, the process is the recovery controller (package recoveryonly). It never renders, and leads only
// to start new pods from the checkpoint while no controller does.
//
// The process refuses to start with a RefusalError, and writes nothing, if it finds HAPTIC's
// CRDs, a HAPTIC controller in its namespace, or a foreign holder of its Lease. If Holdfast
// already manages the fleet, only the foreign holder stops it, and the leader reports the others.
//
// # Terms
//
//   - An election candidate is a controller that takes part in a leader election. A standalone controller runs without
//     one, and tracks epochs only in the retained-state Lease.
//   - A driver chooses the outputs during a term, either by rendering them or by applying the pin.
//   - Listed endpoints are EndpointSlices that are inputs of a render, so that the output has their addresses as
//     servers. Otherwise endpoints are streamed to the agents.
package controller
