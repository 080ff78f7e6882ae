package secrets

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// maxCABytes keeps the PEM form of each certificate below plan.MaxPEMBytes.
const maxCABytes = 8 << 10

var errMalformedPEM = errors.New("malformed PEM")

// plainCause matches the errors of package x509 that quote nothing from the certificate.
var plainCause = regexp.MustCompile(`^x509: [A-Za-z -]+$`)

// IsRoot reports whether a certificate is its own issuer.
func IsRoot(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }

// convertCAs is convertPEM for a bundle of CAs. Its error says which certificate is refused and why, and quotes no content.
func convertCAs(text []byte, convert func(*x509.Certificate) ([]byte, error)) ([]byte, error) {
	position := 0
	return convertPEM(text, "CERTIFICATE", func(der []byte) ([]byte, error) {
		position++
		if len(der) > maxCABytes {
			return nil, fmt.Errorf("certificate number %d has more than %d bytes", position, maxCABytes)
		}

		certificate, err := x509.ParseCertificate(der)
		if err == nil {
			der, err = convert(certificate)
		}

		switch {
		case err == nil:
			return der, nil
		case plainCause.MatchString(err.Error()):
			return nil, fmt.Errorf("certificate number %d is refused (%w)", position, err)
		}
		return nil, fmt.Errorf("certificate number %d has a malformed field", position)
	})
}

// invalidCAs adds the object and the fix to an error of convertCAs.
func invalidCAs(source model.Object, err error) error {
	if errors.Is(err, errMalformedPEM) {
		return model.Errorf("%s of %s is invalid; store PEM certificates in it", CAKey, source)
	}
	return model.Errorf("%s of %s is invalid: %v; remove or replace that certificate", CAKey, source, err)
}
