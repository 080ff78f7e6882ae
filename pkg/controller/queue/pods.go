package queue

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// `haproxy -c` cannot tell whether a pod can load an output, for example because a port is in use. Inputs therefore
// become proven only with a pod's receipt. Until then their version, which is the inputs with their output, waits in
// m.unproven, oldest first.

// ReasonLoadFailed means that a change is held, or that Validated is False, because the configuration
// passed `haproxy -c` but the proxy pods could not load it.
const ReasonLoadFailed = "LoadFailed"

// maxUnproven and maxUnprovenBytes bound the versions that wait for a receipt. A receipt for a dropped one proves nothing.
const (
	maxUnproven      = 16
	maxUnprovenBytes = 64 << 20
)

// maxAwaitedOutputs limits how long a pod's rejection waits for the other pods. They must have answered (loaded, rejected
// or failed to apply) the newest output, or one that is this many outputs after the oldest unproven one. Without a
// limit, steady changes would postpone the verdict forever.
const maxAwaitedOutputs = 8

// intend makes the base's output the intended one, to be recorded and deployed. before is the previous one, or nil.
func (m *Machine) intend(before *build.BuiltOutput) {
	m.record = recordNow
	if before == nil {
		m.unproven = nil // without an intended output, any versions left here were rejected by the pods
	} else if before.ID == m.base.output.ID {
		// Other inputs gave the same output, for example after an edit of a label. They need no receipt of their own.
		if len(m.unproven) == 0 {
			m.proven = m.base
		} else {
			m.unproven[len(m.unproven)-1] = m.base
		}
		return
	}

	m.sequence++
	m.base.sequence = m.sequence
	m.unproven = append(m.unproven, m.base)

	// Drop the second oldest. Slow pods may still be loading the oldest, and their receipts must find it here.
	for len(m.unproven) > 2 && m.exceedsUnprovenLimits() {
		m.unproven = slices.Delete(m.unproven, 1, 2)
	}
}

// exceedsUnprovenLimits measures each output by its files and its encoded plan.
func (m *Machine) exceedsUnprovenLimits() bool {
	size := 0
	for _, v := range m.unproven {
		output := v.output.Prepared
		size += len(output.Configuration) + len(output.PlanJSON)
		for i := range output.Artifacts {
			size += len(output.Artifacts[i].Content)
		}
	}
	return len(m.unproven) > maxUnproven || size > maxUnprovenBytes
}

// onPodsReported marks the versions that a pod has loaded as proven, and reverts if the pods reject the remaining ones.
// A pod's Loaded, Answered and Rejected are sequence numbers of outputs, so a higher one means a newer output.
func (m *Machine) onPodsReported(pods []fleet.PodResult) {
	m.applyReceipts(pods)
	if len(m.unproven) > 0 && m.intended() != nil {
		m.applyRejections(pods)
	}
}

// applyReceipts marks the versions up to the newest one that any pod has loaded as proven.
func (m *Machine) applyReceipts(pods []fleet.PodResult) {
	var loaded uint64
	for _, pod := range pods {
		loaded = max(loaded, pod.Loaded)
	}

	for len(m.unproven) > 0 && m.unproven[0].sequence <= loaded {
		if m.intended() == nil {
			// The term had no output to revert to, so the rejected one has stayed the intent. A pod has loaded it after all.
			m.rejected = false
			m.resetBase(m.unproven[len(m.unproven)-1])
		}

		m.proven = m.unproven[0]
		m.unproven = slices.Delete(m.unproven, 0, 1)
		m.pendingRejection = nil
		m.record = max(m.record, recordWhenIdle)
	}
}

// applyRejections reverts if a pod has rejected an unproven version. That counts only once all Ready pods have answered,
// because another may be loading the output. For example, a port may be in use on only one node. A rejection that does
// not count is kept in m.pendingRejection.
func (m *Machine) applyRejections(pods []fleet.PodResult) {
	oldestUnproven := m.unproven[0].sequence
	awaited := min(m.base.sequence, oldestUnproven+maxAwaitedOutputs)
	answered := !slices.ContainsFunc(pods, func(pod fleet.PodResult) bool { return pod.Ready && pod.Answered < awaited })
	for _, pod := range pods {
		if pod.Rejected < oldestUnproven {
			continue
		}

		failure := loadFailure(pod.Name+" (HAProxy "+pod.Version+")", pod.Message)
		if answered && sameHAProxy(pod.Version, m.base.output) {
			m.revertToProven(failure)
			return
		}

		failure.Undecided = true
		m.pendingRejection = cmp.Or(m.pendingRejection, &hold{failure: failure, at: m.now})
	}
}

// revertToProven makes the last known good inputs the base, and queues the changes that the pods have rejected.
// If this term has no output for those inputs, there is nothing to deploy instead. The rejected output then stays the
// recorded intent, and m.unproven is kept in case a pod loads it after all (see applyReceipts).
//
// For the limits that users notice, see docs/reference/limits.md#when-no-proxy-can-load-a-configuration.
func (m *Machine) revertToProven(failure *build.Failure) {
	rejected := batch{needsCanary: true}
	for _, c := range m.base.Objects.Diff(m.proven.Objects) {
		rejected.keys = append(rejected.keys, c.Key)
	}

	if len(rejected.keys) > 0 {
		m.queue = slices.Insert(m.queue, 0, rejected)
	}
	if m.proven.output != nil {
		m.emit(Withdraw{})
		m.unproven = nil
		m.sequence++
		m.proven.sequence = m.sequence // it gets a new intent, like any other output
		m.record = recordNow
	}

	m.resetBase(m.proven)
	m.rejected = true
	m.pendingRejection = nil
	m.cause = failure
	m.mainTurns = 1 // the rejected batch goes first, because it may contain the replacement for a deleted object; see startNextBatch
}

// resetBase replaces the base by another version, and forgets what was concluded from the old one.
func (m *Machine) resetBase(v *version) {
	m.abandonEvaluation()
	m.queue = slices.DeleteFunc(m.queue, batch.hasTemplate)
	if v.Template != m.base.Template {
		m.observeAgain(0)
	}
	m.base = v
	m.blocked.expire()
	m.syncChanges()
}

func loadFailure(pod, detail string) *build.Failure {
	return &build.Failure{Reason: ReasonLoadFailed, Message: "pod " + pod + " cannot load the configuration: " + detail}
}

// branch matches the major and minor number of an HAProxy version.
var branch = regexp.MustCompile(`^\d+\.\d+`)

// sameHAProxy reports whether a pod's HAProxy is from the same branch as the one that checked an output. Only then
// does the pod's rejection show that an input is at fault.
func sameHAProxy(podVersion string, output *build.BuiltOutput) bool {
	return branch.FindString(podVersion) == branch.FindString(output.Check.Version)
}
