// Package stored groups the formats that Holdfast keeps in the Kubernetes API, and the rules for reading them:
// checkpoints, plans, intents and the leader's report. A package belongs here if the writer and the readers of an
// object must agree on it. Code that decides what HAProxy must do for a change belongs in haproxy or proxy.
//
// The group performs no I/O. It may import pkg/apis and util.
package stored
