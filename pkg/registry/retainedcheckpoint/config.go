package retainedcheckpoint

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
)

// ContentFunc fetches the configuration or auxiliary file that an object stores. size limits the
// content, in bytes. Views hold only digests, so every request for content reads from the cluster.
type ContentFunc func(ctx context.Context, namespace, kind, object string, size int64) ([]byte, error)

const (
	// maxBufferedBytes limits the memory held by all responses together. A slow client can hold
	// its response until the request times out, both here and, up to 4 MiB, in the aggregator.
	// Responses are therefore counted separately even if their content is the same.
	maxBufferedBytes = 128 << 20
	// fetchOverheadBytes is reserved while an object is fetched. An object can be 1.5 MiB, the
	// etcd limit, and is held three times: as the HTTP response, as a Go object and in decoded
	// form.
	fetchOverheadBytes = 5 << 20
	// retryAfterSeconds is the Retry-After value when maxBufferedBytes is reached. client-go
	// retries ten times, which outlasts the one-minute request timeout of the responses that hold
	// the memory.
	retryAfterSeconds = 7
)

// ConfigStorage serves the config subresource, which returns the text of the configuration or of a
// non-secret auxiliary file.
type ConfigStorage struct {
	checkpoints *CompleteGetter
	content     ContentFunc
	memory      *registry.Budget
}

var (
	_ rest.GetterWithOptions = (*ConfigStorage)(nil)
	_ rest.StorageMetadata   = (*ConfigStorage)(nil)
)

// NewConfigStorage returns the storage for retainedcheckpoints/config.
func NewConfigStorage(checkpoints *CompleteGetter, content ContentFunc) *ConfigStorage {
	return &ConfigStorage{checkpoints: checkpoints, content: content, memory: registry.NewBudget(maxBufferedBytes)}
}

// New implements rest.Storage. It returns the parent resource's kind.
func (s *ConfigStorage) New() runtime.Object { return &views.RetainedCheckpoint{} }

// Destroy implements rest.Storage. There is nothing to release.
func (s *ConfigStorage) Destroy() {}

// NewGetOptions implements rest.GetterWithOptions.
func (s *ConfigStorage) NewGetOptions() (obj runtime.Object, subpath bool, key string) {
	return &views.RetainedCheckpointConfigOptions{}, false, ""
}

// ProducesMIMETypes implements rest.StorageMetadata.
func (s *ConfigStorage) ProducesMIMETypes(string) []string { return []string{"text/plain"} }

// ProducesObject implements rest.StorageMetadata. It declares a string response in the OpenAPI
// document.
func (s *ConfigStorage) ProducesObject(string) any { return "" }

// Get returns a streamer for the requested text, which is verified against the view's digest when
// it is read. Content that fails verification results in 409 Conflict, because a client that saves
// it to a file would mistake it for the retained output. Secret files result in 403 Forbidden.
func (s *ConfigStorage) Get(ctx context.Context, name string, options runtime.Object) (runtime.Object, error) {
	found, err := s.checkpoints.Get(ctx, name, nil)
	if err != nil {
		return nil, err
	}

	view := found.(*views.RetainedCheckpoint)
	path := options.(*views.RetainedCheckpointConfigOptions).Path
	if parts := inventory.PartsOf(view, path); len(parts) > 0 && path != "" {
		return s.file(view, path, parts)
	}
	if slices.ContainsFunc(inventory.CertificatesOf(view), func(c views.Certificate) bool { return c.Path == path }) {
		// A certificate in a pack is not among the stored files. Let file respond with 403 instead of 404.
		return s.file(view, path, []views.ArtifactStatus{{Family: views.FamilyCertificate}})
	}

	isPathOnDisk := view.Status.Configuration != nil && path == view.Status.Configuration.Path
	if path == "" || path == plan.ConfigPath || isPathOnDisk {
		return s.configuration(view)
	}

	notFound := apierrors.NewNotFound(configResource, view.Name)
	notFound.ErrStatus.Message = fmt.Sprintf("file %q not found in checkpoint %s; use %s or a path from the files subresource",
		path, view.Name, plan.ConfigPath)
	return nil, notFound
}

func (s *ConfigStorage) configuration(view *views.RetainedCheckpoint) (runtime.Object, error) {
	verified := meta.FindStatusCondition(view.Status.Conditions, views.ConditionVerified)
	if view.Status.Configuration == nil || verified == nil || verified.Status == metav1.ConditionFalse {
		message := "the configuration cannot be read"
		if verified != nil {
			message = verified.Message
		}
		return nil, newConflict(view.Name, "the checkpoint failed verification: "+message)
	}

	whole := storedPart{
		object:   views.ObjectReference{Kind: v1alpha1.KindCfg, Name: view.Status.StoredName},
		size:     view.Status.Configuration.Size,
		checksum: view.Status.Configuration.SHA256,
	}
	return &contentStreamer{storage: s, view: view, description: "the configuration", parts: []storedPart{whole}, size: whole.size}, nil
}

// file serves the file at path. parts has that file itself, or its chunks.
func (s *ConfigStorage) file(view *views.RetainedCheckpoint, path string, parts []views.ArtifactStatus) (runtime.Object, error) {
	if parts[0].Path == path {
		parts = parts[:1] // a damaged checkpoint can list a path twice
	}

	streamer := &contentStreamer{storage: s, view: view, description: "file " + path}
	for _, artifact := range parts {
		switch {
		case !checkpoint.IsContentViewable(string(artifact.Family)):
			return nil, apierrors.NewForbidden(configResource, view.Name,
				fmt.Errorf("%s is a %s file; certificates, keys and CA bundles are never served", path, artifact.Family))
		case artifact.Verdict != views.FileVerified || artifact.Object == nil:
			return nil, newConflict(view.Name, fmt.Sprintf("file %s failed verification: %s", path, artifact.Message))
		}

		part := storedPart{object: *artifact.Object, size: ptr.Deref(artifact.Size, 0), checksum: artifact.Checksum}
		streamer.parts = append(streamer.parts, part)
		streamer.size += part.size
	}
	return streamer, nil
}

var configResource = views.Resource("retainedcheckpoints/config")

// newConflict returns 409 Conflict, for a valid request that the stored state cannot satisfy.
func newConflict(name, message string) error {
	return apierrors.NewConflict(configResource, name, fmt.Errorf("%s", message))
}

// contentStreamer is a rest.ResourceStreamer for one configuration or file. The content is fetched
// in InputStream and not in Get, so that closing the stream always releases the reserved memory.
type contentStreamer struct {
	storage     *ConfigStorage
	view        *views.RetainedCheckpoint
	description string
	// parts store the content, and size is the sum of their sizes.
	parts []storedPart
	size  int64
}

// storedPart is the content of one object.
type storedPart struct {
	object   views.ObjectReference
	size     int64
	checksum string
}

// GetObjectKind implements runtime.Object. Plain text has no kind.
func (t *contentStreamer) GetObjectKind() schema.ObjectKind { return schema.EmptyObjectKind }

// DeepCopyObject implements runtime.Object. It returns the receiver, which is immutable.
func (t *contentStreamer) DeepCopyObject() runtime.Object { return t }

// InputStream fetches the content and returns it as plain text. It returns 406 Not Acceptable if
// the client only accepts API objects, as "kubectl get --subresource" does, and 429 Too Many
// Requests if maxBufferedBytes would be exceeded.
func (t *contentStreamer) InputStream(
	ctx context.Context, _, accept string,
) (stream io.ReadCloser, flush bool, contentType string, err error) {
	if !acceptsText(accept) {
		return nil, false, "", &apierrors.StatusError{ErrStatus: metav1.Status{
			Status: metav1.StatusFailure, Code: http.StatusNotAcceptable, Reason: metav1.StatusReasonNotAcceptable,
			Message: fmt.Sprintf("the config subresource is plain text, not an API object; read it with \"kubectl retained config %s -n %s\" or \"kubectl get --raw\"", t.view.Name, t.view.Namespace),
		}}
	}

	memory := t.storage.memory
	if !memory.TryAcquire(ctx, t.size+fetchOverheadBytes) {
		return nil, false, "", apierrors.NewTooManyRequests("too many concurrent downloads; retry later", retryAfterSeconds)
	}

	content, err := t.load(ctx)
	memory.Release(ctx, fetchOverheadBytes)
	if err != nil {
		memory.Release(ctx, t.size)
		return nil, false, "", err
	}
	return &responseBody{bytes.NewReader(content), func() { memory.Release(ctx, t.size) }}, false, "text/plain; charset=utf-8", nil
}

// acceptsText reports whether an Accept header allows a text/plain response.
func acceptsText(accept string) bool {
	return accept == "" || slices.ContainsFunc(strings.Split(accept, ","), func(clause string) bool {
		mediaType, _, _ := strings.Cut(clause, ";")
		return slices.Contains([]string{"*/*", "text/*", "text/plain"}, strings.ToLower(strings.TrimSpace(mediaType)))
	})
}

// load fetches and joins all parts.
func (t *contentStreamer) load(ctx context.Context) ([]byte, error) {
	if len(t.parts) == 1 {
		return t.loadPart(ctx, t.parts[0])
	}

	whole := make([]byte, 0, t.size)
	for _, part := range t.parts {
		content, err := t.loadPart(ctx, part)
		if err != nil {
			return nil, err
		}

		whole = append(whole, content...)
	}
	return whole, nil
}

// loadPart fetches and verifies the content of one object. It maps NotFound to 409 and other errors to 503. In
// particular, it does not pass on 403, which would wrongly suggest that the client lacks a
// permission.
func (t *contentStreamer) loadPart(ctx context.Context, part storedPart) ([]byte, error) {
	name := t.view.Name
	content, err := t.storage.content(ctx, t.view.Namespace, part.object.Kind, part.object.Name, part.size)
	if apierrors.IsNotFound(err) {
		return nil, newConflict(name, t.description+" no longer exists")
	}
	if err != nil {
		return nil, registry.NewUnavailable(configResource, name,
			fmt.Sprintf("checkpoint %s: %s cannot be read: %v", name, t.description, err))
	}
	if got := checkpoint.FileChecksum(content); got != part.checksum {
		return nil, newConflict(name, fmt.Sprintf("the stored content changed while it was read: expected %s, found %s", part.checksum, got))
	}
	return content, nil
}

// responseBody is content that is being sent to a client. It must be closed exactly once.
type responseBody struct {
	*bytes.Reader
	release func()
}

// Close releases the memory reserved for the response.
func (a *responseBody) Close() error {
	a.release()
	return nil
}
