package controller_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/cli/manifests/templateschema"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
)

// This file derives extreme and malformed values for every field of the spec from the CRD.

// specValue is a value for one field.
type specValue struct {
	path  string
	field *structural.Structural
	value any
	// within is an enclosing object or list that has only this value and the required fields.
	within any
}

func (v specValue) String() string {
	text, _ := json.Marshal(v.value)
	return fmt.Sprintf("%s=%.40s", v.path, text)
}

// patch returns the fields of the spec that set the value.
func (v specValue) patch() JSONObject { return v.within.(JSONObject) }

func (v specValue) isIngressSetting() bool { return strings.HasPrefix(v.path, "spec.ingress") }

func specSchema() *structural.Structural { return new(templateschema.Schema().Properties["spec"]) }

// valuesBelow returns the values for all fields, items and map entries below a schema.
func valuesBelow(path string, s *structural.Structural) (all []specValue) {
	add := func(path string, field *structural.Structural, enclose func(any) any) {
		for _, value := range extremesOf(path, field) {
			all = append(all, specValue{path: path, field: field, value: value, within: enclose(value)})
		}
		for _, v := range valuesBelow(path, field) {
			v.within = enclose(v.within)
			all = append(all, v)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		add(path+"."+name, new(s.Properties[name]), func(value any) any {
			parent := sampleOf(path, s).(JSONObject)
			parent[name] = value
			return parent
		})
	}
	if s.Items != nil {
		add(path+"[0]", s.Items, func(value any) any { return []any{value} })
	}
	if s.AdditionalProperties != nil {
		add(path+".key", s.AdditionalProperties.Structural, func(value any) any { return JSONObject{"key": value} })
	}
	return all
}

// samples has a valid value for each field, by its name, whose schema does not suggest one.
var samples = JSONObject{
	"apiVersion": "v1", "resources": "configmaps", "url": "http://host/list", "path": "/", "protocol": "HTTP",
	"addresses[0]": "::", "statusAddresses[0]": "::", "metricsAddresses[0]": "::", "trustedProxies[0]": "::/0",
	"allowedNetworks[0]": "::/0", "deniedNetworks[0]": "::/0", "authURLs[0]": "http://auth.example/", "exemptPaths[0]": "/",
	"sharedAuthSecrets[0]": "a/b", "sharedClientCAs[0]": "a/b", "compressedTypes[0]": "text/", "versions[0]": "TLSv1.3",
	"format": "json", "hsts": "max-age=0", "healthPath": "/", "gateways[0]": "a/b",
}

func limitsOf(s *structural.Structural) structural.ValueValidation {
	return ptr.Deref(s.ValueValidation, structural.ValueValidation{})
}

// sampleOf returns an ordinary value.
func sampleOf(path string, s *structural.Structural) any {
	if sample, ok := samples[path[strings.LastIndex(path, ".")+1:]]; ok {
		return runtime.DeepCopyJSONValue(sample)
	}
	switch s.Type {
	case "object":
		required := JSONObject{}
		for _, name := range limitsOf(s).Required {
			required[name] = sampleOf(path+"."+name, new(s.Properties[name]))
		}
		return required
	case "array":
		return []any{sampleOf(path+"[0]", s.Items)}
	case "integer":
		return int64(ptr.Deref(limitsOf(s).Minimum, 1))
	case "boolean":
		return false
	}
	return "sample"
}

const unknownField = "misspelled"

func extremesOf(path string, s *structural.Structural) []any {
	values := []any{sampleOf(path, s), "", true, int64(-1), 0.5, []any{}, JSONObject{}}
	limits := limitsOf(s)
	for _, value := range limits.Enum {
		values = append(values, value.Object)
	}
	for _, bound := range durationBounds(s) {
		values = append(values, (bound - time.Millisecond).String(), bound.String(), (bound + time.Millisecond).String())
	}
	if s.Type == "integer" || s.XIntOrString {
		least := int64(ptr.Deref(limits.Minimum, 0))
		most := int64(ptr.Deref(limits.Maximum, math.MaxInt32))
		values = append(values, least-1, least, most, most+1, int64(math.MinInt64), int64(math.MaxInt64))
	}
	switch {
	case s.Type == "string" || s.XIntOrString:
		longest := strings.Repeat("a", int(ptr.Deref(limits.MaxLength, 5000)))
		values = append(values, longest, longest+"a", "7d", "10", "10s", "1.2.3s", "9999999999h", "Edge_Leader", "10.0.0.0/33", "a\nb", "a\x00", `é "' #\${{`)
	case s.Items != nil:
		values = append(values, []any{nil}, slices.Repeat([]any{sampleOf(path+"[0]", s.Items)}, int(ptr.Deref(limits.MaxItems, 20))))
	case s.AdditionalProperties != nil:
		for _, key := range []string{"", "../a b\n", strings.Repeat("a", 300)} {
			values = append(values, JSONObject{key: sampleOf(path+".key", s.AdditionalProperties.Structural)})
		}
	case len(s.Properties) > 0:
		values = append(values, merged(sampleOf(path, s).(JSONObject), JSONObject{unknownField: true}))
	}
	return values
}

var durationBound = regexp.MustCompile(`duration\(self\) [<>]= duration\('(\w+)'\)`)

// durationBounds returns the minimum and the maximum of a duration, or nil for any other field.
func durationBounds(s *structural.Structural) (bounds []time.Duration) {
	for _, validation := range s.XValidations {
		for _, match := range durationBound.FindAllStringSubmatch(validation.Rule, -1) {
			bound, _ := time.ParseDuration(match[1])
			bounds = append(bounds, bound)
		}
	}
	return bounds
}

// atBound returns an object in which every number and duration has its minimum (side 0) or its maximum (side 1).
func atBound(s structural.Structural, side int) JSONObject {
	object := JSONObject{}
	for name, field := range s.Properties {
		switch field.Type {
		case "object":
			object[name] = atBound(field, side)
		case "string":
			object[name] = durationBounds(&field)[side].String()
		case "integer":
			limits := limitsOf(&field)
			object[name] = int64([]float64{*limits.Minimum, ptr.Deref(limits.Maximum, 1<<62)}[side])
		}
	}
	return object
}

// merged returns a copy of base with the fields of patch, recursively.
func merged(base, patch JSONObject) JSONObject {
	result := runtime.DeepCopyJSON(base)
	for name, value := range runtime.DeepCopyJSON(patch) {
		before, wasObject := result[name].(JSONObject)
		if after, isObject := value.(JSONObject); wasObject && isObject {
			value = merged(before, after)
		}
		result[name] = value
	}
	return result
}
