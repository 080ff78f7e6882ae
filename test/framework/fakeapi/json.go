package fakeapi

import (
	"math"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	utiljson "k8s.io/apimachinery/pkg/util/json"
)

// treeEncoding makes the faster JSON package encode a tree exactly like encoding/json, which
// matters for the size limits.
var treeEncoding = json.JoinOptions(
	json.Deterministic(true), json.FormatNilMapAsNull(true), json.FormatNilSliceAsNull(true),
	jsontext.EscapeForHTML(true), jsontext.EscapeForJS(true), jsontext.AllowInvalidUTF8(true),
)

func encodeTree(tree map[string]any) ([]byte, error) { return json.Marshal(tree, treeEncoding) }

// decodeTree decodes a JSON object like kube-apiserver, with integers as int64. It uses the slower
// decoder of kube-apiserver only for invalid input and for numbers other than small integers.
func decodeTree(body []byte) (map[string]any, error) {
	var value any
	if json.Unmarshal(body, &value) == nil {
		if tree, ok := value.(map[string]any); ok {
			if _, ok := withIntegers(tree); ok {
				return tree, nil
			}
		}
	}
	tree := map[string]any{}
	return tree, utiljson.Unmarshal(body, &tree)
}

// withIntegers converts all numbers to int64, in place. It fails if one is a fraction, or is so
// large that it may have been rounded.
func withIntegers(value any) (converted any, ok bool) {
	switch v := value.(type) {
	case float64:
		return int64(v), v == math.Trunc(v) && math.Abs(v) < 1<<53
	case map[string]any:
		for key, item := range v {
			if _, isText := item.(string); isText {
				continue
			}
			v[key], ok = withIntegers(item)
			if !ok {
				return nil, false
			}
		}
	case []any:
		for i, item := range v {
			v[i], ok = withIntegers(item)
			if !ok {
				return nil, false
			}
		}
	}
	return value, true
}
