package fakeapi

import (
	"slices"
	"testing"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/yaml"
)

func TestSchemaValidator_FastPathAcceptsOnlyValidValues(t *testing.T) {
	var values []any
	if err := utiljson.Unmarshal([]byte(`[null, true, -1, 0, 1, 2, 3, 1.5, 4294967296, "", "a", "é", "ab", "abc", "2026-01-02T03:04:05Z",
		[], [1], ["a"], [null], [1, 1], {}, {"a": 1}, {"a": "a"}, {"a": null}, {"b": 1}, {"a": 1, "b": 1}]`), &values); err != nil {
		t.Fatal(err)
	}
	for text, implemented := range map[string]bool{
		`{type: boolean}`:                                                 true,
		`{type: integer, format: int32}`:                                  true,
		`{type: integer, minimum: 1, maximum: 2}`:                         true,
		`{type: string, minLength: 2, maxLength: 2}`:                      true,
		`{type: string, pattern: "b$"}`:                                   true,
		`{type: string, enum: [a]}`:                                       true,
		`{type: string, format: date-time}`:                               true,
		`{type: array, maxItems: 1, items: {type: integer}}`:              true,
		`{type: object, required: [a], properties: {a: {type: integer}}}`: true,
		`{type: object, minProperties: 1, maxProperties: 1, additionalProperties: {type: integer}}`: true,
		`{type: integer, enum: [1]}`:     false,
		`{type: integer, multipleOf: 2}`: false,
		`{type: string, format: uuid}`:   false,
	} {
		var external apiextensionsv1.JSONSchemaProps
		var schema apiextensions.JSONSchemaProps
		if err := yaml.UnmarshalStrict([]byte(text), &external); err != nil {
			t.Fatal(err)
		}
		if err := apiextensionsv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(&external, &schema, nil); err != nil {
			t.Fatal(err)
		}
		v, err := newSchemaValidator(&schema)
		if err != nil {
			t.Fatal(err)
		}
		for _, value := range values {
			if v.accepts(value) && !v.slow.Validate(value).IsValid() {
				t.Errorf("schema %s: the fast path accepts %#v, which kube-apiserver rejects", text, value)
			}
		}
		if got := slices.ContainsFunc(values, v.accepts); got != implemented {
			t.Errorf("schema %s: the fast path accepts some value = %t, want %t", text, got, implemented)
		}
	}
}
