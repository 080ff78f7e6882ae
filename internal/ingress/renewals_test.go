package ingress

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestDecide_ReportsHeldRenewalOnItsUsers(t *testing.T) {
	const ingresses = "1 a/one x.example tls:s; 2 a/two y.example tls:s; 3 b/three z.example tls:; 4 c/uncovered z.test tls:"
	own := secretOf(t, "a/s", 2027, "x.example", "y.example")
	renewed := secretOf(t, "a/s", 2030, "x.example", "y.example")
	shared := secretOf(t, "edge/d", 2027, "*.example")
	malformed := ParseSecret(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "s"}, Type: corev1.SecretTypeTLS})
	held := func(subject, source string) string {
		return subject + ": the newest content of " + source + " is not in use; an earlier certificate with the expiry time 2027-01-01T00:00:00Z is still served"
	}
	both := []string{held("Ingress a/one", "Secret a/s"), held("Ingress a/two", "Secret a/s")}
	tests := []struct {
		name              string
		secrets, rejected []*Secret
		want              []string
	}{
		{"valid renewal", []*Secret{shared, renewed}, nil, nil},
		{"deleted", []*Secret{shared}, nil, nil},
		{"malformed", []*Secret{shared, malformed}, nil, both},
		{"expired", []*Secret{shared, secretOf(t, "a/s", 2021, "x.example", "y.example")}, nil, both},
		{"one host is missing", []*Secret{shared, secretOf(t, "a/s", 2030, "x.example")}, nil, both[1:]},
		{"quarantined with an earlier revision", []*Secret{shared, own}, []*Secret{renewed}, both},
		{"quarantined without an earlier revision", []*Secret{shared}, []*Secret{renewed}, both},
		{"quarantined with the same certificate", []*Secret{shared, own}, []*Secret{new(*own)}, nil},
		{"default certificate", []*Secret{shared, own}, []*Secret{secretOf(t, "edge/d", 2030, "*.example")},
			[]string{held("Ingress b/three", "the default certificate"), held("Secret edge/d", "Secret edge/d")}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			options := Options{DefaultCertificate: shared.Object}
			before := inputOf(t, ingresses)
			before.Secrets = []*Secret{shared, own}
			in := inputOf(t, ingresses)
			in.Served = decide(t, before, options).ServedCertificates
			in.Secrets = tc.secrets
			in.RejectedSecrets = tc.rejected
			var got []string
			for _, p := range decide(t, in, options).Problems {
				if p.Reason == ReasonRenewalHeldBack {
					got = append(got, p.String())
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("problems (-want +got):\n%s", diff)
			}
		})
	}
}
