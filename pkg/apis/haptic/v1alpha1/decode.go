package v1alpha1

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kjson "sigs.k8s.io/json"
)

// UnmarshalJSON decodes a template whatever its spec and status contain, because recovery and rollbacks must read a
// template that was stored under another release's CRD. For example, "deploymentTimeout: 1d" is left unset and
// listed in Spec.Problems, and all other fields are decoded.
func (t *HAProxyTemplateConfig) UnmarshalJSON(data []byte) error {
	var parts struct {
		metav1.TypeMeta `json:",inline"`
		Metadata        metav1.ObjectMeta `json:"metadata"`
		Spec            json.RawMessage   `json:"spec"`
		Status          json.RawMessage   `json:"status"`
	}
	unknown, err := kjson.UnmarshalStrict(data, &parts, kjson.DisallowUnknownFields)
	if err != nil {
		return err
	}

	*t = HAProxyTemplateConfig{TypeMeta: parts.TypeMeta, ObjectMeta: parts.Metadata}
	if parts.Spec != nil {
		t.Spec = decodeSpec(parts.Spec)
	}

	// An unknown field at the root may be a setting that lacks its indentation.
	for _, field := range unknown {
		if path := field.(kjson.FieldError).FieldPath(); !strings.HasPrefix(path, "metadata.") {
			t.Spec.Problems = append(t.Spec.Problems, path+": unknown field; move it into spec or remove it")
		}
	}

	if err := kjson.UnmarshalCaseSensitivePreserveInts(parts.Status, &t.Status); err != nil {
		t.Status = HAProxyTemplateConfigStatus{} // the leader writes it again
	}
	return nil
}

// fieldProblems maps the path of a field to its problem. It quotes no values, because a URL can contain a token.
type fieldProblems map[string]string

func decodeSpec(data json.RawMessage) HAProxyTemplateConfigSpec {
	problems := fieldProblems{}
	var spec HAProxyTemplateConfigSpec
	unknown, err := kjson.UnmarshalStrict(data, &spec, kjson.DisallowUnknownFields)
	if err != nil {
		spec = HAProxyTemplateConfigSpec{}
		unknown, err = kjson.UnmarshalStrict(problems.dropMalformed(nil, data), &spec, kjson.DisallowUnknownFields)
	}
	if err != nil {
		problems["spec"] = malformed
	}

	for _, field := range unknown {
		problems["spec."+field.(kjson.FieldError).FieldPath()] = "unknown field; correct its name or remove it"
	}

	problems.resetUnusableTimings(&spec)
	for _, path := range slices.Sorted(maps.Keys(problems)) {
		spec.Problems = append(spec.Problems, path+": "+problems[path])
	}
	return spec
}

const malformed = "wrong type or format; see kubectl explain haproxytemplateconfig.spec"

// dropMalformed returns the value at a path below the spec, with null in place of each field that cannot be decoded.
func (p fieldProblems) dropMalformed(path []string, value json.RawMessage) json.RawMessage {
	if decodesAt(path, value) {
		return value
	}

	var fields map[string]json.RawMessage
	isExpectedObject := json.Unmarshal(value, &fields) == nil && decodesAt(path, struct{}{})
	if !isExpectedObject {
		p[strings.Join(append([]string{"spec"}, path...), ".")] = malformed
		return json.RawMessage("null")
	}

	for name, field := range fields {
		fields[name] = p.dropMalformed(append(slices.Clip(path), name), field)
	}

	remaining, _ := json.Marshal(fields) // they were decoded from JSON
	return remaining
}

// decodesAt reports whether a spec that has only this value can be decoded.
func decodesAt(path []string, value any) bool {
	for _, name := range slices.Backward(path) {
		value = map[string]any{name: value}
	}
	data, err := json.Marshal(value)
	return err == nil && kjson.UnmarshalCaseSensitivePreserveInts(data, &HAProxyTemplateConfigSpec{}) == nil
}
