package ingress

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/routing"
)

// secretIDPrefix starts the first line of a certificate file from a Secret. The rest of the line is the Secret's
// ID, by which a new leader recognizes the certificate in a checkpoint. HAProxy ignores text outside PEM blocks.
const secretIDPrefix = "#secret-id:"

// ServedCertificates are the certificates of an output, by TLS name. A name keeps its certificate in the next output
// if the new content of its Secret is unusable for it. The value is immutable, and the zero value has no certificates.
type ServedCertificates struct{ *servedCertificates }

type servedCertificates struct {
	// byHost has several files for a name that has both an RSA and an ECDSA certificate.
	byHost   map[string][]*certificateFile
	fallback *certificateFile
}

// certificateFile is one file of an output.
type certificateFile struct {
	// pair returns nil if the file is not a key pair from a Secret. It is a function, so that a new leader parses
	// only the files that it keeps.
	pair func() *KeyPair
	// isDefault is true if the Secret was used as the default certificate.
	isDefault bool
	// suffixed is true if the file's name ends with fileSuffix.
	suffixed func() bool
}

// CertificatesOf returns the certificates that an output has from the "ingress" function. o may be nil.
func CertificatesOf(o *checkpoint.Output) ServedCertificates {
	if o == nil {
		return ServedCertificates{}
	}
	return ServedCertificates{}.With(o, func(string) bool { return true })
}

// With returns a copy of s with those certificates of an output whose paths are selected. They replace the earlier
// certificates of their TLS names.
func (s ServedCertificates) With(o *checkpoint.Output, selected func(path string) bool) ServedCertificates {
	served := &servedCertificates{byHost: map[string][]*certificateFile{}, fallback: s.orEmpty().fallback}
	maps.Copy(served.byHost, s.orEmpty().byHost)
	// The copies of a certificate for different client CAs count as one file.
	nameOf := func(file string) string { return trustSuffix.ReplaceAllString(path.Base(file), ".pem") }
	byName := map[string]*certificateFile{}
	for _, a := range o.Artifacts {
		if a.Family != checkpoint.Certificate || !bytes.HasPrefix(a.Content, []byte(secretIDPrefix)) || !selected(a.RuntimePath) {
			continue
		}
		name := nameOf(a.RuntimePath)
		byName[name] = &certificateFile{
			pair:      sync.OnceValue(func() *KeyPair { return parseCertificateFile(a.Content) }),
			isDefault: strings.HasPrefix(name, defaultStem),
			suffixed:  func() bool { return strings.HasSuffix(name, fileSuffix(a.Content)) },
		}
		if name == defaultFile {
			served.fallback = byName[name]
		}
	}
	table := routing.Of(o, nil)
	for name := range table.TLSNames() {
		var files []*certificateFile
		paths := table.CertificatePaths(name)
		for _, each := range paths {
			if file := byName[nameOf(each)]; file != nil {
				files = append(files, file)
			}
		}
		if len(files) > 0 && len(files) < len(paths) {
			files = append(files, served.byHost[name]...) // the certificate of the other key type stays
		}
		if len(files) > 0 {
			served.byHost[name] = files
		}
	}
	return ServedCertificates{served}
}

func parseCertificateFile(content []byte) *KeyPair {
	line, text, _ := strings.Cut(string(content), "\n")
	pair, err := ParseKeyPair(text)
	if err != nil {
		return nil
	}
	pair.setSecretID(strings.TrimPrefix(line, secretIDPrefix))
	return pair
}

func (k *KeyPair) setSecretID(id string) {
	k.secretID = id
	k.PEM = slices.Concat([]byte(secretIDPrefix+id+"\n"), k.PEM)
}

// fileSuffix distinguishes the files of a Secret while several of its certificates are served.
func fileSuffix(content []byte) string { return "_" + digest(string(content)) + ".pem" }

// Equal reports whether both values have the same certificates for the same names.
func (s ServedCertificates) Equal(other ServedCertificates) bool {
	a := s.orEmpty()
	b := other.orEmpty()
	return a.fallback.equal(b.fallback) && maps.EqualFunc(a.byHost, b.byHost, sameFiles)
}

func sameFiles(a, b []*certificateFile) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(f *certificateFile) bool { return !slices.ContainsFunc(b, f.equal) })
}

func (s ServedCertificates) orEmpty() servedCertificates {
	if s.servedCertificates == nil {
		return servedCertificates{}
	}
	return *s.servedCertificates
}

func (f *certificateFile) equal(other *certificateFile) bool {
	if f == nil || other == nil || f.pair() == nil || other.pair() == nil {
		return f == other
	}
	return f.isDefault == other.isDefault && f.suffixed() == other.suffixed() && bytes.Equal(f.pair().PEM, other.pair().PEM)
}

// candidate is a certificate that a host can get. Equal candidates share a file.
type candidate struct {
	secret    *Secret
	pair      *KeyPair
	isDefault bool
	// kept is the served file, if pair is not the Secret's current content.
	kept *certificateFile
}

// candidateFor returns the certificate that a Secret provides for host: the served one if the Secret's content is
// unusable for the host, and otherwise that content. Its pair is nil if there is neither. An empty host stands for
// clients whose SNI matches no certificate.
func (d *decision) candidateFor(secret *Secret, host string, isDefault bool) candidate {
	if secret == nil {
		return candidate{}
	}
	current := candidate{secret: secret, pair: secret.pair, isDefault: isDefault}
	matches := secret.pair != nil && (host == "" || secret.pair.covers(host))
	if matches && d.isValidNow(secret.pair) {
		return current
	}
	served := d.in.Served.orEmpty()
	files := served.byHost[host]
	if host == "" && served.fallback != nil {
		files = []*certificateFile{served.fallback}
	}
	at := slices.IndexFunc(files, func(f *certificateFile) bool {
		return f.isDefault == isDefault && f.pair() != nil && f.pair().secretID == secret.id
	})
	if at < 0 || matches && !d.isValidNow(files[at].pair()) {
		return current
	}
	return candidate{secret: secret, pair: files[at].pair(), isDefault: isDefault, kept: files[at]}
}

// reportKept records that host keeps an earlier certificate. Only the first host of a Secret is named.
func (d *decision) reportKept(c candidate, host string) {
	r := d.result
	current := c.secret.pair
	var cause string
	switch {
	case current == nil:
		cause = c.secret.invalidReason
	case host != "" && !current.covers(host):
		cause = "has a certificate that is not valid for host " + host
	case d.nowFor(current).Before(current.notBefore):
		cause = "has a certificate that is not valid before " + current.notBefore.UTC().Format(time.RFC3339)
		r.renderAgainBy(current.notBefore)
		r.renderAgainBy(c.pair.notAfter.Add(time.Second))
	default:
		cause = "has a certificate that expired at " + current.notAfter.UTC().Format(time.RFC3339)
		r.renderAgainBy(c.pair.notAfter.Add(time.Second))
	}
	if _, reported := r.KeptCertificates[c.secret.Object]; !reported {
		r.KeptCertificates[c.secret.Object] = fmt.Sprintf("%s %s; its earlier certificate, which is valid until %s, is still served",
			c.secret.Object, cause, c.pair.notAfter.UTC().Format(time.RFC3339))
	}
}

func (r *Report) renderAgainBy(t time.Time) {
	if r.RenderAgainAt.IsZero() || t.Before(r.RenderAgainAt) {
		r.RenderAgainAt = t
	}
}
