// Package leader runs one leadership term of a controller.
//
// The term's loop passes events to the state machine of package queue, and runs the effects that it returns:
//
//  1. Render an output and validate it with HAProxy (package build).
//  2. Try it on one pod (package fleet).
//  3. Store its inputs, record the intent, and deploy (packages inputstore, election and fleet).
//  4. Report the machine's state (package status).
//
// No output is recorded or applied unless HAProxy accepts it. An invalid change is held, so other tenants' changes
// continue. If the leader is blocked, the proxies keep their configuration, and a leader without an output of its own
// starts new pods from the checkpoint. Conditions, events, metrics and /healthz report both.
//
// If the template has a pin, the term runs package pin instead of the loop.
//
// The tests in package controller run this package as part of whole controllers.
package leader
