package mtls

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/util/bounded"
)

// File names in a Secret of type kubernetes.io/tls that includes its CA.
const (
	CertFile = "tls.crt"
	KeyFile  = "tls.key"
	CAFile   = "ca.crt"
)

// Indexes of those files in Files.raw.
const (
	certIndex = iota
	keyIndex
	caIndex
)

// recheckInterval is the minimum time between reads of the files. Without it, unauthenticated
// clients could cause a read with every handshake.
const recheckInterval = time.Second

// maxFileBytes limits each file to the maximum size of a Secret.
const maxFileBytes = 1 << 20

// MaxPreviousTrust is the maximum time for which a replaced CA stays trusted.
const MaxPreviousTrust = 24 * time.Hour

// maxPreviousCAs limits the number of replaced CA bundles that stay trusted. A normal rotation
// needs one.
const maxPreviousCAs = 4

// dataLink is the symlink that the kubelet swaps to update a mounted Secret atomically. The
// Secret's files are symlinks through it.
const dataLink = "..data"

// credentials holds the current certificate and all trusted CAs.
type credentials struct {
	certificate tls.Certificate
	roots       *x509.CertPool
}

// previousCA is a replaced ca.crt and the time until which it stays trusted.
type previousCA struct {
	pem   []byte
	until time.Time
}

// Files provides TLS configurations from tls.crt, tls.key and ca.crt in a directory, and reloads
// them when they change. It is safe for concurrent use.
type Files struct {
	dir         string
	gracePeriod time.Duration

	mu       sync.Mutex
	raw      [3][]byte
	current  credentials
	previous []previousCA
	checked  time.Time
	lastErr  string
}

// Open loads the files in dir and fails if they are missing or invalid. If they become invalid
// later, the last valid ones stay in use.
//
// When ca.crt changes, the previous CA stays trusted for gracePeriod, so that peers whose
// certificates are renewed later can still connect. gracePeriod must be between 0 and
// MaxPreviousTrust.
func Open(dir string, gracePeriod time.Duration) (*Files, error) {
	if gracePeriod < 0 || gracePeriod > MaxPreviousTrust {
		return nil, fmt.Errorf("trust period %s for the previous CA must be between 0 and %s", gracePeriod, MaxPreviousTrust)
	}
	f := &Files{dir: dir, gracePeriod: gracePeriod}
	if err := f.reload(); err != nil {
		return nil, fmt.Errorf("reading certificates: %w", err)
	}
	f.checked = time.Now()
	f.current.roots = f.trustedCAs()
	return f, nil
}

// get returns the current credentials, reloading the files at most once per recheckInterval.
func (f *Files) get(ctx context.Context) credentials {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.checked) < recheckInterval {
		return f.current
	}

	f.checked = time.Now()
	err := f.reload()
	problem := fmt.Sprint(err)
	if err != nil && problem != f.lastErr {
		klog.FromContext(ctx).Error(err, "Failed to reload TLS certificates, keeping the previous ones", "dir", f.dir)
	}

	f.current.roots = f.trustedCAs()
	f.lastErr = problem
	return f.current
}

func (f *Files) reload() error {
	raw, err := f.read()
	if err != nil {
		return err
	}
	if f.raw[certIndex] != nil && slices.EqualFunc(raw[:], f.raw[:], bytes.Equal) {
		return nil
	}

	certificate, err := tls.X509KeyPair(raw[certIndex], raw[keyIndex])
	if err != nil {
		// This error never quotes the key.
		return fmt.Errorf("%s and %s: %w", CertFile, KeyFile, err)
	}
	if !x509.NewCertPool().AppendCertsFromPEM(raw[caIndex]) {
		return fmt.Errorf("%s contains no certificate", CAFile)
	}
	if f.raw[caIndex] != nil && f.gracePeriod > 0 && !bytes.Equal(raw[caIndex], f.raw[caIndex]) {
		f.retireCA(raw[caIndex])
	}

	f.raw = raw
	f.current.certificate = certificate
	return nil
}

// read reads all three files from the same version of the Secret. It resolves dataLink once,
// because an update between the reads could otherwise mix two versions.
func (f *Files) read() (raw [3][]byte, err error) {
	dir := f.dir
	if data, err := filepath.EvalSymlinks(filepath.Join(dir, dataLink)); err == nil {
		dir = data
	}

	for i, name := range []string{CertFile, KeyFile, CAFile} {
		raw[i], err = bounded.ReadFile(filepath.Join(dir, name), maxFileBytes)
		if err != nil {
			return raw, err
		}
	}
	return raw, nil
}

// retireCA moves the current CA bundle to the previous ones, before next replaces it. If next is a
// previous bundle, it is removed from that list. The deadlines of other bundles do not change.
func (f *Files) retireCA(next []byte) {
	f.previous = slices.DeleteFunc(f.previous, func(r previousCA) bool {
		return bytes.Equal(r.pem, next) || bytes.Equal(r.pem, f.raw[caIndex])
	})
	f.previous = append(f.previous, previousCA{pem: f.raw[caIndex], until: time.Now().Add(f.gracePeriod)})
	if len(f.previous) > maxPreviousCAs {
		f.previous = f.previous[1:]
	}
}

// trustedCAs drops expired previous CAs and returns a pool of the remaining ones and the current
// CA. Expiry does not depend on whether the files are readable.
func (f *Files) trustedCAs() *x509.CertPool {
	f.previous = slices.DeleteFunc(f.previous, func(r previousCA) bool { return !time.Now().Before(r.until) })
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(f.raw[caIndex])
	for _, r := range f.previous {
		roots.AppendCertsFromPEM(r.pem)
	}
	return roots
}

// RegisterExpiryMetric registers a gauge for the certificate's remaining validity in seconds.
// Without it, an expiring certificate goes unnoticed until peers reject it.
func (f *Files) RegisterExpiryMetric(reg prometheus.Registerer, subsystem string) {
	reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "holdfast", Subsystem: subsystem, Name: "identity_remaining_seconds",
		Help: "Seconds until this process's mutual TLS certificate expires. Negative once it has expired.",
	}, func() float64 {
		return time.Until(f.get(context.Background()).certificate.Leaf.NotAfter).Seconds()
	}))
}

// RoleError means that a certificate is trusted but was issued for a different role.
type RoleError struct {
	Want string
	Got  []string
}

func (e *RoleError) Error() string {
	return fmt.Sprintf("certificate is for %q, not for %s", e.Got, e.Want)
}

// Server returns a TLS configuration for a listener. Client certificates are optional so that
// health checks work; call Authorize for each request that needs one.
func (f *Files) Server() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			return f.config(hello.Context()), nil
		},
	}
}

// Client returns a TLS configuration for one connection to a server with the given role name. It
// is a snapshot of the files, so get a new one for every connection.
func (f *Files) Client(ctx context.Context, serverName string) *tls.Config {
	config := f.config(ctx)
	config.ServerName = serverName
	return config
}

// config returns the TLS configuration for one client or server connection.
func (f *Files) config(ctx context.Context) *tls.Config {
	current := f.get(ctx)
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		NextProtos:   []string{"http/1.1"},
		Certificates: []tls.Certificate{current.certificate},
		RootCAs:      current.roots,
		ClientCAs:    current.roots,
		ClientAuth:   tls.VerifyClientCertIfGiven,
	}
}

// Authorize checks that the client certificate chains to a currently trusted CA and lists role as
// a DNS name, without wildcard matching. It returns a RoleError for the wrong role. The chain is
// verified again because a connection can outlive its certificate or CA.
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
