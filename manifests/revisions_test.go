package manifests

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// schemaDigests has the digest of each CRD's spec, by revision. Never change the entry of a released revision.
var schemaDigests = map[string]map[string]string{
	"haproxycfgs.haproxy-haptic.org":            {"1": "edcfdb0504d6aeaa", "2": "a444d4eb79db36c1"},
	"haproxycrtlistfiles.haproxy-haptic.org":    {"1": "7ce8bafb309cbac9"},
	"haproxygeneralfiles.haproxy-haptic.org":    {"1": "012583f4cbb2b245"},
	"haproxymapfiles.haproxy-haptic.org":        {"1": "86594c69a1d6c669"},
	"haproxytemplateconfigs.haproxy-haptic.org": {"1": "da2040b620dd712d", "2": "b43dac1fc4b8df6d", "3": "f739beb76a2843db", "4": "5084652caebe20bb", "5": "ab311f37618233dd"},
}

// The setup Job relies on the revisions to recognize a downgrade.
func TestCRDs_ChangedSchemaHasNewRevision(t *testing.T) {
	files, err := filepath.Glob("base/crd/*_*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatal("found no CRD manifests", err)
	}
	for _, file := range files {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var crd struct {
			Metadata metav1.ObjectMeta
			Spec     any
		}
		if err := yaml.Unmarshal(raw, &crd); err != nil {
			t.Fatal(err)
		}

		deleteDescriptions(crd.Spec)
		schema, err := json.Marshal(crd.Spec)
		if err != nil {
			t.Fatal(err)
		}
		sum := sha256.Sum256(schema)
		digest := hex.EncodeToString(sum[:8])

		revision := crd.Metadata.Annotations[v1alpha1.AnnotationSchemaRevision]
		if digest != schemaDigests[crd.Metadata.Name][revision] {
			t.Errorf("%s differs from its revision %q: increase schema-revision in pkg/apis/haptic, run make generate, and add %q to schemaDigests",
				crd.Metadata.Name, revision, digest)
		}
	}
}

func deleteDescriptions(value any) {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			deleteDescriptions(element)
		}
	case map[string]any:
		// A property with this name has an object as its value.
		if _, isText := value["description"].(string); isText {
			delete(value, "description")
		}
		for _, field := range value {
			deleteDescriptions(field)
		}
	}
}
