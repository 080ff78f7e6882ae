package server

import (
	"crypto/tls"
	"fmt"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

// crtListOutput returns an output whose TLS listener uses a certificate list and requests client
// certificates.
func (p *pod) crtListOutput(port int, names ...string) output {
	p.t.Helper()
	o := output{
		api.ConfigPath: p.output("tls")[api.ConfigPath] + fmt.Sprintf("    bind 127.0.0.1:%d ssl ca-file auth/ca.pem crl-file auth/crl.pem verify optional crt-list certs/list.crtlist\n", port),
		"auth/ca.pem":  string(p.certs.PEM), "auth/crl.pem": string(p.certs.Revoke()),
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
	certificate, key := p.certs.Issue(name, nil)
	return o.with("certs/"+name+".pem", string(certificate)+string(key))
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
	want := serialOf(p.t, []byte(o[from]))
	if got, err := p.servedSerialFor(port, name); err != nil || got != want {
		p.t.Errorf("%s is served with serial %s, want the certificate from %s with serial %s (error: %v)", name, got, from, want, err)
	}
}

// Adding a host to a certificate list with options needs a reload. Renewing its certificate does not.
func TestInPlace_RenewsCertificateFromList(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	port := freeport.Reserve(t)
	const list, renewed = "certs/list.crtlist", "certs/two.example.pem"
	start := p.crtListOutput(port, "default.example", "one.example")
	p.mustLoad(start)
	next := start.certificateFor(p, "two.example")
	next = next.with(list, next[list]+renewed+" two.example *.two.example !no.two.example\n")
	p.mustFallBack(func() {}, next)
	p.mustServeCertificate(port, next, "x.two.example", renewed)
	p.mustServeCertificate(port, next, "no.two.example", "certs/default.example.pem")
	next = next.certificateFor(p, "two.example")
	p.mustApplyInPlace(next, runtimeops.Operation{Kind: runtimeops.OpCertReplace, Path: renewed})
	p.mustServeCertificate(port, next, "two.example", renewed)
}
