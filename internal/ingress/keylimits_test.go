package ingress

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"math/big"
	"slices"
	"testing"
)

func TestParseKeyPair_RefusesCostlyKeysBeforeParsing(t *testing.T) {
	marshal := func(values ...any) []byte {
		der, err := asn1.Marshal(values)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	number := func(bits uint) *big.Int { return new(big.Int).Lsh(big.NewInt(1), bits-1) }
	complete := func(bits uint) []byte {
		half := number(bits / 2)
		return marshal(0, number(bits), 65537, number(bits), half, half, half, half, half)
	}
	withoutCRT := marshal(0, 15, 3, 3, 5, 3)
	certificate, _ := keyPair(t, 2027, "a.example")
	for name, tc := range map[string]struct {
		der    []byte
		before string
		costly bool
	}{
		"8192 bits":                {der: complete(8192)},
		"16384 bits":               {der: complete(16384), costly: true},
		"no CRT values":            {der: withoutCRT, costly: true},
		"no CRT values in PKCS #8": {der: marshal(0, pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 1}}, withoutCRT), costly: true},
		"after a malformed block":  {der: withoutCRT, before: "-----BEGIN X\n", costly: true},
	} {
		_, err := ParseKeyPair(string(certificate) + tc.before + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: tc.der})))
		if errors.Is(err, errCostlyKey) != tc.costly {
			t.Errorf("%s: error = %v, want costly = %t", name, err, tc.costly)
		}
	}
}

func TestOptions_LargeCertificatesNeedPermission(t *testing.T) {
	large := secretOf(t, "a/s", 2027, slices.Repeat([]string{"a.example"}, 1000)...)
	for name, tc := range map[string]struct {
		options Options
		usable  bool
	}{
		"defaults":            {},
		"another namespace":   {options: Options{LargeCertificateNamespaces: []string{"b"}}},
		"its namespace":       {Options{LargeCertificateNamespaces: []string{"a"}}, true},
		"all namespaces":      {Options{LargeCertificateNamespaces: []string{"*"}}, true},
		"default certificate": {Options{DefaultCertificate: large.Object}, true},
	} {
		if usable := tc.options.withinPEMLimit(large).pair != nil; usable != tc.usable {
			t.Errorf("%s: usable = %t, want %t", name, usable, tc.usable)
		}
	}
}
