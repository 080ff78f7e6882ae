// Package secrets parses the content of Secrets: key pairs, CAs and passwords. Its errors quote no content.
package secrets

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Dir is the directory of an output's password files.
const Dir = "secrets/"

// CADir is the directory of the CA files and revocation lists.
const CADir = "ca/"

// IDPrefix starts the first line of a certificate file from a Secret. The rest of the line is the Secret's
// ID, by which a new leader recognizes the certificate in a checkpoint. HAProxy ignores text outside PEM blocks.
const IDPrefix = "#secret-id:"

// Secret is a parsed Secret, or a result of FromConfigMap. Parsing is expensive, so callers should cache the result until
// the Secret changes.
type Secret struct {
	model.Object
	// ID is a digest of the namespace, name and UID, so it changes if the Secret is recreated.
	ID   string
	Pair *KeyPair
	// Data has all keys except for the key pair. It is nil if the Secret is omitted.
	Data map[string][]byte
	// InvalidReason explains why Pair is nil.
	InvalidReason string
	// DeclaresPair is true if the Secret has the key tls.crt or tls.key, whatever their content.
	DeclaresPair bool
	// Bytes is the size of the Secret's data.
	Bytes int
	// backendCA is set if Data has CAKey.
	backendCA *lazyCA
}

// Parse parses a Secret of any type. Invalid content is not an error, but leaves Pair nil.
func Parse(s *corev1.Secret) *Secret {
	out := &Secret{
		Object: model.Object{Kind: "Secret", Namespace: s.Namespace, Name: s.Name},
		ID:     model.Digest(s.Namespace, s.Name, string(s.UID)),
		Data:   map[string][]byte{},
		Bytes:  dataBytes(s.Data),
	}
	for key, value := range s.Data {
		if key != corev1.TLSCertKey && key != corev1.TLSPrivateKeyKey {
			out.Data[key] = value
		} else {
			out.DeclaresPair = true
		}
	}

	if len(out.Data[CAKey]) > 0 {
		out.backendCA = &lazyCA{}
	}

	pair, err := ParseKeyPair(string(s.Data[corev1.TLSCertKey]) + "\n" + string(s.Data[corev1.TLSPrivateKeyKey]))
	if errors.Is(err, errCostlyKey) {
		out.InvalidReason = "is refused because " + err.Error()
		return out
	}
	if err != nil {
		// Do not include err, which may quote the Secret's content.
		out.InvalidReason = describeMistake(s.Data[corev1.TLSCertKey], s.Data[corev1.TLSPrivateKeyKey])
		if s.Type != corev1.SecretTypeTLS {
			out.InvalidReason = fmt.Sprintf("is of type %s and %s", model.Quote(string(s.Type)), out.InvalidReason)
		}
		return out
	}

	pair.setSecretID(out.ID)
	out.Pair = pair
	return out
}

func dataBytes(data map[string][]byte) (bytes int) {
	for key, value := range data {
		bytes += len(key) + len(value)
	}
	return bytes
}

// FileStem returns a file name without an extension that no other Secret has.
func (s *Secret) FileStem() string { return model.Shorten(s.Namespace + "_" + s.Name) }

// Rejected has the SHA-256 digests of the files that HAProxy cannot load: certificates, CAs and revocation lists.
// Each value is the reason, which quotes no content.
type Rejected map[[sha256.Size]byte]string

// reason returns "" unless the file is rejected.
func (r Rejected) reason(file []byte) string {
	if len(r) == 0 {
		return ""
	}
	return r[sha256.Sum256(file)]
}

// Index has the Secrets of one decision.
type Index struct {
	// Current has all existing Secrets. A Secret without a rendered revision has no content.
	Current map[model.Object]*Secret
	// Held has the newest revisions that failed.
	Held     map[model.Object]*Secret
	options  *parse.Options
	rejected Rejected
	// backendCAFiles has the results of addBackendCAFile, by namespace and path.
	backendCAFiles map[string]map[string][]byte
}

// NewIndex indexes Secrets, and withholds the key pairs that must not be served.
func NewIndex(rendered, waiting, held []*Secret, rejected Rejected, options *parse.Options) *Index {
	x := &Index{
		Current:  make(map[model.Object]*Secret, len(rendered)),
		Held:     map[model.Object]*Secret{},
		options:  options,
		rejected: rejected,

		backendCAFiles: map[string]map[string][]byte{},
	}
	for _, s := range waiting {
		x.Current[s.Object] = &Secret{Object: s.Object, ID: s.ID, InvalidReason: "has not been checked yet; wait for the next configuration"}
	}

	for _, s := range rendered {
		x.Current[s.Object] = s
		if s.Pair == nil {
			continue
		}
		if x.exceedsPEMLimit(s.Object, s.Pair.PEM) {
			x.Current[s.Object] = s.withoutPair("has a certificate chain and key of " + tooLargeAdvice)
		} else if reason := rejected.reason(s.Pair.PEM); reason != "" {
			x.Current[s.Object] = s.withoutPair("has a certificate that HAProxy rejects: " + reason +
				"; issue one with a stronger key and signature")
		}
	}

	for _, s := range held {
		x.Held[s.Object] = s
		// An earlier revision stands in for a held one, unless the Secret was recreated.
		if earlier := x.Current[s.Object]; earlier == nil || earlier.ID != s.ID {
			x.Current[s.Object] = &Secret{
				Object:        s.Object,
				ID:            s.ID,
				InvalidReason: cmp.Or(s.InvalidReason, "is held; see its ChangeHeld event"),
			}
		}
	}

	return x
}

func (s Secret) withoutPair(reason string) *Secret {
	s.Pair = nil
	s.InvalidReason = reason
	return &s
}

// ClientCA reads a client CA from a Secret. depth is the number of intermediate certificates that a chain may have.
func (x *Index) ClientCA(secret *Secret, depth int) (*ClientCA, error) {
	ca, err := parseClientCA(secret, depth)
	switch {
	case err != nil:
		return nil, err
	case x.exceedsPEMLimit(secret.Object, ca.revocations):
		return nil, model.Errorf("ca.crl of %s has %s", secret, tooLargeAdvice)
	case x.rejected.reason(ca.certificates) != "", x.rejected.reason(ca.revocations) != "":
		return nil, model.Errorf("HAProxy rejects ca.crt or ca.crl of %s: %s; issue them again", secret,
			cmp.Or(x.rejected.reason(ca.certificates), x.rejected.reason(ca.revocations)))
	}

	return ca, nil
}

// tooLargeAdvice completes a message about a file for which exceedsPEMLimit is true.
var tooLargeAdvice = fmt.Sprintf("more than %d bytes, which HAProxy cannot load without a reload; "+
	"make it smaller, or ask the operator to add the namespace to spec.ingress.tenants.largeCertificateNamespaces", plan.MaxPEMBytes)

// exceedsPEMLimit reports whether a certificate file or revocation list from a Secret is refused because loading it
// needs a reload. A tenant could otherwise close the long-lived connections of others.
func (x *Index) exceedsPEMLimit(secret model.Object, file []byte) bool {
	if len(file) <= plan.MaxPEMBytes {
		return false
	}
	o := x.options
	namedByOperator := secret == o.DefaultCertificate || o.IsSharedCA(secret)
	return !namedByOperator && !o.Tenants.LargeCertificateNamespaces.Has(secret.Namespace)
}
