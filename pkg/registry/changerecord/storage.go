// Package changerecord provides the REST storage for ChangeRecords, and for the subresources that need the change
// log: content, attestations and the public key.
package changerecord

import (
	"context"

	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/warning"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
)

// Log is the change log. It is implemented by recorder.Recorder.
type Log interface {
	// Check returns an error if the cached records of a namespace cannot be served, and a warning if they are damaged.
	Check(ctx context.Context, namespace string) (warning string, err error)
	Content(ctx context.Context, record *views.ChangeRecord) ([]byte, error)
	Frames(ctx context.Context, record *views.ChangeRecord) ([]byte, error)
	PublicKeys() ([]byte, error)
	Attest(v *views.RetainedCheckpoint, subject string) (views.Envelope, error)
}

const unavailable = "the change log is not available: "

var resource = views.Resource("changerecords")

// Storage is the read-only REST storage for changerecords.
type Storage struct {
	*registry.Storage[views.ChangeRecord, *views.ChangeRecord]
	log Log
}

// NewStorage returns a Storage that serves the views in cache. namespaces lists the served namespaces.
func NewStorage(cache *viewcache.Cache[views.ChangeRecord, *views.ChangeRecord], namespaces []string, log Log) *Storage {
	// A change record never becomes stale, so it is served even while the watches of the fleets fail.
	valid := func(string) error { return nil }
	coverage := registry.Coverage{
		Namespaces:      namespaces,
		CheckFresh:      valid,
		CheckVerified:   valid,
		OmitUnavailable: func() []string { return nil },
	}
	return &Storage{log: log, Storage: registry.NewStorage(registry.Resource[views.ChangeRecord]{
		GroupResource: resource,
		SingularName:  "changerecord",
		ShortNames:    []string{"chrec"},
		NewList: func(items []views.ChangeRecord, metadata metav1.ListMeta) runtime.Object {
			return &views.ChangeRecordList{ListMeta: metadata, Items: items}
		},
		Columns: columns,
		Cells:   cells,
	}, cache, coverage)}
}

// Get implements rest.Getter.
func (s *Storage) Get(ctx context.Context, name string, opts *metav1.GetOptions) (runtime.Object, error) {
	if err := s.check(ctx); err != nil {
		return nil, err
	}
	return s.Storage.Get(ctx, name, opts)
}

// List implements rest.Lister.
func (s *Storage) List(ctx context.Context, opts *metainternalversion.ListOptions) (runtime.Object, error) {
	if err := s.check(ctx); err != nil {
		return nil, err
	}
	return s.Storage.List(ctx, withPeriods(opts))
}

// Watch implements rest.Watcher.
func (s *Storage) Watch(ctx context.Context, opts *metainternalversion.ListOptions) (watch.Interface, error) {
	if err := s.check(ctx); err != nil {
		return nil, err
	}
	return s.Storage.Watch(ctx, withPeriods(opts))
}

// check returns 503 if the log is not available. A request across all namespaces gets only a warning, because tools
// that list every resource of a cluster stop at the first error.
func (s *Storage) check(ctx context.Context) error {
	namespace := genericapirequest.NamespaceValue(ctx)
	text, err := s.log.Check(ctx, namespace)
	if err != nil {
		text = unavailable + err.Error()
		if namespace != "" {
			return registry.NewUnavailable(resource, "", text)
		}
	}
	if text != "" {
		warning.AddWarning(ctx, "", text)
	}
	return nil
}
