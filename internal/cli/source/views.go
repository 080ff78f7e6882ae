package source

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/internal/views/served"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// AggregatedTimeout limits the wait for the aggregated API. After it, the plugin falls back to
	// the stored objects.
	AggregatedTimeout = 10 * time.Second
	// ProbeTimeout limits the wait when the response is only used for a diagnostic message.
	ProbeTimeout = 3 * time.Second
	// AggregatedRetries limits the retries after a response with Retry-After. With client-go's ten
	// retries, the timeouts would expire first and hide the server's explanation.
	AggregatedRetries = 1
)

// ErrNotServed means that the aggregated API works, but does not serve the selected namespace.
var ErrNotServed = errors.New("the aggregated API does not serve namespace")

// ErrVerifying means that the aggregated API works, but has not finished its initial verification.
var ErrVerifying = errors.New("the API server has just started, and some checkpoints are not verified yet")

// ErrNoResponse means that a request timed out.
var ErrNoResponse = errors.New("no response")

// Resources of the aggregated API.
const (
	CheckpointViews = "retainedcheckpoints"
	IntentViews     = "deploymentintents"
	RouteViews      = "servedroutes"
	RecordViews     = "changerecords"
)

// List returns a report with the checkpoints. It prefers the aggregated API, which requires no
// permission to read the stored objects, and falls back to Verify if that API is unavailable.
func (c *Cluster) List(ctx context.Context) (*Report, error) {
	checkpoints, err := listViews[views.RetainedCheckpoint](ctx, c, CheckpointViews)
	return c.fallBackToStored(ctx, c.reportFromViews(checkpoints, nil), err)
}

// Intents returns a report with the intents. It has the same fallback as List.
func (c *Cluster) Intents(ctx context.Context) (*Report, error) {
	intents, err := listViews[views.DeploymentIntent](ctx, c, IntentViews)
	return c.fallBackToStored(ctx, c.reportFromViews(nil, intents), err)
}

// Omitted returns an error if a list has omitted namespaces or objects that the aggregated API should serve, but cannot read.
func (c *Cluster) Omitted() error {
	warning := c.partialListWarning.Load()
	if warning == nil || strings.HasPrefix(*warning, views.CoverageWarning) {
		return nil
	}
	return errors.New(display.Printable(*warning))
}

// fallBackToStored returns the result of an aggregated API request. If that API is not installed
// or is unavailable, or does not serve the namespace, it verifies the stored objects instead and
// sets Report.APIError.
func (c *Cluster) fallBackToStored(ctx context.Context, served *Report, apiErr error) (*Report, error) {
	if apiErr == nil || ctx.Err() != nil || !IsUnavailable(apiErr) {
		return served, apiErr
	}
	report, err := c.Verify(ctx)
	if err != nil {
		return nil, bothFailed(apiErr, err)
	}
	report.APIError = apiErr
	return report, nil
}

// bothFailed combines the errors of the aggregated API and of reading the stored objects. Most
// users are not meant to read the stored objects, so a Forbidden error for them is not presented as
// the cause.
func bothFailed(apiErr, storedErr error) error {
	if apierrors.IsForbidden(storedErr) {
		return fmt.Errorf("%w (the stored objects cannot be used instead, because you have no permission to read them)", apiErr)
	}
	return fmt.Errorf("%w; reading the stored objects instead: %w", apiErr, storedErr)
}

// Contents returns a report for reading the content of checkpoints. It uses the stored objects if
// the user can read all of them except Secrets, whose content is never shown. Otherwise it prefers
// the aggregated API.
func (c *Cluster) Contents(ctx context.Context) (*Report, error) {
	stored, storedErr := c.Verify(ctx)
	if storedErr != nil && !apierrors.IsForbidden(storedErr) {
		return nil, storedErr
	}

	isNeededButUnreadable := func(o omission) bool { return o.kind != v1alpha1.KindSecret && stored.Input.isUnreadable(o.kind) }
	canUseStored := storedErr == nil && !slices.ContainsFunc(storedOmissions, isNeededButUnreadable)
	if canUseStored {
		// The checksums of packed certificates are known only from their Secrets, which the user may be unable to read.
		// Let package content ask the aggregated API for them.
		isPacked := func(each Checkpoint) bool { return inventory.IsPacked(each.View) }
		if slices.ContainsFunc(stored.Checkpoints, isPacked) {
			stored.CertificateSource = c
		}
		return stored, nil
	}

	served, apiErr := c.readViews(ctx)
	switch {
	case apiErr == nil:
		return served, nil
	case storedErr == nil:
		return stored, nil // incomplete, and its notices say so
	}
	return nil, bothFailed(apiErr, storedErr)
}

// Fleets returns a report with the intents and the checkpoints. It prefers the aggregated API, whose verdicts
// do not depend on the user's role. If that API cannot be used, Fleets verifies the stored objects instead and sets
// Report.APIError. If acceptable rejects that report, it reads the objects once more (see verifyWithRetry).
func (c *Cluster) Fleets(ctx context.Context, acceptable func(*Report) bool) (*Report, error) {
	report, apiErr := c.readViews(ctx)
	if apiErr == nil || ctx.Err() != nil {
		return report, apiErr
	}

	// If the API is not installed, no role grants access to it, and most users get Forbidden. So fall back for that error too.
	if !IsUnavailable(apiErr) && !apierrors.IsForbidden(apiErr) {
		return report, apiErr
	}

	report, err := c.verifyWithRetry(ctx, acceptable)
	switch {
	case err == nil:
		report.APIError = apiErr
		report.noteUnreadable(statusOmissions)
		return report, nil
	case apierrors.IsForbidden(err) && errors.Is(apiErr, ErrNotServed):
		report = &Report{Input: NewInput(true), TemplatesUnknown: true}
		report.AddNotice("", checkpoint.Unknown, ReasonNotServed, "%v; fix: %s", bothFailed(apiErr, err), c.NotServedFix())
		return report, nil
	case apierrors.IsForbidden(err) && apierrors.IsForbidden(apiErr):
		return nil, fmt.Errorf("%w; fix: %s", apiErr, c.NamespaceFix("ask an administrator to bind that role"))
	}
	return nil, bothFailed(apiErr, err)
}

// AddDetails adds the change log, the served objects, the Events, the plans and the complete lists of files to a report from
// the aggregated API, if the user has permission. They do not affect the verdicts.
func (c *Cluster) AddDetails(ctx context.Context, report *Report) (err error) {
	for _, kind := range []string{v1alpha1.KindCfg, v1alpha1.KindGeneralFile, v1alpha1.KindMapFile, inventory.KindEvent} {
		err := c.readAll(ctx, report.Input, ResourceOf(kind))
		if err != nil && !apierrors.IsForbidden(err) && !apierrors.IsNotFound(err) {
			return fmt.Errorf("listing %s: %w", ResourceOf(kind).Resource, err)
		}

		report.Input.forbiddenKinds[kind] = apierrors.IsForbidden(err)
	}

	for i := range report.Checkpoints {
		each := &report.Checkpoints[i]
		if err := c.Complete(ctx, each); err != nil {
			report.AddNotice(each.View.Namespace, checkpoint.Note, checkpoint.ReasonNotGiven, "some files are not shown: %v", err)
		}
	}

	if err := c.addStoredIntents(ctx, report); err != nil && !apierrors.IsForbidden(err) {
		return fmt.Errorf("listing leases: %w", err)
	}

	c.addFleetServed(ctx, report)
	report.Input.Records, err = c.Records(ctx, "")
	if err != nil {
		report.AddNotice("", checkpoint.Note, checkpoint.ReasonNotGiven, "the change log is not shown: %v", err)
	}

	report.noteUnreadable(statusOmissions)
	return nil
}

// addStoredIntents adds the intents from the retained-state Leases to a report from the aggregated API.
func (c *Cluster) addStoredIntents(ctx context.Context, report *Report) error {
	if err := c.readAll(ctx, report.Input, ResourceOf(inventory.KindLease)); err != nil {
		return err
	}

	report.Leases = map[*views.DeploymentIntent]served.Live{}
	for _, intent := range report.Intents {
		for _, lease := range ObjectsOf[*coordinationv1.Lease](report.Input, intent.Namespace) {
			if lease.Name == checkpoint.RetainedStateLeaseName(intent.Name) {
				report.Leases[intent] = served.Live{Intent: convert.RetainedLease(lease).Intent.Value}
			}
		}
	}
	return nil
}

// Complete replaces found.View with the complete view if the API server has truncated its list of files or certificates.
func (c *Cluster) Complete(ctx context.Context, found *Checkpoint) error {
	if inventory.IsComplete(found.View) {
		return nil
	}
	complete, err := c.FetchComplete(ctx, found.View)
	if err == nil {
		found.View = complete
	}
	return err
}

// FetchComplete reads the files subresource of a checkpoint.
func (c *Cluster) FetchComplete(ctx context.Context, v *views.RetainedCheckpoint) (*views.RetainedCheckpoint, error) {
	raw, err := BodyOf(c.Subresource(v.Namespace, CheckpointViews, v.Name, "files").Do(ctx))
	if err != nil {
		return nil, fmt.Errorf("listing the files of checkpoint %s: %w", DisplayName(v), err)
	}

	complete := &views.RetainedCheckpoint{}
	if err := json.Unmarshal(raw, complete); err != nil {
		return nil, fmt.Errorf("decoding the files of checkpoint %s: %w", DisplayName(v), manifests.DecodeError(err))
	}
	if complete.Status.StoredName != v.Status.StoredName {
		return nil, fmt.Errorf("checkpoint %s was replaced while it was read", DisplayName(v))
	}
	return complete, nil
}

// readViews returns a report with the checkpoints and intents of the aggregated API.
func (c *Cluster) readViews(ctx context.Context) (*Report, error) {
	checkpoints, err := listViews[views.RetainedCheckpoint](ctx, c, CheckpointViews)
	if err != nil {
		return nil, err
	}

	intents, err := listViews[views.DeploymentIntent](ctx, c, IntentViews)
	if err != nil {
		return nil, err
	}

	report := c.reportFromViews(checkpoints, intents)
	if warning := c.partialListWarning.Load(); warning != nil {
		report.TemplatesUnknown = true
		state := checkpoint.Note
		if c.Omitted() != nil {
			state = checkpoint.Unknown // the API server should serve these namespaces, so a fleet may be missing
		}

		report.AddNotice("", state, ReasonNotServed, "%s", display.Printable(*warning))
	}
	return report, nil
}

// DiscoverAggregatedAPI requests the discovery document of the aggregated API, which every authenticated user can read.
func (c *Cluster) DiscoverAggregatedAPI(ctx context.Context) error {
	return withTimeout(ctx, AggregatedTimeout, func(ctx context.Context) error {
		return c.client.Get().AbsPath("/apis/" + views.SchemeGroupVersion.String()).MaxRetries(AggregatedRetries).Do(ctx).Error()
	})
}

// ProbeAggregatedAPI returns ErrNotServed, ErrVerifying, or the error of an aggregated API that is installed but
// unavailable. A Forbidden response counts as available, and so does NotFound.
func (c *Cluster) ProbeAggregatedAPI(ctx context.Context) error {
	c.verifying.Store(false) // a warning in the response sets it again
	err := withTimeout(ctx, ProbeTimeout, func(ctx context.Context) error {
		_, err := c.listPage(ctx, views.SchemeGroupVersion, CheckpointViews, &metav1.ListOptions{Limit: 1})
		return err
	})
	if err != nil && IsUnavailable(err) && !apierrors.IsNotFound(err) {
		return err
	}
	if c.verifying.Load() {
		return ErrVerifying
	}
	return nil
}

// withTimeout calls send with a timeout. It returns ErrNoResponse if the timeout expires.
func withTimeout(ctx context.Context, timeout time.Duration, send func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := send(limited)
	timedOut := limited.Err() != nil && ctx.Err() == nil // limited also ends if the caller cancels ctx
	if err != nil && timedOut {
		return fmt.Errorf("%w within %s", ErrNoResponse, timeout)
	}
	return err
}

// IsUnavailable reports whether err means that the API is missing, is down or does not serve the
// namespace, as opposed to rejecting the request.
func IsUnavailable(err error) bool {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		return true // no response at all, or ErrNotServed
	}
	code := status.Status().Code
	return code == http.StatusNotFound || code >= http.StatusInternalServerError
}

func listViews[T any](ctx context.Context, c *Cluster, resource string) ([]*T, error) {
	return selectViews[T](ctx, c, resource, metav1.ListOptions{Limit: viewPageSize})
}

func selectViews[T any](ctx context.Context, c *Cluster, resource string, options metav1.ListOptions) ([]*T, error) {
	var items []json.RawMessage
	err := withTimeout(ctx, AggregatedTimeout, func(ctx context.Context) (err error) {
		items, err = c.list(ctx, views.SchemeGroupVersion, resource, options)
		return err
	})
	if apierrors.IsForbidden(err) {
		return nil, fmt.Errorf("listing %s (requires the retained-viewer role): %w", resource, err)
	}
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", resource, err)
	}

	found := make([]*T, len(items))
	for i, item := range items {
		if err := json.Unmarshal(item, &found[i]); err != nil {
			return nil, fmt.Errorf("decoding the list of %s: %w", resource, manifests.DecodeError(err))
		}
	}
	return found, nil
}

// reportFromViews builds a report from views. File content is fetched on demand.
func (c *Cluster) reportFromViews(checkpoints []*views.RetainedCheckpoint, intents []*views.DeploymentIntent) *Report {
	report := &Report{Intents: intents, Input: NewInput(true), ViewSource: c}
	report.Input.now = c.serverTime()
	for _, v := range checkpoints {
		report.Checkpoints = append(report.Checkpoints, Checkpoint{View: v})
	}
	return report
}

// Subresource builds a GET request for a subresource of a view.
func (c *Cluster) Subresource(namespace, resource, name, subresource string) *rest.Request {
	return c.request(views.SchemeGroupVersion, namespace, resource).Name(name).SubResource(subresource).SetHeader("Accept", "*/*")
}

// Records returns the change records of the named template, or of all templates if the name is empty.
func (c *Cluster) Records(ctx context.Context, template string) ([]*views.ChangeRecord, error) {
	return c.RecordsSince(ctx, template, time.Time{})
}

// RecordsSince is like Records, but omits the verified records before a time that is not zero.
func (c *Cluster) RecordsSince(ctx context.Context, template string, since time.Time) ([]*views.ChangeRecord, error) {
	if since.IsZero() {
		return c.SelectRecords(ctx, template)
	}
	return c.SelectRecords(ctx, template, fields.OneTermEqualSelector(views.FieldTime, views.Since(since)))
}

// SelectRecords is like Records, but returns only the records that match all terms.
func (c *Cluster) SelectRecords(ctx context.Context, template string, terms ...fields.Selector) ([]*views.ChangeRecord, error) {
	if template != "" {
		terms = append([]fields.Selector{fields.OneTermEqualSelector(views.FieldTemplateName, template)}, terms...)
	}

	options := metav1.ListOptions{Limit: viewPageSize, FieldSelector: fields.AndSelectors(terms...).String()}
	records, err := selectViews[views.ChangeRecord](ctx, c, RecordViews, options)

	// Drop the records of other namespaces here. Their signatures are valid too, so verification would accept them.
	return slices.DeleteFunc(records, func(r *views.ChangeRecord) bool {
		if r == nil {
			return true
		}
		return c.Namespace != "" && r.Namespace != c.Namespace
	}), err
}

// PublicKeys returns the keys with which the API server signs, and has signed, records and
// attestations. All fleets of an installation share them.
func (c *Cluster) PublicKeys(ctx context.Context) (keys record.Keys, err error) {
	// The namespace is only used for authorization, and the name is ignored.
	raw, err := BodyOf(c.Subresource(cmp.Or(c.Namespace, metav1.NamespaceDefault), IntentViews, "any", "publickey").Do(ctx))
	if err != nil {
		return keys, fmt.Errorf("reading the public key: %w", err)
	}
	return record.ParseKeys(raw)
}
