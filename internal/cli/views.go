package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/rawinput"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// aggregatedTimeout limits the wait for the aggregated API. After it, the plugin falls back to
	// the stored objects.
	aggregatedTimeout = 10 * time.Second
	// probeTimeout limits the wait when the response is only used for a diagnostic message.
	probeTimeout = 3 * time.Second
	// aggregatedRetries limits the retries after a response with Retry-After. With client-go's ten
	// retries, the timeouts would expire first and hide the server's explanation.
	aggregatedRetries = 1
)

// Parts of the aggregated API's Warning headers. Warnings have no machine-readable code.
const (
	notServedWarning = "is not served by holdfast-apiserver"
	coverageWarning  = "holdfast-apiserver serves only these namespaces"
	omittedWarning   = "holdfast-apiserver cannot read these namespaces"
	verifyingWarning = "holdfast-apiserver is still verifying checkpoints"
)

// ErrNotServed means that the aggregated API works, but does not serve the selected namespace.
var ErrNotServed = errors.New("the aggregated API does not serve namespace")

// errNoResponse means that a request timed out.
var errNoResponse = errors.New("no response")

// Resources of the aggregated API.
const (
	checkpointViews = "retainedcheckpoints"
	intentViews     = "deploymentintents"
	ingressViews    = "servedingresses"
	recordViews     = "changerecords"
)

// List returns a report with the checkpoints. It prefers the aggregated API, which requires no
// permission to read the stored objects, and falls back to Verify if that API is unavailable.
func (c *Cluster) List(ctx context.Context) (*Report, error) {
	checkpoints, err := listViews[views.RetainedCheckpoint](ctx, c, checkpointViews)
	return c.fallBackToStored(ctx, c.reportFromViews(checkpoints, nil), err)
}

// Intents returns a report with the intents. It has the same fallback as List.
func (c *Cluster) Intents(ctx context.Context) (*Report, error) {
	intents, err := listViews[views.DeploymentIntent](ctx, c, intentViews)
	return c.fallBackToStored(ctx, c.reportFromViews(nil, intents), err)
}

// fallBackToStored returns the result of an aggregated API request. If that API is not installed
// or is unavailable, or does not serve the namespace, it verifies the stored objects instead and
// sets Report.APIError.
func (c *Cluster) fallBackToStored(ctx context.Context, served *Report, apiErr error) (*Report, error) {
	if apiErr == nil || ctx.Err() != nil || !isUnavailable(apiErr) {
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
	stored, err := c.Verify(ctx)
	if err != nil && !apierrors.IsForbidden(err) {
		return nil, err
	}
	if err == nil && !slices.ContainsFunc(stored.input.unreadable(storedOmissions), func(resource string) bool { return resource != "secrets" }) {
		return stored, nil
	}
	served, apiErr := c.readViews(ctx)
	switch {
	case apiErr == nil:
		return served, nil
	case err == nil:
		return stored, nil
	}
	return nil, bothFailed(apiErr, err)
}

// readViews returns a report with the checkpoints and intents of the aggregated API.
func (c *Cluster) readViews(ctx context.Context) (*Report, error) {
	checkpoints, err := listViews[views.RetainedCheckpoint](ctx, c, checkpointViews)
	if err != nil {
		return nil, err
	}
	intents, err := listViews[views.DeploymentIntent](ctx, c, intentViews)
	if err != nil {
		return nil, err
	}
	report := c.reportFromViews(checkpoints, intents)
	if coverage := c.coverage.Load(); coverage != nil {
		report.templatesUnknown = true
		state := checkpoint.Note
		if strings.HasPrefix(*coverage, omittedWarning) {
			state = checkpoint.Unknown // a fleet that should be visible is not
		}
		report.addNotice("", state, reasonNotServed, "%s", display.Printable(*coverage))
	}
	return report, nil
}

// ProbeAggregatedAPI returns an error if the aggregated API is installed but unavailable, and
// ErrNotServed if it does not serve the namespace. A Forbidden response counts as available.
func (c *Cluster) ProbeAggregatedAPI(ctx context.Context) error {
	err := withTimeout(ctx, probeTimeout, func(ctx context.Context) error {
		_, err := c.listPage(ctx, views.SchemeGroupVersion, checkpointViews, &metav1.ListOptions{Limit: 1})
		return err
	})
	if err != nil && isUnavailable(err) && !apierrors.IsNotFound(err) {
		return err
	}
	return nil
}

// withTimeout calls send with a timeout. It returns errNoResponse if the timeout expires.
func withTimeout(ctx context.Context, timeout time.Duration, send func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := send(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("%w within %s", errNoResponse, timeout)
	}
	return err
}

// isUnavailable reports whether err means that the API is missing, is down or does not serve the
// namespace, as opposed to rejecting the request.
func isUnavailable(err error) bool {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		return true // no response at all, or ErrNotServed
	}
	code := status.Status().Code
	return code == http.StatusNotFound || code >= http.StatusInternalServerError
}

func listViews[T any](ctx context.Context, c *Cluster, resource string) ([]*T, error) {
	return selectViews[T](ctx, c, resource, metav1.ListOptions{Limit: pageSize})
}

func selectViews[T any](ctx context.Context, c *Cluster, resource string, options metav1.ListOptions) ([]*T, error) {
	var items []json.RawMessage
	err := withTimeout(ctx, aggregatedTimeout, func(ctx context.Context) (err error) {
		items, err = c.list(ctx, views.SchemeGroupVersion, resource, options)
		return err
	})
	if apierrors.IsForbidden(err) && resource != ingressViews {
		return nil, fmt.Errorf("listing %s (requires the retained-viewer role): %w", resource, err)
	}
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", resource, err)
	}
	found := make([]*T, len(items))
	for i, item := range items {
		if err := json.Unmarshal(item, &found[i]); err != nil {
			return nil, fmt.Errorf("decoding the list of %s: %w", resource, rawinput.DecodeError(err))
		}
	}
	return found, nil
}

// reportFromViews builds a report from views. File content is fetched on demand.
func (c *Cluster) reportFromViews(checkpoints []*views.RetainedCheckpoint, intents []*views.DeploymentIntent) *Report {
	report := &Report{Intents: intents, input: newInput(true), viewSource: c}
	if now := c.now.Load(); now != nil {
		report.input.now = *now
	}
	for _, v := range checkpoints {
		report.Checkpoints = append(report.Checkpoints, Checkpoint{View: v})
	}
	return report
}

// fetchFile fetches a checkpoint's file from the config subresource of the aggregated API.
func (c *Cluster) fetchFile(ctx context.Context, v *views.RetainedCheckpoint, path string) ([]byte, error) {
	for _, a := range v.Status.StoredFiles {
		if a.Path == path && !checkpoint.IsContentViewable(a.Family) {
			return nil, sensitiveFileError(path, displayName(v), a.Family)
		}
	}
	request := c.subresource(v.Namespace, checkpointViews, v.Name, "config")
	if path != "" && (v.Status.Configuration == nil || path != v.Status.Configuration.Path) {
		request = request.Param("path", path)
	}
	text, err := bodyOf(request.Do(ctx))
	return text, withContentAdvice(err, v.Namespace)
}

// subresource builds a GET request for a subresource of a view.
func (c *Cluster) subresource(namespace, resource, name, subresource string) *rest.Request {
	return c.request(views.SchemeGroupVersion, namespace, resource).Name(name).SubResource(subresource).SetHeader("Accept", "*/*")
}

// withContentAdvice names the missing role if a request for content was denied.
func withContentAdvice(err error, namespace string) error {
	if !apierrors.IsForbidden(err) {
		return err
	}
	return fmt.Errorf("%w\nReading content requires the retained-config-reader role. An administrator can grant it with:\n"+
		"  kubectl create rolebinding retained-config-reader -n %s --clusterrole=retained-config-reader --user=NAME", err, namespace)
}

// output fetches a checkpoint's content from the aggregated API. Certificates and CA bundles are
// not served, so they get a placeholder that is only useful for comparison.
func (c *Cluster) output(ctx context.Context, v *views.RetainedCheckpoint) (*checkpoint.Output, error) {
	text, err := c.fetchFile(ctx, v, "")
	if err != nil {
		return nil, err
	}
	output := &checkpoint.Output{Configuration: text}
	if v.Status.Configuration != nil {
		output.ConfigurationPath = v.Status.Configuration.Path
	}
	for _, a := range v.Status.StoredFiles {
		artifact := checkpoint.Artifact{Descriptor: checkpoint.Descriptor{Family: checkpoint.ParseFamily(a.Family), Name: a.Name, Path: a.Path}}
		if checkpoint.IsContentViewable(a.Family) {
			artifact.Content, err = c.fetchFile(ctx, v, a.Path)
		} else if a.Object != nil {
			artifact.Content = []byte(a.Object.Name) // the object name changes whenever the content does
		}
		if err != nil {
			return nil, err
		}
		output.Artifacts = append(output.Artifacts, artifact)
	}
	return output, nil
}

func conditionOf(v *views.RetainedCheckpoint, conditionType string) metav1.Condition {
	return inventory.FindCondition(v.Status.Conditions, conditionType)
}
