package ingress

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

var sampleAnnotations = []string{
	"", "", "", "use-regex=true", "use-regex=true", "rewrite-target=/$1", "rewrite-target=/api", "allowlist-source-range=10.0.0.0/8", "denylist-source-range=10.1.0.0/16",
	"limit-rps=1", "auth-type=basic & auth-secret=users", "auth-type=basic & auth-secret=a/users", "auth-url=http://web/", "auth-url=http://web.a.svc/",
	"auth-url=http://$host/api/v1", "auth-url=http://x.example/api", "auth-tls-secret=a/ca", "server-snippet=deny all;", "configuration-snippet=deny all;",
	"app-root=/app", "from-to-www-redirect=true", "permanent-redirect=https://y.example", "ssl-redirect=true", "service-upstream=true", "affinity=cookie",
	"upstream-hash-by=$host", "backend-protocol=HTTPS", "enable-cors=true", "proxy-read-timeout=600", "canary=true",
}

func TestDecide_IncrementalEqualsFullComputationWithAnnotations(t *testing.T) {
	base := inputOf(t, "1 a/first; 1 b/first")
	for _, service := range base.Services {
		service.Spec.ClusterIP = "10.96.0.9"
		service.Spec.Selector = map[string]string{"a": "b"}
	}
	base.Secrets = []*Secret{secretOf(t, "a/s", 2027, "x.example", "*.x.example"), secretOf(t, "b/s", 2028, "*.x.example")}
	root := certificates.NewAuthority(t, "root")
	secrets := append(slices.Clone(base.Secrets), secretOf(t, "a/s", 2029, "a.x.example"), secretOf(t, "a/s", 2026, "x.example"),
		secretOf(t, "a/t", 2028, "x.example", "*.x.example"), clientCASecret("a", "s", nil), clientCASecret("a", "t", nil), clientCASecret("a", "ca", root.PEM))
	for _, user := range []string{"ann", "bob"} {
		data := map[string][]byte{"auth": []byte(user + ":$apr1$abcdefgh$h9FWgUz3n9YxylKLlR5SQ/")}
		secrets = append(secrets, ParseSecret(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "users"}, Data: data}))
	}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 1))
		decider := Decider{Options: Options{
			Class: "holdfast", SharedHosts: []string{"b.x.example"}, HostlessNamespaces: []string{"a"}, TLSForUnlistedHosts: seed%2 == 0,
			SharedAuthSecrets: []string{"a/users"}, SharedClientCAs: []string{"a/ca"}, ServiceUpstreamNamespaces: []string{"a"}, AuthURLs: []string{"http://web.a.svc/"},
		}}
		if err := decider.Options.Complete(); err != nil {
			t.Fatal(err)
		}
		in := base
		previous := decider.Decide(in)
		for step := range 20 {
			in = randomFeatureChange(t, *in, secrets, random, step)
			if random.IntN(2) == 0 {
				in.Served = previous.ServedCertificates
			}
			previous = decider.Decide(in)
			if want, got := describeResult(t, decide(t, in, decider.Options)), describeResult(t, previous); want != got {
				t.Fatalf("seed %d, step %d (-full +incremental):\n%s", seed, step, cmp.Diff(strings.Split(want, "\n"), strings.Split(got, "\n")))
			}
		}
	}
}

// describeResult returns the exported fields and the maps of a Result.
func describeResult(t *testing.T, r *Result) string {
	t.Helper()
	brief := *r
	brief.Served = nil
	brief.Unserved = nil
	raw, err := json.Marshal(&brief)
	if err != nil {
		t.Fatal(err)
	}
	parts := []string{strings.ReplaceAll(string(raw), "},", "},\n"), fmt.Sprint(len(r.Served), len(r.Unserved), r.regexMaps)}
	for _, name := range []string{"hosts", "exact", "string-prefix", "settings", "sources", "subjects"} {
		rows, err := r.Map(name)
		if err != nil {
			t.Fatal(err)
		}
		parts = append(parts, rows)
	}
	return strings.Join(parts, "\n")
}

// randomFeatureChange extends randomChange with annotations, revisions of Secrets and time.
func randomFeatureChange(t *testing.T, in Input, secrets []*Secret, random *rand.Rand, step int) *Input {
	oneOf := func(words ...string) string { return words[random.IntN(len(words))] }
	host := func() string {
		return oneOf("", "x.example", "x.example", "x.example", "www.x.example", "*.x.example", "a.x.example", "b.x.example")
	}
	rule := func() string {
		return oneOf("", "=", "~") + host() + oneOf("/", "/api", "/api/v1", "/ap", "/api-admin", "/@me", "/%40me", "/api/(.*)", "/(a|b)", "/api/[^/]+/x")
	}
	created := parseIngress(t, fmt.Sprintf("%d %s/i%d %s %s %s", 4+step, oneOf("a", "a", "b"), step, rule(), oneOf("", "default", rule()), oneOf("", "tls:s", "tls:t", "tls:s:"+host())))
	created.Annotations = annotationsOf(oneOf(sampleAnnotations...) + " & " + oneOf("", oneOf(sampleAnnotations...)))
	secret := secrets[random.IntN(len(secrets))]
	switch random.IntN(14) {
	case 0, 1:
		return randomChange(t, in, secrets, random, step)
	case 2, 3, 4:
		in.Secrets = append(slices.DeleteFunc(slices.Clone(in.Secrets), func(s *Secret) bool { return s.Object == secret.Object }), secret)
	case 5:
		in.RejectedSecrets = []*Secret{secret}[:random.IntN(2)]
	case 6:
		in.Now = in.Now.Add(time.Duration(random.IntN(900)-300) * 24 * time.Hour)
	case 7:
		in.Omitted = append(slices.Clone(in.Omitted), created)
	case 8:
		if len(in.Ingresses) > 0 {
			rejected := in.Ingresses[random.IntN(len(in.Ingresses))].DeepCopy()
			rejected.Annotations = created.Annotations
			rejected.Spec.Rules = append(rejected.Spec.Rules[:random.IntN(len(rejected.Spec.Rules)+1)], created.Spec.Rules...)
			in.RejectedIngresses = []*networkingv1.Ingress{rejected}
		}
	default:
		in.Ingresses = append(slices.Clone(in.Ingresses), created)
	}
	return &in
}

func TestDecide_QuarantinedProtectionAppliesToALaterHost(t *testing.T) {
	rejected := inputOf(t, "1 a/admin x.example/admin")
	rejected.RejectedIngresses = []*networkingv1.Ingress{parseIngress(t, "1 a/admin x.example/admin y.example/admin")}
	rejected.RejectedIngresses[0].Annotations = annotationsOf("allowlist-source-range=10.0.0.0/8")
	omitted := inputOf(t, "held 1 a/admin "+strings.Repeat("x.example ", maxHeldRules)+"y.example/admin")
	omitted.Omitted[0].Annotations = rejected.RejectedIngresses[0].Annotations
	for name, in := range map[string]*Input{"rejected": rejected, "omitted": omitted} {
		decider := Decider{Options: Options{Class: "holdfast"}}
		decider.Decide(in)
		next := *in
		next.Ingresses = append(slices.Clone(in.Ingresses), parseIngress(t, "2 a/open y.example/"))
		if got := summary(decider.Decide(&next)); !strings.Contains(got, "y.example/admin/ "+Forbidden) {
			t.Errorf("%s: y.example/admin is open: %s", name, got)
		}
	}
}
