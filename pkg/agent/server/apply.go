package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// upload is an apply whose body was read: every part it carried was checked
// against the manifest and waits in a staging directory.
type upload struct {
	manifest    api.Manifest
	templateUID string
	// term is the claim of the sender.
	term    string
	plan    []byte
	staging *staging
	// reloadInterval is the least time between the last reload and this one's.
	reloadInterval time.Duration
	// lastPlan is the size of the plan that is held, and about that of the next: a
	// buffer that grows to it costs more than to decompress the plan.
	lastPlan int
}

// apply decides and carries out one upload. The staging directory is gone or
// committed when it returns.
func (a *agent) apply(ctx context.Context, up *upload) (*api.Result, error) {
	if err := a.lock.Acquire(ctx, 1); err != nil {
		return nil, errors.Join(err, up.staging.discard())
	}
	defer a.lock.Release(1)
	defer a.publish()
	result, err := a.applyLocked(ctx, up)
	if err == nil {
		return result, nil
	}
	a.amend(ctx) // the worker, if operations had begun
	if a.dirty {
		// What was refused was heard of all the same, before it is answered.
		err = cmp.Or(a.save(), err)
	}
	return nil, errors.Join(err, up.staging.discard())
}

func (a *agent) applyLocked(ctx context.Context, up *upload) (*api.Result, error) {
	m := &up.manifest
	canonical, _ := json.Marshal(m)                         // texts and numbers
	identity := fmt.Sprintf("%x", sha256.Sum256(canonical)) // tells a repeat from another manifest
	a.observe(ctx)
	if c := checkTemplate(up.templateUID, a.journal.TemplateUID); c != nil {
		return nil, c
	}
	if c := checkFence(a.journal, m, up.term); c != nil {
		return nil, c
	}
	if a.isRepeat(m, identity) {
		return a.journal.LastApply, up.staging.discard()
	}
	// What was let through is recorded before anything is done about it, and written
	// with the outcome.
	j := a.journal
	if j.Fence != m.Token || j.FencePlan != planOf(m) {
		j.Fence, j.FencePlan, j.FenceTerm, a.dirty = m.Token, planOf(m), up.term, true
	}
	if c := checkBaseline(m, a.phase(), a.applied(), j.token()); c != nil {
		a.dropOutranked(ctx)
		return nil, c
	}
	if j.TemplateUID == "" {
		j.TemplateUID, a.dirty = up.templateUID, true
	}
	return a.deliver(ctx, up, pending{Token: m.Token, Manifest: identity})
}

// isRepeat reports that this very manifest was the last one to succeed, and that
// this still holds. The client may have missed its answer.
func (a *agent) isRepeat(m *api.Manifest, identity string) bool {
	j := a.journal
	if j.LastApply == nil || !j.LastApply.OK {
		return false
	}
	if s := j.Scheduled; s != nil {
		return s.Manifest == identity && s.Token == m.Token
	}
	return j.LastManifest == identity && j.AppliedToken == m.Token &&
		a.workerStatus() == api.WorkerOwned && a.phase() == api.PhaseConfigured
}

// deliver brings the uploaded output to the worker.
func (a *agent) deliver(ctx context.Context, up *upload, p pending) (*api.Result, error) {
	m := &up.manifest
	// Only what may save the reload is worth asking the worker again.
	same := m.Mode == api.ModeAuto && a.committed() == planOf(m) && a.current.sameFiles(m.Files)
	inPlace := m.Mode == api.ModeAuto && !same && a.needsNoWorker(m.Files)
	settled := (same || inPlace) && a.isSettled(ctx)
	if same && settled {
		if err := up.staging.discard(); err != nil {
			klog.FromContext(ctx).Error(err, "Could not remove an upload that was not needed")
		}
		return a.noop(ctx, up, p)
	}
	if a.isStopping() {
		return nil, errStopping
	}
	inPlace = inPlace && settled
	staged := &set{ID: up.staging.id, PlanID: m.PlanID, PlanProof: m.PlanProof, Files: m.Files, plan: up.plan}
	act := &activation{staged: staged, pending: p, due: a.dueAt(up.reloadInterval)}
	if inPlace {
		staged.inherit(a.current, a.seen)
	} else if a.movable(m) {
		result, err := a.operate(ctx, act, up)
		if result != nil || err != nil {
			return result, err
		}
		staged.Nonce, staged.Moved = "", nil // it will be loaded
	}
	if err := a.complete(up); err != nil {
		return nil, err
	}
	if err := up.staging.finish(staged); err != nil {
		return nil, err
	}
	if !inPlace {
		return a.load(ctx, act, m.Ops)
	}
	// From the switch on the end of the request does not cancel it, as with a reload.
	ctx = context.WithoutCancel(ctx)
	if err := a.switchForward(ctx, act); err != nil {
		return nil, err
	}
	return a.exchanged(ctx, act, api.OutcomeFileOnly), nil
}

// isSettled reports that the pod is known to be exactly its committed output, on
// disk and in its worker, or as near to it as a reload brings it.
func (a *agent) isSettled(ctx context.Context) bool {
	return a.scheduled == nil && a.phase() == api.PhaseConfigured && a.workerStatus() == api.WorkerOwned &&
		a.checkTree() == nil && a.compareCurrent(ctx, false) == nil && !a.isCurable()
}

// complete carries over the files that were not sent. If one cannot be, the answer also
// lists what was sent: that is dropped, so that the next request alone makes the set.
func (a *agent) complete(up *upload) error {
	sent := slices.Collect(maps.Keys(up.staging.have))
	var missing []string
	for _, f := range up.manifest.Files {
		for _, source := range a.journal.sources() {
			if err := up.staging.carry(f, source); err != nil {
				return err
			}
		}
		if !up.staging.have[f.Path] {
			missing = append(missing, f.Path)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return &api.Missing{Missing: slices.Sorted(slices.Values(append(missing, sent...)))}
}

// noop advances the token of an output that is there and runs.
func (a *agent) noop(ctx context.Context, up *upload, p pending) (*api.Result, error) {
	a.commit(a.current, &p)
	result := a.result(up.manifest.PlanID, api.OutcomeNoop)
	a.metrics.applies.WithLabelValues(string(api.OutcomeNoop)).Inc()
	klog.FromContext(ctx).V(2).Info("Found the output in place", "plan", up.manifest.PlanID, "token", p.Token)
	return result, a.save()
}

// result describes the pod as it is now, after what is its last apply from now on.
func (a *agent) result(planID string, mode api.Outcome) *api.Result {
	a.journal.LastApply = &api.Result{
		PlanID: planID, OK: mode != api.OutcomeRejected, Mode: mode,
		Plans: a.plans(), AppliedToken: a.journal.token(), HAProxy: a.identity(),
		InvariantViolation: a.violation(),
		At:                 time.Now().UTC(),
	}
	return a.journal.LastApply
}

// announce raises the floor. It waits for an apply that is under way, so that
// after the answer nothing of an earlier term is loaded any more.
func (a *agent) announce(ctx context.Context, epoch uint64, term string) (api.Floor, error) {
	if err := a.lock.Acquire(ctx, 1); err != nil {
		return api.Floor{}, err
	}
	defer a.lock.Release(1)
	if c := checkEpoch(a.journal, epoch, term); c != nil {
		return api.Floor{}, c
	}
	if epoch > a.journal.Fence.LeaderEpoch {
		a.journal.Fence, a.journal.FencePlan, a.journal.FenceTerm = api.Token{LeaderEpoch: epoch}, planRef{}, term
		a.dirty = true
		a.dropOutranked(ctx)
		klog.FromContext(ctx).V(2).Info("Raised the floor", "epoch", epoch)
	}
	if a.dirty {
		// A floor that is only in memory would be forgotten by a restart.
		if err := a.save(); err != nil {
			return api.Floor{}, err
		}
	}
	a.publish()
	return api.Floor{Floor: a.journal.Fence.LeaderEpoch}, nil
}
