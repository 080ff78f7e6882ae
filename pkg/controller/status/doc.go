// Package status writes the status of the template and of Ingresses.
//
// Callers set the desired status and never wait for the API server. The writers are level-triggered: each one compares
// the desired status with the watch cache, takes its work from a rate-limited workqueue, and repeats the comparison
// periodically. A write that fails is retried with backoff, and a status that another client edits is restored.
package status
