package dryrun

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/source"
)

// Manifests are the objects of some files, in their order.
type Manifests struct {
	Objects []*unstructured.Unstructured
	// Unread describes the documents that had to be skipped.
	Unread []string
}

// ReadManifests reads objects of all kinds. It sets no default namespace, and keeps only the names of Secrets.
func ReadManifests(f *source.Files) (Manifests, error) {
	var objects []*unstructured.Unstructured
	r := &manifests.Reader{Budget: manifests.NewBudget(), Relevant: mayMentionKind}
	r.Add = func(o manifests.Object) error {
		if o.Kind == "" {
			return nil
		}

		decoded, err := r.Decode(o)
		if err != nil || decoded.Object["metadata"] == nil { // for example a kubeconfig, which no template may read
			return err
		}
		if o.Kind == "Secret" {
			metadata := map[string]any{"namespace": decoded.GetNamespace(), "name": decoded.GetName()}
			decoded.Object = map[string]any{"apiVersion": o.APIVersion, "kind": o.Kind, "metadata": metadata}
		}

		objects = append(objects, decoded)
		if o.Kind == "ConfigMap" {
			return readEmbedded(r, decoded, o.Where)
		}
		return nil
	}
	err := r.ReadPaths(f.Paths, f.Stdin, manifests.OpenCheckout)
	return Manifests{Objects: objects, Unread: r.Unread}, err
}

// mentionsTemplate matches the manifest of a template.
var mentionsTemplate = regexp.MustCompile(`(?m)(^|[{,])\s*["']?kind["']?\s*:\s*["']?HAProxyTemplateConfig\b`)

// readEmbedded reads the objects that the chart's setup Job applies from its ConfigMap. A template in any other
// ConfigMap is listed in r.Unread, because it is unknown whether something applies it.
func readEmbedded(r *manifests.Reader, configMap *unstructured.Unstructured, where string) error {
	data, _ := configMap.Object["data"].(map[string]any)
	objects, hasObjects := data["objects.yaml"].(string)
	if hasObjects && strings.Contains(configMap.GetName(), "holdfast-setup") {
		return readSetupObjects(r, objects)
	}

	for _, value := range data {
		if text, _ := value.(string); mentionsTemplate.MatchString(text) {
			r.Unread = append(r.Unread,
				fmt.Sprintf("the template inside ConfigMap %s in %s", display.Printable(configMap.GetName()), where))
			break
		}
	}
	return nil
}

// readSetupObjects accepts only the kinds that the Job does. Otherwise an author could hide the deletion of an Ingress by moving it here.
func readSetupObjects(r *manifests.Reader, objects string) error {
	add := r.Add
	defer func() { r.Add = add }()
	r.Add = func(o manifests.Object) error {
		switch o.Kind {
		case "CustomResourceDefinition", "Namespace", "HAProxyTemplateConfig":
			return add(o)
		}
		return errors.New("has a kind that the setup Job refuses")
	}
	if err := r.ReadFile(strings.NewReader(objects), "objects.yaml", true); err != nil {
		return fmt.Errorf("is invalid: %w", err)
	}
	return nil
}

// mayMentionKind matches a document that may be a Kubernetes object, because it may have the key "kind". An author could
// disguise that key, so it also matches escapes ("\x6bind"), tags (!!binary) and the zero bytes of UTF-16 without a byte order mark.
var mayMentionKind = regexp.MustCompile(`\bkind\b|\\[xuU\r\n]|!\S|\x00`)
