package preview

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"strings"

	yaml "go.yaml.in/yaml/v3"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	sigsyaml "sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/rawinput"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// manifestReader reads manifests that people wrote. Unlike stored objects, they can have YAML aliases, lack a
// namespace, and lie among templates and encrypted Secrets.
//
// It goes from paths to files, documents and values, unwraps Lists, and passes each object to add. It has two users:
//   - ReadFiles, for the preview command, collects typed objects of a few kinds in the field in.
//   - ReadManifests, for diff -f, collects untyped objects of all kinds, and uses only in.Unread.
type manifestReader struct {
	in        Input
	namespace string
	budget    rawinput.Budget
	// seen holds the JSON of the objects read so far, to tell a copy from a conflicting object with the same name.
	seen map[model.Object][]byte
	// add receives each object. relevant matches the invalid documents that are worth reporting.
	add      func(o *unstructured.Unstructured, version, kind, where string) error
	relevant *regexp.Regexp
}

// ReadFiles reads the objects that a preview needs. Documents that it must skip are listed in Input.Unread.
func ReadFiles(f *cli.Files) (*Input, error) {
	r := &manifestReader{
		namespace: cmp.Or(f.Namespace, metav1.NamespaceDefault),
		budget:    rawinput.NewBudget(),
		seen:      map[model.Object][]byte{},
	}

	// Files show only a part of a cluster, so any Service or Secret that they lack may still exist.
	r.in.IsUnknown = func(model.Object) bool { return true }
	r.add = r.addTyped
	r.relevant = mentionsPreviewedKind
	if err := r.readPaths(f, rawinput.OpenTree); err != nil {
		return nil, err
	}
	return &r.in, nil
}

// Manifests are the objects of some files, in their order.
type Manifests struct {
	Objects []*unstructured.Unstructured
	// Unread describes the documents that had to be skipped.
	Unread []string
}

// ReadManifests reads objects of all kinds. It sets no default namespace, and keeps only the names of Secrets.
func ReadManifests(f *cli.Files) (Manifests, error) {
	var objects []*unstructured.Unstructured
	r := &manifestReader{budget: rawinput.NewBudget(), relevant: mayMentionKind}
	r.add = func(o *unstructured.Unstructured, version, kind, where string) error {
		if kind == "" || o.Object["metadata"] == nil {
			return nil // for example a kubeconfig, which no template may read
		}

		decoded, err := normalizeManifest(o, version, kind, &r.budget)
		if err != nil {
			return err
		}

		objects = append(objects, decoded)
		if kind == "ConfigMap" {
			return r.readEmbedded(decoded, where)
		}
		return nil
	}
	err := r.readPaths(f, rawinput.OpenCheckout)
	return Manifests{Objects: objects, Unread: r.in.Unread}, err
}

// mentionsTemplate matches the manifest of a template.
var mentionsTemplate = regexp.MustCompile(`(?m)(^|[{,])\s*["']?kind["']?\s*:\s*["']?HAProxyTemplateConfig\b`)

// readEmbedded reads the objects that the chart's setup Job applies from its ConfigMap. A template in any other
// ConfigMap is listed in r.in.Unread, because it is unknown whether something applies it.
func (r *manifestReader) readEmbedded(configMap *unstructured.Unstructured, where string) error {
	data, _ := configMap.Object["data"].(map[string]any)
	objects, hasObjects := data["objects.yaml"].(string)
	if hasObjects && strings.Contains(configMap.GetName(), "holdfast-setup") {
		return r.readSetupObjects(objects)
	}

	for _, value := range data {
		if text, _ := value.(string); mentionsTemplate.MatchString(text) {
			r.in.Unread = append(r.in.Unread,
				fmt.Sprintf("the template inside ConfigMap %s in %s", display.Printable(configMap.GetName()), where))
			break
		}
	}
	return nil
}

// readSetupObjects accepts only the kinds that the Job does. Otherwise an author could hide the deletion of an Ingress by moving it here.
func (r *manifestReader) readSetupObjects(objects string) error {
	add := r.add
	defer func() { r.add = add }()
	r.add = func(o *unstructured.Unstructured, version, kind, where string) error {
		switch kind {
		case "CustomResourceDefinition", "Namespace", "HAProxyTemplateConfig":
			return add(o, version, kind, where)
		}
		return errors.New("has a kind that the setup Job refuses")
	}
	if err := r.readFile([]byte(objects), "objects.yaml", true); err != nil {
		return fmt.Errorf("is invalid: %w", err)
	}
	return nil
}

// normalizeManifest returns an object with its apiVersion and kind set. Of a Secret, it keeps only the name and
// namespace. It modifies o.
func normalizeManifest(o *unstructured.Unstructured, version, kind string, budget *rawinput.Budget) (*unstructured.Unstructured, error) {
	if kind == "Secret" {
		o.Object = map[string]any{"metadata": map[string]any{"namespace": o.GetNamespace(), "name": o.GetName()}}
	}

	o.SetAPIVersion(version)
	o.SetKind(kind)
	raw, err := json.Marshal(o.Object)
	if err := errors.Join(err, budget.Consume(len(raw))); err != nil {
		return nil, err
	}

	// Decode again, so that integers have the same type as in objects from a cluster.
	decoded := &unstructured.Unstructured{}
	if err := utiljson.Unmarshal(raw, &decoded.Object); err != nil {
		return nil, rawinput.DecodeError(err)
	}
	return decoded, nil
}

func (r *manifestReader) readPaths(f *cli.Files, open func(string, io.Reader, *rawinput.Budget) (*rawinput.Tree, error)) error {
	for _, name := range f.Paths {
		tree, err := open(name, f.Stdin, &r.budget)
		if err != nil {
			return err
		}

		for _, file := range tree.Names() {
			if !tree.Single && !rawinput.HasExtension(file, rawinput.Extensions) {
				continue
			}

			content, err := tree.Read(file)
			if err == nil {
				err = r.readFile(content, path.Join(tree.Name, file), tree.Single)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// mayMentionKind matches a document that may be a Kubernetes object, because it may have the key "kind". An author could
// disguise that key, so it also matches escapes ("\x6bind"), tags (!!binary) and the zero bytes of UTF-16.
var mayMentionKind = regexp.MustCompile(`\bkind\b|\\[xuU\r\n]|!\S|\x00`)

// mentionsPreviewedKind matches text such as kind: Ingress or "kind":"ServiceList".
var mentionsPreviewedKind = regexp.MustCompile(`kind["']?\s*:\s*["']?(Ingress|IngressClass|Service|ConfigMap)(List)?\b`)

// readFile reads all documents. An invalid one is an error only if the user named the file.
func (r *manifestReader) readFile(content []byte, source string, isNamed bool) error {
	documents := utilyaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(content)))
	for number := 1; ; number++ {
		document, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}

		where := fmt.Sprintf("%s, document %d", display.Printable(source), number)
		if err != nil {
			document = content // the document is not available, so the whole file decides whether to report it
			err = errors.New("has text after a document separator")
		} else if !rawinput.IsBlank(document) {
			err = r.readDocument(document, where)
		}
		if err == nil {
			continue
		}

		switch {
		case isNamed || errors.Is(err, rawinput.ErrTooLarge):
			return fmt.Errorf("%s %w", where, err)
		case r.relevant.Match(document):
			r.in.Unread = append(r.in.Unread, fmt.Sprintf("%s, which %v", where, err))
		}
	}
}

func (r *manifestReader) readDocument(document []byte, where string) error {
	values, err := decodeManifest(document, &r.budget)
	for i := 0; err == nil && i < len(values); i++ {
		err = r.readValue(values[i], metav1.TypeMeta{}, where, 0)
	}
	return err
}

// decodeManifest decodes a sequence of JSON objects, or one YAML document.
func decodeManifest(document []byte, budget *rawinput.Budget) (values []map[string]any, err error) {
	if err := rawinput.ChargeYAMLIndicators(document, budget); err != nil {
		return nil, err
	}
	if bytes.IndexByte(document, 0) >= 0 {
		return nil, errors.New("is not UTF-8 text") // the document separators of UTF-16 would go unnoticed
	}

	// Try JSON first. The document is treated as YAML only if not even its first value is a JSON object.
	values, err = decodeJSONObjects(document)
	if err == nil {
		return values, nil
	}
	if len(values) > 0 {
		return nil, fmt.Errorf("is not valid JSON: %w", rawinput.DecodeError(err))
	}

	value, err := decodeYAMLObject(document)
	if err != nil {
		return nil, err
	}
	return []map[string]any{value}, nil
}

// decodeJSONObjects decodes a sequence of JSON objects. With an error, it returns the objects that precede it.
func decodeJSONObjects(document []byte) ([]map[string]any, error) {
	var values []map[string]any
	decoder := json.NewDecoder(bytes.NewReader(document))
	for {
		var value map[string]any
		err := decoder.Decode(&value)
		if errors.Is(err, io.EOF) {
			return values, nil
		}
		if err != nil {
			return values, err
		}

		values = append(values, value)
	}
}

// decodeYAMLObject parses a document twice: first to measure its aliases, and then to expand them.
func decodeYAMLObject(document []byte) (map[string]any, error) {
	var root yaml.Node
	if err := yaml.Unmarshal(document, &root); err != nil {
		return nil, rawinput.YAMLError(err)
	}

	// Aliases may multiply the size of a document only by a small factor, plus 64 KiB for short documents.
	const maxExpansion = 8
	expansion := &rawinput.Allowance{Limit: maxExpansion*int64(len(document)) + 1<<16, Unit: "bytes after expanding YAML aliases"}
	if err := chargeExpanded(&root, expansion, 0); err != nil {
		return nil, err
	}

	var value map[string]any
	if sigsyaml.Unmarshal(document, &value) != nil {
		return nil, errors.New("is not an object; render templates first") // the error can quote a Secret
	}
	return value, nil
}

// chargeExpanded charges the size that a node would have with its aliases expanded, without expanding them.
func chargeExpanded(n *yaml.Node, size *rawinput.Allowance, depth int) error {
	if depth > rawinput.MaxNesting {
		return fmt.Errorf("has values that are nested more than %d deep", rawinput.MaxNesting)
	}
	if n.Alias != nil {
		return chargeExpanded(n.Alias, size, depth+1)
	}

	err := size.Charge(int64(1 + len(n.Value)))
	for i := 0; err == nil && i < len(n.Content); i++ {
		err = chargeExpanded(n.Content[i], size, depth+1)
	}
	return err
}

// readValue reads an object or a List. implied is the type of the items of a typed List.
func (r *manifestReader) readValue(value map[string]any, implied metav1.TypeMeta, where string, depth int) error {
	if err := r.budget.Entries.Charge(1); err != nil {
		return err
	}

	o := &unstructured.Unstructured{Object: value}
	version := cmp.Or(o.GetAPIVersion(), implied.APIVersion)
	kind := cmp.Or(o.GetKind(), implied.Kind)

	// As in kubectl, a value is a List if it has the field items, whatever its kind is called.
	if _, isList := value["items"]; !isList {
		return r.add(o, version, kind, where)
	}

	// kubectl may apply a nested value itself instead of its items, so read both.
	if depth > 0 && !strings.HasSuffix(kind, "List") {
		if err := r.add(o, version, kind, where); err != nil {
			return err
		}
	}

	kind = strings.TrimSuffix(kind, "List")
	if depth >= rawinput.MaxLists {
		return fmt.Errorf("has Lists that are nested more than %d deep", rawinput.MaxLists)
	}

	items, _ := value["items"].([]any)
	for _, item := range items {
		object, _ := item.(map[string]any)
		if err := r.readValue(object, metav1.TypeMeta{APIVersion: version, Kind: kind}, where, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// addTyped adds an object to r.in if a preview needs its kind. An unusable object is listed in r.in.Unread.
func (r *manifestReader) addTyped(o *unstructured.Unstructured, version, kind, where string) error {
	o.SetNamespace(cmp.Or(o.GetNamespace(), r.namespace))
	id := model.Object{Kind: kind, Namespace: o.GetNamespace(), Name: o.GetName()}
	skip := func(why string) error {
		r.in.Unread = append(r.in.Unread, fmt.Sprintf("%s in %s, because %s", display.Printable(id.String()), where, why))
		return nil
	}
	decode := r.decoderFor(version + " " + kind)
	if decode == nil && kind == "Ingress" {
		return skip("its apiVersion is not networking.k8s.io/v1")
	}

	isEncrypted := kind == "Secret" && o.Object["sops"] != nil
	if decode == nil || isEncrypted {
		return nil
	}

	raw, err := json.Marshal(o.Object)
	if err := errors.Join(err, r.budget.Consume(len(raw))); err != nil {
		return err
	}

	// Deployments and DaemonSets are only searched for the flags of ingress-nginx, so equal names are no conflict.
	isWorkload := version == "apps/v1"
	if first, seen := r.seen[id]; seen && !isWorkload {
		if bytes.Equal(first, raw) {
			return nil
		}
		return skip("an earlier object has the same name")
	}

	r.seen[id] = raw
	if err := decode(raw); err != nil {
		return skip(err.Error())
	}
	return nil
}

// decoderFor returns nil for the types that a preview does not need.
func (r *manifestReader) decoderFor(versionAndKind string) func([]byte) error {
	switch versionAndKind {
	case "networking.k8s.io/v1 Ingress":
		return func(raw []byte) error { return decodeInto(raw, &r.in.Ingresses) }
	case "networking.k8s.io/v1 IngressClass":
		return func(raw []byte) error { return decodeInto(raw, &r.in.Classes) }
	case "v1 Service":
		return func(raw []byte) error { return decodeInto(raw, &r.in.Services) }
	case "v1 ConfigMap":
		return func(raw []byte) error { return decodeInto(raw, &r.in.ConfigMaps) }
	case "apps/v1 Deployment", "apps/v1 DaemonSet":
		return func(raw []byte) error { return decodeInto(raw, &r.in.Workloads) }
	case "v1 Secret":
		return r.decodeSecret
	}
	return nil
}

// decodeSecret applies the defaults of the API server.
func (r *manifestReader) decodeSecret(raw []byte) error {
	if err := decodeInto(raw, &r.in.Secrets); err != nil {
		return err
	}

	s := r.in.Secrets[len(r.in.Secrets)-1]
	s.Type = cmp.Or(s.Type, corev1.SecretTypeOpaque)
	if s.Data == nil {
		s.Data = map[string][]byte{}
	}

	for key, value := range s.StringData {
		s.Data[key] = []byte(value)
	}
	return nil
}
