package routes

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func outputOf(t testing.TB, r *Result, outcomes []byte) *checkpoint.Output {
	t.Helper()
	o := &checkpoint.Output{}
	add := func(path string, content []byte) {
		a := checkpoint.Artifact{Content: content}
		a.RuntimePath = path
		o.Artifacts = append(o.Artifacts, a)
	}
	add(plan.OutcomesPath, outcomes)
	for name, path := range map[string]string{"hosts": "maps/hosts.map", "exact": "maps/exact.map", "string-prefix": "maps/prefix.map"} {
		content, err := r.Map(name)
		if err != nil {
			t.Fatal(err)
		}
		add(path, []byte(content))
	}
	return o
}

func TestOwnersOf_DerivesUnrecordedOwnersFromRoutes(t *testing.T) {
	in := inputOf(t, "1 a/web x.example/ shared.example/a lent.example; 2 b/web =*.y.example/b x.example/b shared.example/b lent.example/")
	r := decide(t, in, optionsOf(t, "tenants: {sharedHosts: [shared.example, lent.example]}"))
	want := model.Owners{Hosts: map[string]model.Owner{"x.example": model.IngressesOf("a"), "*.y.example": model.IngressesOf("b")}}
	for _, header := range []string{`{"Classes":["holdfast"]}`, `{"Hosts":1}`, ""} {
		if diff := cmp.Diff(want, OwnersOf(outputOf(t, r, []byte(header)))); diff != "" {
			t.Errorf("OwnersOf() with the header %q (-want +got):\n%s", header, diff)
		}
	}
}

func TestDecide_RoutedHostsKeepDefaultCertificate(t *testing.T) {
	options := optionsOf(t, "tls: {defaultCertificate: {namespace: edge, name: d}}")
	in := inputOf(t, "1 a/one x.example/ y.example/ *.example/ uncovered.test/; 2 a/two expired.example/ tls:s")
	all := []string{"*.example", "expired.example", "x.example", "y.example"}
	for _, step := range []struct {
		name     string
		wantKept []string
	}{{"*.example", nil}, {"*.other", all}, {"*.third", all}, {"y.example", all[:3]}, {"*.example", nil}} {
		secret := secretOf(t, "edge/d", 2027, step.name)
		in.Secrets = []*secrets.Secret{secret, secretOf(t, "a/s", 2025, "expired.example")}
		r := decide(t, in, options)
		var kept []string
		for _, c := range r.Certificates {
			if c.Secret == secret.Object && c.KeyPair != secret.Pair {
				kept = append(kept, c.Hosts...)
			}
		}
		if diff := cmp.Diff(step.wantKept, kept); diff != "" {
			t.Errorf("hosts that keep a certificate after a renewal for %s (-want +got):\n%s", step.name, diff)
		}
		if diff := cmp.Diff([]string{"expired.example"}, r.Secure); diff != "" {
			t.Errorf("hosts that redirect to HTTPS (-want +got):\n%s", diff)
		}
		in.Served = r.ServedCertificates
	}
}
