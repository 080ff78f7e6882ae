package chart

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

const manifests, chart = "../../../manifests", "../../../charts/holdfast"

// objects holds decoded objects by kind/namespace/name.
type objects map[string]map[string]any

// tryRender renders the chart for the oldest supported Kubernetes version. values is YAML.
func tryRender(t *testing.T, values string, flags ...string) ([]byte, error) {
	t.Helper()
	return renderChart(t, chart, values, flags...)
}

func renderChart(t *testing.T, dir, values string, flags ...string) ([]byte, error) {
	t.Helper()
	bin := os.Getenv("HOLDFAST_BIN")
	if bin == "" {
		t.Skip("needs HOLDFAST_BIN with helm: run make test-release")
	}
	var stderr bytes.Buffer
	args := []string{"template", "holdfast", dir, "--namespace=holdfast-system", "--kube-version=1.30.0", "--values=-"}
	command := exec.CommandContext(t.Context(), bin+"/helm", append(args, flags...)...)
	command.Stdin = strings.NewReader(values)
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("helm template: %w: %s", err, stderr.Bytes())
	}
	return out, nil
}

// render returns the objects of a release, including those that its setup Job applies.
func render(t *testing.T, values string) objects {
	t.Helper()
	text, err := tryRender(t, values)
	if err != nil {
		t.Fatal(err)
	}
	all := decode(t, text)
	for _, key := range slices.Collect(maps.Keys(all)) {
		if data, _ := all[key]["data"].(map[string]any); data["objects.yaml"] != nil {
			maps.Copy(all, decode(t, []byte(strings.TrimSpace(data["objects.yaml"].(string)))))
		}
	}
	return all
}

func decode(t *testing.T, text []byte) objects {
	t.Helper()
	found := objects{}
	for document := range bytes.SplitSeq(text, []byte("\n---\n")) {
		var object map[string]any
		// Splitting removes the final newline, which may belong to a block scalar.
		if err := yaml.UnmarshalStrict([]byte(string(document)+"\n"), &object); err != nil {
			t.Fatalf("%v\n%s", err, document)
		}
		if object == nil {
			continue
		}
		metadata := object["metadata"].(map[string]any)
		namespace, _ := metadata["namespace"].(string)
		key := fmt.Sprintf("%s/%s/%s", object["kind"], namespace, metadata["name"])
		if found[key] != nil {
			t.Errorf("duplicate object %s", key)
		}
		found[key] = object
	}
	return found
}
