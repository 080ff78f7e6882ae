// Package status tells operators and tenants what the controller is doing.
//
// A term describes its work as a State. Reporter turns that into conditions, events, metrics and /healthz.
// FleetReporter combines it with the state of the pods into the verdicts of the report Lease. TemplateWriter and
// IngressWriter write the status of the template and of Ingresses, and GatewayWriter that of the Gateway API.
//
// Their callers set the desired status and never wait for the API server. The writers are level-triggered: each one compares
// the desired status with the watch cache, takes its work from a rate-limited workqueue, and repeats the comparison
// periodically. A write that fails is retried with backoff, and a status that another client edits is restored.
package status
