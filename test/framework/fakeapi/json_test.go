package fakeapi

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	utiljson "k8s.io/apimachinery/pkg/util/json"
)

func TestTreeJSON_MatchesKubernetes(t *testing.T) {
	for _, body := range []string{
		`{}`, `[]`, `{"a":`, `{"a":1,"a":2}`, `{"b":[1,-2,{"c":3}],"a":null,"e":[],"f":{},"g":true}`,
		`{"a":1.5,"b":1}`, `{"a":9007199254740993}`, `{"a":1e30}`, `{"a":"<&>\u2028\n\t\b\u0000\u007fé"}`, "{\"a\":\"\xff\"}",
	} {
		want := map[string]any{}
		wantErr := utiljson.Unmarshal([]byte(body), &want)
		got, err := decodeTree([]byte(body))
		if diff := cmp.Diff(want, got); diff != "" || (err == nil) != (wantErr == nil) {
			t.Errorf("decodeTree(%s) error = %v, want %v; (-want +got):\n%s", body, err, wantErr, diff)
		}
		if encoded, err := encodeTree(want); err != nil || string(encoded) != string(mustEncode(want)) {
			t.Errorf("encodeTree(%s) = %s, %v, want %s", body, encoded, err, mustEncode(want))
		}
	}
}
