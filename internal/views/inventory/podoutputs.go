package inventory

import (
	"cmp"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
)

// PodOutput says which outputs a proxy was last seen to run.
type PodOutput struct {
	UID   string
	Ready bool
	// Checksums come from the leader's report and from the pod's entry in the ordinary HAProxyCfg. Either can be the
	// newer one: the entry follows a change within seconds, but only the report is certain to be written. The list is
	// empty if no leader knows the output.
	Checksums []string
}

// podOutputs returns the outputs of the pods. It omits terminating pods, which get no new connections. It also omits
// pods that are too new for any evidence, because a pod starts with the intended output.
func (in *leadership) podOutputs(entries []checkpoint.PodEntry) (outputs []PodOutput) {
	report := in.Leases.Report // an expired report is still the last evidence
	var pods []fleetstatus.Pod
	if in.Proxies != nil {
		pods = in.Proxies.pods
	} else if report != nil {
		pods = report.Pods
	}

	for _, pod := range pods {
		reported := withReportedProgress(pod, report)
		output := PodOutput{UID: pod.UID, Ready: pod.Ready}
		lastReported := cmp.Or(reported.Checksum, reported.LastChecksum)
		if lastReported != "" && !in.wasIntendedAfterReport(lastReported) {
			output.Checksums = append(output.Checksums, lastReported)
		}

		at := slices.IndexFunc(entries, func(e checkpoint.PodEntry) bool { return e.PodUID == pod.UID })
		if at >= 0 && entries[at].Confirms(entries[at].Checksum, entries[at].AppliedPlanID) {
			output.Checksums = append(output.Checksums, entries[at].Checksum)
		}

		isDoubted := reported.State != "" && reported.State != fleetstatus.PodCurrent
		hasEvidence := len(output.Checksums) > 0 || lastReported != "" || isDoubted
		if hasEvidence && !pod.Terminating {
			outputs = append(outputs, output)
		}
	}
	return outputs
}

// wasIntendedAfterReport reports whether an output has become the intent again since the last report. For example, the
// intent went from A to B and back to A. A pod that was reported with A may then be stuck at B.
func (in *leadership) wasIntendedAfterReport(checksum string) bool {
	report := in.Leases.Report
	if report == nil || report.Evidence.Since.IsZero() {
		return false
	}
	return slices.ContainsFunc(in.Intent.Value.History, func(e fencing.HistoryEntry) bool {
		return e.Checksum == checksum && e.Outcome != fencing.OutcomeRecovery && e.First.After(report.Evidence.Since)
	})
}
