package fakeapi

import (
	"math"
	"reflect"
	"regexp"
	"slices"
	"unicode/utf8"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	"k8s.io/kube-openapi/pkg/validation/strfmt"
	"k8s.io/kube-openapi/pkg/validation/validate"
)

// schemaValidator puts a fast path in front of kube-apiserver's schema validator, which builds new
// validators for every field of every request. The fast path only accepts. Every rejection and
// every doubtful case is left to the real validator.
type schemaValidator struct {
	slow    validation.SchemaValidator
	accepts func(value any) bool
}

func newSchemaValidator(schema *apiextensions.JSONSchemaProps) (*schemaValidator, error) {
	validator, _, err := validation.NewSchemaValidator(schema)
	return &schemaValidator{slow: validator, accepts: compileSchema(*schema)}, err
}

// Validate validates a new value.
func (v *schemaValidator) Validate(value any, options ...validation.ValidationOption) *validate.Result {
	if v.accepts(value) {
		return &validate.Result{}
	}
	return v.slow.Validate(value, options...)
}

// ValidateUpdate validates a changed value. The old value can only excuse errors.
func (v *schemaValidator) ValidateUpdate(value, old any, options ...validation.ValidationOption) *validate.Result {
	if v.accepts(value) {
		return &validate.Result{}
	}
	return v.slow.ValidateUpdate(value, old, options...)
}

func acceptNothing(any) bool { return false }

// compileSchema returns a function that reports whether a value is certainly valid.
func compileSchema(s apiextensions.JSONSchemaProps) func(any) bool {
	// These keywords are implemented below, have no effect, or are checked by other validators.
	known := apiextensions.JSONSchemaProps{
		Type: s.Type, Format: s.Format, Enum: s.Enum, Pattern: s.Pattern, MinLength: s.MinLength, MaxLength: s.MaxLength,
		Minimum: s.Minimum, Maximum: s.Maximum, Items: s.Items, MaxItems: s.MaxItems,
		Properties: s.Properties, AdditionalProperties: s.AdditionalProperties, Required: s.Required,
		MinProperties: s.MinProperties, MaxProperties: s.MaxProperties,
		Description: s.Description, Default: s.Default, XPreserveUnknownFields: s.XPreserveUnknownFields,
		XListType: s.XListType, XListMapKeys: s.XListMapKeys, XValidations: s.XValidations,
	}
	if !reflect.DeepEqual(s, known) {
		return acceptNothing
	}
	if s.Type == "string" {
		return compileString(&s)
	}
	if len(s.Enum) > 0 {
		return acceptNothing
	}
	switch s.Type + "/" + s.Format {
	case "object/":
		return compileObject(&s)
	case "array/":
		return compileArray(&s)
	case "boolean/":
		return func(value any) bool { _, ok := value.(bool); return ok }
	case "integer/", "integer/int32", "integer/int64":
		return func(value any) bool {
			n, ok := value.(int64)
			return ok && n >= math.MinInt32 && n <= math.MaxInt32 && within(float64(n), s.Minimum, s.Maximum)
		}
	}
	return acceptNothing
}

func within[T int64 | float64](n T, least, most *T) bool {
	return (least == nil || n >= *least) && (most == nil || n <= *most)
}

func compileString(s *apiextensions.JSONSchemaProps) func(any) bool {
	pattern, err := regexp.Compile(s.Pattern)
	if err != nil || s.Format != "" && s.Format != "date-time" {
		return acceptNothing
	}
	return func(value any) bool {
		text, ok := value.(string)
		return ok && within(int64(utf8.RuneCountInString(text)), s.MinLength, s.MaxLength) &&
			(s.Pattern == "" || pattern.MatchString(text)) && (s.Format == "" || strfmt.IsDateTime(text)) &&
			(len(s.Enum) == 0 || slices.Contains(s.Enum, apiextensions.JSON(value)))
	}
}

func compileArray(s *apiextensions.JSONSchemaProps) func(any) bool {
	if s.Items == nil || s.Items.Schema == nil {
		return acceptNothing
	}
	accepts := compileSchema(*s.Items.Schema)
	return func(value any) bool {
		items, ok := value.([]any)
		return ok && within(int64(len(items)), nil, s.MaxItems) &&
			!slices.ContainsFunc(items, func(item any) bool { return !accepts(item) })
	}
}

func compileObject(s *apiextensions.JSONSchemaProps) func(any) bool {
	properties := map[string]func(any) bool{}
	for name, property := range s.Properties {
		properties[name] = compileSchema(property)
	}
	additional := func(any) bool { return true }
	if s.AdditionalProperties != nil {
		additional = acceptNothing
		if s.AdditionalProperties.Schema != nil {
			additional = compileSchema(*s.AdditionalProperties.Schema)
		}
	}
	return func(value any) bool {
		fields, ok := value.(map[string]any)
		if !ok || !within(int64(len(fields)), s.MinProperties, s.MaxProperties) {
			return false
		}
		for name, field := range fields {
			accepts, declared := properties[name]
			if !declared {
				accepts = additional
			}
			if !accepts(field) {
				return false
			}
		}
		return !slices.ContainsFunc(s.Required, func(name string) bool { return fields[name] == nil })
	}
}
