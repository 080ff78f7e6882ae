// Package library compares a template with the shipped Ingress library.
package library

import (
	"embed"
	"io/fs"
	"regexp"
	"strings"
	"sync"

	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

//go:embed *.tmpl features/*.tmpl files.yaml
var files embed.FS

// shipped has the library's templates, except for the snippet that users fill.
var shipped = sync.OnceValue(func() (spec v1alpha1.HAProxyTemplateConfigSpec) {
	read := func(name string) string {
		content, _ := files.ReadFile(name) // the files are embedded
		return string(content)
	}
	if err := yaml.Unmarshal([]byte(read("files.yaml")), &spec); err != nil {
		panic(err)
	}
	spec.HAProxyConfig.Template = read("haproxy.cfg.tmpl")
	spec.TemplateSnippets = map[string]v1alpha1.Template{}
	define := regexp.MustCompile(`(?ms)^{{ define "(\w+)" }}(.*?)^{{-? end }}$`)
	features, _ := fs.Glob(files, "features/*") // the pattern is valid
	for _, name := range append(features, "routes.tmpl") {
		for _, found := range define.FindAllStringSubmatch(read(name), -1) {
			spec.TemplateSnippets[found[1]] = v1alpha1.Template{Template: strings.ReplaceAll(found[2], "\n  ", "\n")}
		}
	}
	return spec
})

// Compare reports whether spec changes or lacks a template of the library, and whether it adds snippets. Settings do not count.
func Compare(spec *v1alpha1.HAProxyTemplateConfigSpec) (modified, extended bool) {
	want := shipped()
	modified = differs(want.HAProxyConfig.Template, spec.HAProxyConfig.Template)
	for _, pair := range [][2]map[string]v1alpha1.Template{{want.TemplateSnippets, spec.TemplateSnippets}, {want.Maps, spec.Maps}, {want.Files, spec.Files}} {
		for name, t := range pair[0] {
			modified = modified || differs(t.Template, pair[1][name].Template)
		}
	}
	for name, t := range spec.TemplateSnippets {
		if _, isShipped := want.TemplateSnippets[name]; !isShipped && differs(t.Template, `{{- "" -}}`) {
			extended = true
		}
	}
	return modified, extended
}

func differs(a, b string) bool { return strings.TrimSpace(a) != strings.TrimSpace(b) }
