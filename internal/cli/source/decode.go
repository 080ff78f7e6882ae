package source

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	kjson "sigs.k8s.io/json"

	"github.com/holdfast-project/holdfast/internal/changelog/store"
	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// readObjects reads a stream of YAML or JSON documents. source names the stream in errors.
//
// Each step calls the next, and passes on where, a location for errors such as "edge.yaml, document 3":
//  1. readObjects splits the stream into documents, and converts them to JSON.
//  2. readJSON splits a document into values.
//  3. readValue unwraps Lists.
//  4. readObject skips the kinds that the plugin does not need.
//  5. decode adds the typed object to the input.
func (in *Input) readObjects(stream io.Reader, source string) error {
	return manifests.EachDocument(stream, func(number int, document []byte) error {
		where := source
		if number > 1 {
			where = fmt.Sprintf("%s, document %d", source, number)
		}
		if err := in.Budget.Entries.Charge(1); err != nil {
			return err
		}

		raw, err := manifests.ToJSON(document, &in.Budget)
		if err != nil {
			err = fmt.Errorf("%s %w", where, err)
		} else {
			err = in.readJSON(raw, where)
		}

		malformed := err != nil && !errors.Is(err, manifests.ErrTooLarge)
		if malformed && in.lenient && manifests.IsUnrelated(document) {
			in.Ignored++ // for example a Helm template, a CI pipeline, or another application's encrypted Secret
			return nil
		}
		return err
	})
}

// readJSON reads a sequence of JSON values.
func (in *Input) readJSON(raw []byte, where string) error {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	for {
		var value json.RawMessage
		err := decoder.Decode(&value)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s is not valid JSON: %w", where, manifests.DecodeError(err))
		}
		if err := in.readValue(value, metav1.TypeMeta{}, where, 0); err != nil {
			return err
		}
	}
}

// readValue reads an object or a List. implied is the type of items in a typed List, which can
// omit apiVersion and kind.
func (in *Input) readValue(raw json.RawMessage, implied metav1.TypeMeta, where string, depth int) error {
	if err := in.Budget.Entries.Charge(1); err != nil {
		return err
	}

	var head struct {
		metav1.TypeMeta `json:",inline"`
		Items           json.RawMessage `json:"items"`
		Metadata        struct {
			Continue string `json:"continue"`
		} `json:"metadata"`
	}
	repeated, err := kjson.UnmarshalStrict(raw, &head, kjson.DisallowDuplicateFields)
	if head.Kind == "" {
		head.TypeMeta = implied
	}

	switch untyped := head.Kind == "" || head.APIVersion == ""; {
	case in.lenient && (err != nil || untyped):
		in.Ignored++
		return nil
	case err != nil:
		return fmt.Errorf("%s contains a value that is not an object: %w", where, manifests.DecodeError(err))
	case untyped:
		return fmt.Errorf("%s contains an object without apiVersion or kind", where)
	}

	kind, isList := strings.CutSuffix(head.Kind, "List")
	if !isList {
		return in.readObject(raw, head.TypeMeta, where)
	}

	// Only a duplicate items field loses data. Other duplicate fields are harmless.
	if err := errors.Join(repeated...); err != nil && strings.Contains(err.Error(), `"items"`) {
		return fmt.Errorf("%s: a List has two items fields; separate concatenated Lists with ---", where)
	}
	if depth >= manifests.MaxLists {
		return fmt.Errorf("%s: Lists are nested more than %d deep", where, manifests.MaxLists)
	}
	if head.Metadata.Continue != "" {
		in.partialKinds[kind] = true
	}

	var items []json.RawMessage
	if len(head.Items) > 0 && json.Unmarshal(head.Items, &items) != nil {
		return fmt.Errorf("%s: the items field of a List is not an array", where)
	}

	for _, item := range items {
		if err := in.readValue(item, metav1.TypeMeta{APIVersion: head.APIVersion, Kind: kind}, where, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// readObject reads one object, and skips it if its kind is irrelevant.
func (in *Input) readObject(raw json.RawMessage, kind metav1.TypeMeta, where string) error {
	gv, err := schema.ParseGroupVersion(kind.APIVersion)
	if err != nil {
		return fmt.Errorf("%s contains an object with an invalid apiVersion", where)
	}
	if gv == views.SchemeGroupVersion && kind.Kind == recordKind {
		return in.readRecord(raw, where)
	}

	known := ResourceOf(kind.Kind)
	if known == nil || known.GroupVersion() != gv || isUnrelatedPodOrEvent(kind.Kind, raw) {
		in.Ignored++
		if gv.Group == v1alpha1.GroupName {
			in.unsupportedKinds[gv.String()+" "+kind.Kind]++
		}
		return nil
	}
	if err := in.Budget.Consume(len(raw) + len(where)); err != nil {
		return err
	}
	return in.decode(raw, known, where)
}

// isUnrelatedPodOrEvent reports whether an object is a Pod that is not a proxy, or an Event that is not about a template.
// They are skipped, because a backup of a whole cluster has so many that they would exceed the input's limits.
func isUnrelatedPodOrEvent(kind string, raw json.RawMessage) bool {
	if kind != inventory.KindPod && kind != inventory.KindEvent {
		return false
	}

	var head struct {
		Metadata       metav1.ObjectMeta      `json:"metadata"`
		InvolvedObject corev1.ObjectReference `json:"involvedObject"`
	}
	if json.Unmarshal(raw, &head) != nil {
		return true
	}
	if kind == inventory.KindEvent {
		return head.InvolvedObject.Kind != v1alpha1.KindTemplateConfig
	}
	return head.Metadata.UID == "" || head.Metadata.Labels[fleetstatus.ProxyLabel] != fleetstatus.ProxyLabelValue
}

// decode decodes an object of a relevant kind and adds it to the input.
func (in *Input) decode(raw json.RawMessage, known *inventory.Resource, where string) error {
	kind := known.Kind
	object, err := decodeObject(raw, known, where)
	if err != nil {
		return err
	}
	if secret, ok := object.(*corev1.Secret); ok {
		if records := store.RecordsIn(secret); records != nil {
			return in.addStoredRecords(records)
		}
	}
	if object.GetNamespace() == "" {
		object.SetNamespace(in.namespace)
	}

	id := ObjectKey{kind, object.GetNamespace(), object.GetName()}
	switch {
	case !isSafeName(id.Name):
		return fmt.Errorf("%s: %s has a missing or invalid metadata.name", where, kind)
	case id.Namespace == "":
		return fmt.Errorf("%s: %s has no namespace; specify one with -n", where, id)
	case !isSafeName(id.Namespace):
		return fmt.Errorf("%s: %s has an invalid metadata.namespace", where, id)
	case in.namespace != "" && id.Namespace != in.namespace:
		return nil
	case object.GetUID() == "" && known.GroupVersion() == v1alpha1.SchemeGroupVersion:
		in.withoutUID++
		return nil
	}
	return in.add(id, &inputObject{object: object, raw: raw, source: where})
}

// decodeObject rejects duplicate fields, because parsers disagree about which value wins.
func decodeObject(raw json.RawMessage, known *inventory.Resource, where string) (metav1.Object, error) {
	object := known.Example.DeepCopyObject().(metav1.Object)
	var into any = object
	if template, ok := object.(*unstructured.Unstructured); ok {
		into = &template.Object
	}

	repeated, err := kjson.UnmarshalStrict(raw, into, kjson.DisallowDuplicateFields)
	if secret, ok := object.(*corev1.Secret); ok && errors.As(err, new(base64.CorruptInputError)) && !manifests.IsUnrelated(raw) {
		// The API server only stores valid base64, so the data was encrypted or redacted later.
		// Keep the metadata.
		var rest struct {
			Metadata metav1.ObjectMeta `json:"metadata"`
		}
		if err = json.Unmarshal(raw, &rest); err == nil {
			*secret = corev1.Secret{ObjectMeta: rest.Metadata}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: decoding %s: %w", where, known.Kind, manifests.DecodeError(err))
	}
	if len(repeated) > 0 {
		return nil, fmt.Errorf("%s: %s has duplicate fields: %w", where, known.Kind, errors.Join(repeated...))
	}
	return object, nil
}

// isSafeName reports whether a name can be printed without escaping. It accepts more than
// Kubernetes does, so that verification can report invalid names.
func isSafeName(name string) bool {
	// The limit that Kubernetes sets on object names.
	const longest = 253
	isUnsafe := func(c rune) bool { return c <= ' ' || c > '~' || c == '/' }
	return name != "" && len(name) <= longest && !strings.ContainsFunc(name, isUnsafe)
}

const recordKind = "ChangeRecord"

// readRecord adds a ChangeRecord from a file to the input.
func (in *Input) readRecord(raw json.RawMessage, where string) error {
	if err := in.Budget.Consume(len(raw)); err != nil {
		return err
	}

	record := &views.ChangeRecord{}
	repeated, err := kjson.UnmarshalStrict(raw, record, kjson.DisallowDuplicateFields)
	if err := errors.Join(append(repeated, err)...); err != nil {
		return fmt.Errorf("%s: decoding %s: %w", where, recordKind, manifests.DecodeError(err))
	}
	if in.namespace == "" || record.Namespace == in.namespace {
		in.Records = append(in.Records, record)
	}
	return nil
}

// addStoredRecords adds the records from one of the log's Secrets to the input.
func (in *Input) addStoredRecords(records []*views.ChangeRecord) error {
	const emptyRecordBytes = 1 << 10 // estimated memory of a record without its payload
	for _, r := range records {
		if in.namespace != "" && r.Namespace != in.namespace {
			continue
		}
		if err := in.Budget.Consume(emptyRecordBytes + len(r.Status.Envelope.Payload)); err != nil {
			return err
		}

		in.Records = append(in.Records, r)
	}
	return nil
}
