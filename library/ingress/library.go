// Package library has the built-in template, which serves Ingresses and the Gateway API. spec.ingress configures it.
// It performs no I/O.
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

// templates returns the built-in template's haproxy.cfg, snippets, maps and files. Callers must not modify them.
var templates = sync.OnceValue(func() (spec v1alpha1.HAProxyTemplateConfigSpec) {
	if err := yaml.Unmarshal([]byte(readFile("files.yaml")), &spec); err != nil {
		panic(err)
	}
	spec.HAProxyConfig.Template = readFile("haproxy.cfg.tmpl")
	spec.TemplateSnippets = map[string]v1alpha1.Template{}
	for _, file := range snippetFiles() {
		for _, match := range snippetDefinition.FindAllStringSubmatch(readFile(file), -1) {
			body := strings.Trim(strings.ReplaceAll(match[2], "\n  ", "\n"), "\n")
			if keepsNewline := match[3] == ""; keepsNewline {
				body += "\n"
			}
			spec.TemplateSnippets[match[1]] = v1alpha1.Template{Template: body}
		}
	}
	return spec
})

// Source returns the whole text of the built-in template. It is public, so messages may quote it.
func Source() string {
	var text strings.Builder
	for _, file := range append(snippetFiles(), "haproxy.cfg.tmpl", "files.yaml") {
		text.WriteString(readFile(file))
	}
	return text.String()
}

// snippetDefinition captures a snippet's name, its indented body, and the dash of "{{- end }}".
var snippetDefinition = regexp.MustCompile(`(?ms)^{{ define "([\w.]+)" }}(.*?)^{{(-?) end }}$`)

func snippetFiles() []string {
	features, _ := fs.Glob(files, "features/*") // the pattern is valid
	return append(features, "routes.tmpl")
}

func readFile(name string) string {
	content, _ := files.ReadFile(name) // the files are embedded
	return string(content)
}
