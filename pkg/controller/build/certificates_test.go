package build

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// siteWithKey returns an Ingress and its Secret, which has an RSA key of the given size.
func siteWithKey(bits int) render.Snapshot {
	key := must(rsa.GenerateKey(rand.Reader, bits))
	certificate, _, err := certificates.SelfSigned(key, "shop.example", nil)
	pkcs1 := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	kind := func(text string) render.Kind {
		o := &unstructured.Unstructured{}
		return render.Kind{Objects: []*unstructured.Unstructured{must(o, yaml.Unmarshal([]byte(text), o))}}
	}
	return render.Snapshot{
		"ingresses": kind(`{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: shop, name: web}, spec: {ingressClassName: holdfast,
  tls: [{secretName: tls}], rules: [{host: shop.example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}`),
		"certificates": kind(fmt.Sprintf(`{apiVersion: v1, kind: Secret, metadata: {namespace: shop, name: tls}, data: {tls.crt: %s, tls.key: %s}}`,
			base64.StdEncoding.EncodeToString(must(certificate, err)), base64.StdEncoding.EncodeToString(pkcs1))),
	}
}

func TestJudge_RejectedCertificateFailsOnlyIfItIsServed(t *testing.T) {
	checker := check.New(requires.HAProxy(t), "")
	b := Builder{Limit: 1 << 20, StoredSize: func(*checkpoint.Output, int) (int, error) { return 0, nil }}
	library := libraryTemplate().Spec.HAProxyConfig.Template
	build := func(config string, attempt Attempt) Result {
		template := libraryTemplate()
		template.Spec.HAProxyConfig.Template = config
		renderer := must(render.Compile(template))
		result := b.Render(t.Context(), renderer, attempt)
		for result.Output != nil && result.Output.Check == nil {
			verdict := must(checker.Check(t.Context(), result.Output.Prepared.Output, check.NewOutput))
			result = b.Judge(t.Context(), renderer, attempt, result.Output, verdict)
		}
		return result
	}
	strong := siteWithKey(2048)
	weak := siteWithKey(1024)
	first := build(library, Attempt{Objects: strong, Served: &FleetContents{}}).Output
	served := &FleetContents{Certificates: first.Routes.ServedCertificates}

	if got := build(library, Attempt{Objects: weak, Served: &FleetContents{}}); got.Failure != nil || !strings.Contains(fmt.Sprint(got.Output.Routes.Problems), "ee key too small") {
		t.Errorf("new site with a weak key: %+v, want an output with a problem", got.Failure)
	}
	if got := build(library, Attempt{Objects: weak, Served: served}); got.Failure != nil || !runtimeops.DifferOnlyInServers(got.Output.Prepared.Plan, first.Prepared.Plan) {
		t.Errorf("renewal with a weak key: %+v, want the served output with other outcomes", got.Failure)
	}
	stricter := strings.Replace(library, "# Required by normalize-uri.", "ssl-security-level 3", 1)
	if got := build(stricter, Attempt{Objects: strong, Served: served}); got.Failure == nil || got.Failure.Reason != ReasonCheckFailed {
		t.Errorf("template that rejects the served certificate: %+v, want a failed check", got.Failure)
	}
}
