package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// The key that signs the change log is derived from two random parts. One is in a Secret. The other is in a
// PodTemplate, because that kind starts no pods, and the roles view, edit and admin cannot read it.
const (
	keyName    = "signing-key"
	keyPart    = "part"
	publicKeys = "public.pem"
	// ownUID is the data key in which the Secret repeats its own UID. A UID is assigned at creation, so someone who
	// may only create Secrets cannot forge it.
	ownUID = "uid"
)

// reasonKeyChanged means that the chain continues with another signing key.
const reasonKeyChanged = "KeyChanged"

func deriveKey(secretPart []byte, templatePart string) *record.Signer {
	mac := hmac.New(sha256.New, []byte(templatePart))
	mac.Write(secretPart)
	return record.NewSigner([32]byte(mac.Sum(nil)))
}

// loadKey returns the signing key and all public keys. Without a key file, the key that the two parts yield must
// match the PodTemplate's newest public key. Otherwise both parts are regenerated, so a writer of Secrets cannot choose a key.
func (s *Store) loadKey(ctx context.Context) (*record.Signer, record.Keys, error) {
	// 1. Read both objects.
	secret, template, err := s.readKeyObjects(ctx)
	if err != nil {
		return nil, nil, err
	}

	templateKeys, _ := record.ParseKeys([]byte(template.Template.Annotations[publicKeys]))
	keys := s.trustedKeys(templateKeys, secret)

	// 2. Use the key file if there is one. Otherwise use the stored parts, or generate both if they do not match.
	templatePart := template.Template.Annotations[keyPart]
	signer := deriveKey(secret.Data[keyPart], templatePart)
	if s.opts.KeyFile != "" {
		templatePart = ""
		signer, err = readKeyFile(s.opts.KeyFile, keys)
	} else if !isNewest(templateKeys, signer) {
		secretPart := []byte(rand.Text())
		templatePart = rand.Text()
		signer = deriveKey(secretPart, templatePart)
		secret, err = s.writeKeySecret(ctx, secret, secretPart, keys)
	}
	if err != nil {
		return nil, nil, err
	}

	// 3. Store the public key in both objects before the key signs anything.
	keys = signer.Keys().With(keys)
	if !isNewest(templateKeys, signer) {
		template.Template.Annotations = map[string]string{keyPart: templatePart, publicKeys: string(keys.PEM())}
		if err := s.opts.Secrets.WritePodTemplate(ctx, template); err != nil {
			return nil, nil, fmt.Errorf("writing PodTemplate %s: %w", keyName, err)
		}
	}

	_, err = s.writeKeySecret(ctx, secret, secret.Data[keyPart], keys)
	return signer, keys, err
}

// readKeyObjects reads the two objects that hold the key. For a missing one, it returns an empty object to be created.
func (s *Store) readKeyObjects(ctx context.Context) (*corev1.Secret, *corev1.PodTemplate, error) {
	secret, err := s.opts.Secrets.Get(ctx, keyName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		secret = newKeySecret()
	} else if err != nil {
		return nil, nil, fmt.Errorf("reading Secret %s: %w", keyName, err)
	}

	template, err := s.opts.Secrets.GetPodTemplate(ctx, keyName)
	if apierrors.IsNotFound(err) {
		template = &corev1.PodTemplate{ObjectMeta: metav1.ObjectMeta{Name: keyName}}
		template.Template.Spec.Containers = []corev1.Container{{Name: "unused", Image: "unused"}}
	} else if err != nil {
		return nil, nil, fmt.Errorf("reading PodTemplate %s: %w", keyName, err)
	}
	return secret, template, nil
}

// trustedKeys returns the public keys from the first source that has any: the PodTemplate, the Secret, or memory.
func (s *Store) trustedKeys(templateKeys record.Keys, secret *corev1.Secret) record.Keys {
	if len(templateKeys) > 0 {
		return templateKeys
	}
	if string(secret.Data[ownUID]) == string(secret.UID) {
		if keys, _ := record.ParseKeys(secret.Data[publicKeys]); len(keys) > 0 {
			return keys
		}
	}
	return s.keys
}

// isNewest reports whether the signer has the newest of the keys.
func isNewest(keys record.Keys, signer *record.Signer) bool { return indexOf(keys, signer) == 0 }

// indexOf returns 0 if the signer has the newest of the keys, a higher index if it has an older one, and otherwise -1.
func indexOf(keys record.Keys, signer *record.Signer) int {
	return slices.Index(keys.IDs(), signer.Keys().IDs()[0])
}

func readKeyFile(path string, keys record.Keys) (*record.Signer, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("reading the key file: %w", err)
	}

	signer, err := record.ParseSigner(text)
	if err != nil {
		return nil, fmt.Errorf("reading the key file %s: %w", path, err)
	}
	if indexOf(keys, signer) > 0 {
		return nil, fmt.Errorf("the key in %s has been replaced and cannot sign again; provide a new one", path)
	}
	return signer, nil
}

func newKeySecret() *corev1.Secret {
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: keyName}, Type: secretType}
}

// writeKeySecret stores the Secret's part of the key and the public keys, unless secret already has them. A Secret that
// is immutable or has another type is deleted and created again.
func (s *Store) writeKeySecret(ctx context.Context, secret *corev1.Secret, part []byte, keys record.Keys) (*corev1.Secret, error) {
	data := map[string][]byte{keyPart: part, publicKeys: keys.PEM(), ownUID: []byte(secret.UID)}
	if maps.EqualFunc(data, secret.Data, bytes.Equal) {
		return secret, nil
	}
	if ptr.Deref(secret.Immutable, false) || secret.Type != secretType {
		if err := remove(ctx, s.opts.Secrets, keyName, versionOf(secret)); err != nil {
			return nil, err
		}

		secret = newKeySecret()
	}

	secret.Data = data
	return write(ctx, s.opts.Secrets, secret)
}

// keyChange returns a KeyChanged record if the chain's last record was not signed with the current key, and otherwise nil.
func (s *Store) keyChange(id chainID) []views.Change {
	last := cmp.Or(s.chains[id].newestExcept(views.ChangeUnverified), s.chains[id].newest())
	if last == nil || len(last.Status.Envelope.Signatures) == 0 {
		return nil
	}

	before := last.Status.Envelope.Signatures[0].Keyid
	current := s.signer.Keys().IDs()[0]
	if before == current {
		return nil
	}
	return []views.Change{{
		Type: views.ChangeHealth, Time: metav1.NewMicroTime(s.opts.Now()), Template: views.TemplateReference{Name: id.fleet.Template},
		Reason: reasonKeyChanged, Summary: "the signing key changed",
		Message: fmt.Sprintf("key %q replaces key %.16q in chain %s", current, before, id.name),
	}}
}
