package library

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/haproxy/inherit"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// ingressTemplate is the path of a fleet that uses the built-in template with its defaults.
const ingressTemplate = "../../manifests/examples/ingress.yaml"

// ingressSnapshot returns the objects in testdata with newly generated certificates. In the Secret
// broken-tls, the key does not match the certificate.
func ingressSnapshot(t *testing.T, template *v1alpha1.HAProxyTemplateConfig) render.Snapshot {
	t.Helper()
	text := rendertest.ReadFile(t, "testdata/ingress/objects.yaml")
	snapshot := readObjects(t, text, template)
	shopCert, shopKey := rendertest.KeyPair(t, "shop.example.org")
	blogCert, blogKey := rendertest.KeyPair(t, "*.blog.example.org")
	kind := snapshot["certificates"]
	kind.Objects = append(kind.Objects, rendertest.TLSSecret("shop", "shop-tls", shopCert, shopKey),
		rendertest.TLSSecret("blog", "blog-tls", blogCert, blogKey), rendertest.TLSSecret("blog", "broken-tls", shopCert, blogKey))
	snapshot["certificates"] = kind
	return snapshot
}

func renderIngress(t *testing.T) *checkpoint.Output {
	t.Helper()
	template := loadStreamedLibrary(t)
	return mustRenderOnce(t, template, ingressSnapshot(t, template))
}

func TestIngressLibrary_MatchesGoldenFiles(t *testing.T) {
	out := renderIngress(t)
	files := map[string][]byte{"haproxy.cfg": out.Configuration}
	var certificates []string
	for _, a := range out.Artifacts {
		if a.Family == checkpoint.Certificate {
			certificates = append(certificates, a.RuntimePath)
			continue
		}
		files[a.RuntimePath] = a.Content
	}
	if diff := cmp.Diff([]string{"ssl/blog_blog-tls.pem", "ssl/shop_shop-tls.pem"}, certificates); diff != "" {
		t.Errorf("certificates (-want +got):\n%s", diff)
	}
	rendertest.CheckGolden(t, "ingress", files)
}

// The fake API server validates the object against the CRD in the manifests, as a real one does.
func TestIngressLibrary_PassesCRDValidation(t *testing.T) {
	effort.SkipIfShort(t)
	server := fakeapi.New(fakeapi.Options{})
	client := versioned.NewForConfigOrDie(server.Config(fakeapi.Admin)).HapticV1alpha1().HAProxyTemplateConfigs("edge")
	template := loadTemplate(t, ingressTemplate)
	template.Spec.Ingress = nil // as kubectl retained expand prints it
	if _, err := client.Create(t.Context(), template, metav1.CreateOptions{}); err != nil {
		t.Error(err)
	}
	template.Name = "other"
	template.Spec.HTTPResources = map[string]v1alpha1.HTTPResource{"x": {URL: "file:///etc/passwd"}}
	if _, err := client.Create(t.Context(), template, metav1.CreateOptions{}); !apierrors.IsInvalid(err) {
		t.Errorf("Create() error = %v, want one about the URL", err)
	}
}

func TestIngressLibrary_PassesHAProxyCheck(t *testing.T) {
	effort.SkipIfShort(t)
	rendertest.CheckWithHAProxy(t, renderIngress(t))
	rendertest.CheckWithHAProxy(t, renderObjects(t, "").Output)
}

// The new output must inherit the previous output's validation, so that it needs neither "haproxy
// -c" nor a reload.
func TestIngressLibrary_RouteToExistingBackendInheritsValidation(t *testing.T) {
	effort.SkipIfShort(t)
	objects := ingressYAML(1, "a", "one", "x.example", rootToWeb+"}")
	before := renderObjects(t, objects)
	after := renderObjects(t, objects+ingressYAML(2, "a", "two", "y.example", rootToWeb+"}"))
	if before.Plan.ID == after.Plan.ID || !inherit.Validation(before.Plan, before.Configuration, after.Plan, after.Configuration) {
		t.Error("plan.Inherits() = false after adding a host for an existing backend, or the plan is unchanged")
	}
}
