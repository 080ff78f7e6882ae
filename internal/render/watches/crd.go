package watches

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/routes/gateway"
)

// schemaTimeout limits the read of a whole CRD.
const schemaTimeout = time.Minute

var (
	crdResource = schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"}
	errCRDGone  = errors.New("it is not installed, or is being deleted; install it, or remove gatewayAPI from the template")
)

// crdGuard ties a watch to one installation of its CRD. Kubernetes deletes the objects before their CRD, so a missing
// object counts as deleted only if the CRD is intact afterwards. A watch of the CRD could lag, so the guard reads it directly.
//
// It checks after the first list, and whenever an object has disappeared. An optional kind counts as empty while its
// CRD is missing or does not serve v1. A forbidden read never counts as missing. An edit that sets gatewayAPI while the
// CRDs are not installed is held.
type crdGuard struct {
	name   string
	config Config
	// identity has the name and the UID of the CRD. It is set before the informers start.
	identity *unstructured.Unstructured
	// gone means that this installation has ended, so the watch must be replaced.
	gone atomic.Bool
	// cached has the names of the last call of mayLackObjects. The watch's mutex guards it.
	cached sets.Set[cache.ObjectName]
}

// read returns the identity of the CRD. It reads only the metadata, because the schemas are large.
func (g *crdGuard) read(ctx context.Context) (*unstructured.Unstructured, error) {
	ctx, cancel := context.WithTimeout(ctx, discoveryRetry)
	defer cancel()
	crd, err := g.config.Metadata.Resource(crdResource).Get(ctx, g.name, metav1.GetOptions{})
	isTerminating := err == nil && crd.GetDeletionTimestamp() != nil
	if isTerminating || apierrors.IsNotFound(err) {
		err = errCRDGone
	}
	if err != nil {
		return nil, fmt.Errorf("CRD %s: %w", g.name, stableError(err))
	}

	identity := &unstructured.Unstructured{}
	identity.SetKind("CustomResourceDefinition")
	identity.SetName(g.name)
	identity.SetUID(crd.GetUID())
	return identity, nil
}

// verify returns an error unless the CRD is known to be intact.
func (g *crdGuard) verify(ctx context.Context) error {
	current, err := g.read(ctx)
	if err == nil && current.GetUID() != g.identity.GetUID() {
		err = fmt.Errorf("CRD %s: %w", g.name, errCRDGone)
	}

	if errors.Is(err, errCRDGone) {
		g.gone.Store(true)
		g.config.Changed()
	}
	return err
}

// mayLackObjects reports whether this is the first call, or an object has disappeared since the last one. The informer's
// event handlers run after its cache has changed, so they would report that too late.
func (g *crdGuard) mayLackObjects(entries []*entry) bool {
	before := g.cached
	g.cached = make(sets.Set[cache.ObjectName], len(entries))
	for _, e := range entries {
		g.cached.Insert(cache.NewObjectName(e.namespace, e.name))
	}
	return before == nil || !g.cached.IsSuperset(before)
}

// readSchema returns the OpenAPI schema of one version.
func (g *crdGuard) readSchema(ctx context.Context, version string) (map[string]any, error) {
	ctx, cancel := context.WithTimeout(ctx, schemaTimeout)
	defer cancel()
	crd, err := g.config.Client.Resource(crdResource).Get(ctx, g.name, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("reading the defaults of CRD %s: %w", g.name, stableError(err))
	}
	return gateway.SchemaOf(crd.Object, version), nil
}

// defaultsRemover returns a function that applies gateway.RemoveDefaults to the objects of one list or watch request.
// It reads the schema at most once, because the API server ends the watches of a CRD whose schema changes. If that read
// fails, so does the request, and the cache keeps the earlier revisions.
func (w *watch) defaultsRemover(ctx context.Context) func(runtime.Object) error {
	var openAPI map[string]any
	return func(object runtime.Object) (err error) {
		o, ok := object.(*unstructured.Unstructured)
		if !ok || w.crd == nil || w.standby || len(gateway.UnknownFields(o.Object)) == 0 {
			return nil
		}

		if openAPI == nil {
			openAPI, err = w.crd.readSchema(ctx, o.GroupVersionKind().Version)
		}
		if err == nil {
			gateway.RemoveDefaults(o.Object, openAPI)
		}
		return err
	}
}
