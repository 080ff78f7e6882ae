// Package pin implements the pause, rollback and resume commands. They write only the template's pin annotations, and
// do not depend on the aggregated API.
package pin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/site"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Errors of a command that has written the annotation. A command that returns any other error has not, unless the
// response to its write was lost.
var (
	ErrFailed      = errors.New("the fleet reports a failure")
	ErrUnconfirmed = errors.New("the result is not known yet")
)

// DefaultTimeout is the default of Command.Timeout on the command line.
const DefaultTimeout = 3 * time.Minute

// Command holds the settings of one invocation.
type Command struct {
	Cluster *source.Cluster
	// Context is the name of the kubeconfig context, which the question shows. It may be empty.
	Context string
	// Template may be empty if the namespace has only one.
	Template string
	// Reason explains a pause or a rollback. If it is empty, a pinned fleet keeps its reason.
	Reason string
	// Reopen lets a rollback that may widen access proceed although nobody is asked.
	Reopen bool
	DryRun bool
	// Timeout limits the wait for the result. Zero means not to wait.
	Timeout time.Duration
	// Confirm returns an error unless the user agrees. If it is nil, nobody is asked.
	Confirm func(question string) error
	Out     io.Writer
}

// Pause pins the fleet to its intended output, unless it has a pin.
//
// If the fleet was rolled back and resumed while no controller ran, it fails until the next change is deployed. A rollback
// to the same checkpoint works instead.
func (c *Command) Pause(ctx context.Context) error {
	defer c.Cluster.FocusOn()()
	f, err := c.readWithCheckpoints(ctx)
	if err != nil {
		return err
	}
	if f.pin() != "" {
		c.printf("%s is already pinned to %s (%s).", f, source.DescribePin(f.pin(), f.intent), f.intent.Status.Pin.State)
		c.printReason(f)
		if c.Reason != "" {
			c.printf("Your reason was not recorded.")
		}
		return nil
	}
	if err := f.checkPausable(); err != nil {
		return fmt.Errorf("%s cannot be paused: %w; use the rollback command to choose a checkpoint", f, err)
	}

	c.printf("Pausing would keep %s on its current configuration.", f)
	c.warnOfExpiry(ctx, f)
	c.printf(whilePinned)
	if proceed, err := c.approve(ctx, f, v1alpha1.PinCurrent, "Pause"); !proceed {
		return err
	}
	return c.apply(ctx, f, v1alpha1.PinCurrent)
}

// warnOfExpiry names the certificates of the newest checkpoint that could expire during a pause.
func (c *Command) warnOfExpiry(ctx context.Context, f *fleet) {
	promoted := f.promoted()
	if len(promoted) == 0 {
		return
	}

	certificates := c.withSecretsVerified(ctx, promoted[0]).Status.Certificates
	compare.WriteSection(c.Out, "WARNING: "+expiryWarning, source.ExpiringCertificates(certificates, f.now()), c.lineLimit())
	if certificates != nil && certificates.Unreadable > 0 {
		c.printf("Not checked: the expiry of %d certificates that could not be read.", certificates.Unreadable)
	}
}

const whilePinned = "Until you resume, all changes wait, including revocations and renewals. Edits of Services still apply, and endpoints stay current."

// Rollback pins the fleet to the checkpoint that source.Report.Find selects.
func (c *Command) Rollback(ctx context.Context, ref string) error {
	// The change log is only advice, so it is read alongside the checkpoints, and not at all if it is slow.
	var logs []*changes.Log
	var reading sync.WaitGroup
	reading.Go(func() { logs = changes.ReadBriefly(ctx, c.Cluster, c.Template) })
	f, shown, err := c.planRollback(ctx, ref)
	reading.Wait()
	if err != nil {
		return err
	}

	edits := changes.ServiceEditsBetween(logs, shown.target, nil, compare.ServicesOf(shown.targetOutput, site.Selector{}))

	c.printf("Rolling back %s to %s.", f, shown.target.Name)
	c.printReason(f)
	fmt.Fprint(c.Out, shown.WithReminder(shown.Text(c.lineLimit())))
	if shown.runningName != "" && shown.runningName != shown.target.Name {
		c.printf("To see the lines that differ, run: %s",
			c.Cluster.Kubectl.Command("retained", "diff", "-n", f.intent.Namespace, shown.runningName, shown.target.Name))
	}

	fmt.Fprint(c.Out, edits.List, edits.Caveat)
	c.printf(whilePinned)
	needsReopen := shown.mayReopen() && !c.Reopen
	if needsReopen && c.DryRun {
		c.printf("This rollback may reopen access, so --yes also requires --reopen.")
	}

	if proceed, err := c.approve(ctx, f, shown.target.Name, "Roll back"); !proceed {
		return err
	}
	if needsReopen && c.Confirm == nil {
		return c.refuseToReopen(f, shown)
	}
	if c.Confirm != nil && !c.isUnchanged(ctx, f) {
		// While the user was reading, the checkpoint may have been dropped, or a path may have been closed.
		_, current, err := c.planRollback(ctx, shown.target.Name)
		if err != nil {
			return err
		}
		if current.addsRiskTo(shown) {
			return errors.New("the fleet has changed, and the rollback has new risks; run the command again to see them")
		}
	}
	return c.apply(ctx, f, shown.target.Name)
}

// Resume removes the pin. preview prints what the cluster's inputs would change. Its failure does not stop the command.
func (c *Command) Resume(ctx context.Context, preview func(ctx context.Context, template string) error) error {
	f, err := c.read(ctx)
	if err != nil {
		return err
	}
	if f.pin() == "" {
		c.printf("%s is not pinned.", f)
		return nil
	}
	if !f.honorsPins() {
		return c.removeIgnoredPin(ctx, f)
	}

	target := source.DescribePin(f.pin(), f.intent)
	c.printf("%s is pinned to %s. Resuming deploys the cluster as it is now, so an unrepaired cause returns.", f, target)
	c.printReason(f)
	if f.intent.Status.Leader == "" {
		c.printf("No controller leads, so nothing is deployed until one does.")
	}
	if err := preview(ctx, f.intent.Name); err != nil {
		c.printf("The changes could not be previewed: %v", err)
	}
	if proceed, err := c.approve(ctx, f, "", "Resume"); !proceed {
		return err
	}
	return c.apply(ctx, f, "")
}

// removeIgnoredPin resumes a fleet in strict mode, where that deploys nothing.
func (c *Command) removeIgnoredPin(ctx context.Context, f *fleet) error {
	c.printf("%s is pinned to %s, which strict mode ignores. Removing the pin deploys nothing.", f, source.DescribePin(f.pin(), f.intent))
	c.printReason(f)
	if proceed, err := c.approve(ctx, f, "", "Resume"); !proceed {
		return err
	}
	return c.apply(ctx, f, "")
}

func (c *Command) printReason(f *fleet) {
	if f.reason() != "" {
		c.printf("Reason for the current pin: %s", f.reason())
	}
}

// approve reports whether the pin should be written. It tries the write first, so that nobody confirms a change that
// RBAC or an admission policy forbids.
func (c *Command) approve(ctx context.Context, f *fleet, value, verb string) (bool, error) {
	if err := c.write(ctx, f, value, true); err != nil {
		return false, err
	}
	if c.DryRun {
		c.printf("Nothing was changed (dry run).")
		return false, nil
	}
	if c.Confirm == nil {
		return true, nil
	}

	question := fmt.Sprintf("%s %s", verb, f)
	if c.Context != "" {
		question += " in context " + c.Context
	}

	err := c.Confirm(display.Printable(question) + "?")
	return err == nil, err
}

// apply sets the pin, or removes it if value is empty, and waits for the result.
func (c *Command) apply(ctx context.Context, f *fleet, value string) error {
	if err := c.write(ctx, f, value, false); err != nil {
		return err
	}
	if value == "" {
		c.printf("Removed the pin.")
	} else {
		c.printf("Set the pin. To remove it, run: %s",
			c.Cluster.Kubectl.Command("retained", "resume", "-n", f.intent.Namespace, "--template", f.intent.Name))
	}
	if c.Timeout == 0 || !f.honorsPins() {
		return nil
	}
	return c.awaitResult(ctx, value)
}

// fieldManager must not start with "kubectl", because Flux removes the fields of such managers.
const fieldManager = "holdfast-pin"

// write patches the annotation, provided that the template and its pin are still those that the user has seen. A pause
// therefore never replaces someone else's rollback.
func (c *Command) write(ctx context.Context, seen *fleet, value string, dryRun bool) error {
	annotations := map[string]any{v1alpha1.AnnotationPin: value, v1alpha1.AnnotationPinReason: nil}
	if value == "" {
		annotations[v1alpha1.AnnotationPin] = nil
	} else if reason := cmp.Or(c.Reason, seen.reason()); reason != "" {
		annotations[v1alpha1.AnnotationPinReason] = reason
	}
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		f, err := c.read(ctx)
		if err != nil {
			return err
		}
		if f.template.GetUID() != seen.template.GetUID() || f.pin() != seen.pin() {
			return fmt.Errorf("someone else has changed the pin of %s, or recreated the template; run the command again", f)
		}
		if f.honorsPins() != seen.honorsPins() {
			return fmt.Errorf("someone else has turned strict mode on or off for %s; run the command again", f)
		}

		patch, err := json.Marshal(map[string]any{
			"metadata": map[string]any{"resourceVersion": f.template.GetResourceVersion(), "annotations": annotations},
		})
		if err != nil {
			return fmt.Errorf("encoding the patch: %w", err)
		}

		request := c.Cluster.PatchTemplate(f.intent.Name, patch).Param("fieldManager", fieldManager)
		if dryRun {
			request.Param("dryRun", metav1.DryRunAll)
		}

		err = request.Do(ctx).Error()
		if apierrors.IsForbidden(err) {
			return fmt.Errorf("changing the pin of %s (requires permission to patch haproxytemplateconfigs): %w", f, err)
		}
		if err != nil {
			return fmt.Errorf("changing the pin of %s: %w", f, err)
		}
		return nil
	})
}

// printf prints one line. The arguments may be untrusted.
func (c *Command) printf(format string, args ...any) {
	fmt.Fprintln(c.Out, display.Printable(fmt.Sprintf(format, args...)))
}

// maxLines bounds a section, so that the risks stay on the screen. A dry run prints all lines.
const maxLines = 8

func (c *Command) lineLimit() int {
	if c.DryRun {
		return 0
	}
	return maxLines
}
