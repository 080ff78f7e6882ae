// Package apiversions finds a version in which the API server serves a resource.
package apiversions

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
)

// Discover describes a resource in one version. It returns NotFound if that version does not have it.
type Discover func(context.Context, schema.GroupVersionResource) (metav1.APIResource, error)

// Find calls discover for the versions of a resource's group, starting with the resource's own, until one has the resource.
// The result has that Version. The error is NotFound if there is none. If the group is missing, that costs one small request.
func Find(ctx context.Context, client rest.Interface, resource schema.GroupVersionResource, discover Discover) (metav1.APIResource, error) {
	raw, err := client.Get().AbsPath("/apis", resource.Group).SetHeader("Accept", "application/json").DoRaw(ctx)
	var group metav1.APIGroup
	if err == nil {
		err = json.Unmarshal(raw, &group)
	}
	if err != nil {
		return metav1.APIResource{}, fmt.Errorf("reading the versions of %s: %w", resource.Group, err)
	}

	versions := []string{resource.Version}
	for _, served := range group.Versions {
		if !slices.Contains(versions, served.Version) {
			versions = append(versions, served.Version)
		}
	}

	for _, version := range versions {
		found, err := discover(ctx, resource.GroupResource().WithVersion(version))
		if !apierrors.IsNotFound(err) {
			found.Version = version
			return found, err
		}
	}
	return metav1.APIResource{}, apierrors.NewNotFound(resource.GroupResource(), "")
}
