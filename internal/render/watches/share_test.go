package watches

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
)

// randomValue has so few choices that two results often have parts in common.
func randomValue(r *rand.Rand, depth int) any {
	leaves := []any{
		nil, "", "a", false, int64(0), int64(1), 0.0, math.Copysign(0, -1), 1.0,
		map[string]any(nil), map[string]any{}, []any(nil), []any{},
	}
	switch {
	case depth == 0 || r.IntN(4) == 0:
		return leaves[r.IntN(len(leaves))]
	case r.IntN(2) == 0:
		var items []any
		for range r.IntN(3) {
			items = append(items, randomValue(r, depth-1))
		}
		return items
	}

	fields := map[string]any{}
	for range r.IntN(3) {
		fields[string(rune('a'+r.IntN(2)))] = randomValue(r, depth-1)
	}
	return fields
}

func TestShare_KeepsContent(t *testing.T) {
	isSame := func(a, b any) bool {
		textOfA, _ := json.Marshal(a)
		textOfB, _ := json.Marshal(b)
		return reflect.DeepEqual(a, b) && string(textOfA) == string(textOfB)
	}

	r := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		value, similar := randomValue(r, 2), randomValue(r, 2)
		want, wantSimilar := runtime.DeepCopyJSONValue(value), runtime.DeepCopyJSONValue(similar)

		got, _ := share(value, similar)
		if !isSame(want, got) || !isSame(want, value) || !isSame(wantSimilar, similar) {
			t.Fatalf("share(%#v, %#v) = %#v, and leaves the arguments as %#v and %#v", want, wantSimilar, got, value, similar)
		}
	}
}

func TestWatch_ObjectsShareEqualFields(t *testing.T) {
	w := &watch{}
	specOf := func(name string) reflect.Value {
		cached, err := w.toEntry(object(t, "{apiVersion: v1, kind: Service, metadata: {name: "+name+"}, spec: {ports: [{port: 80}]}}"))
		if err != nil {
			t.Fatal(err)
		}

		spec, _, _ := unstructured.NestedFieldNoCopy(cached.(*entry).object.Object, "spec")
		return reflect.ValueOf(spec)
	}

	if first, second := specOf("a"), specOf("b"); first.Pointer() != second.Pointer() {
		t.Error("two Services with equal specs each have a copy of it")
	}
}
