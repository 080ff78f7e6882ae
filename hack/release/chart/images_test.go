package chart

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestChart_ImagesFollowTheChartUnlessOverridden(t *testing.T) {
	released := "sha256:" + strings.Repeat("1", 64)
	pinned := "sha256:" + strings.Repeat("2", 64)
	next := filepath.Join(t.TempDir(), "holdfast")
	if err := os.CopyFS(next, os.DirFS(chart)); err != nil {
		t.Fatal(err)
	}
	images := "registry: example.org\nimages:\n"
	for _, name := range []string{"haproxy", "agent", "controller", "apiserver", "issuer"} {
		images += "  " + name + ": {repository: holdfast-" + name + ", tag: v2, digest: '" + released + "'}\n"
	}
	if err := os.WriteFile(filepath.Join(next, "images.yaml"), []byte(images), 0o600); err != nil {
		t.Fatal(err)
	}
	// With --reuse-values, Helm renders the next chart with the defaults of the previous one.
	previousDefaults, err := os.ReadFile(chart + "/values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for set, want := range map[string]string{
		"proxy.replicaCount=3":         "example.org/holdfast-haproxy:v2@" + released,
		"imageRegistry=mirror.example": "mirror.example/holdfast-haproxy:v2@" + released,
		"proxy.image.repository=copy":  "example.org/copy:v2@" + released,
		"proxy.image.tag=own":          "example.org/holdfast-haproxy:own",
		"proxy.image.digest=" + pinned: "example.org/holdfast-haproxy@" + pinned,
	} {
		t.Run(set, func(t *testing.T) {
			t.Parallel()
			text, err := renderChart(t, next, string(previousDefaults), "--set=mode=full,"+set)
			if err != nil {
				t.Fatal(err)
			}
			check(t, decode(t, text), map[string]string{proxy + container + "image": want})
		})
	}
}
