// Package fleetstatus defines the leader's report about its fleet, and the rules that turn a report and the
// proxy pods into verdicts. The controller, the API server and the plugin share it, so they cannot disagree.
//
// A verdict is True only on fresh, positive evidence. Without evidence it is Unknown, which is neither healthy
// nor failed. The package is pure: it has no clock, and the caller decides when a report is too old.
package fleetstatus
