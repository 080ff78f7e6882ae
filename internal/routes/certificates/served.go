package certificates

import (
	"bytes"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// ByName has the certificates of an output, by TLS name. A name keeps its certificate in the next output
// if the new content of its Secret is unusable for it. The value is immutable, and the zero value has no certificates.
//
// If a renewed certificate is unusable, the previous certificate exists only in the leader's memory and in the
// checkpoint. It is lost if no proxy had confirmed it, or if the template is deleted while no running controller has
// the certificate in memory. A previous default certificate is kept only for the hosts and wildcards that it covers,
// and not for rules without a host.
type ByName struct{ *servedCertificates }

type servedCertificates struct {
	// byHost has several files for a name that has both an RSA and an ECDSA certificate.
	byHost map[string][]*certificateFile
	// defaultCert may be nil.
	defaultCert *certificateFile
	// clients has the certificates that backends present, by path.
	clients map[string]*certificateFile
}

// certificateFile is one file of an output.
type certificateFile struct {
	// pair returns nil if the file is not a key pair from a Secret. It is a function, so that a new leader parses
	// only the files that it keeps.
	pair func() *secrets.KeyPair
	// isDefault is true if the Secret was used as the default certificate.
	isDefault bool
	// hasDigestSuffix reports whether the file has a name such as shop_tls_DIGEST.pem instead of shop_tls.pem. The next output
	// needs this to leave a kept certificate in the same file.
	hasDigestSuffix func() bool
}

// Of returns the certificates that the template function "ingress" added to an output. pathsByName has the output's
// certificate files for each TLS name.
func Of(o *checkpoint.Output, pathsByName map[string][]string) ByName {
	served := &servedCertificates{byHost: map[string][]*certificateFile{}, clients: map[string]*certificateFile{}}

	// The copies of a certificate for different client CAs count as one file.
	baseNameOf := func(file string) string { return secrets.TrustSuffix.ReplaceAllString(path.Base(file), ".pem") }
	byName := map[string]*certificateFile{}
	for _, a := range o.Artifacts {
		isFromSecret := a.Family == checkpoint.Certificate && bytes.HasPrefix(a.Content, []byte(secrets.IDPrefix))
		if !isFromSecret {
			continue
		}

		name := baseNameOf(a.RuntimePath)
		byName[name] = &certificateFile{
			pair:            sync.OnceValue(func() *secrets.KeyPair { return secrets.ParseCertificateFile(a.Content) }),
			isDefault:       strings.HasPrefix(name, defaultStem),
			hasDigestSuffix: func() bool { return strings.HasSuffix(name, fileSuffix(a.Content)) },
		}
		if name == defaultFile {
			served.defaultCert = byName[name]
		}
		if plan.IsClientCertificate(a.RuntimePath) {
			served.clients[a.RuntimePath] = byName[name]
		}
	}

	for name, paths := range pathsByName {
		for _, each := range paths {
			if file := byName[baseNameOf(each)]; file != nil {
				served.byHost[name] = append(served.byHost[name], file)
			}
		}
	}
	return ByName{served}
}

// unknownHost stands for the clients whose SNI matches no certificate.
const unknownHost = ""

// suits reports whether pair, which may be nil, can be presented for host.
func suits(pair *secrets.KeyPair, host string) bool {
	return pair != nil && (host == unknownHost || pair.Covers(host))
}

// earlierFile returns the file that is served for host from the same Secret as current and in the same role, or nil.
func (s ByName) earlierFile(host string, current choice) *certificateFile {
	hasSameSource := func(f *certificateFile) bool {
		return f.isDefault == current.isDefault && f.hasPair() && f.pair().SecretID == current.secret.ID
	}
	served := s.orEmpty()
	for _, f := range served.byHost[host] {
		if hasSameSource(f) {
			return f
		}
	}

	// The default certificate is also served for hosts that no crt-list line names.
	if f := served.defaultCert; f != nil && hasSameSource(f) && suits(f.pair(), host) {
		return f
	}
	return nil
}

// hasDefaultOfOtherSecret reports whether a host has a crt-list line for a default certificate that is not from secret.
func (s ByName) hasDefaultOfOtherSecret(host string, secret *secrets.Secret) bool {
	return slices.ContainsFunc(s.orEmpty().byHost[host], func(f *certificateFile) bool {
		return f.isDefault && f.hasPair() && f.pair().SecretID != secret.ID
	})
}

// fileSuffix distinguishes the files of a Secret while several of its certificates are served.
func fileSuffix(content []byte) string { return "_" + model.Digest(string(content)) + ".pem" }

// Equal reports whether both values have the same certificates for the same names.
func (s ByName) Equal(other ByName) bool {
	a := s.orEmpty()
	b := other.orEmpty()
	return a.defaultCert.equal(b.defaultCert) && maps.EqualFunc(a.byHost, b.byHost, sameFiles) &&
		maps.EqualFunc(a.clients, b.clients, (*certificateFile).equal)
}

func sameFiles(a, b []*certificateFile) bool {
	if len(a) != len(b) {
		return false
	}
	for _, f := range a {
		if !slices.ContainsFunc(b, f.equal) {
			return false
		}
	}
	return true
}

func (s ByName) orEmpty() servedCertificates {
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
	return f.isDefault == other.isDefault && f.hasDigestSuffix() == other.hasDigestSuffix() &&
		bytes.Equal(f.pair().PEM, other.pair().PEM)
}
