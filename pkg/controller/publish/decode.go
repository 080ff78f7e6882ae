package publish

import (
	"bytes"
	"reflect"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"google.golang.org/protobuf/encoding/protowire"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// knownFieldsOnly rejects unknown and duplicate fields. It can therefore bypass
// AuxiliaryFileReferences.UnmarshalJSON, which exists to find them.
var knownFieldsOnly = json.JoinOptions(json.RejectUnknownMembers(true), json.WithUnmarshalers(
	json.UnmarshalFromFunc(func(d *jsontext.Decoder, refs *v1alpha1.AuxiliaryFileReferences) error {
		type plain v1alpha1.AuxiliaryFileReferences
		return json.UnmarshalDecode(d, (*plain)(refs))
	})))

// decode is like result.Into for an empty object or list. Into scans a HAProxyCfg up to eight times, so it is used
// only for Secrets, errors and unexpected content.
func (k *kindClient) decode(result rest.Result, into runtime.Object) error {
	if raw, err := result.Raw(); err == nil && k.name != v1alpha1.KindSecret && k.decodeKnown(raw, into) {
		return nil
	}
	return result.Into(into)
}

// decodeKnown decodes a custom resource or a list of them in one pass. If raw has anything unexpected, it returns
// false and leaves into empty.
func (k *kindClient) decodeKnown(raw []byte, into runtime.Object) bool {
	err := json.Unmarshal(raw, into, knownFieldsOnly)
	kind := into.GetObjectKind().GroupVersionKind()
	if err != nil || kind.GroupVersion() != v1alpha1.SchemeGroupVersion || strings.TrimSuffix(kind.Kind, "List") != k.name {
		reflect.ValueOf(into).Elem().SetZero()
		return false
	}
	into.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{})
	return true
}

// Protobuf field numbers of runtime.Unknown, PartialObjectMetadataList, its items, and ObjectMeta.
const (
	fieldTypeMeta, fieldRaw                   = 1, 2
	fieldMetadata, fieldItems                 = 1, 2
	fieldName, fieldUID, fieldResourceVersion = 1, 5, 6
)

// decodeVersions decodes a PartialObjectMetadataList in protobuf, but only the name, UID and resourceVersion of its
// items. ok is false for any other input.
func decodeVersions(raw []byte) (list metav1.PartialObjectMetadataList, ok bool) {
	envelope, ok := bytes.CutPrefix(raw, []byte("k8s\x00"))
	each := func(message []byte, wanted protowire.Number, visit func([]byte)) {
		for ok && len(message) > 0 {
			number, wireType, size := protowire.ConsumeField(message)
			if size < 0 {
				ok = false
				return
			}
			if number == wanted && wireType == protowire.BytesType {
				_, _, tagSize := protowire.ConsumeTag(message)
				value, _ := protowire.ConsumeBytes(message[tagSize:])
				visit(value)
			}
			message = message[size:]
		}
	}
	field := func(message []byte, wanted protowire.Number) (last []byte) {
		each(message, wanted, func(value []byte) { last = value })
		return last
	}
	var kind runtime.TypeMeta
	body := field(envelope, fieldRaw)
	if kind.Unmarshal(field(envelope, fieldTypeMeta)) != nil || kind.Kind != "PartialObjectMetadataList" ||
		list.ListMeta.Unmarshal(field(body, fieldMetadata)) != nil {
		return list, false
	}
	list.Items = make([]metav1.PartialObjectMetadata, 0, pageSize)
	each(body, fieldItems, func(item []byte) {
		meta := field(item, fieldMetadata)
		list.Items = append(list.Items, metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{
			Name: string(field(meta, fieldName)), UID: types.UID(field(meta, fieldUID)), ResourceVersion: string(field(meta, fieldResourceVersion)),
		}})
	})
	return list, ok
}
