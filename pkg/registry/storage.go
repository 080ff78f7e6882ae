package registry

import (
	"context"
	"fmt"
	"slices"
	"strings"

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
	"k8s.io/apiserver/pkg/warning"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Category is the category that "kubectl get holdfast" lists. No resource is in the category "all", so that
// "kubectl get all" never depends on this server.
const Category = "holdfast"

// Resource describes an API resource whose objects have the type V.
type Resource[V any] struct {
	// GroupResource is the API group and the plural name.
	GroupResource schema.GroupResource
	// SingularName is the lowercase singular name.
	SingularName string
	// ShortNames are the abbreviations that kubectl accepts.
	ShortNames []string
	// Categories is empty or holds Category.
	Categories []string
	// NewList returns a list object with the given items and metadata.
	NewList func(items []V, metadata metav1.ListMeta) runtime.Object
	// Columns are the table columns that "kubectl get" shows.
	Columns []metav1.TableColumnDefinition
	// Cells returns a table row in the order of Columns. It must accept an empty view,
	// because watch bookmarks are converted to rows too.
	Cells func(view *V, age string) []any
	// CompareRows orders the rows of each page of a table. If it is nil, they are sorted by name, as lists always are.
	CompareRows func(a, b *V) int
}

// Coverage tells which views the server has, and whether they are current.
type Coverage struct {
	// Namespaces lists the served namespaces. Empty means all namespaces.
	Namespaces []string
	// CheckFresh must return an error while the views of a namespace are not ready or may be
	// stale. For an empty namespace, it must do so if that is true of all namespaces.
	// Requests then fail with 503 and open
	// watches end, because clients would trust an incomplete or outdated response.
	CheckFresh func(namespace string) error
	// OmitUnavailable must return the namespaces for which CheckFresh fails, and make the cache omit
	// them from requests across all namespaces. Those responses carry a warning.
	OmitUnavailable func() []string
	// CheckVerified must return an error until the initial verification of a namespace has finished.
	// Responses then carry a warning, because a field selector such as status.state=Damaged omits
	// the checkpoints that have no verdict yet.
	CheckVerified func(namespace string) error
	// UnlistedFleets returns the namespaces of the fleets that serve routes, but are not in --route-fleets. Requests
	// for such a namespace, or for all namespaces, carry a warning. It may be nil.
	UnlistedFleets func() []string
	// Unwatched returns the resources that the view with a name depends on, but that cannot be watched. For an empty name,
	// it covers all views. Responses then carry a warning. It may be nil.
	Unwatched func(name string) []string
}

// verifyingWarning is the Warning header during the initial verification.
const verifyingWarning = views.VerifyingWarning + " after its start; those with the reason Verifying have no result yet"

// omittedWarning is the format of the Warning header that names the omitted namespaces.
const omittedWarning = views.OmittedWarning + ", so their objects are omitted: %s; request one of them to see the cause"

// unwatchedWarning is the format of the Warning header that names the resources that cannot be watched.
const unwatchedWarning = views.UnwatchedWarning +
	" %s, so new objects may be missing, and edits are not shown as Pending; ask the operator to check the server's permissions and log"

// maxNamedNamespaces keeps a warning readable.
const maxNamedNamespaces = 10

// formatNamespaces returns a sorted, bounded list for a warning.
func formatNamespaces(namespaces []string) string {
	sorted := slices.Compact(slices.Sorted(slices.Values(namespaces)))
	return textutil.List(sorted, maxNamedNamespaces)
}

// warning returns the Warning header for a request that includes namespaces that are not served,
// or "".
func (c Coverage) warning(namespace string) string {
	switch {
	case len(c.Namespaces) == 0 || slices.Contains(c.Namespaces, namespace):
		return ""
	case namespace == "":
		return views.CoverageWarning + ": " + formatNamespaces(c.Namespaces)
	}
	// Do not name the other namespaces, because the client may not be allowed to see them.
	return fmt.Sprintf("namespace %q %s; pass -n with the fleet's namespace or, if a fleet runs here, add it to --namespaces",
		namespace, views.NotServedWarning)
}

// unlistedWarning returns the Warning header for a request that includes the namespace of an unlisted fleet, or "".
func (c Coverage) unlistedWarning(namespace string) string {
	if c.UnlistedFleets == nil {
		return ""
	}

	// The client may not be allowed to see other namespaces.
	unlisted := slices.DeleteFunc(c.UnlistedFleets(), func(fleet string) bool { return namespace != "" && fleet != namespace })
	if len(unlisted) == 0 {
		return ""
	}
	return views.UnlistedFleetsWarning + ": " + formatNamespaces(unlisted)
}

// unwatchedWarning returns the Warning header for a request that depends on a failing watch, or "".
func (c Coverage) unwatchedWarning(ctx context.Context) string {
	request, found := genericapirequest.RequestInfoFrom(ctx)
	if c.Unwatched == nil || !found {
		return ""
	}

	// A list or a watch has a name too, if it selects metadata.name.
	resources := c.Unwatched(request.Name)
	if len(resources) == 0 {
		return ""
	}
	return fmt.Sprintf(unwatchedWarning, strings.Join(resources, ", "))
}

// Storage serves get, list and watch requests for one resource from a view cache.
type Storage[V any, P viewcache.View[V]] struct {
	resource Resource[V]
	cache    *viewcache.Cache[V, P]
	coverage Coverage
}

// NewStorage returns the storage for a resource.
func NewStorage[V any, P viewcache.View[V]](resource Resource[V], cache *viewcache.Cache[V, P], coverage Coverage) *Storage[V, P] {
	return &Storage[V, P]{resource: resource, cache: cache, coverage: coverage}
}

// anyView is an arbitrary view type for the interface assertions below.
type anyView = metav1.PartialObjectMetadata

// The library derives the supported verbs from these interfaces, so the resources are read-only.
var (
	_ rest.Storage              = (*Storage[anyView, *anyView])(nil)
	_ rest.Scoper               = (*Storage[anyView, *anyView])(nil)
	_ rest.SingularNameProvider = (*Storage[anyView, *anyView])(nil)
	_ rest.ShortNamesProvider   = (*Storage[anyView, *anyView])(nil)
	_ rest.CategoriesProvider   = (*Storage[anyView, *anyView])(nil)
	_ rest.Getter               = (*Storage[anyView, *anyView])(nil)
	_ rest.Lister               = (*Storage[anyView, *anyView])(nil)
	_ rest.Watcher              = (*Storage[anyView, *anyView])(nil)
)

// New implements rest.Storage.
func (s *Storage[V, P]) New() runtime.Object { return P(new(V)) }

// NewList implements rest.Lister.
func (s *Storage[V, P]) NewList() runtime.Object { return s.resource.NewList([]V{}, metav1.ListMeta{}) }

// Destroy implements rest.Storage. It does not close the cache, which the caller owns.
func (s *Storage[V, P]) Destroy() {}

// NamespaceScoped implements rest.Scoper. Views are namespaced, like the objects they are computed
// from.
func (s *Storage[V, P]) NamespaceScoped() bool { return true }

// GetSingularName implements rest.SingularNameProvider.
func (s *Storage[V, P]) GetSingularName() string { return s.resource.SingularName }

// ShortNames implements rest.ShortNamesProvider.
func (s *Storage[V, P]) ShortNames() []string { return s.resource.ShortNames }

// Categories implements rest.CategoriesProvider.
func (s *Storage[V, P]) Categories() []string { return s.resource.Categories }

// Get implements rest.Getter.
func (s *Storage[V, P]) Get(ctx context.Context, name string, opts *metav1.GetOptions) (runtime.Object, error) {
	if err := s.checkAvailable(ctx); err != nil {
		return nil, err
	}
	if opts != nil {
		if err := s.cache.CheckVersion(opts.ResourceVersion); err != nil {
			return nil, err
		}
	}

	found := s.cache.Get(genericapirequest.NamespaceValue(ctx), name)
	if found == nil {
		return nil, apierrors.NewNotFound(s.resource.GroupResource, name)
	}
	return found, nil
}

// List implements rest.Lister.
func (s *Storage[V, P]) List(ctx context.Context, opts *metainternalversion.ListOptions) (runtime.Object, error) {
	if err := s.checkAvailable(ctx); err != nil {
		return nil, err
	}
	items, metadata, err := s.cache.List(genericapirequest.NamespaceValue(ctx), opts)
	if err != nil {
		return nil, err
	}
	return s.resource.NewList(items, metadata), nil
}

// Watch implements rest.Watcher.
func (s *Storage[V, P]) Watch(ctx context.Context, opts *metainternalversion.ListOptions) (watch.Interface, error) {
	if err := s.checkAvailable(ctx); err != nil {
		return nil, err
	}
	namespace := genericapirequest.NamespaceValue(ctx)
	return s.cache.Watch(ctx, namespace, opts, func() error {
		_, err := s.checkFresh(namespace)
		return err
	})
}

// ConvertToTable implements rest.TableConvertor. It accepts a view, a list of views or a watch
// bookmark.
func (s *Storage[V, P]) ConvertToTable(_ context.Context, object, tableOptions runtime.Object) (*metav1.Table, error) {
	rows, err := metatable.MetaToTableRow(object, func(obj runtime.Object, _ metav1.Object, _, age string) ([]any, error) {
		view, ok := obj.(P)
		if !ok {
			return nil, fmt.Errorf("cannot convert %T to a %s table row", obj, s.resource.SingularName)
		}
		return s.resource.Cells(view, age), nil
	})
	if err != nil {
		return nil, err
	}
	if compare := s.resource.CompareRows; compare != nil {
		slices.SortFunc(rows, func(a, b metav1.TableRow) int { return compare(a.Object.Object.(P), b.Object.Object.(P)) })
	}

	table := &metav1.Table{Rows: rows}
	if common, err := meta.CommonAccessor(object); err == nil {
		table.ResourceVersion = common.GetResourceVersion()
	}
	if list, err := meta.ListAccessor(object); err == nil {
		table.Continue = list.GetContinue()
		table.RemainingItemCount = list.GetRemainingItemCount()
	}
	if opts, ok := tableOptions.(*metav1.TableOptions); !ok || !opts.NoHeaders {
		table.ColumnDefinitions = s.resource.Columns
	}
	return table, nil
}

// checkAvailable calls checkFresh. It adds a warning if the request includes namespaces that are
// not served, not available or not verified yet, or if it depends on a failing watch.
func (s *Storage[V, P]) checkAvailable(ctx context.Context) error {
	namespace := genericapirequest.NamespaceValue(ctx)
	if text := s.coverage.warning(namespace); text != "" {
		warning.AddWarning(ctx, "", text)
	}
	if text := s.coverage.unlistedWarning(namespace); text != "" {
		warning.AddWarning(ctx, "", text)
	}

	omitted, err := s.checkFresh(namespace)
	if err != nil {
		return err
	}
	if len(omitted) > 0 {
		warning.AddWarning(ctx, "", fmt.Sprintf(omittedWarning, formatNamespaces(omitted)))
	}
	if text := s.coverage.unwatchedWarning(ctx); text != "" {
		warning.AddWarning(ctx, "", text)
	}
	if s.coverage.CheckVerified(namespace) != nil {
		warning.AddWarning(ctx, "", verifyingWarning)
	}
	return nil
}

// checkFresh returns a retryable 503 error if the views of a namespace are not ready or may be
// stale. For a request across all namespaces, it returns those that the response omits.
func (s *Storage[V, P]) checkFresh(namespace string) (omitted []string, err error) {
	if err := s.coverage.CheckFresh(namespace); err != nil {
		return nil, NewUnavailable(s.resource.GroupResource, "", "the data is not available: "+err.Error())
	}
	if namespace != "" {
		return nil, nil
	}
	return s.coverage.OmitUnavailable(), nil
}

// NewUnavailable returns a 503 error that tells clients to retry after one second. name may
// be empty.
func NewUnavailable(resource schema.GroupResource, name, message string) error {
	err := apierrors.NewServiceUnavailable(message)
	err.ErrStatus.Details = &metav1.StatusDetails{Group: resource.Group, Kind: resource.Resource, Name: name, RetryAfterSeconds: 1}
	return err
}
