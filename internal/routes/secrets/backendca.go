package secrets

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// CAKey is the key of a Secret or a ConfigMap that has the certificates of CAs.
const CAKey = "ca.crt"

// MaxBackendCABytes bounds the CAs that verify one backend, so that their file fits into a Secret of a checkpoint.
// A bundle of all public CAs takes less than half of it.
const MaxBackendCABytes = 512 << 10

// MaxBackendCAs bounds the different certificates that verify one backend. HAProxy copies them for each server while its
// other threads wait, and the time grows faster than their number. A bundle of all public CAs has about 150.
const MaxBackendCAs = 200

// BackendCA has the certificates of one object against which backends are verified.
type BackendCA struct {
	// PEM is canonical. HasRoot is true if one of its certificates is self-signed.
	PEM     []byte
	HasRoot bool
	// Count is the number of different certificates.
	Count  int
	digest [sha256.Size]byte
}

// lazyCA is parsed on first use, because most Secrets with a CA verify no backend.
type lazyCA struct {
	once sync.Once
	ca   *BackendCA
	err  error
}

// BackendCA returns the CAs in a Secret or a ConfigMap. Errors quote no content.
func (x *Index) BackendCA(name model.Object) (*BackendCA, error) {
	source := x.Current[name]
	held := x.Held[name]
	switch {
	case source == nil:
		return nil, model.Errorf("%s does not exist; create it with the key %s", name, CAKey)
	case held != nil && (source.Data == nil || !bytes.Equal(held.Data[CAKey], source.Data[CAKey])):
		// The held revision may revoke a CA, so an earlier one cannot stand in for it.
		return nil, model.Errorf("%s is held; see its ChangeHeld event", name)
	case source.Data == nil:
		return nil, model.Errorf("%s %s", name, source.InvalidReason)
	case len(source.Data[CAKey]) == 0:
		return nil, model.Errorf("%s has no %s; store the PEM certificates of the CA in that key", name, CAKey)
	case len(source.Data[CAKey]) > MaxBackendCABytes:
		return nil, model.Errorf("%s of %s has more than %d bytes; remove the CAs that the backend does not use", CAKey, name, MaxBackendCABytes)
	}

	lazy := source.backendCA
	lazy.once.Do(func() { lazy.ca, lazy.err = parseBackendCA(source.Data[CAKey]) })
	if lazy.err != nil {
		return nil, invalidCAs(name, lazy.err)
	}
	return lazy.ca, nil
}

// IsRejected reports whether HAProxy cannot load a file.
func (x *Index) IsRejected(file []byte) bool { return x.rejected.reason(file) != "" }

func parseBackendCA(text []byte) (*BackendCA, error) {
	ca := &BackendCA{}
	distinct := sets.New[string]()
	var err error
	ca.PEM, err = convertCAs(text, func(certificate *x509.Certificate) ([]byte, error) {
		distinct.Insert(string(certificate.Raw))
		ca.HasRoot = ca.HasRoot || IsRoot(certificate)
		return certificate.Raw, nil
	})
	ca.Count = distinct.Len()
	ca.digest = sha256.Sum256(ca.PEM)
	return ca, err
}

// BackendCAPath returns the path of the file that has the certificates of several objects. It depends on all their
// content, because a running server keeps trusting the earlier content of a file.
func BackendCAPath(all []*BackendCA) string {
	sum := sha256.New()
	for _, ca := range all {
		sum.Write(ca.digest[:])
	}
	return fmt.Sprintf("%s%x.crt", plan.BackendCAPrefix, sum.Sum(nil)[:16])
}
