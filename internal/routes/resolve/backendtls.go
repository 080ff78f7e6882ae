package resolve

import (
	"cmp"
	"errors"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

const secretAnnotation = "annotation proxy-ssl-secret"

// annotatedTLS resolves the BackendTLS of a route. An error closes the route. Without hasPort, the backend has no servers,
// and protocol may be empty.
func (r *resolver) annotatedTLS(route *model.Route, protocol string, hasPort bool) (tls rows.ServerTLS, err error) {
	wanted := route.Traffic.BackendTLS
	isPlain := !rows.UsesTLS(protocol) && (hasPort || protocol != "")
	if wanted.Verify && isPlain {
		err = errors.New("annotation proxy-ssl-verify needs a backend with TLS; set backend-protocol to HTTPS or GRPCS")
		if route.Traffic.Protocol == "" {
			err = model.DependentError(err) // the Service's appProtocol can select TLS
		}
		return tls, err
	}

	if wanted.Verify {
		tls.Verification, err = r.annotatedVerification(wanted)
		if err != nil {
			return tls, err
		}
	}

	var certificate *model.ClientCertificate
	if wanted.Secret.Name != "" {
		certificate, err = r.ClientCertificateOf(wanted.Secret, route.From.At(parse.AnnotationsField))
		if err != nil {
			return tls, model.Errorf("%s cannot be enforced: %w", secretAnnotation, err)
		}
	}

	// HAProxy checks the strength of a certificate only for a server, so it could not do that for a backend without a port.
	if hasPort && !isPlain {
		tls.Certificate = certificate
	}

	tls.ServerName = wanted.ServerName
	tls.Name = wanted.Name
	return tls, nil
}

func (r *resolver) annotatedVerification(wanted *model.BackendTLS) (*model.Verification, error) {
	switch {
	case wanted.Secret.Name == "":
		return nil, errors.New("annotation proxy-ssl-verify has no CA; set proxy-ssl-secret to a Secret with the key " + secrets.CAKey)
	case wanted.Name == "":
		return nil, errors.New("annotation proxy-ssl-verify has no name to verify; set proxy-ssl-name to a DNS name in the certificate of the pods")
	}

	ca, err := r.Secrets.BackendCA(wanted.Secret)
	if err == nil && !ca.HasRoot {
		err = model.Errorf("%s has no root certificate; add the whole chain to %s", wanted.Secret, secrets.CAKey)
	}
	if err != nil {
		return nil, model.Errorf("annotation proxy-ssl-verify cannot be enforced: %w", err)
	}
	return r.Secrets.Verification(wanted.Secret.Namespace, secretAnnotation, wanted.Name, []*secrets.BackendCA{ca})
}

// lacksTLSToVerify reports whether a route must verify its pods, but would reach a port without TLS.
func lacksTLSToVerify(route *model.Route, port *corev1.ServicePort) bool {
	wanted := route.Traffic.BackendTLS
	return wanted != nil && wanted.Verify && !rows.UsesTLS(cmp.Or(route.Traffic.Protocol, protocolOf(port, route.Traffic.HTTP2)))
}
