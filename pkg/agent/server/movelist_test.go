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

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// listed is an output whose listener has its certificates from a list, and asks
// clients for one of its own.
func (p *pod) listed(port int, names ...string) output {
	p.t.Helper()
	o := output{
		api.ConfigPath: p.output("tls")[api.ConfigPath] + fmt.Sprintf("    bind 127.0.0.1:%d ssl ca-file auth/ca.pem crl-file auth/crl.pem verify optional crt-list certs/list.crtlist\n", port),
		"auth/ca.pem":  string(p.certs.pem()), "auth/crl.pem": p.certs.revocations(p.t, 1),
	}
	list := "# who answers\n"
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

// revocations is a list of revoked certificates.
func (a *authority) revocations(t *testing.T, number int64, serials ...int64) string {
	t.Helper()
	list := &x509.RevocationList{Number: big.NewInt(number), ThisUpdate: time.Now().Add(time.Duration(number-60) * time.Minute), NextUpdate: time.Now().Add(time.Hour)}
	for _, serial := range serials {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: big.NewInt(serial), RevocationTime: time.Now()})
	}
	raw, err := x509.CreateRevocationList(rand.Reader, list, a.certificate, a.key)
	must(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: raw}))
}

// shown is the serial number of the certificate that answers for a name.
func (p *pod) shown(port int, name string) (string, error) {
	p.awaitCurrent()
	config := &tls.Config{ServerName: name, InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}}
	conn, err := tls.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port), config)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	// With TLS 1.3 a refused certificate shows up at the first read.
	_, err = fmt.Fprintf(conn, "GET / HTTP/1.0\r\n\r\n")
	if _, readErr := conn.Read(make([]byte, 1)); err == nil {
		err = readErr
	}
	return conn.ConnectionState().PeerCertificates[0].SerialNumber.String(), err
}

func (p *pod) mustShow(port int, o output, name string, from string) {
	p.t.Helper()
	block, rest := pem.Decode([]byte(o[from]))
	for block != nil && block.Type != "CERTIFICATE" {
		block, rest = pem.Decode(rest)
	}
	want := parseCertificate(p.t, block.Bytes).SerialNumber.String()
	if got, err := p.shown(port, name); err != nil || got != want {
		p.t.Errorf("%s is answered by %s, want that of %s, %s: %v", name, got, from, want, err)
	}
}

// TestHostsOfAList: a host more comes with a reload, and its certificate is renewed
// beneath the worker.
func TestHostsOfAList(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	port := freePort(t)
	const list, renewed = "certs/list.crtlist", "certs/two.example.pem"
	start := p.listed(port, "default.example", "one.example")
	p.mustLoad(start)
	next := start.certificateFor(p, "two.example")
	next = next.with(list, next[list]+renewed+" two.example *.two.example !no.two.example\n")
	p.mustFallBack(func() {}, next)
	p.mustShow(port, next, "x.two.example", renewed)
	p.mustShow(port, next, "no.two.example", "certs/default.example.pem")
	next = next.certificateFor(p, "two.example")
	p.mustMove(next, plan.Operation{Kind: plan.OpCertReplace, Path: renewed})
	p.mustShow(port, next, "two.example", renewed)
}
