package simulation

import (
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// checker observes a schedule and reports violations of its invariants. All methods but onRestore run
// under the fleet's lock, so they must not take it again or call the API server.
type checker interface {
	// onChange is called for every change that the API server commits.
	onChange(c fakeapi.Change)
	// onSend is called when a request enters the network.
	onSend(i *item)
	// onReply is called when the API server's response to a request reaches its process.
	onReply(request *item, body []byte)
	// onApply is called when an apply reaches its pod.
	onApply(process, pod string, m *api.Manifest)
	// onLoad is called when a pod loads an output.
	onLoad(l load)
	// onAcknowledge is called when a successful apply result reaches its process.
	onAcknowledge(process string, m *api.Manifest)
	// onStaleEpoch is called when a pod rejects an apply because its token is stale.
	onStaleEpoch(process string, m *api.Manifest)
	// onRestore is called after the store was restored from a backup.
	onRestore()
}

// noopChecker implements checker with empty methods. Other checkers embed it.
type noopChecker struct{}

func (noopChecker) onChange(fakeapi.Change)               {}
func (noopChecker) onSend(*item)                          {}
func (noopChecker) onReply(*item, []byte)                 {}
func (noopChecker) onApply(string, string, *api.Manifest) {}
func (noopChecker) onLoad(load)                           {}
func (noopChecker) onAcknowledge(string, *api.Manifest)   {}
func (noopChecker) onStaleEpoch(string, *api.Manifest)    {}
func (noopChecker) onRestore()                            {}

// Names of the invariants, as they appear in violations. The package comment defines them.
const (
	invariantTerms      = "invariant 1 (terms and recovery)"
	invariantIntent     = "invariant 2 (intent before apply)"
	invariantPointers   = "invariant 3 (promoted pointers are complete)"
	invariantCollection = "invariant 4 (collection)"
	invariantConfigured = "invariant 5 (configured pods and recovery)"
	invariantDrain      = "invariant 6 (drain and lost leases)"
	invariantEpochs     = "invariant 7 (epochs)"
	invariantRestart    = "invariant 8 (a leader change alone changes nothing)"
	invariantLosses     = "invariant 9 (every loss is explained)"
	invariantInputs     = "stored inputs"
	invariantRefused    = "invariant 10 (no refused output is recorded or applied)"
	invariantSearch     = "invariant 11 (a refused input delays others by bounded checks)"
	invariantCanary     = "invariant 12 (a new template passes a canary first)"
	invariantLibrary    = "library (a new library passes a canary first)"
	invariantGrants     = "grants (a revoked grant is not served)"
	invariantLiveness   = "liveness"
	invariantLatch      = "latch (no publication while blocked)"
	invariantRetention  = "retention"
	invariantRehearsal  = "rehearsal"
	invariantRetained   = "retained"
	invariantRecovery   = "recovery"
	invariantPin        = "pin"
	invariantVerdict    = "verdict"
)

func newCheckers(w *world) []checker {
	leases := &leaseHistory{w: w}
	w.leases = leases
	w.drains = &drainChecker{w: w, acked: map[string]map[string]bool{}, refused: map[string]map[string]bool{}}
	pointers := newPointerChecker(w)
	w.counter = &coverageCounter{leases: leases, pointers: pointers}
	w.losses = &lossChecker{w: w, pods: map[string]loaded{}}
	w.stored = &storedInputsChecker{w: w, secrets: map[string]inputSecret{}, tampered: map[string]bool{}}
	w.verdicts = newVerdictChecker(w)
	w.pins = &pinChecker{w: w, checksums: map[string]string{}, terms: map[string]*termPins{}}
	return []checker{
		w.verdicts,
		leases,
		w.pins,
		w.losses,
		&grantChecker{w: w, pods: map[string]obeyedGrants{}},
		w.stored,
		&fleetChecker{w: w, leases: leases},
		pointers,
		&writeChecker{w: w, lastRead: map[string]electionRead{}},
		w.drains,
		&agreementChecker{w: w},
		&canaryChecker{w: w, passed: map[string][]inputs{}, attempted: map[string]string{}},
		&libraryChecker{w: w},
		&latchChecker{w: w, ordinary: map[string]*v1alpha1.HAProxyCfg{}, blocked: map[string]int{}},
		newRetentionChecker(w, pointers),
		&takeoverCounter{w: w},
		w.counter,
	}
}
