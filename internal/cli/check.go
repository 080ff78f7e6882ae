package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// apiServiceName is the name of the APIService that registers the aggregated API.
const apiServiceName = "v1alpha1." + views.GroupName

var (
	describeAPIServer = command{
		line:    "kubectl -n holdfast-system describe pods",
		purpose: "check the pods in namespace holdfast-system",
		needs:   permission{Verb: "list", Resource: "pods", Namespace: "holdfast-system"},
	}
	apiServerLogs = command{
		line:    "kubectl -n holdfast-system logs deployment/holdfast-apiserver",
		purpose: "read the logs of holdfast-apiserver",
		needs:   permission{Verb: "get", Resource: "pods", Subresource: "log", Namespace: "holdfast-system"},
	}
)

// Check verifies that the aggregated API is installed, reachable, permitted for this user and up
// to date, and that it serves the namespace. It returns one line for each problem, with a suggested
// fix. It requires no RBAC permissions, but gives more detail to users who can read the APIService.
// It returns an error if the cluster cannot be queried.
func (c *Cluster) Check(ctx context.Context) (problems []string, err error) {
	add := func(what, why, fix string) {
		problems = append(problems, fmt.Sprintf("not %s: %s; fix: %s", what, display.Printable(why), fix))
	}

	// Every authenticated user can read the discovery endpoints.
	err = withTimeout(ctx, aggregatedTimeout, func(ctx context.Context) error {
		return c.client.Get().AbsPath("/apis/" + views.SchemeGroupVersion.String()).MaxRetries(aggregatedRetries).Do(ctx).Error()
	})
	var apiStatus apierrors.APIStatus
	if err != nil && !errors.As(err, &apiStatus) && !errors.Is(err, errNoResponse) {
		return nil, fmt.Errorf("querying discovery for the aggregated API: %w", err)
	}
	reachable := err == nil || !isUnavailable(err)
	switch {
	case apierrors.IsNotFound(err):
		add("installed", "APIService "+apiServiceName+" does not exist; it is created once the API server is ready",
			"install Holdfast; if it is installed, "+c.advise(ctx, describeAPIServer))
	case !reachable:
		add("reachable", c.unavailableReason(ctx, err), c.advise(ctx, describeAPIServer))
	}

	permitted, err := c.isPermitted(ctx, permission{Verb: "list", Group: views.GroupName, Resource: checkpointViews, Namespace: c.namespace})
	if err != nil {
		return nil, err
	}
	if !permitted {
		where := "all namespaces"
		binding := "clusterrolebinding retained-viewer"
		if c.namespace != "" {
			where = "namespace " + c.namespace
			binding = "rolebinding retained-viewer -n " + c.namespace
		}
		add("permitted", "you cannot list "+checkpointViews+" in "+where,
			c.namespaceFix("ask an administrator to run kubectl create "+binding+" --clusterrole=retained-viewer --user=NAME"))
	}
	if reachable && permitted {
		c.verifying.Store(false)
		switch err := c.ProbeAggregatedAPI(ctx); {
		case errors.Is(err, ErrNotServed):
			add("served", err.Error(), c.namespaceFix(serveNamespaceFix))
		case err != nil:
			add("current", err.Error(), c.advise(ctx, apiServerLogs))
		case c.verifying.Load():
			add("current", "the API server has just started, and some verdicts are still unknown", "wait, for example with --wait")
		}
	}
	return problems, nil
}

const serveNamespaceFix = "ask an administrator to add the namespace to --namespaces of holdfast-apiserver (the chart value namespaces)"

// namespaceFix returns the fix for a problem with the selected namespace. If the user did not
// choose the namespace, it is probably the wrong one, so -n is suggested first.
func (c *Cluster) namespaceFix(fix string) string {
	if !c.NamespaceFromKubeconfig {
		return fix
	}
	return fmt.Sprintf("namespace %s comes from your kubeconfig, so you probably need -n with the fleet's namespace; otherwise, %s", c.namespace, fix)
}

// unavailableReason explains why the aggregator cannot reach the API server. It uses the
// APIService's Available condition if the user can read it, and requestErr otherwise.
func (c *Cluster) unavailableReason(ctx context.Context, requestErr error) string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var service unstructured.Unstructured
	raw, err := c.client.Get().AbsPath("/apis/apiregistration.k8s.io/v1/apiservices/" + apiServiceName).Do(ctx).Raw()
	if err == nil && json.Unmarshal(raw, &service.Object) == nil {
		if available := meta.FindStatusCondition(inventory.StoredConditions(&service), "Available"); available != nil && available.Status != metav1.ConditionTrue {
			return available.Reason + ": " + available.Message
		}
	}
	return requestErr.Error()
}
