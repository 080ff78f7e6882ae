package render

import (
	"fmt"
	"strings"
	"testing"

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
