package server

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// crtListOutput returns an output whose TLS listener uses a certificate list and requests client
// certificates.
func (p *pod) crtListOutput(port int, names ...string) output {
	p.t.Helper()
	o := output{
		api.ConfigPath: p.output("tls")[api.ConfigPath] + fmt.Sprintf("    bind 127.0.0.1:%d ssl ca-file auth/ca.pem crl-file auth/crl.pem verify optional crt-list certs/list.crtlist\n", port),
		"auth/ca.pem":  string(p.certs.pem()), "auth/crl.pem": p.certs.crl(p.t, 1),
	}
	list := "# certificates by host\n"
	for _, name := range names {
		o = o.certificateFor(p, name)
		list += "certs/" + name + ".pem [alpn h2,http/1.1] " + name + "\n"
	}
	return o.with("certs/list.crtlist", list)
}

func (o output) certificateFor(p *pod, name string) output {
	p.t.Helper()
	certificate, key := p.certs.pair(p.t, name)
	return o.with("certs/"+name+".pem", string(certificate)+string(key))
}

// crl returns a PEM-encoded certificate revocation list.
func (a *testCA) crl(t *testing.T, number int64, serials ...int64) string {
	t.Helper()
	list := &x509.RevocationList{Number: big.NewInt(number), ThisUpdate: time.Now().Add(time.Duration(number-60) * time.Minute), NextUpdate: time.Now().Add(time.Hour)}
	for _, serial := range serials {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: big.NewInt(serial), RevocationTime: time.Now()})
	}
	raw, err := x509.CreateRevocationList(rand.Reader, list, a.certificate, a.key)
	must(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: raw}))
}

// servedSerialFor returns the serial number of the certificate served for an SNI name.
func (p *pod) servedSerialFor(port int, name string) (string, error) {
	p.waitForHandover()
	config := &tls.Config{ServerName: name, InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}}
	conn, err := tls.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port), config)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	// With TLS 1.3, a rejected client certificate is reported at the first read.
	_, err = fmt.Fprintf(conn, "GET / HTTP/1.0\r\n\r\n")
	if _, readErr := conn.Read(make([]byte, 1)); err == nil {
		err = readErr
	}
	return conn.ConnectionState().PeerCertificates[0].SerialNumber.String(), err
}

func (p *pod) mustServeCertificate(port int, o output, name string, from string) {
	p.t.Helper()
	block, rest := pem.Decode([]byte(o[from]))
	for block != nil && block.Type != "CERTIFICATE" {
		block, rest = pem.Decode(rest)
	}
	want := parseCertificate(p.t, block.Bytes).SerialNumber.String()
	if got, err := p.servedSerialFor(port, name); err != nil || got != want {
		p.t.Errorf("%s is served with serial %s, want the certificate from %s with serial %s (error: %v)", name, got, from, want, err)
	}
}

// Adding a host to a certificate list with options needs a reload. Renewing its certificate does not.
func TestInPlace_RenewsCertificateFromList(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	port := freePort(t)
	const list, renewed = "certs/list.crtlist", "certs/two.example.pem"
	start := p.crtListOutput(port, "default.example", "one.example")
	p.mustLoad(start)
	next := start.certificateFor(p, "two.example")
	next = next.with(list, next[list]+renewed+" two.example *.two.example !no.two.example\n")
	p.mustFallBack(func() {}, next)
	p.mustServeCertificate(port, next, "x.two.example", renewed)
	p.mustServeCertificate(port, next, "no.two.example", "certs/default.example.pem")
	next = next.certificateFor(p, "two.example")
	p.mustApplyInPlace(next, plan.Operation{Kind: plan.OpCertReplace, Path: renewed})
	p.mustServeCertificate(port, next, "two.example", renewed)
}
