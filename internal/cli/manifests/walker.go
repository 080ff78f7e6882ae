package manifests

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kjson "sigs.k8s.io/json"

	"github.com/holdfast-project/holdfast/internal/cli/display"
)

// maxLists limits the nesting depth of Lists.
const maxLists = 4

// Object is a document or an item of a List. It may lack a type, and may be any JSON value except null.
type Object struct {
	// TypeMeta is also set for an item of a typed List, whose JSON can omit it.
	metav1.TypeMeta
	JSON json.RawMessage
	// Where is a printable location, such as "edge.yaml, document 3".
	Where string
}

// DocumentError says why a document cannot be read.
type DocumentError struct {
	Where string
	// Err reads as the rest of a sentence, such as "is not valid YAML".
	Err error
}

func (e *DocumentError) Error() string { return e.Where + " " + e.Err.Error() }
func (e *DocumentError) Unwrap() error { return e.Err }

// Walker finds the objects in manifests and backups. It accepts what kubectl does.
type Walker struct {
	Budget *Budget
	// IsBackup selects the rules for stored objects: see documentBuffer and scalarOf.
	IsBackup bool
	Add      func(Object) error
	// Tolerate reports whether to continue after an invalid document. It may be nil, and cannot excuse ErrTooLarge.
	Tolerate func(document []byte, err error) bool
	// OnPage receives the kind of the items of each List that has further pages. It may be nil.
	OnPage func(kind string)
}

// ReadStream passes each object in a stream of YAML or JSON documents to Add.
func (w *Walker) ReadStream(stream io.Reader, name string) error {
	name = display.Printable(name)
	return eachDocument(Text(stream), w.IsBackup, func(number int, document []byte) error {
		where := name
		if number > 1 {
			where = fmt.Sprintf("%s, document %d", name, number)
		}

		err := w.readDocument(document, where)
		switch {
		case errors.Is(err, ErrTooLarge):
			return fmt.Errorf("%s: %w", where, err)
		case err != nil && w.Tolerate != nil && w.Tolerate(document, err):
			return nil
		}
		return err
	})
}

// startsLikeJSON matches the start of a JSON object. YAML in flow style can start like that too.
var startsLikeJSON = regexp.MustCompile(`^\s*\{\s*["}]`)

// readDocument reads a sequence of JSON values, or else one YAML document.
func (w *Walker) readDocument(document []byte, where string) error {
	if err := w.Budget.Entries.Charge(1); err != nil {
		return err
	}

	var values []json.RawMessage
	var jsonErr error
	if startsLikeJSON.Match(document) {
		values, jsonErr = w.splitJSON(json.NewDecoder(bytes.NewReader(document)), false)
	}
	if errors.Is(jsonErr, ErrTooLarge) {
		return jsonErr
	}
	if values == nil {
		raw, err := w.yamlToJSON(document)
		switch {
		case err != nil && jsonErr != nil:
			return &DocumentError{where, fmt.Errorf("is not valid JSON: %w", DecodeError(jsonErr))}
		case errors.Is(err, ErrTooLarge):
			return err
		case err != nil:
			return &DocumentError{where, err}
		}

		values = []json.RawMessage{bytes.TrimSpace(raw)}
	}

	for _, value := range values {
		if err := w.walk(Object{JSON: value, Where: where}, 0); err != nil {
			return err
		}
	}
	return nil
}

// splitJSON returns the values of a decoder up to the end of its input, or of the array that it has entered.
func (w *Walker) splitJSON(decoder *json.Decoder, inArray bool) (values []json.RawMessage, err error) {
	for !inArray || decoder.More() {
		var value json.RawMessage
		err := decoder.Decode(&value)
		if errors.Is(err, io.EOF) {
			break
		}
		if err := errors.Join(err, w.Budget.Entries.Charge(1)); err != nil {
			return nil, err
		}

		values = append(values, value)
	}
	return values, nil
}

// walk passes an object or the items of a List to Add. The type of o applies if its JSON has no kind.
func (w *Walker) walk(o Object, depth int) error {
	if string(o.JSON) == "null" {
		return nil
	}

	var head struct {
		metav1.TypeMeta `json:",inline"`
		Items           json.RawMessage `json:"items"`
		Metadata        struct {
			Continue string `json:"continue"`
		} `json:"metadata"`
	}
	repeated, _ := kjson.UnmarshalStrict(o.JSON, &head, kjson.DisallowDuplicateFields) // Add reports values of the wrong type
	if head.Kind != "" {
		o.TypeMeta = head.TypeMeta
	}

	// As in kubectl, a value is a List if it has items, whatever its kind is called.
	itemKind, isNamedList := strings.CutSuffix(o.Kind, "List")
	hasItems := bytes.HasPrefix(head.Items, []byte("[")) || string(head.Items) == "null"
	isUntyped := o.Kind == "" && depth == 0
	switch {
	case isNamedList && head.Items != nil && !hasItems:
		return &DocumentError{o.Where, errors.New("has a List whose items are not an array")}
	case !hasItems || isUntyped:
		return w.Add(o)
	case strings.Contains(fmt.Sprint(repeated), `"items"`): // other duplicate fields of a List lose no data
		return &DocumentError{o.Where, errors.New("has a List with two items fields; separate concatenated Lists with ---")}
	case depth >= maxLists:
		return &DocumentError{o.Where, fmt.Errorf("has Lists that are nested more than %d deep", maxLists)}
	case depth > 0 && !isNamedList: // kubectl may apply a nested value itself instead of its items, so read both
		if err := w.Add(o); err != nil {
			return err
		}
	}
	if head.Metadata.Continue != "" && w.OnPage != nil {
		w.OnPage(itemKind)
	}

	decoder := json.NewDecoder(bytes.NewReader(head.Items))
	_, _ = decoder.Token() // "[" or null
	items, err := w.splitJSON(decoder, true)
	for i := 0; err == nil && i < len(items); i++ {
		err = w.walk(Object{metav1.TypeMeta{APIVersion: o.APIVersion, Kind: itemKind}, items[i], o.Where}, depth+1)
	}
	return err
}
