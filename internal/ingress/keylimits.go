package ingress

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"slices"

	"github.com/holdfast-project/holdfast/internal/plan"
)

// maxKeyBytes is enough for the DER form of an RSA key with 8,192 bits.
const maxKeyBytes = 5 << 10

var errCostlyKey = errors.New("the private key has more than 8,192 bits, or is an RSA key without CRT values")

// isCostlyKey reports whether parsing a private key could take long. Go computes missing CRT values in cubic time,
// which takes seconds for a key of a few kilobytes.
func isCostlyKey(der []byte) bool {
	if len(der) > maxKeyBytes {
		return true
	}
	var pkcs8 struct {
		Version   int
		Algorithm pkix.AlgorithmIdentifier
		Key       []byte
	}
	if _, err := asn1.Unmarshal(der, &pkcs8); err == nil {
		der = pkcs8.Key
	}
	var pkcs1 struct {
		Version, N, E, D, P, Q *big.Int
		Dp, Dq, Qinv           *big.Int `asn1:"optional"`
	}
	_, err := asn1.Unmarshal(der, &pkcs1)
	return err == nil && pkcs1.Qinv == nil
}

// tooLargeAdvice completes a message about a file for which exceedsPEMLimit is true.
var tooLargeAdvice = fmt.Sprintf("more than %d bytes, which HAProxy cannot load without a reload; "+
	"make it smaller, or ask the operator to add the namespace to largeCertificateNamespaces", plan.MaxPEMBytes)

// exceedsPEMLimit reports whether a certificate file or revocation list from a Secret is refused because loading it
// needs a reload. A tenant could otherwise close the long-lived connections of others.
func (o *Options) exceedsPEMLimit(secret Object, file []byte) bool {
	if len(file) <= plan.MaxPEMBytes {
		return false
	}
	isOperators := secret == o.DefaultCertificate || slices.Contains(o.SharedClientCAs, secret.Namespace+"/"+secret.Name)
	return !isOperators && !slices.Contains(o.LargeCertificateNamespaces, secret.Namespace) && !slices.Contains(o.LargeCertificateNamespaces, "*")
}

// withinPEMLimit returns the Secret, or a copy without its key pair if that is too large.
func (o *Options) withinPEMLimit(s *Secret) *Secret {
	if s.pair == nil || !o.exceedsPEMLimit(s.Object, s.pair.PEM) {
		return s
	}
	refused := *s
	refused.pair = nil
	refused.invalidReason = "has a certificate chain and key of " + tooLargeAdvice
	return &refused
}
