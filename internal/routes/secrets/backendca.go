package secrets

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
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

// maxNamespaceCABytes bounds the different CA files of one namespace, even if it has no limit of routes.
const maxNamespaceCABytes = 1 << 20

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

// Verification returns the verification of a hostname with some CAs, of which there must be at least one. Its file counts
// once toward the limit of the namespace. field says in errors where the CAs are named.
func (x *Index) Verification(namespace, field, hostname string, cas []*BackendCA) (*model.Verification, error) {
	path := backendCAPath(cas)
	content, err := x.addBackendCAFile(namespace, field, path, cas)
	if err != nil {
		return nil, err
	}
	if x.rejected.reason(content) != "" {
		return nil, model.Errorf("HAProxy rejects a certificate in %s of %s; issue the CAs again", CAKey, field)
	}
	return &model.Verification{Hostname: hostname, CAFile: path, CAs: content}, nil
}

func (x *Index) addBackendCAFile(namespace, field, path string, cas []*BackendCA) ([]byte, error) {
	if x.backendCAFiles[namespace] == nil {
		x.backendCAFiles[namespace] = map[string][]byte{}
	}

	files := x.backendCAFiles[namespace]
	if content := files[path]; content != nil {
		return content, nil
	}

	var count, size, used int
	for _, ca := range cas {
		count += ca.Count
		size += len(ca.PEM)
	}
	for _, content := range files {
		used += len(content)
	}

	const fix = "remove the CAs that the backends do not use"
	switch {
	case count > MaxBackendCAs:
		return nil, model.Errorf("%s has more than %d certificates; "+fix, field, MaxBackendCAs)
	case size > MaxBackendCABytes:
		return nil, model.Errorf("the CAs of %s have more than %d bytes; "+fix, field, MaxBackendCABytes)
	case used+size > maxNamespaceCABytes:
		return nil, model.Errorf("with %s, the CAs of the namespace's backends have more than %d bytes; "+fix, field, maxNamespaceCABytes)
	}

	content := slices.Clip(cas[0].PEM) // the usual single CA needs no copy
	for _, ca := range cas[1:] {
		content = append(content, ca.PEM...)
	}

	files[path] = content
	return content, nil
}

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

// backendCAPath returns the path of the file that has the certificates of several objects. It depends on all their
// content, because a running server keeps trusting the earlier content of a file.
func backendCAPath(all []*BackendCA) string {
	sum := sha256.New()
	for _, ca := range all {
		sum.Write(ca.digest[:])
	}
	return fmt.Sprintf("%s%x.crt", plan.BackendCAPrefix, sum.Sum(nil)[:16])
}
