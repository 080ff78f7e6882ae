// Package deltakey stores the key that authenticates a template's server deltas.
//
// The key is in a Secret that the template owns. The name of the Secret is derived from the
// template's UID and is not recorded in the intent. Otherwise, anyone who can write the intent
// could name a Secret whose content they know.
package deltakey

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// dataKey is the entry of the Secret that holds the key, and keyBytes is the key's length.
	dataKey  = "hmac.key"
	keyBytes = 32
	// verifyInterval is how often Ensure checks that the Secret still exists.
	verifyInterval = time.Minute
	// retryInterval is how soon Ensure tries again after an error.
	retryInterval = 10 * time.Second
	// requestTimeout bounds the requests of one call. A deployment waits for Ensure.
	requestTimeout = 5 * time.Second
)

// SecretName returns the name of the Secret that holds the key of the template with this UID.
func SecretName(templateUID string) string {
	sum := sha256.Sum256([]byte(templateUID))
	return fmt.Sprintf("holdfast-delta-key-%x", sum[:10])
}

// Store reads and writes the key of one template during one term.
type Store struct {
	secrets  corev1client.SecretInterface
	template *v1alpha1.HAProxyTemplateConfig
	name     string
	// checkTerm returns an error unless the caller still leads.
	checkTerm func(context.Context) error

	// key and err are the results of Ensure, which it returns again until expires.
	key     []byte
	err     error
	expires time.Time
}

// NewStore returns a store for the key of template. checkTerm is called before every write and
// must return an error unless the caller still leads.
func NewStore(secrets corev1client.SecretInterface, template *v1alpha1.HAProxyTemplateConfig, checkTerm func(context.Context) error) *Store {
	return &Store{secrets: secrets, template: template, name: SecretName(string(template.UID)), checkTerm: checkTerm}
}

// Read returns the stored key, or nil if the Secret is missing or holds no valid key. It always
// asks the API server, and it is safe for concurrent use.
func (s *Store) Read(ctx context.Context) ([]byte, error) {
	secret, err := s.get(ctx)
	return keyOf(secret), err
}

// Ensure returns the key for signing deltas, and creates the Secret if necessary. A Secret that was
// deleted or damaged is stored again with the same key, so the recorded delta stays valid.
//
// It sends no request until NextVerification is reached. After an error it still returns the last
// known key, which is nil if there is none. It must not be called concurrently.
func (s *Store) Ensure(ctx context.Context) ([]byte, error) {
	if time.Now().Before(s.expires) {
		return s.key, s.err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	s.expires = time.Now().Add(verifyInterval)
	if s.err = s.sync(ctx); s.err != nil {
		s.expires = time.Now().Add(retryInterval)
	}
	return s.key, s.err
}

// NextVerification returns when Ensure should be called again.
func (s *Store) NextVerification() time.Time { return s.expires }

func (s *Store) sync(ctx context.Context) error {
	existing, err := s.get(ctx)
	if err != nil {
		return err
	}
	if key := keyOf(existing); key != nil {
		s.key = key
		return nil
	}
	if existing != nil {
		if err := s.checkTerm(ctx); err != nil {
			return err
		}
		unchanged := &metav1.Preconditions{UID: &existing.UID, ResourceVersion: &existing.ResourceVersion}
		if err := s.secrets.Delete(ctx, s.name, metav1.DeleteOptions{Preconditions: unchanged}); err != nil {
			return fmt.Errorf("deleting the invalid Secret %s: %w", s.name, err)
		}
	}
	key := s.key
	if key == nil {
		key = make([]byte, keyBytes)
		_, _ = rand.Read(key) // it never returns an error
	}
	if err := s.checkTerm(ctx); err != nil {
		return err
	}
	if _, err := s.secrets.Create(ctx, s.newSecret(key), metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("creating Secret %s: %w", s.name, err)
	}
	s.key = key
	return nil
}

// get returns the Secret, or nil if it does not exist.
func (s *Store) get(ctx context.Context) (*corev1.Secret, error) {
	secret, err := s.secrets.Get(ctx, s.name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("getting Secret %s: %w", s.name, err)
	}
	return secret, nil
}

func (s *Store) newSecret(key []byte) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Name: s.name, Namespace: s.template.Namespace,
			OwnerReferences: []metav1.OwnerReference{
				*metav1.NewControllerRef(s.template, v1alpha1.SchemeGroupVersion.WithKind(v1alpha1.KindTemplateConfig)),
			},
		},
		Type: corev1.SecretTypeOpaque, Immutable: new(true), Data: map[string][]byte{dataKey: key},
	}
}

// keyOf returns the key in a Secret, or nil. secret may be nil.
func keyOf(secret *corev1.Secret) []byte {
	if secret == nil || len(secret.Data[dataKey]) != keyBytes {
		return nil
	}
	return secret.Data[dataKey]
}
