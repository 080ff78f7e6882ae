package pin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// fleet is the state of one template at one moment.
type fleet struct {
	report   *source.Report
	intent   *views.DeploymentIntent
	template *unstructured.Unstructured
	// pointers is set only by readSelected.
	pointers []checkpoint.Pointer
}

// read returns the fleet without its checkpoints.
func (c *Command) read(ctx context.Context) (*fleet, error) {
	report, err := c.Cluster.Progress(ctx)
	if err != nil {
		return nil, err
	}
	return c.selectFleet(ctx, report)
}

// readWithCheckpoints returns a fleet that can be pinned.
func (c *Command) readWithCheckpoints(ctx context.Context) (*fleet, error) {
	// Verify tolerates a missing permission for templates and Leases, but these commands need them. read reports it.
	if _, err := c.read(ctx); err != nil {
		return nil, err
	}

	report, err := c.Cluster.Verify(ctx)
	if err != nil {
		return nil, err
	}

	f, err := c.selectFleet(ctx, report)
	if err == nil && !f.honorsPins() {
		return nil, fmt.Errorf("%s sets spec.recovery.strict, and strict mode ignores pins; undo the change in the cluster instead", f)
	}
	return f, err
}

// honorsPins is false if the fleet's mode ignores the pin annotation.
func (f *fleet) honorsPins() bool { return inventory.ModeOf(f.template).HonorsPins() }

// readSelected returns a fleet with only the checkpoints that a rollback to ref compares. It returns nil if anything is
// wrong with them, because readWithCheckpoints can then explain that, or find another one to compare with.
func (c *Command) readSelected(ctx context.Context, ref string) *fleet {
	f, err := c.read(ctx)
	if err != nil || !f.honorsPins() {
		return nil
	}

	pointers, err := c.Cluster.Pointers(ctx, f.report.Input, f.intent.Name)
	if err != nil {
		return nil
	}

	var selected []checkpoint.Pointer
	for i, p := range pointers {
		isTarget := source.MayName(ref, f.intent.Namespace, p.Name)
		isNewest := i == 0
		isIntended := p.Checksum == f.intended().Checksum
		if isTarget || isNewest || isIntended { // the last two are the candidates of findRunning
			selected = append(selected, p)
		}
	}

	report, err := c.Cluster.VerifySelected(ctx, f.report.Input, selected)
	if err != nil {
		return nil
	}

	isUnusable := func(found source.Checkpoint) bool { return checkUsable(found.View) != nil }
	if _, err := report.Find(ref); err != nil || slices.ContainsFunc(report.Checkpoints, isUnusable) {
		return nil
	}

	f, err = c.selectFleet(ctx, report)
	if err != nil {
		return nil
	}

	f.pointers = pointers
	return f
}

// isUnchanged reports whether a fleet is known to still have the same intended output and pointers.
func (c *Command) isUnchanged(ctx context.Context, seen *fleet) bool {
	f, err := c.read(ctx)
	if err != nil || seen.pointers == nil || f.intended() != seen.intended() {
		return false
	}
	pointers, err := c.Cluster.Pointers(ctx, f.report.Input, f.intent.Name)
	return err == nil && slices.Equal(pointers, seen.pointers)
}

// selectFleet returns the fleet that the user means, or an error if Holdfast does not manage it.
func (c *Command) selectFleet(ctx context.Context, report *source.Report) (*fleet, error) {
	var f *fleet
	var names []string
	for _, intent := range report.Intents {
		if c.Template == "" || c.Template == intent.Name {
			f = &fleet{report: report, intent: intent, template: report.Input.TemplateIn(intent.Namespace, intent.Name)}
			names = append(names, intent.Name)
		}
	}

	switch {
	case f == nil:
		others := cmp.Or(textutil.List(source.DescribeFleets(c.Cluster.VisibleFleets(ctx)), maxLines), "none")
		return nil, fmt.Errorf("namespace %s has no matching HAProxyTemplateConfig; check -n and --template (visible templates: %s)", c.Cluster.Namespace, others)
	case len(names) > 1:
		return nil, fmt.Errorf("namespace %s has several templates; choose one with --template: %s", c.Cluster.Namespace,
			strings.Join(names, ", "))
	case f.intent.Status.Controller == views.ControllerHAPTIC:
		return nil, fmt.Errorf("%s is managed by HAPTIC, which ignores pins; undo the change in the cluster instead", f)
	}
	return f, nil
}

func (f *fleet) String() string { return f.intent.Namespace + "/" + f.intent.Name }

func (f *fleet) intended() checkpoint.OutputID { return f.report.Leases[f.intent].Intent.Output() }

func (f *fleet) pin() string { return f.template.GetAnnotations()[v1alpha1.AnnotationPin] }

// reason returns the explanation of the pin. It ignores one that was left behind when a pin was removed by hand.
func (f *fleet) reason() string {
	if f.pin() == "" {
		return ""
	}
	return f.template.GetAnnotations()[v1alpha1.AnnotationPinReason]
}

// now returns the time of kube-apiserver.
func (f *fleet) now() time.Time { return f.report.Input.TimeOf(f.intent.Namespace) }

// promoted returns the checkpoints that have a pointer, newest first.
func (f *fleet) promoted() []*views.RetainedCheckpoint {
	return slices.DeleteFunc(f.report.CheckpointsOf(f.intent), func(v *views.RetainedCheckpoint) bool {
		return v.Status.Position == views.PositionUnpromoted
	})
}

func (f *fleet) isIntended(v *views.RetainedCheckpoint) bool {
	return v.Name == f.intent.Status.Checkpoint
}

// checkPausable returns an error if the intended output has no usable checkpoint that a pause could pin.
func (f *fleet) checkPausable() error {
	if f.report.AwaitsCheckpoint[f.intent] {
		return nil // the leader is storing the checkpoint
	}
	all := f.promoted()
	if len(all) == 0 || !f.isIntended(all[0]) {
		return errors.New("its newest checkpoint is not the configuration that it should run")
	}
	return checkUsable(all[0])
}

// checkUsable returns an error if a controller would refuse the checkpoint. Files that the user may not read are no
// obstacle, because the controller verifies them.
func checkUsable(v *views.RetainedCheckpoint) error {
	for _, conditionType := range []string{views.ConditionPromoted, views.ConditionVerified, views.ConditionAcknowledged} {
		c := source.ConditionOf(v, conditionType)
		if c.Status != metav1.ConditionTrue && c.Reason != string(checkpoint.ReasonNotPermitted) {
			return fmt.Errorf("checkpoint %s is unusable: %s: %s", v.Name, c.Reason, display.Printable(c.Message))
		}
	}
	return nil
}
