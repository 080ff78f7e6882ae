package mtls

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/klog/v2"
)

// Names of the files, as in a Secret of type kubernetes.io/tls with its CA.
const (
	CertFile = "tls.crt"
	KeyFile  = "tls.key"
	CAFile   = "ca.crt"
)

// recheckInterval bounds how often peers can make this process read files: a
// handshake needs no authentication.
const recheckInterval = time.Second

// maxFileBytes bounds each file; a Secret holds no more than 1 MiB.
const maxFileBytes = 1 << 20

// MaxPreviousTrust is the longest that trust may outlive its removal.
const MaxPreviousTrust = 24 * time.Hour

// maxPrevious bounds how many earlier trusts are kept at once; a rotation needs
// one.
const maxPrevious = 4

// dataLink is what a mounted Secret swaps: its files are links through it.
const dataLink = "..data"

// material is one consistent reading of the three files, with the trust kept beside it.
type material struct {
	certificate tls.Certificate
	roots       *x509.CertPool
}

// removedTrust is a ca.crt that was replaced.
type removedTrust struct {
	pem   []byte
	until time.Time
}

// Files follows the three files in a directory.
type Files struct {
	dir  string
	keep time.Duration

	mu       sync.Mutex
	raw      [3][]byte
	current  material
	previous []removedTrust
	checked  time.Time
	problem  string
}

// Open reads the directory once. It fails when there is nothing to start with;
// afterwards the last good reading stays in use. Trust that is replaced while
// this process runs is kept beside the new one for as long as keep says, so that
// peers which get their new certificates later are not cut off.
func Open(dir string, keep time.Duration) (*Files, error) {
	if keep < 0 || keep > MaxPreviousTrust {
		return nil, fmt.Errorf("keeping previous trust for %s is not between 0 and %s", keep, MaxPreviousTrust)
	}
	f := &Files{dir: dir, keep: keep}
	if err := f.reload(); err != nil {
		return nil, fmt.Errorf("reading certificates: %w", err)
	}
	f.checked, f.current.roots = time.Now(), f.trust()
	return f, nil
}

// get re-reads the files when they were last looked at long enough ago.
func (f *Files) get(ctx context.Context) material {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.checked) < recheckInterval {
		return f.current
	}
	f.checked = time.Now()
	err := f.reload()
	problem := fmt.Sprint(err)
	if err != nil && problem != f.problem {
		klog.FromContext(ctx).Error(err, "Kept the previous certificates", "dir", f.dir)
	}
	f.problem, f.current.roots = problem, f.trust()
	return f.current
}

func (f *Files) reload() error {
	raw, err := f.read()
	if err != nil {
		return err
	}
	if f.raw[0] != nil && slices.EqualFunc(raw[:], f.raw[:], bytes.Equal) {
		return nil
	}
	certificate, err := tls.X509KeyPair(raw[0], raw[1])
	if err != nil {
		// Its text names what is wrong and never quotes the input.
		return fmt.Errorf("%s and %s: %w", CertFile, KeyFile, err)
	}
	if !x509.NewCertPool().AppendCertsFromPEM(raw[2]) {
		return fmt.Errorf("%s holds no certificate", CAFile)
	}
	if f.raw[2] != nil && f.keep > 0 && !bytes.Equal(raw[2], f.raw[2]) {
		f.remove(raw[2])
	}
	f.raw, f.current.certificate = raw, certificate
	return nil
}

// read takes all three files from one generation of the Secret. Through the
// links one by one, a swap in between would mix two.
func (f *Files) read() (raw [3][]byte, err error) {
	dir := f.dir
	if data, err := filepath.EvalSymlinks(filepath.Join(dir, dataLink)); err == nil {
		dir = data
	}
	for i, name := range []string{CertFile, KeyFile, CAFile} {
		if raw[i], err = readFile(filepath.Join(dir, name)); err != nil {
			return raw, err
		}
	}
	return raw, nil
}

// remove keeps the present trust until its deadline. What comes back is no
// longer removed, and a deadline is never moved by another rotation.
func (f *Files) remove(next []byte) {
	f.previous = slices.DeleteFunc(f.previous, func(r removedTrust) bool {
		return bytes.Equal(r.pem, next) || bytes.Equal(r.pem, f.raw[2])
	})
	f.previous = append(f.previous, removedTrust{pem: f.raw[2], until: time.Now().Add(f.keep)})
	if len(f.previous) > maxPrevious {
		f.previous = f.previous[1:]
	}
}

// trust is the present one and what is left of the previous ones, readable files or not.
func (f *Files) trust() *x509.CertPool {
	f.previous = slices.DeleteFunc(f.previous, func(r removedTrust) bool { return !time.Now().Before(r.until) })
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(f.raw[2])
	for _, r := range f.previous {
		roots.AppendCertsFromPEM(r.pem)
	}
	return roots
}

func readFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if info.Size() > maxFileBytes {
		return nil, fmt.Errorf("%s has %d bytes, the limit is %d", path, info.Size(), maxFileBytes)
	}
	return os.ReadFile(path)
}

// RegisterRemaining tells how long the certificate in use is still good. Nothing
// else does, until the other side refuses it.
func (f *Files) RegisterRemaining(reg prometheus.Registerer, subsystem string) {
	reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "holdfast", Subsystem: subsystem, Name: "identity_remaining_seconds",
		Help: "How long the certificate by which this process is known to its peers is still valid; negative after it expired.",
	}, func() float64 {
		return time.Until(f.get(context.Background()).certificate.Leaf.NotAfter).Seconds()
	}))
}

// RoleError says that a trusted certificate is for another role.
type RoleError struct {
	Want string
	Got  []string
}

func (e *RoleError) Error() string {
	return fmt.Sprintf("certificate is for %q, not for %s", e.Got, e.Want)
}

// Server is a configuration for a listener. A client may come without a
// certificate, because health needs none; Authorize decides per request.
func (f *Files) Server() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			return f.config(hello.Context()), nil
		},
	}
}

// Client is a configuration for one connection to a server of that role. It
// holds what the files hold now, so it must not be kept for the next one.
func (f *Files) Client(ctx context.Context, serverName string) *tls.Config {
	config := f.config(ctx)
	config.ServerName = serverName
	return config
}

// config is for one connection, on either side.
func (f *Files) config(ctx context.Context) *tls.Config {
	now := f.get(ctx)
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		NextProtos:   []string{"http/1.1"},
		Certificates: []tls.Certificate{now.certificate},
		RootCAs:      now.roots,
		ClientCAs:    now.roots,
		ClientAuth:   tls.VerifyClientCertIfGiven,
	}
}

// Authorize accepts a connection whose certificate leads to today's trust and
// carries the role among its DNS names, literally. It verifies again because
// a connection outlives both its certificate and the trust of its handshake.
func (f *Files) Authorize(ctx context.Context, conn *tls.ConnectionState, role string) error {
	if conn == nil || len(conn.PeerCertificates) == 0 {
		return errors.New("no client certificate")
	}
	leaf := conn.PeerCertificates[0]
	intermediates := x509.NewCertPool()
	for _, c := range conn.PeerCertificates[1:] {
		intermediates.AddCert(c)
	}
	if _, err := leaf.Verify(x509.VerifyOptions{
		Roots:         f.get(ctx).roots,
		Intermediates: intermediates,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}); err != nil {
		return fmt.Errorf("client certificate is not trusted: %w", err)
	}
	if !slices.Contains(leaf.DNSNames, role) {
		return &RoleError{Want: role, Got: leaf.DNSNames}
	}
	return nil
}
