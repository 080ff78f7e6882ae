package server

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/klauspost/compress/s2"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/fence"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
)

// upload is a fully read apply request. Its files have been validated against the manifest and
// written to a staging directory.
type upload struct {
	manifest api.Manifest
	// manifestHash identifies a retry of the same manifest, in either encoding.
	manifestHash string
	template     fence.Template
	// term is the claim of the sender's leadership term.
	term    string
	plan    []byte
	staging *filestore.Staging
	// reloadInterval is the minimum time between the previous reload and a reload for this apply.
	reloadInterval time.Duration
	// base is the pod's applied output from when the request arrived, or an empty set. It is read without
	// the lock, so its files may disappear. Everything that is derived from it is verified against the manifest.
	base *filestore.Set
	// patched means that the request is encoded relative to base.
	patched bool
	// declared holds the manifest's files by path.
	declared map[string]api.File
	// decompressor is shared by the parts, of which there can be thousands.
	decompressor *s2.Reader
	// local is the address on which the request arrived. Probes are sent to its IP, because that IP always belongs to
	// this pod and, unlike the loopback address, is the one that clients connect to.
	local netip.AddrPort
	// shutdown is closed when the agent begins to stop.
	shutdown <-chan struct{}
}

// newSet describes the set that the upload is staged as.
func (up *upload) newSet() *filestore.Set {
	m := &up.manifest
	return &filestore.Set{ID: up.staging.ID, PlanID: m.PlanID, PlanProof: m.PlanProof, Files: m.Files, Plan: up.plan, Index: up.declared}
}

// apply validates an upload against the pod's state and applies it. When it returns, the staging
// directory has been either recorded in the journal or discarded.
func (a *agent) apply(ctx context.Context, up *upload) (*api.Result, error) {
	defer up.staging.Root.Close()
	if err := a.lock.Acquire(ctx, 1); err != nil {
		return nil, errors.Join(err, up.staging.Discard())
	}

	defer a.lock.Release(1)
	defer a.publishState()
	result, err := a.applyLocked(ctx, up)

	// If endpoints are missing, stay subscribed to them, so that they can arrive before the controller retries.
	if !errors.Is(err, errNoEndpoints) {
		a.setIncoming(ctx, nil)
	}
	if err == nil {
		return result, nil
	}

	a.repairWorker(ctx) // Runtime operations may already have changed the worker.
	if a.journalDirty {
		// A rejected apply can still raise the fence. Persist that before responding.
		err = cmp.Or(a.persistJournal(), err)
	}
	return nil, errors.Join(err, up.staging.Discard())
}

// applyLocked checks the preconditions of an upload, and then applies it. The order matters:
//
//  1. The sender must be allowed to change the pod: it has the right template, and no newer token (the fence) was seen.
//  2. A retry gets its earlier result. It would fail step 4, because the first attempt has changed the pod's plan.
//  3. The fence is raised, so that older requests are refused even if this one fails.
//  4. The pod must have the phase, plan and token that the sender expects (the baseline).
//  5. The endpoints of the output's Services must have arrived.
func (a *agent) applyLocked(ctx context.Context, up *upload) (*api.Result, error) {
	m := &up.manifest
	a.observe(ctx)
	if conflict := fence.CheckTemplate(up.template, a.journal.template()); conflict != nil {
		return nil, conflict
	}
	if conflict := fence.CheckTakeover(m, up.template, a.journal.template()); conflict != nil {
		return nil, conflict
	}

	raised, conflict := a.journal.Fence.Admit(m, up.term)
	if conflict != nil {
		return nil, conflict
	}
	if a.isRetry(m, up.manifestHash) {
		return a.journal.LastApply, up.staging.Discard()
	}

	a.raiseFence(raised)
	j := a.journal
	if conflict := fence.CheckBaseline(m, a.phase(), a.appliedPlan(), j.token()); conflict != nil {
		a.cancelFencedReload(ctx)
		return nil, conflict
	}
	if j.TemplateUID == "" {
		// The pod belongs to no template yet, so it now belongs to the sender's.
		j.TemplateUID = up.template.UID
		j.TemplateName = up.template.Name
		a.journalDirty = true
	}

	pending := pendingApply{Token: m.Token, Manifest: up.manifestHash}
	if j.TemplateUID != up.template.UID { // the template was deleted and recreated under the same name
		pending.NewTemplateUID = up.template.UID
	}
	if err := a.awaitEndpoints(ctx, up); err != nil {
		return nil, err
	}
	if m.Canary != nil {
		return a.applyCanary(ctx, up, pending)
	}
	return a.applyOutput(ctx, up, pending)
}

// raiseFence updates the fence in the journal, which is persisted before the response. It reports whether the fence changed.
func (a *agent) raiseFence(raised fence.Fence) bool {
	if a.journal.Fence == raised {
		return false
	}

	a.journal.Fence = raised
	a.journalDirty = true
	return true
}

// isRetry reports whether this exact manifest was the last successful apply and is still in
// effect. A client resends a manifest when it has missed the response.
func (a *agent) isRetry(m *api.Manifest, manifestHash string) bool {
	j := a.journal
	if j.LastApply == nil || !j.LastApply.OK {
		return false
	}
	if s := j.Scheduled; s != nil {
		return s.Manifest == manifestHash && s.Token == m.Token
	}

	wasLastApplied := j.LastManifest == manifestHash && j.AppliedToken == m.Token
	return wasLastApplied && a.workerStatus() == api.WorkerOwned && a.phase() == api.PhaseConfigured
}

// applyMethod is a way to make a pod run an output. The methods are listed from the cheapest to the most expensive.
type applyMethod int

const (
	methodNoop     applyMethod = iota // the pod already has the output
	methodFileOnly                    // switch the files, because none that the worker loads has changed
	methodInPlace                     // run the manifest's runtime operations, and reload if they fail
	methodReload                      // reload, now or at a scheduled time
)

// chooseMethod returns the cheapest method that can apply a manifest.
func (a *agent) chooseMethod(ctx context.Context, m *api.Manifest) applyMethod {
	isSameOutput := m.Mode == api.ModeAuto && a.committedPlan() == m.PlanRef() && a.current.SameFiles(m.Files)
	isFileOnly := m.Mode == api.ModeAuto && !isSameOutput && a.isFileOnlyChange(m.Files)

	// Before leaving the worker as it is, check that it and the files still match the committed set. If they do not,
	// only a reload helps, because an in-place update trusts unchanged files.
	if (isSameOutput || isFileOnly) && !a.canKeepWorker(ctx) {
		return methodReload
	}

	switch {
	case isSameOutput:
		return methodNoop
	case isFileOnly:
		return methodFileOnly
	case a.canUpdateInPlace(m):
		return methodInPlace
	}
	return methodReload
}

// applyOutput applies an upload that is not a canary.
func (a *agent) applyOutput(ctx context.Context, up *upload, p pendingApply) (*api.Result, error) {
	method := a.chooseMethod(ctx, &up.manifest)
	if method == methodNoop {
		if err := up.staging.Discard(); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to remove an unneeded upload")
		}
		return a.noop(ctx, up, p)
	}
	if a.isStopping() {
		return nil, errStopping
	}

	act := &activation{staged: up.newSet(), pending: p, due: a.nextReloadTime(up.reloadInterval)}
	switch method {
	case methodFileOnly:
		return a.applyFileOnly(ctx, act, up)
	case methodInPlace:
		return a.applyInPlaceOrReload(ctx, act, up)
	}
	return a.applyByReload(ctx, act, up)
}

// applyFileOnly makes the staged set current without changing the worker.
func (a *agent) applyFileOnly(ctx context.Context, act *activation, up *upload) (*api.Result, error) {
	act.staged.Inherit(a.current, a.observed)
	if err := a.completeSet(up, act.staged); err != nil {
		return nil, err
	}
	// As with a reload, canceling the request must not interrupt the switch.
	ctx = context.WithoutCancel(ctx)
	if err := a.switchToSet(ctx, act); err != nil {
		return nil, err
	}
	return a.commitWithoutReload(ctx, act, api.OutcomeFileOnly), nil
}

// applyInPlaceOrReload updates the running worker, and falls back to a reload.
func (a *agent) applyInPlaceOrReload(ctx context.Context, act *activation, up *upload) (*api.Result, error) {
	result, err := a.updateInPlace(ctx, act, up)
	if !errors.Is(err, errNeedsReload) {
		return result, err
	}

	// The set has inherited the running worker's nonce. A reload needs a new one.
	act.staged.NonceSetID = ""
	act.staged.UpdatedWorker = nil
	result, err = a.applyByReload(ctx, act, up)
	if err != nil && len(act.ops) > 0 {
		a.distrustWorker() // The operations have changed it, and no reload follows.
	}
	return result, err
}

// applyByReload completes the staged set and reloads HAProxy with it, now or at a scheduled time.
func (a *agent) applyByReload(ctx context.Context, act *activation, up *upload) (*api.Result, error) {
	if err := a.completeSet(up, act.staged); err != nil {
		return nil, err
	}
	return a.reloadOrSchedule(ctx, act)
}

// canKeepWorker hashes the files and compares the worker with them. It reports whether both match the committed output,
// apart from differences that a reload would not fix.
func (a *agent) canKeepWorker(ctx context.Context) bool {
	runsCommittedSet := a.scheduled == nil && a.phase() == api.PhaseConfigured && a.workerStatus() == api.WorkerOwned
	return runsCommittedSet && a.checkFiles() == nil && a.compareCurrent(ctx, false) == nil && !a.reloadMayFixDrift()
}

// completeSet adds the files that the request omitted to a set that HAProxy may have to load. When it succeeds, every
// file of the set has been hashed during this apply.
func (a *agent) completeSet(up *upload, staged *filestore.Set) error {
	if err := a.collectFiles(up); err != nil {
		return err
	}
	return up.staging.Finish(staged)
}

// collectFiles finds the files that the request omitted. Staging directories are reused, so it first hashes the files
// that an earlier set left there (the leftovers), and then takes the rest from other sets.
func (a *agent) collectFiles(up *upload) error {
	if err := up.staging.VerifyLeftovers(); err != nil {
		return err
	}
	return a.reuseUnsentFiles(up)
}

// reuseUnsentFiles takes the files that the request omitted from existing sets. If any are
// unavailable, it returns an api.Missing error. That error also lists the files that were sent,
// because this upload is discarded and the next request has to include them again.
func (a *agent) reuseUnsentFiles(up *upload) error {
	sent := slices.Collect(maps.Keys(up.staging.Have))
	var missing []string
	for _, f := range up.manifest.Files {
		if _, ok := up.staging.Leftovers[f.Path]; ok {
			continue
		}

		for _, source := range a.journal.reusableSets() {
			if err := up.staging.Reuse(f, source); err != nil {
				return err
			}
		}

		if !up.staging.Have[f.Path] {
			missing = append(missing, f.Path)
		}
	}

	if len(missing) == 0 {
		return nil
	}

	a.slots.Distrust() // A missing file may have been modified. Sets share files through hard links, so stop reusing leftovers.
	return &api.Missing{Missing: slices.Sorted(slices.Values(append(missing, sent...)))}
}

// noop advances the applied token for an output that is already running.
func (a *agent) noop(ctx context.Context, up *upload, p pendingApply) (*api.Result, error) {
	a.commit(a.current, &p)
	result := a.recordResult(up.manifest.PlanID, api.OutcomeNoop)
	a.metrics.applies.WithLabelValues(string(api.OutcomeNoop)).Inc()
	klog.FromContext(ctx).V(2).Info("Configuration is already applied", "plan", up.manifest.PlanID, "token", p.Token)
	return result, a.persistJournal()
}

// recordResult builds a result from the pod's current state and stores it as the last apply.
func (a *agent) recordResult(planID string, mode api.Outcome) *api.Result {
	a.journal.LastApply = &api.Result{
		PlanID:             planID,
		OK:                 mode != api.OutcomeRejected,
		Mode:               mode,
		Plans:              a.plans(),
		AppliedToken:       a.journal.token(),
		HAProxy:            a.workerIdentity(),
		InvariantViolation: a.violation(),
		At:                 time.Now().UTC(),
	}
	return a.journal.LastApply
}

// announce raises the epoch floor, which is the epoch of the fence. It waits for any apply in progress, so no output
// from an earlier term is loaded after it returns.
func (a *agent) announce(ctx context.Context, epoch uint64, term string) (api.Floor, error) {
	if err := a.lock.Acquire(ctx, 1); err != nil {
		return api.Floor{}, err
	}

	defer a.lock.Release(1)
	raised, conflict := a.journal.Fence.Announce(epoch, term)
	if conflict != nil {
		return api.Floor{}, conflict
	}
	if a.raiseFence(raised) {
		a.cancelFencedReload(ctx)
		klog.FromContext(ctx).V(2).Info("Raised the epoch floor", "epoch", epoch)
	}
	if a.journalDirty {
		// Persist the floor before responding, or a restart would lose it.
		if err := a.persistJournal(); err != nil {
			return api.Floor{}, err
		}
	}

	a.publishState()
	return api.Floor{Floor: a.journal.Fence.Floor()}, nil
}
