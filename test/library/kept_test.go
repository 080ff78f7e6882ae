package library

import (
	"crypto/x509"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// secretVersion returns the Secret shop/tls. Its certificate has the given common name, and is valid from and until
// the given number of hours from now.
func secretVersion(t *testing.T, name string, from, until time.Duration, hosts ...string) *unstructured.Unstructured {
	certificate, key := certificates.NewAuthority(t, "authority").Issue(name, func(c *x509.Certificate) {
		c.DNSNames = hosts
		c.NotBefore = time.Now().Add(from * time.Hour)
		c.NotAfter = time.Now().Add(until * time.Hour)
	})
	return withUID(rendertest.TLSSecret("shop", "tls", certificate, key), "first")
}

func withUID(o *unstructured.Unstructured, uid types.UID) *unstructured.Unstructured {
	o = o.DeepCopy()
	o.SetUID(uid)
	return o
}

// twoHostsYAML returns Ingresses for a.example and b.example that reference a Secret.
func twoHostsYAML(secret string) string {
	return tlsIngressYAML("shop", "a.example", secret) + strings.Replace(tlsIngressYAML("shop", "b.example", secret), "name: site", "name: other", 1)
}

func TestIngressLibrary_NamesKeepServedCertificates(t *testing.T) {
	const a, b = "a.example", "b.example"
	is := func(o *unstructured.Unstructured) render.Kind {
		return render.Kind{Objects: []*unstructured.Unstructured{o}}
	}
	old := is(secretVersion(t, "old", -1, 9, a, b))
	renewed := is(secretVersion(t, "new", -1, 9, a, b))
	onlyA := is(secretVersion(t, "only-a", -1, 9, a))
	onlyB := is(secretVersion(t, "only-b", -1, 9, b))
	expired := is(secretVersion(t, "expired", -9, -1, a, b))
	malformed := is(withUID(rendertest.TLSSecret("shop", "tls", []byte("x"), nil), "first"))
	tests := []struct {
		name      string
		isDefault bool
		steps     []render.Kind
		// want has the common name of the certificate of each host that has one.
		want    map[string]string
		kept    bool
		without []string
	}{
		{name: "renewal", steps: []render.Kind{old, renewed}, want: map[string]string{a: "new", b: "new"}},
		{name: "malformed", steps: []render.Kind{old, malformed}, want: map[string]string{a: "old", b: "old"}, kept: true},
		{name: "expired", steps: []render.Kind{old, expired}, want: map[string]string{a: "old", b: "old"}, kept: true},
		{name: "not yet valid", steps: []render.Kind{old, is(secretVersion(t, "early", 1, 9, a, b))}, want: map[string]string{a: "old", b: "old"}, kept: true},
		{name: "both expired", steps: []render.Kind{is(secretVersion(t, "old", -9, -2, a, b)), expired}, want: map[string]string{a: "expired", b: "expired"}},
		{name: "omitted", steps: []render.Kind{old, {Held: renewed.Objects}}, want: map[string]string{a: "old", b: "old"}, kept: true},
		{name: "for one name", steps: []render.Kind{old, onlyA}, want: map[string]string{a: "only-a", b: "old"}, kept: true},
		{name: "two kept certificates", steps: []render.Kind{old, onlyA, malformed}, want: map[string]string{a: "only-a", b: "old"}, kept: true},
		{name: "for the other name next", steps: []render.Kind{old, onlyA, onlyB}, want: map[string]string{a: "only-a", b: "only-b"}, kept: true},
		{name: "repaired", steps: []render.Kind{old, onlyA, renewed}, want: map[string]string{a: "new", b: "new"}},
		{name: "nothing to keep", steps: []render.Kind{onlyA}, want: map[string]string{a: "only-a"}, without: []string{b}},
		{name: "deleted", steps: []render.Kind{old, malformed, {}}},
		{name: "recreated", steps: []render.Kind{old, is(withUID(malformed.Objects[0], "second"))}, without: []string{a, b}},
		{name: "recreated and rejected", steps: []render.Kind{old, {Objects: old.Objects, Held: is(withUID(renewed.Objects[0], "second")).Objects}}, without: []string{a, b}},
		{name: "malformed default", isDefault: true, steps: []render.Kind{old, malformed}, want: map[string]string{a: "old", b: "old"}, kept: true},
		{name: "default for one name", isDefault: true, steps: []render.Kind{old, onlyA, expired}, want: map[string]string{a: "only-a", b: "old"}, kept: true},
		{name: "recreated default", isDefault: true, steps: []render.Kind{old, is(withUID(malformed.Objects[0], "second"))}, without: []string{a, b}},
	}
	for _, tc := range effort.Sample(tests) {
		t.Run(tc.name, func(t *testing.T) {
			template := loadTemplate(t, ingressTemplate)
			secret := "tls"
			if tc.isDefault {
				rendertest.SetSettings(template, `tls.defaultCertificate: {"namespace":"shop","name":"tls"}`)
				secret = ""
			}
			snapshot := readObjects(t, []byte(twoHostsYAML(secret)), template)
			r := mustCompile(t, template)
			out := &render.RenderedOutput{}
			for i, step := range tc.steps {
				snapshot["certificates"] = step
				before := out
				out = mustRender(t, r, snapshot, render.Options{Certificates: before.ServedCertificates})
				for name, options := range map[string]render.Options{
					"its own certificates":    {Certificates: out.ServedCertificates},
					"its own checkpoint":      {Certificates: render.CertificatesOf(out.Output)},
					"the previous checkpoint": {Certificates: render.CertificatesOf(before.Output)},
				} {
					again := mustRender(t, mustCompile(t, template), snapshot, options)
					if again.ID() != out.ID() || !again.ServedCertificates.Equal(out.ServedCertificates) || !maps.Equal(again.KeptCertificates, out.KeptCertificates) {
						t.Errorf("step %d: a new leader renders another output with %s", i, name)
					}
				}
				if i > 0 && len(tc.want) > 0 && before.ID() != out.ID() {
					if _, ok := runtimeops.Diff(before.Plan, out.Plan, "files/certificates.txt"); !ok {
						t.Errorf("step %d needs a reload", i)
					}
				}
			}
			if diff := cmp.Diff(tc.without, out.NamesWithoutCertificate); diff != "" || (len(out.KeptCertificates) > 0) != tc.kept {
				t.Errorf("kept = %v, want some: %t; names without a certificate (-want +got):\n%s", out.KeptCertificates, tc.kept, diff)
			}
			if (tc.kept || len(tc.without) > 0) && len(out.Problems) == 0 {
				t.Error("no problem is reported")
			}
			names := maps.Collect(contents.Of(out.Output, nil).TLSNames())
			if got, want := slices.Sorted(maps.Keys(names)), slices.Sorted(maps.Keys(tc.want)); !slices.Equal(got, want) {
				t.Fatalf("TLS names = %v, want %v", got, want)
			}
			p := startIngress(t, out.Output)
			for host, want := range tc.want {
				if _, got := p.get(t, "https://"+host+"/"); got != want {
					t.Errorf("%s has the certificate %q, want %q", host, got, want)
				}
			}
		})
	}
}

func TestIngressLibrary_KeptCertificateEndsOnTime(t *testing.T) {
	effort.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		template := loadTemplate(t, ingressTemplate)
		snapshot := readObjects(t, []byte(tlsIngressYAML("shop", "a.example", "tls")), template)
		r := mustCompile(t, template)
		out := &render.RenderedOutput{}
		for _, from := range []time.Duration{-1, 1} {
			snapshot["certificates"] = render.Kind{Objects: []*unstructured.Unstructured{secretVersion(t, "any", from, 9, "a.example")}}
			out = mustRender(t, r, snapshot, render.Options{Certificates: out.ServedCertificates})
		}
		if got := time.Until(out.RenderAgainAt); got != time.Hour {
			t.Fatalf("the next render is due in %s, want 1h", got)
		}
		for _, step := range []struct {
			wait time.Duration
			kept int
		}{{time.Hour - time.Second, 1}, {time.Second, 0}} {
			time.Sleep(step.wait)
			out = mustRender(t, r, snapshot, render.Options{Certificates: out.ServedCertificates})
			if len(out.KeptCertificates) != step.kept {
				t.Errorf("kept certificates after %s = %v, want %d", step.wait, out.KeptCertificates, step.kept)
			}
		}
	})
}
