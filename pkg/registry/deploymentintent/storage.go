// Package deploymentintent provides the REST storage for DeploymentIntents.
package deploymentintent

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
)

// Storage is the read-only REST storage for deploymentintents.
type Storage = registry.Storage[views.DeploymentIntent, *views.DeploymentIntent]

// NewStorage returns a Storage that serves the views in cache.
func NewStorage(cache *viewcache.Cache[views.DeploymentIntent, *views.DeploymentIntent], coverage registry.Coverage) *Storage {
	return registry.NewStorage(registry.Resource[views.DeploymentIntent]{
		GroupResource: views.Resource("deploymentintents"),
		SingularName:  "deploymentintent",
		ShortNames:    []string{"dintent"},
		Categories:    []string{registry.Category},
		NewList: func(items []views.DeploymentIntent, metadata metav1.ListMeta) runtime.Object {
			return &views.DeploymentIntentList{ListMeta: metadata, Items: items}
		},
		Columns: columns,
		Cells:   cells,
	}, cache, coverage)
}
