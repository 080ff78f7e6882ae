package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Served returns a report for package routelist. In the namespace of a fleet, it covers all Ingresses and routes that
// the fleet serves. In any other namespace, it covers those of that namespace. Like List, it reads the stored objects if
// the aggregated API is unavailable.
func (c *Cluster) Served(ctx context.Context) (*Report, error) {
	report := c.reportFromViews(nil, nil)
	hasFleet, err := c.hasFleet(ctx)
	if err != nil {
		return c.fallBackToStored(ctx, nil, err)
	}
	if hasFleet {
		c.addFleetServed(ctx, report)
		return report, nil
	}

	report.Served, err = listViews[views.ServedRoute](ctx, c, RouteViews)
	if apierrors.IsForbidden(err) {
		return nil, fmt.Errorf("%w; pass -n with your own namespace or, with the retained-auditor role, with the fleet's", err)
	}
	if err != nil {
		return c.fallBackToStored(ctx, nil, err)
	}

	report.ServedError = c.Omitted()
	if c.Namespace != "" && len(report.Served) == 0 && report.ServedError == nil {
		report.ServedError = fmt.Errorf("namespace %s has no served Ingresses or routes, and no fleet that you can see; pass -n with the fleet's namespace", c.Namespace)
	}
	return report, nil
}

// NotServed returns the views of all namespaces whose state is not Served. It returns both views and an error if the
// aggregated API says that some may be missing.
func (c *Cluster) NotServed(ctx context.Context) ([]*views.ServedRoute, error) {
	everywhere := &Cluster{client: c.client, hidesWarnings: true}
	selector := fields.OneTermNotEqualSelector(views.FieldState, string(views.RouteServed))
	found, err := selectViews[views.ServedRoute](ctx, everywhere, RouteViews, metav1.ListOptions{Limit: inputPageSize, FieldSelector: selector.String()})
	return found, cmp.Or(err, everywhere.Omitted())
}

// hasFleet reports whether one namespace is selected, and the user can see a template in it.
func (c *Cluster) hasFleet(ctx context.Context) (bool, error) {
	if c.Namespace == "" {
		return false, nil
	}

	// The aggregated API serves no intents in a tenant's namespace, and its warning about that would confuse the tenant.
	quiet := &Cluster{client: c.client, Namespace: c.Namespace, hidesWarnings: true}
	intents, err := listViews[views.DeploymentIntent](ctx, quiet, IntentViews)
	if !errors.Is(err, ErrNotServed) && !apierrors.IsForbidden(err) {
		return len(intents) > 0, err
	}

	templates, err := c.ListRaw(ctx, v1alpha1.SchemeGroupVersion, c.Namespace, ResourceOf(v1alpha1.KindTemplateConfig).Resource)
	if apierrors.IsForbidden(err) {
		return false, nil
	}
	return len(templates) > 0, err
}

// addFleetServed adds the objects that the selected fleets serve to a report. Their views are in the tenants' namespaces,
// which a fleet's auditor cannot read. Unless the list of views is complete, it reads the fleets' checkpoints instead.
func (c *Cluster) addFleetServed(ctx context.Context, report *Report) {
	found, viewErr := c.listFleetServed(ctx)
	report.Served = found
	if viewErr == nil {
		return
	}

	stored, err := c.VerifyWithoutSecrets(ctx, c.Namespace)
	if apierrors.IsForbidden(viewErr) && apierrors.IsForbidden(err) {
		report.ServedError = fmt.Errorf("a fleet's routes require the retained-auditor role in its namespace, or the retained-viewer role in all namespaces: %w", errors.Unwrap(viewErr))
		return
	}
	if err != nil {
		report.ServedError = bothFailed(viewErr, err)
		return
	}

	report.ServedSource = stored
	report.ServedError = c.addServedCertificates(ctx, stored)
}

// listFleetServed returns the Ingresses and routes of the selected fleets. The error says why some may be missing.
func (c *Cluster) listFleetServed(ctx context.Context) (found []*views.ServedRoute, err error) {
	everywhere := &Cluster{client: c.client}
	all, err := listViews[views.ServedRoute](ctx, everywhere, RouteViews)

	isSelected := func(f views.RouteFleet) bool { return c.Namespace == "" || f.Namespace == c.Namespace }
	for _, v := range all {
		status := &v.Status
		if slices.ContainsFunc(status.Fleets, isSelected) {
			found = append(found, v)
		}
		if len(status.Fleets) == 0 && status.State == views.RouteUnknown {
			err = errors.New("the aggregated API does not know the fleet of some routes; check its flag --route-fleets")
		}
	}

	if err == nil && len(found) == 0 {
		err = errors.New("no ServedRoute names the fleet, which either has no routes or does not report them")
	}
	return found, cmp.Or(everywhere.Omitted(), err)
}

// addServedCertificates copies the certificates' expiry from the aggregated API to a report that was read without Secrets.
func (c *Cluster) addServedCertificates(ctx context.Context, stored *Report) error {
	ctx, cancel := context.WithTimeout(ctx, AggregatedTimeout)
	defer cancel()
	var failures []error
	for _, intent := range stored.Intents {
		v := stored.CurrentCheckpoint(intent)
		if v == nil {
			continue
		}

		served, err := c.FetchComplete(ctx, v)
		if err != nil {
			failures = append(failures, fmt.Errorf("the expiry of certificates is unknown: %w", err))
			continue
		}

		v.Status.Certificates = served.Status.Certificates
	}
	return errors.Join(failures...)
}

// UnlistedFleets returns the aggregated API's warning that a selected fleet may not report on its objects. It returns ""
// if there is none, and also if ServedRoutes are disabled or forbidden.
func (c *Cluster) UnlistedFleets(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, AggregatedTimeout)
	defer cancel()
	request := c.request(views.SchemeGroupVersion, c.Namespace, RouteViews).Param("limit", "1").MaxRetries(AggregatedRetries)
	result := request.WarningHandlerWithContext(rest.NoWarnings{}).Do(ctx)
	for _, warning := range result.Warnings() {
		if strings.HasPrefix(warning.Text, views.UnlistedFleetsWarning) {
			return warning.Text, nil
		}
	}

	_, err := BodyOf(result)
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return "", nil
	}
	return "", err
}
