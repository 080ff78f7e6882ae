package frozen

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// fixed has the values of the types that cannot be filled field by field.
var fixed = map[reflect.Type]any{
	reflect.TypeFor[time.Time]():            time.Date(2001, 2, 3, 4, 5, 6, 0, time.UTC),
	reflect.TypeFor[netip.AddrPort]():       netip.MustParseAddrPort("192.0.2.1:8080"),
	reflect.TypeFor[intstr.IntOrString]():   intstr.FromString("http"),
	reflect.TypeFor[json.RawMessage]():      json.RawMessage(`{"raw":1}`),
	reflect.TypeFor[runtime.RawExtension](): runtime.RawExtension{Raw: []byte(`{"raw":1}`)},
}

// filled returns a T in which no field is zero. A string has the name of its field, and a collection has one element.
func filled[T any]() *T {
	value := new(T)
	fill(reflect.ValueOf(value).Elem(), "value", map[reflect.Type]int{})
	return value
}

// fill sets v. depth counts the enclosing pointers of each type, so that a recursive type is nested only once.
func fill(v reflect.Value, name string, depth map[reflect.Type]int) {
	if value, ok := fixed[v.Type()]; ok {
		v.Set(reflect.ValueOf(value))
		return
	}

	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() || field.Anonymous {
				fill(value, strings.ToLower(field.Name), depth)
			}
		}
	case reflect.Pointer:
		if depth[v.Type()] == 0 {
			depth[v.Type()]++
			v.Set(reflect.New(v.Type().Elem()))
			fill(v.Elem(), name, depth)
			depth[v.Type()]--
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), name, depth)
	case reflect.Map:
		key := reflect.New(v.Type().Key()).Elem()
		element := reflect.New(v.Type().Elem()).Elem()
		fill(key, "key", depth)
		fill(element, name, depth)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, element)
	case reflect.String:
		if _, isRawJSON := v.Interface().(json.Marshaler); isRawJSON {
			name = `"` + name + `"`
		}
		v.SetString(name)
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}
