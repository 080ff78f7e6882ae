package dryrun

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// Manifests are the objects of some files, in their order.
type Manifests struct {
	Objects []*unstructured.Unstructured
	// Unread describes the documents that had to be skipped.
	Unread []string
	// digests has the result of contentDigest for each object with a dependencyOf. Templates and reports must not get them,
	// because they would allow guessing a Secret.
	digests map[*object]digest
	// generators names the documents from which another tool generates objects, by their content.
	generators map[digest]string
}

type digest [sha256.Size]byte

func digestOf(fields map[string]any) digest {
	raw, _ := json.Marshal(fields) // they were decoded from JSON
	return sha256.Sum256(raw)
}

// contentDigest covers all fields but the metadata and the status. A Secret has the same digest with data or stringData.
func contentDigest(o *object) digest {
	fields := o.DeepCopy().Object
	if o.GroupVersionKind() == secretKind {
		texts, _ := fields["stringData"].(map[string]any)
		for key, text := range texts {
			_ = unstructured.SetNestedField(fields, base64.StdEncoding.EncodeToString(fmt.Append(nil, text)), "data", key)
		}

		if _, isMerged := fields["data"].(map[string]any); isMerged {
			delete(fields, "stringData")
		}

		fields["type"] = cmp.Or(fields["type"], any(string(corev1.SecretTypeOpaque)))
	}

	delete(fields, "metadata")
	delete(fields, "status")
	return digestOf(fields)
}

// generatorType matches the API group and the kind of the objects with which Kustomize, Flux, K3s and Argo CD generate others.
var generatorType = regexp.MustCompile(
	`^(Kustomization|Application(Set)?\.argoproj\.io|\w+\.(kustomize\.config\.k8s\.io|(kustomize|helm|source)\.toolkit\.fluxcd\.io|helm\.cattle\.io))$`)

// generatorFile matches the location of a document of Kustomize or Helm that needs no kind.
var generatorFile = regexp.MustCompile(`(^|/)(kustomization\.ya?ml|Kustomization|Chart\.yaml|values[^/]*\.ya?ml)$`)

// namesOtherFiles matches the fields with which Kustomize reads patches or data. Those files can differ although the
// Kustomization does not.
var namesOtherFiles = regexp.MustCompile(`"(patches\w*|replacements|(configMap|secret)Generator|generators|transformers|helmCharts)"\s*:`)

// ReadManifests reads objects of all kinds. It sets no default namespace, and keeps only the names and digests of Secrets.
func ReadManifests(f *source.Files) (Manifests, error) {
	m := Manifests{digests: map[*object]digest{}, generators: map[digest]string{}}
	r := &manifests.Reader{Budget: manifests.NewBudget(), Relevant: mayMentionKind}
	readers := map[model.Object]string{} // the names of the generators, by their results of valueSourcesOf
	r.Add = func(o manifests.Object) error {
		if o.Kind == "" && !generatorFile.MatchString(o.Where) {
			if lacksOnlyKind(o.JSON) {
				r.Unread = append(r.Unread, o.Where+", which has no kind")
			}
			return nil
		}

		decoded, err := r.Decode(o)
		if err != nil {
			return err
		}
		if o.Kind == "" || generatorType.MatchString(o.GroupVersionKind().GroupKind().String()) {
			name := o.Where
			if decoded.GetName() != "" {
				name = idOf(decoded).String()
			}

			m.generators[digestOf(decoded.Object)] = name
			for _, values := range valueSourcesOf(o.JSON) {
				readers[values] = name
			}

			if decoded.Object["spec"] == nil && namesOtherFiles.Match(o.JSON) {
				r.Unread = append(r.Unread, fmt.Sprintf("the objects that %s generates from other files; pass the rendered output instead", display.Printable(name)))
			}
		}
		if o.Kind == "" || decoded.Object["metadata"] == nil { // for example a kubeconfig, which no template may read
			if o.APIVersion != "" && mayBeInput(decoded) {
				r.Unread = append(r.Unread, o.Where+", which has no metadata")
			}
			return nil
		}

		if dependencyOf(decoded).Kind != "" {
			m.digests[decoded] = contentDigest(decoded)
		}
		if o.Kind == "Secret" {
			metadata := map[string]any{"namespace": decoded.GetNamespace(), "name": decoded.GetName()}
			decoded.Object = map[string]any{"apiVersion": o.APIVersion, "kind": o.Kind, "metadata": metadata}
		}

		m.Objects = append(m.Objects, decoded)
		if o.Kind == "ConfigMap" {
			return readEmbedded(r, decoded, o.Where)
		}
		return nil
	}
	err := r.ReadPaths(f.Paths, f.Stdin, manifests.OpenCheckout)
	m.Unread = r.Unread

	// A HelmRelease, for example, can read its values from a ConfigMap. An edit of that ConfigMap counts as an edit of its reader.
	for o, content := range m.digests {
		values := dependencyOf(o)
		if name := readers[model.Object{Kind: values.Kind, Name: values.Name}]; name != "" {
			m.generators[digestOf(map[string]any{values.String(): content})] = name
		}
	}
	return m, err
}

// lacksOnlyKind reports whether a document without a kind otherwise looks like a Kubernetes object.
func lacksOnlyKind(document []byte) bool {
	var head metav1.PartialObjectMetadata
	return json.Unmarshal(document, &head) == nil && head.APIVersion != "" && head.Name != ""
}

// valueSourcesOf returns the ConfigMaps and Secrets from which a HelmRelease or a Kustomization of Flux reads values.
// They have no namespace, because manifests may omit it.
func valueSourcesOf(generator []byte) []model.Object {
	var fields struct {
		Spec struct {
			ValuesFrom []model.Object
			PostBuild  struct{ SubstituteFrom []model.Object }
		}
	}
	_ = json.Unmarshal(generator, &fields) // a field of another type names nothing
	return append(fields.Spec.ValuesFrom, fields.Spec.PostBuild.SubstituteFrom...)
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
