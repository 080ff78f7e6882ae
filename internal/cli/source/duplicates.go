package source

import (
	"encoding/json"
	"fmt"
	"reflect"

	"k8s.io/apimachinery/pkg/util/resourceversion"
	kjson "sigs.k8s.io/json"
)

// add adds an object to the input. If the object is already present, the higher resourceVersion
// wins. Copies of the same version are merged. It returns an error if the copies conflict and
// cannot be ordered.
func (in *Input) add(id ObjectKey, entry *inputObject) error {
	before := in.objects[id]
	if before == nil || reflect.DeepEqual(before.object, entry.object) {
		in.objects[id] = entry
		return nil
	}

	order, err := resourceversion.CompareResourceVersion(before.object.GetResourceVersion(), entry.object.GetResourceVersion())
	sameVersion := err == nil && order == 0
	if sameVersion && before.object.GetUID() == entry.object.GetUID() {
		if merged := mergeCopies(before.raw, entry.raw); merged != nil {
			delete(in.objects, id)
			return in.decode(merged, ResourceOf(id.Kind), entry.source)
		}
	}
	if err != nil || sameVersion {
		return fmt.Errorf("%s in namespace %s appears twice with different content: in %s and in %s", id, id.Namespace, before.source, entry.source)
	}
	if order < 0 {
		in.objects[id] = entry
	}
	return nil
}

// mergeCopies merges two copies of the same object version, or returns nil if they conflict.
// Copies can differ because exports redact fields and kubectl omits managedFields.
func mergeCopies(a, b json.RawMessage) json.RawMessage {
	var left, right any
	if kjson.UnmarshalCaseSensitivePreserveInts(a, &left) != nil || kjson.UnmarshalCaseSensitivePreserveInts(b, &right) != nil {
		return nil
	}
	merged, ok := mergeValues(left, right)
	if !ok {
		return nil
	}
	raw, _ := json.Marshal(merged) // decoded JSON can always be encoded
	return raw
}

// mergeValues returns the union of two JSON values, and may modify a. ok is false if they disagree about a field.
func mergeValues(a, b any) (merged any, ok bool) {
	left, leftIsObject := a.(map[string]any)
	right, rightIsObject := b.(map[string]any)
	switch {
	case a == nil:
		return b, true
	case b == nil:
		return a, true
	case !leftIsObject || !rightIsObject:
		return a, reflect.DeepEqual(a, b)
	}

	for name, value := range right {
		left[name], ok = mergeValues(left[name], value)
		if !ok {
			return nil, false
		}
	}
	return left, true
}
