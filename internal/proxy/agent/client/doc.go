// Package client is the controller's client for the agents in proxy pods.
//
// Every request names the pod and template that it is intended for. Every call has a timeout and a
// response size limit. Error responses are returned as typed errors.
//
// The client retries state requests and epoch announcements after a broken connection, and any
// request that a busy agent did not process. If the agent reports missing files, the client
// resends the manifest with exactly those files.
//
// It never retries an apply that the agent may have processed, and returns a NoResponseError
// instead, because only the caller knows whether it is still the leader. The caller can read the
// pod's state or resend the same manifest, for which the agent returns the original result.
//
// File contents are compressed, once for all pods.
package client
