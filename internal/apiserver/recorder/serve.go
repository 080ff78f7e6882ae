package recorder

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Check returns an error if the cached records of a namespace cannot be served. It reads the namespace on every call,
// because a new owner of the name must never get the old records. An empty namespace means all namespaces. warning
// describes the first problem of the stored records, if they have one.
func (r *Recorder) Check(ctx context.Context, namespace string) (warning string, err error) {
	if namespace != "" && !r.serves(namespace) {
		return "", nil
	}

	r.mu.Lock()
	err = r.loadErr
	r.mu.Unlock()
	if err != nil {
		return "", err
	}
	if namespace != "" {
		_, err := r.mirror.refresh(ctx, namespace)
		if apierrors.IsForbidden(err) {
			return "", fmt.Errorf("namespace %s was deleted, or lacks the API server's Role; an administrator can pass the log's Secrets to kubectl retained history -f: %w", namespace, err)
		}
		if err != nil && !apierrors.IsNotFound(err) {
			return "", err
		}
	}

	for _, p := range r.store.Problems() {
		inNamespace := p.Fleet.Namespace == namespace && p.Fleet.NamespaceUID == r.mirror.uidOf(namespace)
		if namespace == "" || inNamespace {
			return "the change log fails verification: " + clean(p.String()), nil
		}
	}
	return "", nil
}

// Content returns the encoded content of a record.
func (r *Recorder) Content(ctx context.Context, signed *views.ChangeRecord) ([]byte, error) {
	return r.store.Content(ctx, signed)
}

// Frames returns the content of a record and of the earlier ones in its group, as it is stored.
func (r *Recorder) Frames(ctx context.Context, signed *views.ChangeRecord) ([]byte, error) {
	return r.store.Frames(ctx, signed)
}

// PublicKeys returns the verification keys as PEM, newest first.
func (r *Recorder) PublicKeys() ([]byte, error) {
	if r.store.Signer() == nil {
		return nil, fmt.Errorf("getting the key: %w", errNotLoaded)
	}
	return r.store.Keys().PEM(), nil
}

// Attest signs the current verdict about a checkpoint, together with subject, a digest that the client chooses. It states
// only what the view shows, so a sealed file has no digest.
func (r *Recorder) Attest(v *views.RetainedCheckpoint, subject string) (views.Envelope, error) {
	signer := r.store.Signer()
	if signer == nil {
		return views.Envelope{}, fmt.Errorf("getting the key: %w", errNotLoaded)
	}
	fleet := record.Fleet{Namespace: v.Namespace, NamespaceUID: r.mirror.uidOf(v.Namespace), Template: v.Status.Template.Name}
	a := record.AttestationOf(v, subject, time.Now())
	a.Head = r.store.Head(fleet).String()
	return signer.Attest(a)
}
