package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/client"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/haproxycheck"
	"github.com/holdfast-project/holdfast/internal/redact"
	"github.com/holdfast-project/holdfast/internal/selection"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// maxReads limits concurrent state requests. Each one uses a connection and makes the agent
	// verify all of its files.
	maxReads = 64
	// maxCheckpoints limits how many checkpoints are read in addition to those that match the
	// intent. Holdfast keeps at most this many, but HAPTIC's pointer list is unbounded.
	maxCheckpoints = checkpoint.MaxPointers
	// maxVerdictBytes limits a message from HAProxy or Kubernetes that is quoted in an event.
	maxVerdictBytes = 400
)

// decision is a checkpoint that has passed every check that is possible before it is applied.
type decision struct {
	*Prepared
	choice *selection.Choice
	// canary is the intent's canary. It is nil if there is none, or if the intent is not authentic.
	canary *fencing.Canary
	// epoch is the epoch to send with the applies.
	epoch uint64
	// haproxyVersion is the version of the HAProxy binary that accepted the checkpoint.
	haproxyVersion string
}

// selectCheckpoint returns the checkpoint that a bootstrap pod would be started from now. Its only
// side effect is to mark pods in fleet as ignored. The error is a *selection.Refusal if no
// checkpoint qualifies, or wraps fencing.ErrFenced.
//
// Stored objects are checked before pods, so that an operator is told to delete a pod only if that
// would help.
func (f *Fleet) selectCheckpoint(ctx context.Context, fleet []observation, priority haproxycheck.Priority) (*decision, error) {
	if _, refusals := checkAgreement(fleet, f.settings.Template.UID, nil); len(refusals) > 0 && refusals[0].Transient {
		// The only obstacle is a pod that is still starting. That takes a few seconds, so do not
		// read all stored objects on every retry.
		return nil, mergeRefusals(refusals)
	}

	// 1. Read the intent, which identifies the checkpoint.
	intent, err := f.readIntent(ctx, "")
	if err != nil {
		return nil, err
	}
	if !intent.HasPlan() {
		return nil, &selection.Refusal{Reason: checkpoint.ReasonNoIntent, Checksum: intent.Checksum, Remedy: selection.RemedyFixRendering,
			Message: "the retained-state lease does not record a deployed output"}
	}

	// 2. Read the checkpoint, and verify all of its content.
	others := maxCheckpoints
	if priority == haproxycheck.Rehearsal && !f.deps.Strict() {
		others = 0 // they cannot change the decision, and only a recovery reports their damage
	}
	snapshot, err := f.readSnapshot(ctx, intent, others)
	if err != nil {
		return nil, readFailure(ctx, selection.Refusal{Reason: checkpoint.ReasonStoreUnreadable, Checksum: intent.Checksum,
			Message: "cannot read the stored objects"}, err)
	}
	choice, refusal := selection.Choose(f.settings.Template, snapshot, intent.Output())
	if refusal == nil && len(choice.Damaged) > 0 && f.deps.Strict() {
		refusal = &selection.Refusal{Reason: checkpoint.ReasonCheckpointDamaged, Checksum: intent.Checksum,
			Message: "strict mode requires every listed checkpoint to be intact, but these are damaged: " + strings.Join(choice.Damaged, ", "),
			Remedy:  "Restore them from a backup, remove them from status.retainedConfigs, or turn off spec.recovery.strict"}
	}
	if refusal != nil {
		refusal.Unrestorable = true
		return nil, refusal
	}
	// The template that produced the checkpoint is not known, so none of its text may be quoted.
	target, err := Prepare(choice.Output, 0, nil, func(text string) string { return redact.ForOutput(choice.Output).Message(text) })
	if err != nil {
		return nil, &selection.Refusal{Reason: checkpoint.ReasonCheckpointUnknown, Checksum: intent.Checksum,
			Message: fmt.Sprintf("%s/%s: %v", v1alpha1.KindCfg, choice.Name, err), Remedy: selection.RemedyFixRendering}
	}

	// 3. Verify that every configured pod runs exactly this checkpoint, or may be ignored.
	canary := f.authenticCanary(ctx, intent)
	ignoreCanaryPod(fleet, f.settings.Template.UID, canary)
	if _, refusals := checkAgreement(fleet, f.settings.Template.UID, target); len(refusals) > 0 {
		return nil, mergeRefusals(refusals)
	}

	// 4. Validate it with the current HAProxy binary. Acceptance by an earlier binary is not
	//    sufficient.
	version, refusal := f.checkWithHAProxy(ctx, choice, target, priority)
	if refusal != nil {
		return nil, refusal
	}
	return &decision{Prepared: target, choice: choice, canary: canary, haproxyVersion: version}, nil
}

// confirmDecision checks that the fleet still agrees on the checkpoint and that the intent still
// matches it. The intent is read last, so that nothing slow happens between that read and the
// applies. It returns the bootstrap pods.
func (f *Fleet) confirmDecision(ctx context.Context, fleet []observation, d *decision) ([]observation, error) {
	target := d.Prepared
	ignoreCanaryPod(fleet, f.settings.Template.UID, d.canary)
	bootstrap, refusals := checkAgreement(fleet, f.settings.Template.UID, target)
	if len(refusals) > 0 {
		return nil, mergeRefusals(refusals)
	}
	intent, err := f.readIntent(ctx, target.Checksum())
	if err != nil {
		return nil, err
	}
	if !intent.Matches(target.Plan.ID, target.Checksum()) {
		return nil, &selection.Refusal{Reason: checkpoint.ReasonIntentSuperseded, Checksum: target.Checksum(),
			Message: fmt.Sprintf("the intent on the retained-state lease changed and no longer names plan %q", target.Plan.ID),
			Remedy:  selection.RemedyFixRendering}
	}
	return bootstrap, nil
}

// readIntent verifies both Leases and returns the intent. The error is a *selection.Refusal or
// wraps fencing.ErrFenced.
func (f *Fleet) readIntent(ctx context.Context, checksum string) (fencing.Intent, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	intent, err := f.deps.Term.Intent(ctx)
	if err == nil || errors.Is(err, fencing.ErrFenced) {
		return intent, err
	}
	return intent, readFailure(ctx, selection.Refusal{Reason: checkpoint.ReasonIntentUnreadable, Checksum: checksum,
		Message: "cannot read the intent from the leases"}, err)
}

// readFailure adds an API error and a remedy to the refusal r.
func readFailure(ctx context.Context, r selection.Refusal, err error) *selection.Refusal {
	klog.FromContext(ctx).V(2).Info("Could not read objects needed for recovery", "reason", r.Reason, "err", err)
	r.Message += ": " + describeError(err)
	r.Remedy = "Check that the API server is reachable and that the controller has the required RBAC permissions"
	return &r
}

// checkWithHAProxy validates the checkpoint with the controller's HAProxy and returns the HAProxy
// version.
func (f *Fleet) checkWithHAProxy(ctx context.Context, choice *selection.Choice, target *Prepared, priority haproxycheck.Priority) (string, *selection.Refusal) {
	verdict, err := f.deps.Check(ctx, choice.Output, priority)
	if err != nil {
		verdict = haproxycheck.Verdict{Outcome: haproxycheck.Unknown, Message: "the check was canceled"}
	}
	object := v1alpha1.KindCfg + "/" + choice.Name
	switch verdict.Outcome {
	case haproxycheck.Valid:
		return verdict.Version, nil
	case haproxycheck.Refused:
		return verdict.Version, &selection.Refusal{Reason: checkpoint.ReasonGateRefused, Checksum: target.Checksum(),
			Message: fmt.Sprintf("%s: HAProxy %s rejected it: %s", object, verdict.Version, Truncate(target.redact(verdict.Message), maxVerdictBytes)),
			Remedy:  "Fix rendering, or roll back to the HAProxy version that last ran this checkpoint"}
	}
	return verdict.Version, &selection.Refusal{Reason: checkpoint.ReasonGateUnknown, Checksum: target.Checksum(),
		Message: fmt.Sprintf("%s: the HAProxy check did not complete: %s", object, Truncate(verdict.Message, maxVerdictBytes)),
		Remedy:  "Check why HAProxy cannot run in the controller pod", Transient: err != nil}
}

// observePods reads the verified state of every known pod, and marks the pods that are ignored
// because they serve no traffic.
//
// It skips pods that the checkpoint is being applied to. They were verified as bootstrap pods, and
// they do not respond until the apply has finished. If an apply has taken longer than callTimeout,
// the pod is read anyway, because it may have become unreachable.
//
// earlier holds the observations from the beginning of the same attempt, if any. A pod that was
// unreachable and ignored then is not waited for again, unless the pod or the mode has changed.
func (f *Fleet) observePods(ctx context.Context, options client.StateOptions, earlier ...observation) (fleet []observation) {
	strict := f.deps.Strict()
	f.mu.Lock()
	for _, m := range f.members {
		starting := !m.start.began.IsZero()
		if !starting || time.Since(m.start.began) >= callTimeout {
			fleet = append(fleet, observation{pod: m.pod, age: time.Since(m.discoveredAt), starting: starting, notReadyFor: m.notReadyFor(), strict: strict})
		}
	}
	f.mu.Unlock()
	began := time.Now()
	var group errgroup.Group
	group.SetLimit(maxReads)
	for i := range fleet {
		o := &fleet[i]
		if j := slices.IndexFunc(earlier, func(e observation) bool { return e.ignored != "" && e.isUnreachable() && e.pod == o.pod }); j >= 0 && !strict {
			*o = earlier[j]
			continue
		}
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, o.stateTimeout())
			defer cancel()
			o.state, o.err = f.deps.Agents.State(ctx, f.target(o.pod), options)
			if o.err != nil {
				o.state = nil
			}
			if o.pod.Status.NotReady {
				o.notReadyFor += time.Since(began)
			}
			o.ignored = o.reasonWithoutTraffic()
			return nil // the error is stored in the observation
		})
	}
	_ = group.Wait()
	if ctx.Err() == nil {
		f.noteObservations(fleet)
	}
	return fleet
}

// readSnapshot reads the pointers, the checkpoints and files that they refer to, and then the
// pointers again to detect concurrent changes. It reads the checkpoints that match the intent, and at most
// the given number of others.
func (f *Fleet) readSnapshot(ctx context.Context, intent fencing.Intent, others int) (s selection.Snapshot, err error) {
	ordinary := checkpoint.OrdinaryName(f.settings.Template.Name)
	ctx, cancel := context.WithTimeout(ctx, 3*callTimeout)
	defer cancel()
	s.Before, err = f.getHAProxyCfg(ctx, ordinary)
	if err != nil || selection.ValidateOrdinaryOutput(f.settings.Template, s.Before) != nil {
		return s, err
	}
	pointers, _ := convert.PointersAndPods(s.Before)
	s.Checkpoints = map[string]*v1alpha1.HAProxyCfg{}
	for i, pointer := range pointers {
		if i >= others && pointer.Checksum != intent.Checksum {
			continue
		}
		s.Checkpoints[pointer.Name], err = f.getHAProxyCfg(ctx, pointer.Name)
		if err != nil {
			return s, err
		}
	}
	if len(pointers) > 0 {
		s.Children, err = f.listChildren(ctx)
		if err != nil {
			return s, err
		}
	}
	s.After, err = f.getHAProxyCfg(ctx, ordinary)
	return s, err
}

// authenticCanary returns the intent's canary. It returns nil in strict mode, and if the signature cannot be verified.
func (f *Fleet) authenticCanary(ctx context.Context, intent fencing.Intent) *fencing.Canary {
	if intent.Canary == nil || f.deps.Strict() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	keys, keyErr := f.deps.Keys(ctx)
	authentic, err := intent.Authenticate(keys)
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Ignoring the canary in the intent", "err", errors.Join(err, keyErr))
	}
	return authentic.Canary
}

// LoadCheckpoint restores the output that an intent names from its checkpoint.
func (f *Fleet) LoadCheckpoint(ctx context.Context, intent fencing.Intent) (*checkpoint.Output, error) {
	snapshot, err := f.readSnapshot(ctx, intent, 0)
	if err != nil {
		return nil, err
	}
	choice, refusal := selection.Choose(f.settings.Template, snapshot, intent.Output())
	if refusal != nil {
		return nil, refusal
	}
	return choice.Output, nil
}

// getHAProxyCfg reads an HAProxyCfg from the API server and returns nil if it does not exist. Like
// every read in this file it sets no resourceVersion, so the response is never stale.
func (f *Fleet) getHAProxyCfg(ctx context.Context, name string) (*v1alpha1.HAProxyCfg, error) {
	cfg, err := f.deps.Haptic.HapticV1alpha1().HAProxyCfgs(f.settings.Template.Namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("getting %s %s: %w", v1alpha1.KindCfg, name, err)
	}
	return cfg, nil
}

// listChildren returns all stored auxiliary files in the namespace, using one list request per
// kind.
//
// The custom resources are listed without a selector, because they only ever hold auxiliary files
// and no label is common to all releases. Secrets are selected by their type label, which every
// release sets.
func (f *Fleet) listChildren(ctx context.Context) ([]*checkpoint.StoredChild, error) {
	stored := f.deps.Haptic.HapticV1alpha1()
	namespace := f.settings.Template.Namespace
	maps, err := stored.HAProxyMapFiles(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", v1alpha1.KindMapFile, err)
	}
	files, err := stored.HAProxyGeneralFiles(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", v1alpha1.KindGeneralFile, err)
	}
	lists, err := stored.HAProxyCRTListFiles(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", v1alpha1.KindCRTListFile, err)
	}
	secrets, err := f.deps.Core.CoreV1().Secrets(namespace).List(ctx, metav1.ListOptions{LabelSelector: v1alpha1.LabelType})
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", v1alpha1.KindSecret, err)
	}
	var children []*checkpoint.StoredChild
	children = appendConverted(children, maps.Items, convert.MapFile)
	children = appendConverted(children, files.Items, convert.GeneralFile)
	children = appendConverted(children, lists.Items, convert.CRTListFile)
	return appendConverted(children, secrets.Items, convert.Secret), nil
}

func appendConverted[T any](children []*checkpoint.StoredChild, items []T, translate func(*T) *checkpoint.StoredChild) []*checkpoint.StoredChild {
	for i := range items {
		children = append(children, translate(&items[i]))
	}
	return children
}
