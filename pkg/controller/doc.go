// Package controller runs the controller process for one HAProxyTemplateConfig.
//
// Controller owns the state that outlives a leadership term: the clients, the watches and the HTTP fetches. A
// candidate takes part in leader election and creates a leaderTerm for each term that it wins. The term's loop
// passes events to the state machine of package core, which makes all decisions, and runs the effects that it returns:
//
//  1. Render an output and validate it with HAProxy (package build).
//  2. Try it on one pod (package fleet).
//  3. Store its inputs, record the intent, and deploy (packages store, election and fleet).
//  4. Report the machine's state (reporter.go and package status).
//
// No output is recorded or applied unless HAProxy accepts it. An invalid change is held, so other tenants' changes
// continue. If the leader is blocked, the proxies keep their configuration, and a leader without an output of its own
// starts new pods from the checkpoint. Conditions, events, metrics and /healthz report both.
//
// On a graceful stop, the leader finishes its last deployment and publishes the newest
// receipt before it releases the Lease. A change of the template's UID or of its controller
// or dataplane settings ends the term in the same way.
//
// With Options.RecoveryOnly, the process is the recovery controller (recovery.go). It never renders, and leads only
// to start new pods from the checkpoint while no controller does.
//
// The process refuses to start with a RefusalError, and writes nothing, if it finds HAPTIC's
// CRDs, a HAPTIC controller in its namespace, or a foreign holder of its Lease. If Holdfast
// already manages the fleet, only the foreign holder stops it, and the leader reports the others.
package controller
