package retainedcheckpoint

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/registry/rest"

	"github.com/holdfast-project/holdfast/internal/util/memsize"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
)

const (
	// maxBufferedListBytes limits the memory held by all responses of the files subresource. It is separate from
	// maxBufferedBytes, so that viewers cannot block downloads of content.
	maxBufferedListBytes = 32 << 20
	// encodingOverhead is the memory for encoding a view, as a multiple of its size. The encoder's buffer doubles as it
	// grows, and is then copied.
	encodingOverhead = 3
)

// CompleteGetter gets checkpoints with the complete lists that subresources need.
type CompleteGetter struct {
	checkpoints *Storage
	complete    func(namespace, name string) *views.RetainedCheckpoint
}

// NewCompleteGetter returns a getter that calls complete for views whose lists are cut. That function must return a
// shallow copy, or nil if the checkpoint no longer exists.
func NewCompleteGetter(checkpoints *Storage, complete func(namespace, name string) *views.RetainedCheckpoint) *CompleteGetter {
	return &CompleteGetter{checkpoints: checkpoints, complete: complete}
}

// Get implements rest.Getter.
func (g *CompleteGetter) Get(ctx context.Context, name string, opts *metav1.GetOptions) (runtime.Object, error) {
	found, err := g.checkpoints.Get(ctx, name, opts)
	if err != nil {
		return nil, err
	}

	view := found.(*views.RetainedCheckpoint)
	if !inventory.IsComplete(view) {
		view = g.complete(view.Namespace, name)
	}
	if view == nil {
		return nil, apierrors.NewNotFound(views.Resource("retainedcheckpoints"), name)
	}
	return view, nil
}

// FilesStorage serves the files subresource, which returns a RetainedCheckpoint with complete lists. It always responds
// with JSON, because converting megabytes to YAML takes far more memory.
type FilesStorage struct {
	checkpoints *CompleteGetter
	memory      *registry.Budget
	// encoding lets one view be encoded at a time, because a very large one needs more memory than it reserves.
	encoding sync.Mutex
}

var _ rest.Getter = (*FilesStorage)(nil)

// NewFilesStorage returns the storage for retainedcheckpoints/files.
func NewFilesStorage(checkpoints *CompleteGetter) *FilesStorage {
	return &FilesStorage{checkpoints: checkpoints, memory: registry.NewBudget(maxBufferedListBytes)}
}

// New implements rest.Storage.
func (s *FilesStorage) New() runtime.Object { return &views.RetainedCheckpoint{} }

// Destroy implements rest.Storage. There is nothing to release.
func (s *FilesStorage) Destroy() {}

// Get implements rest.Getter.
func (s *FilesStorage) Get(ctx context.Context, name string, opts *metav1.GetOptions) (runtime.Object, error) {
	view, err := s.checkpoints.Get(ctx, name, opts)
	if err != nil {
		return nil, err
	}
	view.GetObjectKind().SetGroupVersionKind(views.SchemeGroupVersion.WithKind("RetainedCheckpoint"))
	return &viewStreamer{view: view.(*views.RetainedCheckpoint), storage: s}, nil
}

// viewStreamer is a rest.ResourceStreamer for one view. Closing the stream releases the reserved memory.
type viewStreamer struct {
	view    *views.RetainedCheckpoint
	storage *FilesStorage
}

// GetObjectKind implements runtime.Object. The kind is part of the stream.
func (t *viewStreamer) GetObjectKind() schema.ObjectKind { return schema.EmptyObjectKind }

// DeepCopyObject implements runtime.Object. It returns the receiver, which is immutable.
func (t *viewStreamer) DeepCopyObject() runtime.Object { return t }

// InputStream encodes the view. It returns 429 Too Many Requests if the budget has no room. A view counts as at most
// half of the budget, so that one download cannot block other users.
func (t *viewStreamer) InputStream(ctx context.Context, _, _ string) (stream io.ReadCloser, flush bool, contentType string, err error) {
	reserved := int64(min(encodingOverhead*memsize.Unshared(t.view, nil), maxBufferedListBytes/2))
	if !t.storage.memory.TryAcquire(ctx, reserved) {
		return nil, false, "", apierrors.NewTooManyRequests("too many concurrent downloads; retry later", retryAfterSeconds)
	}

	release := func() { t.storage.memory.Release(ctx, reserved) }
	t.storage.encoding.Lock()
	defer t.storage.encoding.Unlock()
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false) // escaping could make a tenant's names six times as long
	if err := encoder.Encode(t.view); err != nil {
		release()
		return nil, false, "", apierrors.NewInternalError(err)
	}
	return &responseBody{bytes.NewReader(body.Bytes()), release}, false, runtime.ContentTypeJSON, nil
}
