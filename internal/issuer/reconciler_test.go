package issuer

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	clocktesting "k8s.io/utils/clock/testing"
)

const day = 24 * time.Hour

var begin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// harness runs a reconciler against a fake clientset. The fake has no resourceVersions, so
// conflicts and the APIService are tested against a real API server in
// test/integration/aggregation.
type harness struct {
	*testing.T
	reconciler *reconciler
	clock      *clocktesting.FakePassiveClock
	kube       *fake.Clientset
	writes     int
	// maxWrites is the number of writes after which all further writes fail. Negative means no
	// limit.
	maxWrites int
}

func newHarness(t *testing.T) *harness {
	t.Helper()
	o := parse(t, []string{"--namespace=edge", "--authority=ca", "--server=a=agent.internal", "--client=c=controller.internal"})
	certificates, problems := o.certificates()
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	h := &harness{T: t, clock: clocktesting.NewFakePassiveClock(begin), maxWrites: -1}
	var secrets []runtime.Object
	for _, name := range []string{"ca", "a", "c"} {
		secrets = append(secrets, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: name}})
	}
	h.kube = fake.NewClientset(secrets...)
	h.kube.PrependReactor("update", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
		if h.writes == h.maxWrites {
			return true, nil, errInjected
		}
		h.writes++
		return false, nil, nil
	})
	h.reconciler = &reconciler{
		secrets: h.kube.CoreV1().Secrets("edge"), caSecret: "ca", certificates: certificates,
		clock: h.clock, metrics: newMetrics(prometheus.NewRegistry()),
	}
	return h
}

var errInjected = errors.New("injected error")

// reconcile runs one reconcile at begin+after. It expects an error containing want, or success if
// want is empty.
func (h *harness) reconcile(after time.Duration, want string) {
	h.Helper()
	h.clock.SetTime(begin.Add(after))
	err := h.reconciler.reconcile(h.Context())
	if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
		h.Fatalf("error %v, want %q", err, want)
	}
}

func (h *harness) data(name string) map[string][]byte {
	h.Helper()
	found, err := h.kube.Tracker().Get(corev1.SchemeGroupVersion.WithResource("secrets"), "edge", name)
	if err != nil {
		h.Fatal(err)
	}
	return found.(*corev1.Secret).DeepCopy().Data
}

func (h *harness) store(name string, data map[string][]byte) {
	h.Helper()
	s := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: name}, Data: data}
	if err := h.kube.Tracker().Update(corev1.SchemeGroupVersion.WithResource("secrets"), s, "edge"); err != nil {
		h.Fatal(err)
	}
}

// checkMutualTrust checks that the client and server accept each other's certificates at
// begin+after.
func (h *harness) checkMutualTrust(after time.Duration) {
	h.Helper()
	for _, ends := range [][2]string{{"a", "c"}, {"c", "a"}} {
		current, err := parseKeyPair(h.data(ends[0]))
		if err != nil || current == nil {
			h.Fatalf("Secret %s has no certificate: %v", ends[0], err)
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(h.data(ends[1])[bundleKey])
		if _, err := current.certificate.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: begin.Add(after), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
			h.Errorf("%s rejects the certificate of %s after %s: %v", ends[1], ends[0], after, err)
		}
	}
}

func TestReconcile_FillsSecretsAndIsIdempotent(t *testing.T) {
	h := newHarness(t)
	for range 2 {
		h.reconcile(0, "")
		h.checkMutualTrust(0)
		if h.writes != 3 {
			t.Errorf("%d writes, want one for each Secret", h.writes)
		}
	}
	issued, err := parseKeyPair(h.data("a"))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := issued.certificate.NotAfter, begin.Add(certificateLifetime); !got.Equal(want) {
		t.Errorf("expiry = %v, want %v", got, want)
	}
}

// Certificates must be valid for peers whose clock is behind. See kumahq/kuma#11807 and
// istio/istio#32176.
func TestReconcile_BackdatesCertificates(t *testing.T) {
	h := newHarness(t)
	h.reconcile(0, "")
	h.checkMutualTrust(-5 * time.Minute)
}

func TestReconcile_ResumesAfterFailedWrite(t *testing.T) {
	for n := range 3 {
		h := newHarness(t)
		h.maxWrites = n
		h.reconcile(0, errInjected.Error())
		made := h.data("ca")[corev1.TLSCertKey]
		h.maxWrites = -1
		h.reconcile(0, "")
		h.checkMutualTrust(0)
		if made != nil && !bytes.Equal(made, h.data("ca")[corev1.TLSCertKey]) {
			t.Errorf("the CA was replaced after an interruption at write %d", n)
		}
	}
}

// Client and server must trust each other throughout, even if only one has renewed. The issuer
// reports an error before the CA expires.
func TestReconcile_RenewsUntilCAExpires(t *testing.T) {
	h := newHarness(t)
	lastYear := caLifetime - certificateLifetime
	for after := time.Duration(0); after < lastYear; after += 20 * day {
		h.reconcile(after, "")
		h.checkMutualTrust(after + 20*day)
	}
	h.reconcile(lastYear+day, "expires at 2035-12-30T00:00:00Z: empty its tls.crt and tls.key to replace it")
	h.reconcile(caLifetime-day, "expires at")
	before := h.writes
	h.reconcile(caLifetime-day, "expires at")
	if h.writes != before {
		t.Error("a certificate that expires with its CA was reissued")
	}
	h.reconcile(caLifetime+day, "but the current time is 2035-12-31")
}

// This is the CA rotation procedure from docs/tasks/customize.md.
func TestReconcile_ReplacesEmptiedCA(t *testing.T) {
	h := newHarness(t)
	h.reconcile(0, "")
	earlier := h.data("a")
	h.store("ca", map[string][]byte{corev1.TLSCertKey: {}, corev1.TLSPrivateKeyKey: {}, bundleKey: earlier[bundleKey]})
	h.reconcile(day, "")
	h.checkMutualTrust(day)
	if bytes.Equal(h.data("a")[bundleKey], earlier[bundleKey]) {
		t.Error("the old CA is still trusted")
	}
}

func TestRenewalReason(t *testing.T) {
	h := newHarness(t)
	other := newHarness(t)
	h.reconcile(0, "")
	other.reconcile(0, "")
	good := h.data("a")
	foreign := other.data("a")
	spec := h.reconciler.certificates[0]
	tests := []struct {
		name  string
		data  map[string][]byte
		spec  certificateSpec
		after time.Duration
		want  string
	}{
		{"valid", good, spec, 0, ""},
		{"missing", nil, spec, 0, "no certificate"},
		{"mismatched key", map[string][]byte{corev1.TLSCertKey: good[corev1.TLSCertKey], corev1.TLSPrivateKeyKey: foreign[corev1.TLSPrivateKeyKey]}, spec, 0, "invalid key pair"},
		{"different DNS names", good, certificateSpec{"a", []string{"other"}, spec.usage}, 0, "DNS names changed"},
		{"different key usage", good, certificateSpec{"a", spec.dnsNames, x509.ExtKeyUsageClientAuth}, 0, "incompatible key usage"},
		{"signed by another CA", foreign, spec, 0, "unknown authority"},
		{"more than a third of the lifetime is left", good, spec, 59 * day, ""},
		{"less than a third of the lifetime is left", good, spec, 61 * day, "expires soon"},
		{"expired", good, spec, 91 * day, "expired"},
	}
	signer, err := parseKeyPair(h.data("ca"))
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := signer.renewalReason(tc.data, tc.spec, begin.Add(tc.after))
			if tc.want == "" && got != "" || !strings.Contains(got, tc.want) || strings.Contains(got, "PRIVATE") {
				t.Errorf("renewalReason() = %q, want %q", got, tc.want)
			}
		})
	}
}

// An unusable CA is reported and nothing is overwritten. Its key may still be in use, or the local
// clock may be wrong.
func TestReconcile_RejectsInvalidCA(t *testing.T) {
	for name, tc := range map[string]struct {
		damage func(h *harness, caData map[string][]byte)
		after  time.Duration
		want   string
	}{
		"corrupt key":                        {func(_ *harness, caData map[string][]byte) { caData[corev1.TLSPrivateKeyKey] = []byte("x") }, 0, "tls.crt and tls.key"},
		"server certificate instead of a CA": {func(h *harness, caData map[string][]byte) { clear(caData); h.store("ca", h.data("a")) }, 0, "not a CA certificate"},
		"local clock is behind":              {func(*harness, map[string][]byte) {}, -backdate - 2*day, "the current time is 2025-10-01"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			h.reconcile(0, "")
			caData := h.data("ca")
			if tc.damage(h, caData); len(caData) > 0 {
				h.store("ca", caData)
			}
			h.reconcile(tc.after, tc.want)
			if h.writes != 3 {
				t.Error("unexpected write to a Secret")
			}
		})
	}
}

// cert-manager encodes private keys as PKCS #8. The certificates that it issued are kept.
func TestReconcile_AdoptsCertManagerCA(t *testing.T) {
	h := newHarness(t)
	h.reconcile(0, "")
	for _, name := range []string{"ca", "a", "c"} {
		data := h.data(name)
		p, err := parseKeyPair(data)
		if err != nil {
			t.Fatal(err)
		}
		raw, err := x509.MarshalPKCS8PrivateKey(p.key)
		if err != nil {
			t.Fatal(err)
		}
		data[corev1.TLSPrivateKeyKey] = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: raw})
		h.store(name, data)
	}
	h.reconcile(day, "")
	if h.writes != 3 {
		t.Error("unexpected write to a Secret")
	}
	h.reconcile(61*day, "")
	h.checkMutualTrust(100 * day)
}
