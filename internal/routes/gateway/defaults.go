package gateway

import (
	"fmt"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
)

// When a newer CRD adds a field with a default, the API server adds that field to every object. Nobody has asked for
// it, so it must not close anything.

// UnknownFields returns the paths of the fields of an unstructured object that this release does not know.
func UnknownFields(object map[string]any) []string {
	decoded, err := Decode(object)
	revision, ok := decoded.(interface{ unknownFields() []string })
	if err != nil || !ok {
		return nil // the render reports a malformed object
	}
	return revision.unknownFields()
}

func (r *ObjectInfo) unknownFields() []string { return r.unknown }

// SchemaOf returns the OpenAPI schema of one version of an unstructured CRD. It is empty if there is no such version, so
// that unknown fields close their rules.
func SchemaOf(crd map[string]any, version string) map[string]any {
	versions, _ := fieldOf(crd["spec"], "versions").([]any)
	for _, each := range versions {
		if schema, ok := fieldOf(fieldOf(each, "schema"), "openAPIV3Schema").(jsonObject); ok && fieldOf(each, "name") == version {
			return schema
		}
	}
	return jsonObject{}
}

// RemoveDefaults removes the unknown fields of an unstructured object that equal their default in its OpenAPI schema.
//
// Suppose that a newer CRD adds a field with a default to every rule. Holdfast closes a rule that has an unknown field,
// so the new default would close all routes. The leader therefore reads the CRD's schema when it receives an object
// with an unknown field. Before it caches the object, it removes the unknown fields that equal their default. While the
// leader cannot read the schema, all changes to objects of that kind wait.
func RemoveDefaults(object, schema map[string]any) {
	// Repeat, because one pass finds at most maxUnknownFields.
	for removed := true; removed; {
		removed = removeDefaults(object["spec"], propertiesOf(schema)["spec"], "spec", UnknownFields(object))
	}
}

// removeDefaults visits a value with its schema and its path, and reports whether it has removed a field.
func removeDefaults(value, schema any, path string, unknown []string) (removed bool) {
	switch value := value.(type) {
	case []any:
		for at, item := range value {
			removed = removeDefaults(item, fieldOf(schema, "items"), fmt.Sprintf("%s[%d]", path, at), unknown) || removed
		}
	case jsonObject:
		for name, field := range value {
			property := propertiesOf(schema)[name]
			if !slices.Contains(unknown, path+"."+name) {
				removed = removeDefaults(field, property, path+"."+name, unknown) || removed
			} else if reflect.DeepEqual(field, withDefaults(nil, property)) {
				delete(value, name)
				removed = true
			}
		}
	}
	return removed
}

// withDefaults completes a value as the API server does. A missing value is nil. It may modify the value.
func withDefaults(value, schema any) any {
	if value == nil {
		value = runtime.DeepCopyJSONValue(fieldOf(schema, "default"))
	}

	switch value := value.(type) {
	case []any:
		for at := range value {
			value[at] = withDefaults(value[at], fieldOf(schema, "items"))
		}
	case jsonObject:
		for name, property := range propertiesOf(schema) {
			if field := withDefaults(value[name], property); field != nil {
				value[name] = field
			}
		}
	}
	return value
}

func propertiesOf(schema any) jsonObject {
	properties, _ := fieldOf(schema, "properties").(jsonObject)
	return properties
}

func fieldOf(object any, name string) any {
	fields, _ := object.(jsonObject)
	return fields[name]
}
