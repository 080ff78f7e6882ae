package routes

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func TestDecide_ServedHostKeepsOwner(t *testing.T) {
	const host, older = "x.example", "1 staging/web x.example/; "
	tests := []struct {
		name, ingresses string
		options         parse.Options
		edit            func(*Input)
		want            string
	}{
		{name: "older Ingress", ingresses: older + "2 prod/web x.example/", want: "prod"},
		{name: "older held Ingress", ingresses: "held " + older + "2 prod/web x.example/", want: "prod"},
		{name: "rule without paths", ingresses: older + "2 prod/web x.example", want: "prod"},
		{name: "owner is held", ingresses: older + "held 2 prod/web x.example/", want: "prod"},
		{name: "host moves to a held edit", ingresses: older + "2 prod/web y.example/; held 2 prod/web x.example/", want: "prod"},
		{name: "shared host", ingresses: older + "2 prod/web x.example/a", options: optionsOf(t, "tenants: {sharedHosts: ["+host+"]}"), want: "prod"},
		{name: "only a canary Ingress is left", ingresses: older + "2 prod/web x.example/", want: "prod", edit: func(in *Input) {
			in.Ingresses[1].Annotations = map[string]string{"nginx.ingress.kubernetes.io/canary": "true"}
		}},
		{name: "only a wildcard and a TLS name are left", ingresses: older + "2 prod/web *.example/ tls:s:x.example", want: "staging"},
		{name: "hostOwners", ingresses: older + "2 prod/web x.example/", options: optionsOf(t, "tenants: {hostOwners: {'*.example': staging}}"), want: "staging"},
		{name: "another class", ingresses: older + "2 prod/web x.example/", want: "staging", edit: func(in *Input) {
			in.Ingresses[1].Spec.IngressClassName = new("other")
		}},
		{name: "namespace is being deleted", ingresses: older + "2 prod/web x.example/", want: "staging", edit: func(in *Input) {
			in.Namespaces = []*corev1.Namespace{{ObjectMeta: metav1.ObjectMeta{Name: "prod", DeletionTimestamp: &metav1.Time{}}}}
		}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, tc.ingresses)
			if tc.edit != nil {
				tc.edit(in)
			}
			if tc.want == "prod" && !decide(t, in, tc.options).DependsOnServed {
				t.Error("DependsOnServed = false, so a new leader would decide by age")
			}
			in.Owners = model.Owners{host: "prod"}
			r := decide(t, in, tc.options)
			if got := r.Owners[host]; got != tc.want {
				t.Errorf("owner = %q, want %q", got, tc.want)
			}
			if site := r.Fleet.Site(host); site != nil && site.Owner != tc.want {
				t.Errorf("the site belongs to %q, want %q", site.Owner, tc.want)
			}
			if diff := cmp.Diff(r.Owners, OwnersOf(outputOf(t, r, EncodeOutcomes(r, StoredTemplate{})))); diff != "" {
				t.Errorf("OwnersOf() (-want +got):\n%s", diff)
			}
		})
	}
}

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
	want := model.Owners{"x.example": "a", "*.y.example": "b"}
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
