package secrets

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// maxClientCAs bounds the certificates in ca.crt. A handshake names all of them in one message.
const maxClientCAs = 200

// ClientCA is what a crt-list line verifies client certificates against.
//
// Its ID covers all its content, and is part of the name of each certificate file that is served with it. HAProxy
// reports that name for a connection, so a rule can tell whether the handshake has used the current CA of a host.
// HAProxy also refuses to resume a session with a CA file of another name.
type ClientCA struct {
	ID     string
	Secret *Secret
	// certificates and revocations are PEM. revocations may be empty.
	certificates, revocations []byte
}

// TrustSuffix matches the end of the name of a certificate file that is served with a ClientCA. The ID is longer than
// the digest in other file names, so no name of a Secret can imitate it.
var TrustSuffix = regexp.MustCompile(`_trust_[0-9a-f]{32}\.pem$`)

// CertificateFile returns the name of the copy of a certificate file that is served with the CA. ca may be nil.
func (ca *ClientCA) CertificateFile(name string) string {
	if ca == nil {
		return name
	}
	return strings.TrimSuffix(name, ".pem") + "_trust_" + ca.ID + ".pem"
}

// Equal reports whether both have the same content. Either may be nil.
func (ca *ClientCA) Equal(other *ClientCA) bool {
	if ca == nil || other == nil {
		return ca == other
	}
	return ca.ID == other.ID
}

func (ca *ClientCA) fileStem() string { return ca.Secret.FileStem() + "_" + ca.ID }

// Files returns the CA file and the revocation list, by path. ca may be nil.
func (ca *ClientCA) Files() map[string][]byte {
	if ca == nil {
		return nil
	}
	files := map[string][]byte{CADir + ca.fileStem() + ".crt": ca.certificates}
	if len(ca.revocations) > 0 {
		files[CADir+ca.fileStem()+".crl"] = ca.revocations
	}
	return files
}

// Options returns the options of a crt-list line, followed by a space. The handshake accepts every client, and HTTP
// rules reject it later, so that the client gets an error response. ca may be nil.
func (ca *ClientCA) Options() string {
	if ca == nil {
		return ""
	}
	options := "[verify optional ca-file " + CADir + ca.fileStem() + ".crt"
	if len(ca.revocations) > 0 {
		options += " crl-file " + CADir + ca.fileStem() + ".crl"
	}
	return options + "] "
}

// parseClientCA reads ca.crt and ca.crl. depth is the number of intermediate certificates that a chain may have.
// Errors quote no content.
func parseClientCA(secret *Secret, depth int) (*ClientCA, error) {
	ca := &ClientCA{Secret: secret}
	count := 0
	hasRoot := false
	var err error
	ca.certificates, err = convertCAs(secret.Data[CAKey], func(certificate *x509.Certificate) ([]byte, error) {
		count++
		if !IsRoot(certificate) {
			return certificate.Raw, nil
		}

		hasRoot = true
		return limitPathLength(certificate, depth)
	})
	switch {
	case err != nil:
		return nil, invalidCAs(secret.Object, err)
	case count > maxClientCAs:
		return nil, model.Errorf("ca.crt of %s has more than %d certificates; remove the CAs that no client uses", secret, maxClientCAs)
	case !hasRoot:
		return nil, model.Errorf("ca.crt of %s has no root certificate; add the whole chain", secret)
	}

	if list := secret.Data["ca.crl"]; len(list) > 0 {
		ca.revocations, err = convertPEM(list, "X509 CRL", func(der []byte) ([]byte, error) {
			_, err := x509.ParseDERCRL(der) //nolint:staticcheck // its successor rejects version 1, which openssl ca writes
			return der, err
		})
		if err != nil {
			return nil, model.Errorf("ca.crl of %s is invalid; store PEM revocation lists in it", secret)
		}
	}

	sum := sha256.Sum256(slices.Concat([]byte(secret.ID), ca.certificates, ca.revocations))
	ca.ID = fmt.Sprintf("%x", sum[:16])
	return ca, nil
}

// convertPEM converts and encodes the blocks of one kind, and drops the others. It fails if there is no such block,
// or if any block is malformed.
func convertPEM(text []byte, kind string, convert func(der []byte) ([]byte, error)) (out []byte, _ error) {
	blocks := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks++
		if block.Type != kind {
			continue
		}

		der, err := convert(block.Bytes)
		if err != nil {
			return nil, err
		}

		out = append(out, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})...)
	}

	// pem.Decode silently skips malformed blocks, so compare the count with the number of BEGIN lines.
	if len(out) == 0 || blocks != bytes.Count(text, []byte("-----BEGIN ")) {
		return nil, errMalformedPEM
	}
	return out, nil
}

var oidBasicConstraints = asn1.ObjectIdentifier{2, 5, 29, 19}

// limitPathLength returns a root certificate whose path length constraint is at most depth. HAProxy has no setting
// for the depth, but OpenSSL applies the constraint of a trusted root, whose own signature it does not verify.
func limitPathLength(root *x509.Certificate, depth int) ([]byte, error) {
	// OpenSSL also lets a root without basic constraints issue certificates.
	isLegacyCA := !root.BasicConstraintsValid && (root.Version == 1 || root.KeyUsage&x509.KeyUsageCertSign != 0)
	mayIssue := root.IsCA || isLegacyCA
	isAlreadyLimited := root.IsCA && root.MaxPathLen >= 0 && root.MaxPathLen <= depth
	if !mayIssue || isAlreadyLimited {
		return root.Raw, nil
	}

	var certificate struct { // RFC 5280, section 4.1
		Body struct {
			Version                                           int `asn1:"optional,explicit,default:0,tag:0"`
			Serial, Algorithm, Issuer, Validity, Subject, Key asn1.RawValue
			IssuerID                                          asn1.BitString   `asn1:"optional,tag:1"`
			SubjectID                                         asn1.BitString   `asn1:"optional,tag:2"`
			Extensions                                        []pkix.Extension `asn1:"optional,explicit,tag:3"`
		}
		Algorithm, Signature asn1.RawValue
	}
	if _, err := asn1.Unmarshal(root.Raw, &certificate); err != nil {
		return nil, err
	}

	constraints, err := asn1.Marshal(struct {
		IsCA       bool
		PathLength int
	}{IsCA: true, PathLength: depth})
	if err != nil {
		return nil, err
	}

	body := &certificate.Body
	body.Version = 2 // version 3, which has extensions
	body.Extensions = slices.DeleteFunc(body.Extensions, func(e pkix.Extension) bool { return e.Id.Equal(oidBasicConstraints) })
	body.Extensions = append(body.Extensions, pkix.Extension{Id: oidBasicConstraints, Critical: true, Value: constraints})
	return asn1.Marshal(certificate)
}
