package source

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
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

// walker returns a reader that adds the objects of a backup or a response to the input. If it is lenient, it skips
// unrelated documents instead of failing, such as a Helm template, the index of a backup tool, or another application's
// encrypted Secret.
func (in *Input) walker(isLenient bool) *manifests.Walker {
	return &manifests.Walker{
		Budget:   &in.Budget,
		IsBackup: true,
		Add:      func(o manifests.Object) error { return in.readObject(o, isLenient) },
		OnPage:   func(kind string) { in.partialKinds[kind] = true },
		Tolerate: func(document []byte, _ error) bool {
			isSkipped := isLenient && manifests.IsUnrelated(document)
			if isSkipped {
				in.Ignored++
			}
			return isSkipped
		},
	}
}

// readObject reads one object, and skips it if its kind is irrelevant.
func (in *Input) readObject(o manifests.Object, isLenient bool) error {
	switch isUntyped := o.Kind == "" || o.APIVersion == ""; {
	case isUntyped && isLenient:
		in.Ignored++
		return nil
	case o.JSON[0] != '{':
		return fmt.Errorf("%s contains a value that is not an object", o.Where)
	case isUntyped:
		return fmt.Errorf("%s contains an object without apiVersion or kind", o.Where)
	}

	gv, err := schema.ParseGroupVersion(o.APIVersion)
	if err != nil {
		return fmt.Errorf("%s contains an object with an invalid apiVersion", o.Where)
	}
	if gv == views.SchemeGroupVersion && o.Kind == recordKind {
		return in.readRecord(o.JSON, o.Where)
	}

	known := ResourceOf(o.Kind)
	if known == nil || known.GroupVersion() != gv || isUnrelatedPodOrEvent(o.Kind, o.JSON) {
		in.Ignored++
		if gv.Group == v1alpha1.GroupName {
			in.unsupportedKinds[gv.String()+" "+o.Kind]++
		}
		return nil
	}
	if err := in.Budget.Consume(len(o.JSON) + len(o.Where)); err != nil {
		return err
	}
	return in.decode(o.JSON, known, o.Where)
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
