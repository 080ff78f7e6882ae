package fleet

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/gate"
	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/record"
	"github.com/holdfast-project/holdfast/pkg/selection"
)

const (
	// maxReads bounds the pods that are read at once. Each costs a connection,
	// and the pod a pass over its files.
	maxReads = 64
	// maxCheckpoints bounds the checkpoints that are read beside the intended
	// ones. Ours keep at most that many; a list of HAPTIC's has no bound.
	maxCheckpoints = checkpoint.MaxPointers
	// maxVerdictBytes bounds what HAProxy's answer may take of a note.
	maxVerdictBytes = 400
)

// decision is a checkpoint that may be used, as far as can be known ahead of a
// start.
type decision struct {
	*Prepared
	choice *selection.Choice
	// epoch is the one to apply it with.
	epoch uint64
	// haproxy is the version that accepts it.
	haproxy string
}

// decide says which checkpoint a bootstrap pod would be started from now; the
// error is a *selection.Refusal if there is none, or fencing.ErrFenced. It changes
// nothing. Storage comes before pods: advice to touch a pod is given only where it
// would help.
func (f *Fleet) decide(ctx context.Context, fleet []observation, priority gate.Priority) (*decision, error) {
	if _, refusals := agreement(fleet, f.settings.Template.UID, nil); len(refusals) > 0 && refusals[0].Quiet {
		// Nothing stands in the way but a pod that is starting: its few seconds are not
		// worth reading everything again and again.
		return nil, joined(refusals)
	}

	// 1. The intent names the checkpoint.
	intent, err := f.intent(ctx, "")
	if err != nil {
		return nil, err
	}
	if !intent.HasPlan() {
		return nil, &selection.Refusal{Reason: checkpoint.ReasonNoIntent, Checksum: intent.Checksum, Do: selection.DoFixRendering,
			Message: "retained-state lease: expected an intent with plan and checksum, found none"}
	}

	// 2. What is stored verifies to the last byte.
	snapshot, err := f.stored(ctx, intent)
	if err != nil {
		return nil, unreadable(ctx, selection.Refusal{Reason: checkpoint.ReasonStoreUnreadable, Checksum: intent.Checksum,
			Message: "stored objects: expected to read them"}, err)
	}
	choice, refusal := selection.Choose(f.settings.Template, snapshot, intent)
	if refusal != nil {
		return nil, refusal
	}
	redact := func(text string) string { return selection.Redact(choice.Output, text) }
	target, err := Prepare(choice.Output, 0, nil, redact)
	if err != nil {
		return nil, &selection.Refusal{Reason: checkpoint.ReasonCheckpointUnknown, Checksum: intent.Checksum,
			Message: fmt.Sprintf("%s/%s: %v", v1alpha1.KindCfg, choice.Name, err), Do: selection.DoFixRendering}
	}

	// 3. Every configured pod runs exactly that.
	if _, refusals := agreement(fleet, f.settings.Template.UID, target); len(refusals) > 0 {
		return nil, joined(refusals)
	}

	// 4. HAProxy accepts it as it is installed now: an earlier binary's acceptance
	// never stands in for it.
	version, refusal := f.check(ctx, choice.Name, target, priority)
	if refusal != nil {
		return nil, refusal
	}
	return &decision{Prepared: target, choice: choice, haproxy: version}, nil
}

// confirm requires the fleet to agree on the checkpoint still, and then the intent
// to name it: last, so that nothing slow lies between it and the applies. It
// returns the bootstrap pods.
func (f *Fleet) confirm(ctx context.Context, fleet []observation, target *Prepared) ([]observation, error) {
	bootstrap, refusals := agreement(fleet, f.settings.Template.UID, target)
	if len(refusals) > 0 {
		return nil, joined(refusals)
	}
	intent, err := f.intent(ctx, target.Checksum())
	if err != nil {
		return nil, err
	}
	if !intent.Names(target.Plan.ID, target.Checksum()) {
		return nil, &selection.Refusal{Reason: checkpoint.ReasonIntentSuperseded, Checksum: target.Checksum(),
			Message: fmt.Sprintf("retained-state lease: expected an intent for plan %q, found a newer one", target.Plan.ID),
			Do:      selection.DoFixRendering}
	}
	return bootstrap, nil
}

// intent checks both Leases and reads the intent. Its error is as decide's.
func (f *Fleet) intent(ctx context.Context, checksum string) (fencing.Intent, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	intent, err := f.parts.Term.Intent(ctx)
	if err == nil || errors.Is(err, fencing.ErrFenced) {
		return intent, err
	}
	return intent, unreadable(ctx, selection.Refusal{Reason: checkpoint.ReasonIntentUnreadable, Checksum: checksum,
		Message: "leases: expected to read the intent"}, err)
}

// unreadable completes a refusal after an error of the API server.
func unreadable(ctx context.Context, r selection.Refusal, err error) *selection.Refusal {
	klog.FromContext(ctx).V(2).Info("Could not read what recovery needs", "reason", r.Reason, "err", err)
	r.Message += ", found " + describe(err)
	r.Do = "See whether the API server answers and what this controller's role allows"
	return &r
}

// check asks HAProxy, and returns its version.
func (f *Fleet) check(ctx context.Context, name string, target *Prepared, priority gate.Priority) (string, *selection.Refusal) {
	verdict, err := f.parts.Check(ctx, target.Output, priority)
	if err != nil {
		verdict = gate.Verdict{Outcome: gate.Unknown, Message: "the check was given up"}
	}
	message, object := Cut(target.redact(verdict.Message), maxVerdictBytes), v1alpha1.KindCfg+"/"+name
	switch verdict.Outcome {
	case gate.Valid:
		return verdict.Version, nil
	case gate.Refused:
		return verdict.Version, &selection.Refusal{Reason: checkpoint.ReasonGateRefused, Checksum: target.Checksum(),
			Message: fmt.Sprintf("%s: expected HAProxy %s to accept it, found: %s", object, verdict.Version, message),
			Do:      "Fix rendering, or go back to the HAProxy version that ran it"}
	}
	return verdict.Version, &selection.Refusal{Reason: checkpoint.ReasonGateUnknown, Checksum: target.Checksum(),
		Message: fmt.Sprintf("%s: expected a verdict of HAProxy, found none: %s", object, message),
		Do:      "See why HAProxy does not run beside the controller", Quiet: err != nil}
}

// read asks all pods that are known for their verified states. Those that are being
// given the checkpoint just now are left out: they were bootstrap pods when they were
// checked, and answer only when the apply is through. One that takes longer than a
// state may is read like any other: it may have gone silent.
func (f *Fleet) read(ctx context.Context) (fleet []observation) {
	f.mu.Lock()
	for _, m := range f.members {
		starting := !m.start.began.IsZero()
		if !starting || time.Since(m.start.began) >= callTimeout {
			fleet = append(fleet, observation{pod: m.pod, age: time.Since(m.since), starting: starting})
		}
	}
	f.mu.Unlock()
	var group errgroup.Group
	group.SetLimit(maxReads)
	for i := range fleet {
		o := &fleet[i]
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			if o.state, o.err = f.parts.Agents.State(ctx, f.target(o.pod), verified); o.err != nil {
				o.state = nil
			}
			return nil // a pod that does not answer is an observation too
		})
	}
	_ = group.Wait()
	return fleet
}

// stored reads the pointers, what they name, and the pointers again.
func (f *Fleet) stored(ctx context.Context, intent fencing.Intent) (s selection.Snapshot, err error) {
	ordinary := checkpoint.OrdinaryName(f.settings.Template.Name)
	ctx, cancel := context.WithTimeout(ctx, 3*callTimeout)
	defer cancel()
	if s.Before, err = f.output(ctx, ordinary); err != nil || selection.Usable(f.settings.Template, s.Before) != nil {
		return s, err
	}
	pointers, _ := record.Ordinary(s.Before)
	s.Checkpoints = map[string]*v1alpha1.HAProxyCfg{}
	// The intended ones, and the first few others.
	for i, pointer := range pointers {
		if i >= maxCheckpoints && pointer.Checksum != intent.Checksum {
			continue
		}
		if s.Checkpoints[pointer.Name], err = f.output(ctx, pointer.Name); err != nil {
			return s, err
		}
	}
	if len(pointers) > 0 {
		if s.Children, err = f.children(ctx); err != nil {
			return s, err
		}
	}
	s.After, err = f.output(ctx, ordinary)
	return s, err
}

// output reads one HAProxyCfg live, nil if it does not exist. No request here carries a
// resourceVersion, so that every answer is the newest.
func (f *Fleet) output(ctx context.Context, name string) (*v1alpha1.HAProxyCfg, error) {
	cfg, err := f.parts.Haptic.HapticV1alpha1().HAProxyCfgs(f.settings.Template.Namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read %s %s: %w", v1alpha1.KindCfg, name, err)
	}
	return cfg, nil
}

// children are all stored files of the namespace, by one list for each kind. Our own kinds hold nothing else, and no label
// is the same in all releases; Secrets of every release carry their role.
func (f *Fleet) children(ctx context.Context) ([]*checkpoint.StoredChild, error) {
	stored, namespace := f.parts.Haptic.HapticV1alpha1(), f.settings.Template.Namespace
	maps, err := stored.HAProxyMapFiles(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", v1alpha1.KindMapFile, err)
	}
	files, err := stored.HAProxyGeneralFiles(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", v1alpha1.KindGeneralFile, err)
	}
	lists, err := stored.HAProxyCRTListFiles(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", v1alpha1.KindCRTListFile, err)
	}
	secrets, err := f.parts.Core.CoreV1().Secrets(namespace).List(ctx, metav1.ListOptions{LabelSelector: v1alpha1.LabelType})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", v1alpha1.KindSecret, err)
	}
	var children []*checkpoint.StoredChild
	children = translated(children, maps.Items, record.MapFile)
	children = translated(children, files.Items, record.GeneralFile)
	children = translated(children, lists.Items, record.CRTListFile)
	return translated(children, secrets.Items, record.Secret), nil
}

func translated[T any](children []*checkpoint.StoredChild, items []T, translate func(*T) *checkpoint.StoredChild) []*checkpoint.StoredChild {
	for i := range items {
		children = append(children, translate(&items[i]))
	}
	return children
}
