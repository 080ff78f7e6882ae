package chart

import (
	"bytes"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func holdsCheckpoints(key string) bool {
	kind, _, _ := strings.Cut(key, "/")
	return kind == "Namespace" || kind == "CustomResourceDefinition" || kind == "HAProxyTemplateConfig"
}

// Helm deletes objects that leave the manifest, and it deletes hooks before it runs them again.
func TestChart_HelmCannotDeleteCheckpoints(t *testing.T) {
	text, err := tryRender(t, "{mode: full, namespaces: [a, b]}")
	if err != nil {
		t.Fatal(err)
	}
	for key := range decode(t, text) {
		if holdsCheckpoints(key) {
			t.Errorf("the release contains %s", key)
		}
	}
}

func TestChart_SetupJobAppliesTheSameObjectsAsHelmTemplate(t *testing.T) {
	const values = "mode: full\nnamespaces: [a, b]\n"
	byJob := render(t, values)
	for key, want := range render(t, values+"setupJob: {enabled: false}") {
		if diff := cmp.Diff(want, byJob[key]); holdsCheckpoints(key) && diff != "" {
			t.Errorf("%s (-without the Job +with it):\n%s", key, diff)
		}
	}
}

// Argo CD starts a sync only if an object that is not a hook has changed.
func TestChart_TemplateChangeIsVisibleWithoutHooks(t *testing.T) {
	const class = "IngressClass//holdfast"
	if cmp.Equal(render(t, "mode: full")[class], render(t, "{mode: full, spec: {ingress: {traffic: {rateLimitStatus: 429}}}}")[class]) {
		t.Errorf("%s does not change with the template", class)
	}
}

// The same values must give the same manifest in every cluster, and in "helm template". The only exception is
// kube-apiserver's port.
func TestChart_ClusterStateOnlyRefuses(t *testing.T) {
	const validation = "validate.yaml"
	livePort := []byte(`lookup "discovery.k8s.io/v1" "EndpointSlice" "default" "kubernetes"`)
	state := regexp.MustCompile(`\blookup "|\.Capabilities|\.Release\.(Is|Revision)`)
	templates := os.DirFS(chart + "/templates")
	if err := fs.WalkDir(templates, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || path == validation {
			return err
		}
		text, err := fs.ReadFile(templates, path)
		if found := state.Find(bytes.ReplaceAll(text, livePort, nil)); found != nil {
			t.Errorf("%s uses %s, which only %s may do", path, found, validation)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

func TestChart_WaitsOnlyForTemplatesThatCanBecomeReady(t *testing.T) {
	for values, want := range map[string]bool{
		"mode: full":                    true,
		"proxy: {replicaCount: 0}":      true,
		"setupJob: {waitSeconds: null}": true,
		"setupJob: {waitSeconds: 0}":    false,
		"setupJob: {enabled: false}":    false,
		"ingress: {enabled: false}":     false,
		"controller: {replicaCount: 0}": false,
		"mode: audit":                   false,
	} {
		if _, got := render(t, values)["Job/holdfast-system/holdfast-wait"]; got != want {
			t.Errorf("%s: the Job exists: %t, want %t", values, got, want)
		}
	}
}
