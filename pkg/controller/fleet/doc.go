// Package fleet applies outputs to the proxy pods during one leadership term.
//
// It keeps every pod on the output that the term recorded last. Before the term records one, package
// recovery may start bootstrap pods through the methods in podstart.go.
//
// # Deployment
//
// Each pod receives the latest deployed output and never an older one afterwards. A pod that
// already runs the output is not changed. Every report comes from the pod itself: a receipt means
// that the HAProxy worker was observed running the output, not just that a request succeeded. Each
// pod has its own goroutine, so a slow or unreachable pod does not delay the others.
//
// # Canary
//
// A canary applies an output that is not the intent to one pod, with probes. It produces no receipt.
// The other pods keep receiving deployments, and the canary pod rejoins them when the canary ends.
//
// # Limitations
//
// This package has no Kubernetes client. It only asks the term to raise its epoch when necessary.
// A pod that rejects an output keeps its previous one until the next output or drift check.
//
// After a canary has failed its first trial, the leader records the failure and the usual traffic in the intent,
// deploys waiting changes, and repeats the trial on another busy pod, or else on the same one. A new leader waits up to
// one second for the Ready pods to respond before it chooses one. If no busy pod has confirmed its output by then, a
// first trial may go to an idle pod, which runs only the probes.
package fleet
