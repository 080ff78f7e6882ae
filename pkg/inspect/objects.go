package inspect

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

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/inventory"
)

// Kinds of a fleet's surroundings.
const (
	KindPod   = "Pod"
	KindEvent = "Event"
)

// maxLists bounds how deep Lists hold Lists.
const maxLists = 4

// readObjects reads one stream of YAML or JSON documents, named source in errors.
func (in *Input) readObjects(stream io.Reader, source string) error {
	return eachDocument(stream, func(number int, document []byte) error {
		where := source
		if number > 1 {
			where = fmt.Sprintf("%s, document %d", source, number)
		}
		raw, err := toJSON(document)
		if err != nil {
			err = fmt.Errorf("%s %w", where, err)
		} else {
			err = in.readJSON(raw, where)
		}
		if err != nil && in.lenient && !errors.Is(err, errTooLarge) && isForeign(document) {
			in.Ignored++ // a template of a chart, a pipeline, an encrypted Secret of another application
			return nil
		}
		return err
	})
}

// readJSON reads JSON values, one after another.
func (in *Input) readJSON(raw []byte, where string) error {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	for {
		var value json.RawMessage
		err := decoder.Decode(&value)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s is not readable: %w", where, decodeError(err))
		}
		if err := in.value(value, metav1.TypeMeta{}, where, 0); err != nil {
			return err
		}
	}
}

// value reads an object or a List. Items of typed Lists may leave their type
// out, since the List tells it.
func (in *Input) value(raw json.RawMessage, implied metav1.TypeMeta, where string, depth int) error {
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
		return fmt.Errorf("%s holds something that is no object: %w", where, decodeError(err))
	case untyped:
		return fmt.Errorf("%s holds an object without apiVersion or kind", where)
	}
	kind, isList := strings.CutSuffix(head.Kind, "List")
	if !isList {
		return in.object(raw, head.TypeMeta, where)
	}
	// Other members may be repeated: they say the same.
	if err := errors.Join(repeated...); err != nil && strings.Contains(err.Error(), `"items"`) {
		return fmt.Errorf("%s: a List has its items twice, as when two are written one after another without --- between them", where)
	}
	if depth >= maxLists {
		return fmt.Errorf("%s: Lists are nested more than %d deep", where, maxLists)
	}
	if head.Metadata.Continue != "" {
		in.partial[kind] = true
	}
	var items []json.RawMessage
	if len(head.Items) > 0 && json.Unmarshal(head.Items, &items) != nil {
		return fmt.Errorf("%s: items of a List are no list", where)
	}
	for _, item := range items {
		if err := in.value(item, metav1.TypeMeta{APIVersion: head.APIVersion, Kind: kind}, where, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// object reads one object of any kind.
func (in *Input) object(raw json.RawMessage, kind metav1.TypeMeta, where string) error {
	gv, err := schema.ParseGroupVersion(kind.APIVersion)
	if err != nil {
		return fmt.Errorf("%s holds an object with an apiVersion that is none", where)
	}
	known := resourceOf(kind.Kind)
	if known == nil || known.GroupVersion() != gv || isFleet(kind.Kind) && !in.fleet {
		in.Ignored++
		if gv.Group == v1alpha1.GroupName {
			in.foreign[gv.String()+" "+kind.Kind]++
		}
		return nil
	}
	if err := in.allowance.object(len(raw)); err != nil {
		return err
	}
	return in.decode(raw, known, where)
}

// decode reads an object of a kind that matters. A member that occurs twice is
// refused: two readers could read two things.
func (in *Input) decode(raw json.RawMessage, known *inventory.Resource, where string) error {
	kind, object := known.Kind, known.Example.DeepCopyObject().(metav1.Object)
	var into any = object
	if template, ok := object.(*unstructured.Unstructured); ok {
		into = &template.Object
	}
	repeated, err := kjson.UnmarshalStrict(raw, into, kjson.DisallowDuplicateFields)
	if secret, ok := object.(*corev1.Secret); ok && errors.As(err, new(base64.CorruptInputError)) && !isForeign(raw) {
		// No API server stored this: it was encrypted or blacked out since.
		var rest struct {
			Metadata metav1.ObjectMeta `json:"metadata"`
		}
		if err = json.Unmarshal(raw, &rest); err == nil {
			*secret = corev1.Secret{ObjectMeta: rest.Metadata}
		}
	}
	if err != nil {
		return fmt.Errorf("%s: a %s is not readable: %w", where, kind, decodeError(err))
	}
	if len(repeated) > 0 {
		return fmt.Errorf("%s: a %s has members twice: %w", where, kind, errors.Join(repeated...))
	}
	if object.GetNamespace() == "" {
		object.SetNamespace(in.namespace)
	}
	id := identity{kind, object.GetNamespace(), object.GetName()}
	switch {
	case !isName(id.name):
		return fmt.Errorf("%s: a %s has no usable metadata.name", where, kind)
	case id.namespace == "":
		return fmt.Errorf("%s: %s has no namespace; give the one it belongs to with -n", where, id)
	case !isName(id.namespace):
		return fmt.Errorf("%s: %s has no usable metadata.namespace", where, id)
	case in.namespace != "" && id.namespace != in.namespace:
		return nil
	case object.GetUID() == "" && known.GroupVersion() == v1alpha1.SchemeGroupVersion:
		in.unstored++
		return nil
	}
	return in.add(id, &given{object: object, raw: raw, where: where})
}

// isName bounds what names may be, so that they can be printed as they are. It
// leaves names that Kubernetes would refuse to the verdict.
func isName(name string) bool {
	const longest = 253
	isOdd := func(c rune) bool { return c <= ' ' || c > '~' || c == '/' }
	return name != "" && len(name) <= longest && !strings.ContainsFunc(name, isOdd)
}

// decodeError says what is wrong without what was read.
func decodeError(err error) error {
	var wrongType *json.UnmarshalTypeError
	var syntax *json.SyntaxError
	var encoding base64.CorruptInputError
	switch {
	case errors.As(err, &wrongType):
		is, _, _ := strings.Cut(wrongType.Value, " ")
		if wrongType.Field == "" {
			return fmt.Errorf("it is a %s", is)
		}
		return fmt.Errorf("member %s is a %s", wrongType.Field, is)
	case errors.As(err, &syntax):
		return fmt.Errorf("no JSON at byte %d", syntax.Offset)
	case errors.As(err, &encoding):
		return errors.New("a member is not base64")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("it ends in the middle")
	}
	return errors.New("a member has a form it cannot have")
}
