package rows

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// These suffixes of a backend's name precede verifiedSuffix, in this order. Each is followed by a digest.
const (
	serverNameSuffix = ".sni-"
	clientSuffix     = ".client-"
)

// noServerName is a variable that no rule sets. Without the keyword sni, HAProxy would send the request's host.
const noServerName = "var(txn.holdfast_no_sni)"

// noServerNameDigest follows serverNameSuffix for a backend that sends no server name.
var noServerNameDigest = model.Digest("sni " + noServerName)

// ServerTLS has the settings of a backend's connections, if those use TLS. With the zero value, the servers verify
// nothing, present nothing and send the request's host.
type ServerTLS struct {
	Verification *model.Verification
	Certificate  *model.ClientCertificate
	// ServerName and Name are those of model.BackendTLS. Verification takes precedence.
	ServerName model.ServerName
	Name       string
}

// UsesTLS reports whether a value of Traffic.Protocol does.
func UsesTLS(protocol string) bool { return slices.Contains(protocolOptions[protocol], "ssl") }

// applyTo completes the name and the server keywords of a backend with TLS.
func (t ServerTLS) applyTo(b *model.Backend) {
	if t.Verification == nil && t.ServerName != model.SendsHost {
		keyword := "sni " + noServerName
		if t.ServerName == model.SendsName {
			keyword = "sni str(" + t.Name + ")"
		}

		isSNI := func(option string) bool { return strings.HasPrefix(option, "sni ") }
		b.ServerOptions = append(slices.DeleteFunc(slices.Clone(b.ServerOptions), isSNI), keyword)
		b.Name += serverNameSuffix + model.Digest(keyword)
	}

	if t.Certificate != nil {
		b.ClientCertificate = t.Certificate
		b.ServerOptions = slices.Concat(b.ServerOptions, []string{"crt " + t.Certificate.File})
		b.Name += clientSuffix + model.Digest(t.Certificate.File)
	}

	if v := t.Verification; v != nil {
		b.Name += verifiedSuffix + model.Digest(v.CAFile, v.Hostname)
	}

	b.Name = withinNameLimit(b.Name)
}

// ClientID returns the part of a backend's name that identifies the Secret of its client certificate, or "".
func ClientID(backend string) string { return digestAfter(clientSuffix, backend) }

// WithoutServerTLS returns a backend's name without the digests of its ServerTLS.
func WithoutServerTLS(backend string) string {
	for _, suffix := range []string{serverNameSuffix, clientSuffix, verifiedSuffix} {
		backend, _, _ = strings.Cut(backend, suffix)
	}
	return backend
}

func digestAfter(suffix, backend string) string {
	_, rest, _ := strings.Cut(backend, suffix)
	digest, _, _ := strings.Cut(rest, ".")
	return digest
}

// IsVerificationSetting reports whether a setting of a DescribedRoute changes with the CAs and the hostname of its backend.
func IsVerificationSetting(name string) bool { return name == policySetting || name == verifySetting }

// A route's backend is verified because of a policy, and that of an Ingress because of an annotation.
const policySetting, verifySetting = "BackendTLSPolicy", "proxy-ssl-verify"

// addServerTLS adds the settings that the name of a route's backend shows.
func addServerTLS(r *DescribedRoute, backend string) {
	verification := policySetting
	if r.Object.Kind == model.KindIngress {
		verification = verifySetting
	}

	for name, suffix := range map[string]string{verification: verifiedSuffix, "proxy-ssl-secret": clientSuffix, "proxy-ssl-server-name": serverNameSuffix} {
		switch digest := digestAfter(suffix, backend); {
		case suffix == serverNameSuffix && digest == noServerNameDigest:
			r.Settings.Add(name, "off", digest)
		case digest != "":
			r.Settings.Add(name, "set", digest)
		}
	}
}
