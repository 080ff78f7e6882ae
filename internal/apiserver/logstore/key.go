package logstore

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog"
)

const (
	keySecretName = "signing-key"
	privateKey    = "private.pem"
	publicKeys    = "public.pem"
)

// loadKey returns the signing key, which it generates if there is none, and all public keys. known
// replaces the earlier public keys if the Secret has lost them.
func loadKey(ctx context.Context, secrets Secrets, known changelog.Keys) (*changelog.Signer, changelog.Keys, error) {
	secret, err := secrets.Get(ctx, keySecretName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		secret = &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: keySecretName}, Type: secretType}
	} else if err != nil {
		return nil, nil, fmt.Errorf("reading Secret %s: %w", keySecretName, err)
	}

	private := secret.Data[privateKey]
	if len(private) == 0 {
		var seed [32]byte
		rand.Read(seed[:])
		private = changelog.NewSigner(seed).PrivatePEM()
	}
	signer, err := changelog.ParseSigner(private)
	if err != nil {
		return nil, nil, fmt.Errorf("reading %s of Secret %s: %w", privateKey, keySecretName, err)
	}
	if stored, err := changelog.ParseKeys(secret.Data[publicKeys]); err == nil {
		known = stored
	}
	keys := signer.Keys().With(known)
	if !bytes.Equal(keys.PEM(), secret.Data[publicKeys]) {
		secret.Data = map[string][]byte{privateKey: private, publicKeys: keys.PEM()}
		if _, err := write(ctx, secrets, secret); err != nil {
			return nil, nil, err
		}
	}
	return signer, keys, nil
}
