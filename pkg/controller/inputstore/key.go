package inputstore

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

const (
	// KeySecretName is the name of the Secret that holds the signing key. It is not recorded in the
	// intent, because a user who can write the intent could then name a Secret with a known key.
	KeySecretName = "holdfast-signing-key"
	// AnnotationRotateKey on that Secret requests a new key. The leader removes the annotation when
	// the old key is no longer accepted.
	AnnotationRotateKey = "haproxy-haptic.org/rotate-key"

	currentKeyField  = "hmac.key"
	previousKeyField = "previous.key"
	// uidField repeats the Secret's own UID. The API server chooses the UID when it creates the
	// Secret, so only an update can set the field correctly. Permission to create Secrets is
	// therefore not enough to plant a key, even after the Secret was deleted.
	uidField = "secret.uid"
	keyBytes = 32
)

// ReadKeys returns the stored keys. They are empty if the Secret is missing or holds no valid key.
// It always asks the API server.
func (s *Store) ReadKeys(ctx context.Context) (fencing.Keys, error) {
	secret, err := s.getKeySecret(ctx)
	return keysOf(secret), err
}

// syncKey takes the next step towards a Secret with one key and an intent that is signed with it.
// A rotation has three steps, and a successor can authenticate the intent after each of them: store
// both keys, sign the intent with the new one, and remove the old one.
func (s *Store) syncKey(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	secret, err := s.getKeySecret(ctx)
	if err != nil {
		return err
	}

	keys := keysOf(secret)
	switch {
	case keys.Current == nil:
		// Generate a key instead of restoring s.key. The Secret may have been deleted because that key was compromised.
		keys.Current = newKey()
		err = s.writeKeys(ctx, secret, keys)
	case keys.Previous == nil && metav1.HasAnnotation(secret.ObjectMeta, AnnotationRotateKey):
		keys = fencing.Keys{Current: newKey(), Previous: keys.Current}
		err = s.writeKeys(ctx, secret, keys)
	case keys.Previous != nil && bytes.Equal(s.signedWith, keys.Current):
		// Finish the rotation. This happens one call after the intent was signed with the new key, so that a recovery
		// that has just read the old signature can still verify it.
		keys.Previous = nil
		err = s.writeKeys(ctx, secret, keys)
	}

	if err != nil || bytes.Equal(s.signedWith, keys.Current) {
		return err
	}

	s.useKey(keys.Current)
	if err := s.term.SignAgain(ctx); err != nil {
		return err
	}

	s.signedWith = keys.Current
	return nil
}

// useKey makes the term sign with key from now on.
func (s *Store) useKey(key []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.term.SetKey(key)
	s.key = key
}

// useKeyIfMissing is like useKey, but never replaces a key.
func (s *Store) useKeyIfMissing(key []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.key == nil {
		s.term.SetKey(key)
		s.key = key
	}
}

// canHoldKeys reports whether an update can put the keys into a Secret.
func canHoldKeys(secret *corev1.Secret) bool {
	isOpaque := secret.Type == "" || secret.Type == corev1.SecretTypeOpaque
	return isOpaque && !ptr.Deref(secret.Immutable, false)
}

// writeKeys replaces the content of the key's Secret. secret is its last known state, or nil.
func (s *Store) writeKeys(ctx context.Context, secret *corev1.Secret, keys fencing.Keys) error {
	if err := s.term.Check(ctx); err != nil {
		return err
	}
	if secret != nil && !canHoldKeys(secret) {
		if err := s.secrets.Delete(ctx, KeySecretName, ifUnchanged(secret)); err != nil {
			return fmt.Errorf("deleting Secret %s, which is immutable or not of type Opaque: %w", KeySecretName, err)
		}

		secret = nil
	}
	if secret == nil {
		var err error
		empty := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: KeySecretName, Namespace: s.template.Namespace}}
		if secret, err = s.secrets.Create(ctx, empty, metav1.CreateOptions{}); err != nil {
			return fmt.Errorf("creating Secret %s: %w", KeySecretName, err)
		}
	}

	secret.Data = map[string][]byte{uidField: []byte(secret.UID), currentKeyField: keys.Current}
	if keys.Previous != nil {
		secret.Data[previousKeyField] = keys.Previous
	} else {
		delete(secret.Annotations, AnnotationRotateKey)
	}
	if _, err := s.secrets.Update(ctx, secret, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("updating Secret %s: %w", KeySecretName, err)
	}

	klog.FromContext(ctx).Info("Stored the signing key", "secret", klog.KObj(secret), "acceptsPreviousKey", keys.Previous != nil)
	return nil
}

// getKeySecret returns the key's Secret, or nil if it does not exist.
func (s *Store) getKeySecret(ctx context.Context) (*corev1.Secret, error) {
	secret, err := s.secrets.Get(ctx, KeySecretName, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("getting Secret %s: %w", KeySecretName, err)
	}
	return secret, nil
}

// keysOf returns the valid keys in a Secret, which may be nil.
func keysOf(secret *corev1.Secret) (keys fencing.Keys) {
	if secret == nil || string(secret.Data[uidField]) != string(secret.UID) {
		return keys
	}
	if key := secret.Data[currentKeyField]; len(key) == keyBytes {
		keys.Current = key
	}
	if key := secret.Data[previousKeyField]; len(key) == keyBytes {
		keys.Previous = key
	}
	return keys
}

func newKey() []byte {
	key := make([]byte, keyBytes)
	_, _ = rand.Read(key) // it never returns an error
	return key
}
