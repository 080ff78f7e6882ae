package served

import (
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// maxHistory and maxOutputs bound the history entries and the outputs that are read, because anyone who may write the
// Lease can add some.
const maxHistory, maxOutputs = 64, 512

// unknownOutput stands in for the checksum of an output that cannot be identified.
const unknownOutput = ""

// evidence returns what the last report says about the pods that may be Ready now: each runs one of Evidence.Checksums,
// or an output that was intended or tested since the time Evidence.Since.
//
// The aggregated API server learns the state of the pods from the leader's last report. Access can therefore stay
// Unknown for 15 seconds after a protection is added, and the API server does not know about drift until a leader
// reports it. The controllers' clocks must agree with the cluster's.
//
// Access is Unknown with the reason AccessChanging for the objects whose access has changed, and for those with a path
// that falls through to one. Public paths stay Public. It is Unknown for the whole fleet if the template has changed, a
// pod may still run a canary, or the intent no longer lists all changes since the checkpoint.
func (l Live) evidence() fleetstatus.Evidence {
	if l.Report == nil {
		return fleetstatus.Evidence{}
	}
	evidence := l.Report.Evidence
	for _, pod := range l.Report.Pods {
		if pod.Ready || l.mayBeReady(pod.Name) {
			evidence = evidence.With(&pod)
		}
	}
	return evidence
}

// mayBeReady reports whether a pod is Ready now, or could be because the list of proxies is missing or truncated.
func (l Live) mayBeReady(pod string) bool {
	if l.Proxies == nil {
		return true
	}
	if at := slices.IndexFunc(l.Proxies.Pods, func(p views.Proxy) bool { return p.Name == pod }); at >= 0 {
		return l.Proxies.Pods[at].Ready
	}
	return l.Proxies.OmittedPods > 0
}

// possibleOutputs returns the checksums of the outputs that Ready pods may run. They can include unknownOutput.
func (l Live) possibleOutputs(evidence fleetstatus.Evidence) sets.Set[string] {
	outputs := sets.New(evidence.Checksums...)

	// A pod may run any output that was intended after the pod was last observed. For example, if the intent went from
	// A to B and back to A, a pod that reported A may be stuck at B.
	// The history is sorted newest first. Read it back to the output that was intended at the time of the evidence.
	historyTruncated := false
	for _, e := range l.Intent.History[:min(len(l.Intent.History), maxHistory)] {
		if e.Outcome == fencing.OutcomeRecovery {
			continue
		}

		outputs.Insert(e.Checksum)
		if !isAfterEvidence(evidence, e.First.Add(time.Second)) { // the history rounds times down
			return outputs
		}

		historyTruncated = e.Change == nil || e.Change.Number > 1 // only change 1 is known to have no predecessor
	}

	if historyTruncated {
		l.addOutputsFromTrail(outputs, evidence)
	}
	return outputs
}

// addOutputsFromTrail completes outputs if the history no longer reaches back to the evidence. The access trail lists more
// outputs, oldest first, but has no times. Pods may therefore run the first output that any pod has reported, or any later
// one. For example, the trail "c1;c2 shop/web;c3;" and a pod that reported c2 add c2 and c3. A pod that has reported no
// output may run an even older one, which is unknown.
func (l Live) addOutputsFromTrail(outputs sets.Set[string], evidence fleetstatus.Evidence) {
	reachedEvidence := false
	for step := range strings.SplitSeq(string(l.Intent.AccessTrail), ";") {
		checksum, _, _ := strings.Cut(step, " ")
		reachedEvidence = reachedEvidence || slices.Contains(evidence.Checksums, checksum)
		if reachedEvidence && checksum != "" && len(outputs) < maxOutputs {
			outputs.Insert(checksum)
		}
	}

	mayRunUnknownOutput := func(p fleetstatus.Pod) bool { return p.Checksum == "" && !p.Terminating && l.mayBeReady(p.Name) }
	if !reachedEvidence || len(outputs) >= maxOutputs || slices.ContainsFunc(l.Report.Pods, mayRunUnknownOutput) {
		outputs.Insert(unknownOutput)
	}
}

// isAfterEvidence reports whether t is later than the evidence. It returns false if the evidence has no time, as in a
// backup without a report.
func isAfterEvidence(evidence fleetstatus.Evidence, t time.Time) bool {
	return !evidence.Since.IsZero() && t.After(evidence.Since)
}
