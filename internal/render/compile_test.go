package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestCompile_OnlyCustomTemplateMayDefineReservedName(t *testing.T) {
	template := &v1alpha1.HAProxyTemplateConfig{}
	template.Spec.TemplateSnippets = map[string]v1alpha1.Template{
		"holdfast.library": {Template: "x"},
		"own":              {Template: `{{ define "holdfast.own" }}x{{ end }}`},
	}
	if _, err := Compile(template); err != nil {
		t.Errorf("custom template: %v", err)
	}

	template.Spec.Ingress = &v1alpha1.IngressConfig{}
	const want = `reserves the name "holdfast.own"`
	if _, err := Compile(template); !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("error = %v, want %q", err, want)
	}
}

func TestCompile_StoresNamespacesOfIngresses(t *testing.T) {
	for name, tc := range map[string]struct{ watched, want []string }{
		"default": {want: []string{"edge"}},
		"some":    {watched: []string{"shop", "blog"}, want: []string{"blog", "shop"}},
		"all":     {watched: []string{"*"}},
	} {
		t.Run(name, func(t *testing.T) {
			template := &v1alpha1.HAProxyTemplateConfig{}
			template.Namespace = "edge"
			template.Spec.WatchedResources = map[string]v1alpha1.WatchedResource{
				"routes":   {APIVersion: "networking.k8s.io/v1", Resources: "ingresses", Namespaces: tc.watched},
				"services": {APIVersion: "v1", Resources: "services", Namespaces: []string{"*"}},
			}
			r, err := Compile(template)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, r.stored.Namespaces); diff != "" {
				t.Errorf("namespaces (-want +got):\n%s", diff)
			}
		})
	}
}
