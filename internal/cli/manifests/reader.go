package manifests

import (
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utiljson "k8s.io/apimachinery/pkg/util/json"
)

// Reader reads manifests that people wrote. Unlike stored objects, they can lack a namespace, and lie among
// templates and encrypted Secrets.
type Reader struct {
	Budget Budget
	// Add receives each object. Its error must read as the rest of a sentence about the document.
	Add func(Object) error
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

			content, err := tree.Open(file)
			if err == nil {
				err = errors.Join(r.ReadFile(content, path.Join(tree.Name, file), tree.Single), content.Close())
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// ReadFile reads all documents. An invalid one is an error only if the user named the file.
func (r *Reader) ReadFile(content io.Reader, name string, isNamed bool) error {
	w := &Walker{Budget: &r.Budget, Add: r.addObject}
	w.Tolerate = func(document []byte, err error) bool {
		invalid, ok := errors.AsType[*DocumentError](err)
		if ok && !isNamed && r.Relevant.Match(document) {
			r.Unread = append(r.Unread, fmt.Sprintf("%s, which %v", invalid.Where, invalid.Err))
		}
		return ok && !isNamed
	}
	return w.ReadStream(content, name)
}

func (r *Reader) addObject(o Object) error {
	err := errors.New("is not an object; render templates first")
	if o.JSON[0] == '{' {
		err = r.Add(o)
	}
	if err == nil || errors.Is(err, ErrTooLarge) {
		return err
	}
	return &DocumentError{o.Where, err}
}

// Decode charges an object to the budget, and returns it with its apiVersion and kind set.
func (r *Reader) Decode(o Object) (*unstructured.Unstructured, error) {
	if err := errors.Join(r.Budget.Consume(len(o.JSON)), r.Budget.ManifestValues.Charge(countValues(o.JSON))); err != nil {
		return nil, err
	}

	decoded := &unstructured.Unstructured{}
	if err := utiljson.Unmarshal(o.JSON, &decoded.Object); err != nil {
		return nil, fmt.Errorf("is invalid: %w", DecodeError(err))
	}

	decoded.SetAPIVersion(o.APIVersion)
	decoded.SetKind(o.Kind)
	return decoded, nil
}
