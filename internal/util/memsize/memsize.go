// Package memsize estimates the memory of values, so that queues and histories can be bounded by bytes.
package memsize

import (
	"reflect"
	"time"
)

// Unshared estimates the bytes that value keeps alive in addition to other, which is another version of it or nil.
// Memory counts as shared only if both reference it from the same field or index. The overhead of maps and of the
// allocator is not counted. The values must have no cycles, and must not be modified during the call.
func Unshared[T any](value, other *T) int {
	return referenced(reflect.ValueOf(value), reflect.ValueOf(other))
}

// referenced returns the bytes that v references and other does not. other has the type of v, or is the zero Value.
func referenced(v, other reflect.Value) int {
	if !other.IsValid() {
		other = reflect.Zero(v.Type())
	}
	if isShared(v, other) {
		return 0
	}

	size := 0
	switch v.Kind() {
	case reflect.String:
		size = v.Len()
	case reflect.Pointer:
		size = total(v.Elem(), other.Elem())
	case reflect.Interface:
		size = total(v.Elem(), reflect.Value{})
	case reflect.Struct:
		for i := range v.NumField() {
			size += referenced(v.Field(i), other.Field(i))
		}
	case reflect.Slice:
		size = v.Cap()*int(v.Type().Elem().Size()) + referencedByElements(v, other)
	case reflect.Array:
		size = referencedByElements(v, other)
	case reflect.Map:
		for key, element := range v.Seq2() {
			size += total(key, reflect.Value{}) + total(element, reflect.Value{})
		}
	}
	return size
}

// total is like referenced, but includes v itself, which may be the zero Value.
func total(v, other reflect.Value) int {
	if !v.IsValid() {
		return 0
	}
	return int(v.Type().Size()) + referenced(v, other)
}

func referencedByElements(v, other reflect.Value) int {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		return 0
	}

	size := 0
	for i := range v.Len() {
		var counterpart reflect.Value
		if i < other.Len() {
			counterpart = other.Index(i)
		}

		size += referenced(v.Index(i), counterpart)
	}
	return size
}

func isShared(v, other reflect.Value) bool {
	switch v.Kind() {
	case reflect.String, reflect.Slice, reflect.Map:
		return v.Pointer() == other.Pointer()
	case reflect.Pointer:
		isTimeZone := v.Type() == reflect.TypeFor[*time.Location]() // the whole process shares it
		return isTimeZone || v.Pointer() == other.Pointer()
	default:
		return false
	}
}
