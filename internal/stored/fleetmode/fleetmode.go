// Package fleetmode lists every difference between the default mode and strict mode.
//
// Suppose that a template has a typo. In the default mode, the leader continues with the last working template.
// In strict mode, the fleet freezes, as ADR-0033 requires. The queue asks HoldsTemplate which of the two applies.
//
// Each predicate is true in the default mode, and its comment states the rule that strict mode follows instead.
// docs/design/conformance.md gives the reason for each departure, under "Removed by strict mode".
package fleetmode

// Mode is the value of spec.recovery.strict. Code asks one of its predicates, and does not test the value itself.
type Mode bool

// The zero value is the default mode.
const (
	Default Mode = false
	Strict  Mode = true
)

// Rendering and deployment

// HoldsTemplate reports whether an earlier template is rendered while the newest one is not usable.
// ADR-0033, "Recovery and agreement": after a render failure, existing pods stay untouched.
func (m Mode) HoldsTemplate() bool { return m == Default }

// RetainsHTTPContent reports whether the content of an HTTP resource is stored, for a leader that cannot fetch it.
// ADR-0033, "Context": such a leader cannot render, and recovers pods from the checkpoint.
func (m Mode) RetainsHTTPContent() bool { return m == Default }

// LimitsRemovals reports whether spec.rollout.maxRemovedPercent applies to a changed template.
// ADR-0033, "Deployment freshness": an output is deployed once HAProxy has accepted it.
func (m Mode) LimitsRemovals() bool { return m == Default }

// RunsCanary reports whether the output of a changed template goes to one pod first.
// ADR-0033, "Deployment freshness": the intent is recorded before the first apply to any pod.
func (m Mode) RunsCanary() bool { return m == Default }

// StreamsEndpoints reports whether endpoints reach the agents outside the output. Otherwise, they are inputs of the
// render, and the output lists them as servers.
// ADR-0033, "Limits and trust boundary": a checkpoint retains its endpoint lists unchanged.
func (m Mode) StreamsEndpoints() bool { return m == Default }

// HonorsPins reports whether the template's pin annotation takes effect.
// ADR-0033, "Recovery and agreement": a checkpoint goes only to bootstrap pods, and only if the intent names it.
func (m Mode) HonorsPins() bool { return m == Default }

// ReusesDriftChecks reports whether a leader that has not deployed anything accepts an agent's recent verification of
// its files.
// ADR-0033, "Recovery and agreement": the leader reads each agent's state with file verification.
func (m Mode) ReusesDriftChecks() bool { return m == Default }

// Publication

// PacksOutputs reports whether certificates and the plan are stored in the packed form, which holds more routes.
// ADR-0033, "Checkpoint publication": each file is a separate object, and spec.retainedPlan holds the whole plan.
func (m Mode) PacksOutputs() bool { return m == Default }

// PublishesWhileBlocked reports whether an acknowledged output gets its checkpoint while rendering fails.
// ADR-0033, "Publication while blocked": a render failure cancels and blocks publication.
func (m Mode) PublishesWhileBlocked() bool { return m == Default }

// ExpeditesCheckpoints reports whether a new checkpoint precedes the ordinary output, and waits only as long as the
// size of the last one requires.
// ADR-0033, "Graceful leader stop": at most one checkpoint is written per publish interval.
func (m Mode) ExpeditesCheckpoints() bool { return m == Default }

// KeepsHistory reports whether earlier checkpoints are kept for rollbacks, with their time of replacement and their
// change.
// ADR-0033, "Checkpoint publication": only the newest two checkpoints and those in use are kept.
func (m Mode) KeepsHistory() bool { return m == Default }

// CachesReads reports whether the content and the verification of an unchanged stored object are reused.
// ADR-0033, "Checkpoint publication": a checkpoint is read back with one live list for each kind.
func (m Mode) CachesReads() bool { return m == Default }

// BatchesPodEntries reports whether one update writes status.deployedToPods for all pods, on the HAProxyCfg only.
// ADR-0031: each pod's entry is applied separately, to the HAProxyCfg and to its files.
func (m Mode) BatchesPodEntries() bool { return m == Default }

// Recovery

// UsesDeltas reports whether the intent has a signed origin, from which recovery can rebuild an output that has no
// checkpoint yet. Without it, recovery reads no keys, so it ignores the signed record of a canary too.
// ADR-0033, "Deployment freshness": without the intent's acknowledged checkpoint, recovery starts no pod.
func (m Mode) UsesDeltas() bool { return m == Default }

// RecoversWithoutLeader reports whether the recovery controller starts pods while no controller leads.
// ADR-0033, "Recovery and agreement": recovery begins only after a leader's render has failed.
func (m Mode) RecoversWithoutLeader() bool { return m == Default }

// IgnoresHarmlessPods reports whether recovery proceeds despite pods that serve no traffic, are behind the intent, or
// run an unfinished canary.
// ADR-0033, "Recovery and agreement": every configured pod must be reachable and run the intended plan.
func (m Mode) IgnoresHarmlessPods() bool { return m == Default }

// ToleratesUnrelatedDamage reports whether recovery proceeds if only a checkpoint that it does not use is damaged.
// ADR-0033, "Recovery and agreement": any damaged object fails recovery.
func (m Mode) ToleratesUnrelatedDamage() bool { return m == Default }

// Events

// WarnsOnlyForWaitingPods reports whether RetainedConfigUnavailable requires a pod that waits for a checkpoint.
// ADR-0033, "Observability": it is emitted whenever no checkpoint qualifies.
func (m Mode) WarnsOnlyForWaitingPods() bool { return m == Default }

// RepeatsEvents reports whether an unchanged recovery event is emitted again before it expires.
// ADR-0033, "Observability": it is emitted once per term.
func (m Mode) RepeatsEvents() bool { return m == Default }
