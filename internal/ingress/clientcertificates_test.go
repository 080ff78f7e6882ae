package ingress

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

func clientCASecret(namespace, name string, ca []byte) *Secret {
	return ParseSecret(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Data: map[string][]byte{"ca.crt": ca}})
}

// clientAccessOf returns the access to each prefix route, in the order of the result.
func clientAccessOf(r *Result) string {
	var out []string
	for _, route := range r.Prefixes {
		switch {
		case route.Backend == Forbidden:
			out = append(out, "closed")
		case strings.Contains(route.settings, ",client-cert,"):
			out = append(out, "verified")
		default:
			out = append(out, "open")
		}
	}
	return strings.Join(out, " ")
}

func TestDecide_ClientCertificatesApplyToTheHost(t *testing.T) {
	const (
		ca  = "auth-tls-secret=ca"
		two = "1 a/a x.example/; 2 a/b x.example/b"
	)
	root := certificates.NewAuthority(t, "root")
	for _, tc := range []struct{ name, ingresses, older, newer, rejected, want string }{
		{"newer Ingress", two, "", ca, "", "verified verified"},
		{"equal policies", two, ca, "auth-tls-secret=a/ca & auth-tls-verify-depth=1", "", "verified verified"},
		{"conflicting policies", two, ca + " & auth-tls-verify-client=optional", ca, "", "verified closed"},
		{"off", two, ca + " & auth-tls-verify-client=off", ca, "", "verified verified"},
		{"no Secret named", two, "", "auth-tls-verify-client=on", "", "closed closed"},
		{"invalid value", two, "", ca + " & auth-tls-verify-depth=x", "", "closed closed"},
		{"no root", two, "", "auth-tls-secret=intermediate", "", "closed closed"},
		{"rejected Secret", two, "", "auth-tls-secret=rejected", "", "closed closed"},
		{"closed for another reason", two, "", ca + " & allowlist-source-range=x", "", "verified closed"},
		{"rejected revision adds it", two, "", "", ca, "closed closed"},
		{"rejected revision keeps it", two, "", ca, ca, "verified verified"},
		{"omitted", "1 a/a x.example/; held 2 a/b x.example/b", "", ca, "", "closed closed"},
		{"foreign host", "1 b/a x.example/; 2 a/b x.example/b", "", ca, "", "open"},
		{"guest on a shared host", "1 b/a shared.example/; 2 a/b shared.example/b", "", ca, "", "open closed"},
		{"owner of a shared host", "1 a/a shared.example/; 2 b/b shared.example/b", ca, "", "", "verified open"},
		{"no host", "1 a/a x.example/; 2 a/b /b", "", ca, "", "open closed"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, tc.ingresses)
			in.Secrets = []*Secret{clientCASecret("a", "ca", root.PEM), clientCASecret("a", "rejected", root.PEM), clientCASecret("a", "intermediate", root.Intermediate("i").PEM)}
			in.RejectedSecrets = []*Secret{clientCASecret("a", "rejected", nil)}
			all := slices.Concat(in.Ingresses, in.Omitted)
			all[0].Annotations = annotationsOf(tc.older)
			all[1].Annotations = annotationsOf(tc.newer)
			if tc.rejected != "" {
				in.RejectedIngresses = append(in.RejectedIngresses, all[1].DeepCopy())
				in.RejectedIngresses[0].Annotations = annotationsOf(tc.rejected)
			}
			// The Decider has seen the older Ingress alone.
			decider := Decider{Options: Options{Class: "holdfast", SharedHosts: []string{"shared.example"}, HostlessNamespaces: []string{"a"}}}
			earlier := *in
			earlier.Ingresses = all[:1]
			decider.Decide(&earlier)
			if got := clientAccessOf(decider.Decide(in)); got != tc.want {
				t.Errorf("routes = %q, want %q", got, tc.want)
			}
			deleted := *in
			deleted.Secrets = nil
			if got, want := clientAccessOf(decider.Decide(&deleted)), strings.ReplaceAll(tc.want, "verified", "closed"); got != want {
				t.Errorf("routes without the Secret = %q, want %q", got, want)
			}
		})
	}
}
