package preview

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// settings are some values of the Ingress library's templates, as decoded JSON.
type settings = map[string]any

// exactSet is a list to which the operator must not add entries, because they would weaken a protection.
type exactSet []string

// defaultsOf returns the settings that set ingress.defaults.FIELD to value.
func defaultsOf(field string, value any) settings {
	return settings{"ingress": settings{"defaults": settings{field: value}}}
}

func listOf(text string) (out []any) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		out = append(out, word)
	}
	return out
}

// merged returns a with the entries of b at any depth. It modifies neither.
func merged(a, b settings) settings {
	out := settings{}
	maps.Copy(out, a)
	for key, value := range b {
		if inner, ok := value.(settings); ok {
			earlier, _ := a[key].(settings)
			value = merged(earlier, inner)
		}
		out[key] = value
	}
	return out
}

// includes reports whether have has all the values of want at any depth.
func includes(have, want any) bool {
	switch want := want.(type) {
	case settings:
		inner, _ := have.(settings)
		for key, value := range want {
			if !includes(inner[key], value) {
				return false
			}
		}
		return true
	case exactSet:
		list := listOf(strings.Join(want, " "))
		return includes(have, list) && includes(list, have)
	case []any:
		list, _ := have.([]any)
		for _, entry := range want {
			if !slices.Contains(list, entry) {
				return false
			}
		}
		return true
	}
	return fmt.Sprint(have) == fmt.Sprint(want)
}
