package certificates

import (
	"bytes"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/secrets"
	"github.com/holdfast-project/holdfast/internal/render/routing"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// Served are the certificates of an output, by TLS name. A name keeps its certificate in the next output
// if the new content of its Secret is unusable for it. The value is immutable, and the zero value has no certificates.
type Served struct{ *servedCertificates }

type servedCertificates struct {
	// byHost has several files for a name that has both an RSA and an ECDSA certificate.
	byHost map[string][]*certificateFile
	// fallback is the default certificate, or nil.
	fallback *certificateFile
}

// certificateFile is one file of an output.
type certificateFile struct {
	// pair returns nil if the file is not a key pair from a Secret. It is a function, so that a new leader parses
	// only the files that it keeps.
	pair func() *secrets.KeyPair
	// isDefault is true if the Secret was used as the default certificate.
	isDefault bool
	// suffixed reports whether the file has a name such as shop_tls_DIGEST.pem instead of shop_tls.pem. The next output
	// needs this to leave a kept certificate in the same file.
	suffixed func() bool
}

// Of returns the certificates that the template function "ingress" added to an output. o may be nil.
func Of(o *checkpoint.Output) Served {
	if o == nil {
		return Served{}
	}
	served := &servedCertificates{byHost: map[string][]*certificateFile{}}
	// The copies of a certificate for different client CAs count as one file.
	nameOf := func(file string) string { return secrets.TrustSuffix.ReplaceAllString(path.Base(file), ".pem") }
	byName := map[string]*certificateFile{}
	for _, a := range o.Artifacts {
		if a.Family != checkpoint.Certificate || !bytes.HasPrefix(a.Content, []byte(secrets.IDPrefix)) {
			continue
		}
		name := nameOf(a.RuntimePath)
		byName[name] = &certificateFile{
			pair:      sync.OnceValue(func() *secrets.KeyPair { return secrets.ParseCertificateFile(a.Content) }),
			isDefault: strings.HasPrefix(name, defaultStem),
			suffixed:  func() bool { return strings.HasSuffix(name, fileSuffix(a.Content)) },
		}
		if name == defaultFile {
			served.fallback = byName[name]
		}
	}
	table := routing.Of(o, nil)
	for name := range table.TLSNames() {
		for _, each := range table.CertificatePaths(name) {
			if file := byName[nameOf(each)]; file != nil {
				served.byHost[name] = append(served.byHost[name], file)
			}
		}
	}
	return Served{served}
}

// filesFor returns the files that a host may keep. The default certificate can be served for a host that no crt-list
// line names, so byHost may lack it. If withDefault is true, the result includes it if it covers host, or if host is "",
// which stands for clients whose SNI matches no certificate.
func (s Served) filesFor(host string, withDefault bool) []*certificateFile {
	served := s.orEmpty()
	files := served.byHost[host]
	if !withDefault || !served.fallback.hasPair() {
		return files
	}
	if host == "" || served.fallback.pair().Covers(host) {
		return append(slices.Clip(files), served.fallback)
	}
	return files
}

// hasDefaultOfOtherSecret reports whether a host has a crt-list line for a default certificate that is not from secret.
func (s Served) hasDefaultOfOtherSecret(host string, secret *secrets.Secret) bool {
	return slices.ContainsFunc(s.orEmpty().byHost[host], func(f *certificateFile) bool {
		return f.isDefault && f.hasPair() && f.pair().SecretID != secret.ID
	})
}

// fileSuffix distinguishes the files of a Secret while several of its certificates are served.
func fileSuffix(content []byte) string { return "_" + model.Digest(string(content)) + ".pem" }

// Equal reports whether both values have the same certificates for the same names.
func (s Served) Equal(other Served) bool {
	a := s.orEmpty()
	b := other.orEmpty()
	return a.fallback.equal(b.fallback) && maps.EqualFunc(a.byHost, b.byHost, sameFiles)
}

func sameFiles(a, b []*certificateFile) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(f *certificateFile) bool { return !slices.ContainsFunc(b, f.equal) })
}

func (s Served) orEmpty() servedCertificates {
	if s.servedCertificates == nil {
		return servedCertificates{}
	}
	return *s.servedCertificates
}

func (f *certificateFile) hasPair() bool { return f != nil && f.pair() != nil }

func (f *certificateFile) equal(other *certificateFile) bool {
	if !f.hasPair() || !other.hasPair() {
		return f == other
	}
	return f.isDefault == other.isDefault && f.suffixed() == other.suffixed() && bytes.Equal(f.pair().PEM, other.pair().PEM)
}
