package issuer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"
)

const fieldManager = "holdfast-issuer"

// missingSecretHint is added to read errors, because the issuer cannot recreate a deleted Secret.
const missingSecretHint = " (if the Secret was deleted, reapply the manifests to recreate it)"

// reconciler maintains the Secrets of one CA. If registrar is set, it also maintains the
// APIService.
type reconciler struct {
	secrets      typedcorev1.SecretInterface
	registrar    *registrar
	caSecret     string
	certificates []certificateSpec
	clock        clock.PassiveClock
	metrics      *metrics
}

// reconcile syncs the CA, every certificate and the APIService. An error for one certificate does
// not stop the others from being renewed.
func (r *reconciler) reconcile(ctx context.Context) error {
	if r.mustUnregister(ctx) {
		return r.registrar.delete(ctx)
	}

	signer, err := r.ensureCA(ctx)
	if err != nil {
		return fmt.Errorf("CA Secret %s: %w", r.caSecret, err)
	}

	var problems []error
	for _, c := range r.certificates {
		if err := r.syncCertificate(ctx, signer, c); err != nil {
			problems = append(problems, fmt.Errorf("certificate Secret %s: %w", c.secret, err))
		}
	}

	if r.registrar != nil {
		problems = append(problems, r.registrar.sync(ctx, signer.certificatePEM))
	}
	if end := signer.certificate.NotAfter; end.Sub(r.clock.Now()) < certificateLifetime {
		problems = append(problems, fmt.Errorf("the CA in Secret %s expires at %s: empty its tls.crt and tls.key to replace it", r.caSecret, end.Format(time.RFC3339)))
	}
	if err := errors.Join(problems...); err != nil {
		return err
	}

	r.metrics.success.Set(float64(r.clock.Now().Unix()))
	return nil
}

// ensureCA returns the CA, and generates one if the Secret is empty. Invalid data is an error and
// is never overwritten, because the key may still be valid and in use.
func (r *reconciler) ensureCA(ctx context.Context) (*keyPair, error) {
	secret, err := r.secrets.Get(ctx, r.caSecret, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("reading%s: %w", missingSecretHint, err)
	}

	now := r.clock.Now()
	signer, err := parseKeyPair(secret.Data)
	if err == nil && signer != nil {
		err = signer.validateCA(now)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid CA (empty tls.crt and tls.key to generate a new one): %w", err)
	}
	if signer == nil {
		if signer, err = newCA(now); err != nil {
			return nil, err
		}

		data := map[string][]byte{
			corev1.TLSCertKey:       signer.certificatePEM,
			corev1.TLSPrivateKeyKey: signer.keyPEM,
			bundleKey:               signer.certificatePEM,
		}
		if err := r.updateSecret(ctx, secret, data); err != nil {
			return nil, err
		}

		klog.FromContext(ctx).Info("Generated CA", "secret", klog.KObj(secret),
			"notAfter", signer.certificate.NotAfter.Format(time.RFC3339))
	}
	return signer, nil
}

// syncCertificate updates the CA bundle in a Secret, and issues a new certificate if needed.
func (r *reconciler) syncCertificate(ctx context.Context, signer *keyPair, spec certificateSpec) error {
	secret, err := r.secrets.Get(ctx, spec.secret, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("reading%s: %w", missingSecretHint, err)
	}

	now := r.clock.Now()
	data := maps.Clone(secret.Data)
	if data == nil {
		data = map[string][]byte{}
	}

	reason := signer.renewalReason(data, spec, now)
	if reason != "" {
		issued, err := signer.issue(spec, now)
		if err != nil {
			return err
		}

		data[corev1.TLSCertKey] = issued.certificatePEM
		data[corev1.TLSPrivateKeyKey] = issued.keyPEM
	}

	// Write the certificate and its CA together, so that readers never see them mismatched.
	data[bundleKey] = signer.certificatePEM
	if !maps.EqualFunc(data, secret.Data, bytes.Equal) {
		if err := r.updateSecret(ctx, secret, data); err != nil {
			return err
		}

		klog.FromContext(ctx).Info("Updated certificate Secret", "secret", klog.KObj(secret), "renewalReason", reason)
	}
	return nil
}

// updateSecret replaces the data of a Secret. It fails with a conflict if the Secret changed since
// it was read.
func (r *reconciler) updateSecret(ctx context.Context, secret *corev1.Secret, data map[string][]byte) error {
	next := secret.DeepCopy()
	next.Data = data
	if _, err := r.secrets.Update(ctx, next, metav1.UpdateOptions{FieldManager: fieldManager}); err != nil {
		return fmt.Errorf("updating: %w", err)
	}
	return nil
}
