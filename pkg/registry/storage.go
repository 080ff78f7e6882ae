package registry

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metatable "k8s.io/apimachinery/pkg/api/meta/table"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/inventory"
	"github.com/holdfast-project/holdfast/pkg/viewcache"
)

// Storage serves views of one kind from a cache.
type Storage[V any, P viewcache.View[V]] struct {
	resource schema.GroupResource
	singular string
	// short are the abbreviations kubectl understands.
	short []string
	// newList makes a list of items that was true at a version.
	newList func(items []V, version string) runtime.Object
	// columns are what "kubectl get" shows.
	columns []metav1.TableColumnDefinition
	// cells must cope with an empty view, because bookmarks become rows too.
	cells func(view P, age string) []any
	cache *viewcache.Cache[V, P]
	// current tells why there is nothing to show of a namespace, or of all, if so. As long
	// as it does, data is refused: an empty, half-filled or old answer would look like the
	// truth.
	current func(namespace string) error
}

// RetainedCheckpoints serve that resource.
type RetainedCheckpoints = Storage[views.RetainedCheckpoint, *views.RetainedCheckpoint]

// NewRetainedCheckpoints returns the storage of retainedcheckpoints.
func NewRetainedCheckpoints(cache *viewcache.Cache[views.RetainedCheckpoint, *views.RetainedCheckpoint], current func(namespace string) error) *RetainedCheckpoints {
	return &Storage[views.RetainedCheckpoint, *views.RetainedCheckpoint]{
		resource: views.Resource("retainedcheckpoints"),
		singular: "retainedcheckpoint",
		short:    []string{"rckpt"},
		newList: func(items []views.RetainedCheckpoint, version string) runtime.Object {
			return &views.RetainedCheckpointList{ListMeta: metav1.ListMeta{ResourceVersion: version}, Items: items}
		},
		columns: inventory.CheckpointColumns,
		cells:   inventory.CheckpointCells,
		cache:   cache,
		current: current,
	}
}

// NewDeploymentIntents returns the storage of deploymentintents.
func NewDeploymentIntents(cache *viewcache.Cache[views.DeploymentIntent, *views.DeploymentIntent], current func(namespace string) error) *Storage[views.DeploymentIntent, *views.DeploymentIntent] {
	return &Storage[views.DeploymentIntent, *views.DeploymentIntent]{
		resource: views.Resource("deploymentintents"),
		singular: "deploymentintent",
		short:    []string{"dintent"},
		newList: func(items []views.DeploymentIntent, version string) runtime.Object {
			return &views.DeploymentIntentList{ListMeta: metav1.ListMeta{ResourceVersion: version}, Items: items}
		},
		columns: inventory.IntentColumns,
		cells:   inventory.IntentCells,
		cache:   cache,
		current: current,
	}
}

// anyView stands for every view in the assertions below.
type anyView = metav1.PartialObjectMetadata

// What clients may do follows from this list alone: no verb that writes.
// Without a category, "kubectl get all" never depends on this server.
var (
	_ rest.Storage              = (*Storage[anyView, *anyView])(nil)
	_ rest.Scoper               = (*Storage[anyView, *anyView])(nil)
	_ rest.SingularNameProvider = (*Storage[anyView, *anyView])(nil)
	_ rest.ShortNamesProvider   = (*Storage[anyView, *anyView])(nil)
	_ rest.Getter               = (*Storage[anyView, *anyView])(nil)
	_ rest.Lister               = (*Storage[anyView, *anyView])(nil)
	_ rest.Watcher              = (*Storage[anyView, *anyView])(nil)
)

// New returns an empty view.
func (s *Storage[V, P]) New() runtime.Object { return P(new(V)) }

// NewList returns an empty list.
func (s *Storage[V, P]) NewList() runtime.Object { return s.newList([]V{}, "") }

// Destroy has nothing to release: the cache belongs to who made it.
func (s *Storage[V, P]) Destroy() {}

// NamespaceScoped is true for every view, as for what it is computed from.
func (s *Storage[V, P]) NamespaceScoped() bool { return true }

// GetSingularName returns the name for one object.
func (s *Storage[V, P]) GetSingularName() string { return s.singular }

// ShortNames returns the abbreviations kubectl understands.
func (s *Storage[V, P]) ShortNames() []string { return s.short }

// Get returns one view.
func (s *Storage[V, P]) Get(ctx context.Context, name string, opts *metav1.GetOptions) (runtime.Object, error) {
	if err := s.available(ctx); err != nil {
		return nil, err
	}
	if opts != nil {
		if err := s.cache.CheckVersion(opts.ResourceVersion); err != nil {
			return nil, err
		}
	}
	found := s.cache.Get(genericapirequest.NamespaceValue(ctx), name)
	if found == nil {
		return nil, apierrors.NewNotFound(s.resource, name)
	}
	return found, nil
}

// List returns all matching views.
func (s *Storage[V, P]) List(ctx context.Context, opts *metainternalversion.ListOptions) (runtime.Object, error) {
	if err := s.available(ctx); err != nil {
		return nil, err
	}
	items, version, err := s.cache.List(genericapirequest.NamespaceValue(ctx), opts)
	if err != nil {
		return nil, err
	}
	return s.newList(items, version), nil
}

// Watch streams changes of matching views.
func (s *Storage[V, P]) Watch(ctx context.Context, opts *metainternalversion.ListOptions) (watch.Interface, error) {
	if err := s.available(ctx); err != nil {
		return nil, err
	}
	return s.cache.Watch(ctx, genericapirequest.NamespaceValue(ctx), opts)
}

// ConvertToTable accepts a view, a list of them, or a bookmark.
func (s *Storage[V, P]) ConvertToTable(_ context.Context, object, tableOptions runtime.Object) (*metav1.Table, error) {
	rows, err := metatable.MetaToTableRow(object, func(obj runtime.Object, _ metav1.Object, _, age string) ([]any, error) {
		view, ok := obj.(P)
		if !ok {
			return nil, fmt.Errorf("a %T cannot be shown as a %s", obj, s.singular)
		}
		return s.cells(view, age), nil
	})
	if err != nil {
		return nil, err
	}
	table := &metav1.Table{Rows: rows}
	if common, err := meta.CommonAccessor(object); err == nil {
		table.ResourceVersion = common.GetResourceVersion()
	}

	if opts, ok := tableOptions.(*metav1.TableOptions); !ok || !opts.NoHeaders {
		table.ColumnDefinitions = s.columns
	}
	return table, nil
}

// available turns "not yet" into an answer that clients wait for and repeat.
func (s *Storage[V, P]) available(ctx context.Context) error {
	if err := s.current(genericapirequest.NamespaceValue(ctx)); err != nil {
		return unavailable(s.resource, "", "views are not available: "+err.Error())
	}
	return nil
}

func unavailable(resource schema.GroupResource, name, message string) error {
	err := apierrors.NewServiceUnavailable(message)
	err.ErrStatus.Details = &metav1.StatusDetails{Group: resource.Group, Kind: resource.Resource, Name: name, RetryAfterSeconds: 1}
	return err
}
