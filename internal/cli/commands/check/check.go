// Package check finds out why the aggregated API cannot be used, for the check command.
package check

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// apiServiceName is the name of the APIService that registers the aggregated API.
const apiServiceName = "v1alpha1." + views.GroupName

var (
	describeAPIServer = source.Command{
		Args:    []string{"-n", "holdfast-system", "describe", "pods"},
		Purpose: "check the pods in namespace holdfast-system",
		Needs:   source.Permission{Verb: "list", Resource: "pods", Namespace: "holdfast-system"},
	}
	apiServerLogs = source.Command{
		Args:    []string{"-n", "holdfast-system", "logs", "deployment/holdfast-apiserver"},
		Purpose: "read the logs of holdfast-apiserver",
		Needs:   source.Permission{Verb: "get", Resource: "pods", Subresource: "log", Namespace: "holdfast-system"},
	}
)

// Run verifies that the aggregated API is installed, reachable, permitted for this user and up
// to date, and that it serves the namespace and its fleet's routes.
// It also finds pods that cannot listen on their default addresses.
// It returns one line for each problem, with a suggested fix.
// It requires no RBAC permissions, but gives more detail to users who can read the APIService.
// It returns an error if the cluster cannot be queried.
//
// A problem has the form "not installed: WHY; fix: FIX".
func Run(ctx context.Context, c *source.Cluster) (problems []string, err error) {
	add := func(what, why, fix string) {
		problems = append(problems, fmt.Sprintf("%s: %s; fix: %s", what, display.Printable(why), fix))
	}

	err = c.DiscoverAggregatedAPI(ctx)

	// An error status or a timeout is a finding about the aggregated API. Any other error means that the cluster
	// itself cannot be reached, so nothing can be checked.
	var apiStatus apierrors.APIStatus
	if err != nil && !errors.As(err, &apiStatus) && !errors.Is(err, source.ErrNoResponse) {
		return nil, fmt.Errorf("querying discovery for the aggregated API: %w", err)
	}

	reachable := err == nil || !source.IsUnavailable(err)
	switch {
	case apierrors.IsNotFound(err):
		add("not installed", "APIService "+apiServiceName+" does not exist; it is created once the API server is ready",
			"install Holdfast; if it is installed, "+advise(ctx, c, describeAPIServer))
	case !reachable:
		add("not reachable", unavailableReason(ctx, c, err), advise(ctx, c, describeAPIServer))
	}

	if len(problems) > 0 {
		if pod := podOnKubeletPort(ctx, c); pod != "" {
			add("not listening", "the pod "+pod+" shares its address with the kubelet, which has port 10250",
				"set the chart value apiserver.containerPort to another port, such as 10251")
		}
	}

	permitted, err := c.IsPermitted(ctx, source.Permission{
		Verb:      "list",
		Group:     views.GroupName,
		Resource:  source.CheckpointViews,
		Namespace: c.Namespace,
	})
	if err != nil {
		return nil, err
	}
	if !permitted {
		where := "all namespaces"
		if c.Namespace != "" {
			where = "namespace " + c.Namespace
		}

		add("not permitted", "you cannot list "+source.CheckpointViews+" in "+where,
			c.NamespaceFix("ask an administrator to run "+c.BindCommand("retained-viewer", c.Namespace)))
	}
	if !reachable || !permitted {
		return problems, nil
	}

	var unlisted string
	err = c.ProbeAggregatedAPI(ctx)
	if err == nil {
		unlisted, err = c.UnlistedFleets(ctx)
	}

	switch {
	case errors.Is(err, source.ErrNotServed):
		add("not served", err.Error(), c.NotServedFix())
	case errors.Is(err, source.ErrVerifying):
		add("not current", err.Error(), "wait, for example with --wait")
	case err != nil:
		add("not current", err.Error(), advise(ctx, c, apiServerLogs))
	case unlisted != "":
		add("not served", unlisted, "ask an administrator to add them to that flag (the chart value apiserver.servedRoutes.fleets)")
	}

	if err == nil {
		for _, pod := range proxiesWithoutIPv6(ctx, c) {
			add("not listening", "the node of the proxy "+pod+" has no IPv6", "set spec.ingress.listeners.addresses to [0.0.0.0]")
		}
	}
	return problems, nil
}

// unavailableReason explains why the aggregator cannot reach the API server. It uses the
// APIService's Available condition if the user can read it, and requestErr otherwise.
func unavailableReason(ctx context.Context, c *source.Cluster, requestErr error) string {
	ctx, cancel := context.WithTimeout(ctx, source.ProbeTimeout)
	defer cancel()
	var service unstructured.Unstructured
	raw, err := c.GetRaw(ctx, schema.GroupVersion{Group: "apiregistration.k8s.io", Version: "v1"}, "", "apiservices", apiServiceName)
	if err == nil && json.Unmarshal(raw, &service.Object) == nil {
		available := meta.FindStatusCondition(inventory.StoredConditions(&service), "Available")
		if available != nil && available.Status != metav1.ConditionTrue {
			return available.Reason + ": " + available.Message
		}
	}
	return requestErr.Error()
}

// advise returns the command if the user may run it, and otherwise what to ask an administrator for.
func advise(ctx context.Context, c *source.Cluster, suggested source.Command) string {
	if permitted, _ := c.IsPermitted(ctx, suggested.Needs); permitted {
		return "run " + c.Kubectl.Command(suggested.Args...)
	}
	return "ask an administrator to " + suggested.Purpose
}
