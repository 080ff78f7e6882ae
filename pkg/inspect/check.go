package inspect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/inventory"
)

// apiServiceName is the object by which the cluster finds the aggregated API.
const apiServiceName = "v1alpha1." + views.GroupName

// Check returns what keeps the aggregated API from answering this user, in one line
// each with what to do; none if it is installed, reachable, permitted and current. It
// needs no right: what only some may read makes an answer better.
func (c *Cluster) Check(ctx context.Context) (missing []string, err error) {
	add := func(what, why, do string) {
		missing = append(missing, fmt.Sprintf("not %s: %s; do: %s", what, printable(why), do))
	}

	// Every known user may see which kinds there are.
	limited, cancel := context.WithTimeout(ctx, aggregatedTimeout)
	defer cancel()
	err = c.client.Get().AbsPath("/apis/" + views.SchemeGroupVersion.String()).Do(limited).Error()
	var answered apierrors.APIStatus
	if err != nil && !errors.As(err, &answered) {
		return nil, fmt.Errorf("asking the cluster for its aggregated API: %w", err)
	}
	reachable := err == nil || !isDown(err)
	switch {
	case apierrors.IsNotFound(err):
		add("installed", "there is no APIService "+apiServiceName+", which is created once the API server answers",
			"apply the manifests, then see kubectl -n holdfast-system get pods")
	case !reachable:
		add("reachable", c.unavailable(ctx, err), "kubectl -n holdfast-system describe pods")
	}

	permitted, err := c.mayList(ctx)
	if err != nil {
		return nil, err
	}
	if !permitted {
		where, binding := "all namespaces", "clusterrolebinding retained-viewer"
		if c.namespace != "" {
			where, binding = "namespace "+c.namespace, "rolebinding retained-viewer -n "+c.namespace
		}
		add("permitted", "you may not list "+checkpointViews+" in "+where,
			"have an administrator run kubectl create "+binding+" --clusterrole=retained-viewer --user=NAME")
	}
	if reachable && permitted {
		if err := c.Unserved(ctx); err != nil {
			add("current", err.Error(), "kubectl -n holdfast-system logs deployment/holdfast-apiserver")
		}
	}
	return missing, nil
}

// unavailable is why the aggregator does not reach the API server, if the user may read
// that, else what the request met.
func (c *Cluster) unavailable(ctx context.Context, met error) string {
	var service unstructured.Unstructured
	raw, err := c.client.Get().AbsPath("/apis/apiregistration.k8s.io/v1/apiservices/" + apiServiceName).Do(ctx).Raw()
	if err == nil && json.Unmarshal(raw, &service.Object) == nil {
		if available := meta.FindStatusCondition(inventory.StoredConditions(&service), "Available"); available != nil && available.Status != metav1.ConditionTrue {
			return available.Reason + ": " + available.Message
		}
	}
	return met.Error()
}

func (c *Cluster) mayList(ctx context.Context) (bool, error) {
	review := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{
		ResourceAttributes: &authorizationv1.ResourceAttributes{Verb: "list", Group: views.GroupName, Resource: checkpointViews, Namespace: c.namespace},
	}}
	err := c.client.Post().AbsPath("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews").Body(review).Do(ctx).Into(review)
	if err != nil {
		return false, fmt.Errorf("asking what this user may do: %w", err)
	}
	return review.Status.Allowed, nil
}
