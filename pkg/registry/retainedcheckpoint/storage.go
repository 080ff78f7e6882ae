// Package retainedcheckpoint provides the REST storage for RetainedCheckpoints and
// their config and files subresources.
package retainedcheckpoint

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/registry/retainedcheckpoint/columns"
)

// Storage is the read-only REST storage for retainedcheckpoints.
type Storage = registry.Storage[views.RetainedCheckpoint, *views.RetainedCheckpoint]

// NewStorage returns a Storage that serves the views in cache.
func NewStorage(cache *viewcache.Cache[views.RetainedCheckpoint, *views.RetainedCheckpoint], coverage registry.Coverage) *Storage {
	return registry.NewStorage(registry.Resource[views.RetainedCheckpoint]{
		GroupResource: views.Resource("retainedcheckpoints"),
		SingularName:  "retainedcheckpoint",
		ShortNames:    []string{"rckpt"},
		Categories:    []string{registry.Category},
		NewList: func(items []views.RetainedCheckpoint, metadata metav1.ListMeta) runtime.Object {
			return &views.RetainedCheckpointList{ListMeta: metadata, Items: items}
		},
		Columns:     columns.Definitions,
		Cells:       columns.Cells,
		CompareRows: columns.Compare,
	}, cache, coverage)
}
