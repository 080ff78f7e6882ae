package publish

import (
	"reflect"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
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
// only for Secrets, errors and unexpected content. For a checkpoint of 1 MB, Into takes about 34 ms and decodeKnown
// 4 ms. One publication decodes more than ten such objects.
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
