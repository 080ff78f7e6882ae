package watches

import (
	"math"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// shareObject is share for two objects.
func shareObject(o, similar *unstructured.Unstructured) *unstructured.Unstructured {
	fields, _ := shareFields(o.Object, similar.Object)
	return &unstructured.Unstructured{Object: fields}
}

// share returns a decoded JSON value that equals value, but uses the memory of similar wherever both have the same
// content. It also reports whether they are equal as a whole. It modifies neither.
//
// Even the smallest map takes over 300 bytes, and the objects of one resource have most keys and many values in common.
// For example, thousands of Services can have the same ports and the same status.
func share(value, similar any) (_ any, isEqual bool) {
	switch typed := value.(type) {
	case map[string]any:
		if other, _ := similar.(map[string]any); typed != nil && other != nil {
			value, isEqual = shareFields(typed, other)
		}
	case []any:
		if other, _ := similar.([]any); typed != nil && other != nil {
			value, isEqual = shareItems(typed, other)
		}
	case float64:
		other, isFloat := similar.(float64)
		isEqual = isFloat && math.Float64bits(typed) == math.Float64bits(other) // 0 and -0 are encoded differently
	case string, int64, bool, nil:
		isEqual = value == similar
	}

	if isEqual {
		return similar, true
	}
	return value, false
}

// shareFields is share for two maps, but always returns a new one. That uses the keys of similar too.
func shareFields(fields, similar map[string]any) (shared map[string]any, isEqual bool) {
	shared = make(map[string]any, len(fields))
	equalFields := 0
	for key, other := range similar {
		if value, found := fields[key]; found {
			shared[key], isEqual = share(value, other)
			if isEqual {
				equalFields++
			}
		}
	}

	for key, value := range fields {
		if _, found := shared[key]; !found {
			shared[key] = value
		}
	}
	return shared, equalFields == len(fields) && equalFields == len(similar)
}

// shareItems is share for two lists, but always returns a new one.
func shareItems(items, similar []any) (shared []any, isEqual bool) {
	shared = make([]any, len(items))
	copy(shared, items)

	equalItems := 0
	for i := range min(len(items), len(similar)) {
		shared[i], isEqual = share(items[i], similar[i])
		if isEqual {
			equalItems++
		}
	}
	return shared, equalItems == len(items) && equalItems == len(similar)
}
