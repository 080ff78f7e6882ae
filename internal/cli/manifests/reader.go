package manifests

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
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	sigsyaml "sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/cli/display"
)

// Reader reads manifests that people wrote. Unlike stored objects, they can have YAML aliases, lack a
// namespace, and lie among templates and encrypted Secrets.
//
// It goes from paths to files, documents and values, unwraps Lists, and passes each object to Add.
type Reader struct {
	Budget Budget
	Add    func(o *unstructured.Unstructured, version, kind, where string) error
	// Relevant matches the invalid documents that are worth reporting.
	Relevant *regexp.Regexp
	// Unread describes the documents that had to be skipped.
	Unread []string
}

// ReadPaths reads the files of each path. open is OpenTree or OpenCheckout.
func (r *Reader) ReadPaths(paths []string, stdin io.Reader, open func(string, io.Reader, *Budget) (*Tree, error)) error {
	for _, name := range paths {
		tree, err := open(name, stdin, &r.Budget)
		if err != nil {
			return err
		}

		for _, file := range tree.Names() {
			if !tree.Single && !HasExtension(file, Extensions) {
				continue
			}

			content, err := tree.Read(file)
			if err == nil {
				err = r.ReadFile(content, path.Join(tree.Name, file), tree.Single)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// ReadFile reads all documents. An invalid one is an error only if the user named the file.
func (r *Reader) ReadFile(content []byte, source string, isNamed bool) error {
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
		} else if !IsBlank(document) {
			err = r.readDocument(document, where)
		}
		if err == nil {
			continue
		}

		switch {
		case isNamed || errors.Is(err, ErrTooLarge):
			return fmt.Errorf("%s %w", where, err)
		case r.Relevant.Match(document):
			r.Unread = append(r.Unread, fmt.Sprintf("%s, which %v", where, err))
		}
	}
}

func (r *Reader) readDocument(document []byte, where string) error {
	values, err := decodeManifest(document, &r.Budget)
	for i := 0; err == nil && i < len(values); i++ {
		err = r.readValue(values[i], metav1.TypeMeta{}, where, 0)
	}
	return err
}

// decodeManifest decodes a sequence of JSON objects, or one YAML document.
func decodeManifest(document []byte, budget *Budget) (values []map[string]any, err error) {
	if err := ChargeYAMLIndicators(document, budget); err != nil {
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
		return nil, fmt.Errorf("is not valid JSON: %w", DecodeError(err))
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
		return nil, YAMLError(err)
	}

	// Aliases may multiply the size of a document only by a small factor, plus 64 KiB for short documents.
	const maxExpansion = 8
	expansion := &Allowance{Limit: maxExpansion*int64(len(document)) + 1<<16, Unit: "bytes after expanding YAML aliases"}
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
func chargeExpanded(n *yaml.Node, size *Allowance, depth int) error {
	if depth > MaxNesting {
		return fmt.Errorf("has values that are nested more than %d deep", MaxNesting)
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
func (r *Reader) readValue(value map[string]any, implied metav1.TypeMeta, where string, depth int) error {
	if err := r.Budget.Entries.Charge(1); err != nil {
		return err
	}

	o := &unstructured.Unstructured{Object: value}
	version := cmp.Or(o.GetAPIVersion(), implied.APIVersion)
	kind := cmp.Or(o.GetKind(), implied.Kind)

	// As in kubectl, a value is a List if it has the field items, whatever its kind is called.
	if _, isList := value["items"]; !isList {
		return r.Add(o, version, kind, where)
	}

	// kubectl may apply a nested value itself instead of its items, so read both.
	if depth > 0 && !strings.HasSuffix(kind, "List") {
		if err := r.Add(o, version, kind, where); err != nil {
			return err
		}
	}

	kind = strings.TrimSuffix(kind, "List")
	if depth >= MaxLists {
		return fmt.Errorf("has Lists that are nested more than %d deep", MaxLists)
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
