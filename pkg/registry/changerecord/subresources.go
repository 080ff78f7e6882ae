package changerecord

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
)

const (
	// maxDownloads and maxStatements limit the responses that are held in memory. A statement is an attestation or
	// a public key. Viewers may request only statements, so they cannot block downloads.
	maxDownloads, maxStatements = 3, 16
	retryAfterSeconds           = 2
	plainText                   = "text/plain; charset=utf-8"
)

// Resources returns the storage of changerecords and of all subresources that need the log, by path.
func (s *Storage) Resources(checkpoints rest.Getter) map[string]rest.Storage {
	downloads := registry.NewBudget(maxDownloads)
	statements := registry.NewBudget(maxStatements)
	attest := func(ctx context.Context, name string, query url.Values) ([]byte, error) {
		found, err := checkpoints.Get(ctx, name, nil)
		if err != nil {
			return nil, err
		}
		return s.attestation(found.(*views.RetainedCheckpoint), query.Get("subject"))
	}
	return map[string]rest.Storage{
		"changerecords":                   s,
		"changerecords/content":           &subresource{&views.ChangeRecord{}, "application/octet-stream", downloads, s.content},
		"changerecords/config":            &subresource{&views.ChangeRecord{}, plainText, downloads, s.file},
		"retainedcheckpoints/attestation": &subresource{&views.RetainedCheckpoint{}, runtime.ContentTypeJSON, statements, attest},
		"deploymentintents/publickey":     &subresource{&views.DeploymentIntent{}, plainText, statements, s.publicKey},
	}
}

// content returns the bytes whose digest the record signs. With the query parameter record.FramesParameter, it returns the
// stored frames, from which a client extracts those bytes for this record and for the earlier ones of its group.
func (s *Storage) content(ctx context.Context, name string, query url.Values) ([]byte, error) {
	found, err := s.Get(ctx, name, nil)
	if err != nil {
		return nil, err
	}

	read := s.log.Content
	if query.Get(record.FramesParameter) == "true" {
		read = s.log.Frames
	}

	raw, err := read(ctx, found.(*views.ChangeRecord))
	if errors.Is(err, store.ErrNoContent) {
		return nil, newNotFound(name, err.Error())
	}
	if errors.Is(err, record.ErrContentModified) {
		return nil, apierrors.NewConflict(resource, name, err)
	}
	if err != nil {
		// A 403 from the log's namespace would wrongly suggest that the client lacks a permission.
		return nil, apierrors.NewServiceUnavailable(fmt.Sprintf("the content of %s cannot be read: %v", name, err))
	}
	return raw, nil
}

// file returns the recorded file that the query parameter "path" names, by default the HAProxy configuration.
func (s *Storage) file(ctx context.Context, name string, query url.Values) ([]byte, error) {
	raw, err := s.content(ctx, name, nil)
	if err != nil {
		return nil, err
	}

	content, err := record.DecodeContent(raw, record.Digest(raw)) // the log has compared it with the signed digest
	if err != nil {
		return nil, apierrors.NewInternalError(err)
	}

	path := cmp.Or(query.Get("path"), plan.ConfigPath)
	text, found := content.Files[path]
	if !found {
		return nil, newNotFound(name, fmt.Sprintf("record %s has no file %q; certificates and secret files are never recorded", name, path))
	}
	return text, nil
}

func (s *Storage) attestation(v *views.RetainedCheckpoint, subject string) ([]byte, error) {
	digest, err := hex.DecodeString(subject)
	isDigest := err == nil && len(digest) == sha256.Size
	if subject != "" && !isDigest {
		return nil, apierrors.NewBadRequest("subject must be a SHA-256 digest in hex")
	}
	envelope, err := s.log.Attest(v, subject)
	if err != nil {
		return nil, registry.NewUnavailable(resource, "", unavailable+err.Error())
	}
	return json.Marshal(envelope)
}

// publicKey accepts any name, because a log outlives its template.
func (s *Storage) publicKey(context.Context, string, url.Values) ([]byte, error) {
	keys, err := s.log.PublicKeys()
	if err != nil {
		return nil, registry.NewUnavailable(resource, "", unavailable+err.Error())
	}
	return keys, nil
}

func newNotFound(name, message string) error {
	err := apierrors.NewNotFound(resource, name)
	err.ErrStatus.Message = message
	return err
}

// subresource responds to GET with a document that is not an API object.
type subresource struct {
	parent      runtime.Object
	contentType string
	slots       *registry.Budget
	read        func(ctx context.Context, name string, query url.Values) ([]byte, error)
}

var _ rest.Connecter = (*subresource)(nil)

// New implements rest.Storage.
func (s *subresource) New() runtime.Object { return s.parent.DeepCopyObject() }

// Destroy implements rest.Storage. There is nothing to release.
func (s *subresource) Destroy() {}

// ConnectMethods implements rest.Connecter.
func (s *subresource) ConnectMethods() []string { return []string{http.MethodGet} }

// NewConnectOptions implements rest.Connecter.
func (s *subresource) NewConnectOptions() (options runtime.Object, subpath bool, key string) {
	return nil, false, ""
}

// Connect implements rest.Connecter.
func (s *subresource) Connect(ctx context.Context, name string, _ runtime.Object, responder rest.Responder) (http.Handler, error) {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if !s.slots.TryAcquire(ctx, 1) {
			responder.Error(apierrors.NewTooManyRequests("too many concurrent downloads; retry later", retryAfterSeconds))
			return
		}

		defer s.slots.Release(ctx, 1)
		body, err := s.read(ctx, name, req.URL.Query())
		if err != nil {
			responder.Error(err)
			return
		}

		w.Header().Set("Content-Type", s.contentType)
		_, _ = w.Write(body) // fails only if the client disconnected
	}), nil
}
