package render

import (
	"errors"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// A template can split or transform a Secret before the value causes an error.
func TestRender_ErrorsQuoteNoPartOfASecret(t *testing.T) {
	snapshot := Snapshot{"secrets": {Objects: []*unstructured.Unstructured{
		// The value is "alice:Hunter2".
		object(t, "{apiVersion: v1, kind: Secret, metadata: {name: s, namespace: shop}, data: {auth: YWxpY2U6SHVudGVyMg==}}"),
	}}}
	const part = `{{ $p := (first (resources "secrets")).data.auth | b64dec | splitList ":" | last }}`
	for _, tc := range []struct{ text, leak string }{
		{`{{ atoi $p }}`, "Hunter2"},
		{`{{ atoi (trunc 4 $p) }}`, "Hunt"},
		{`{{ atoi (repeat 1000 (cat (b64enc $p) "")) }}`, "SHVudGVyMg"},
		{`{{ fail (printf "bad %s" (b64enc $p)) }}`, "SHVudGVyMg"},
		{`{{ required (upper $p) "" }}`, "HUNTER2"},
		{`{{ range (trunc 3 $p) }}{{ end }}`, "Hun"},
		{`{{ mapPath $p }}`, "Hunter2"},
		{`{{ mustRegexMatch (cat "(" $p) "" }}`, "Hunter2"},
		{`  log-tag "${{ trunc 4 $p }}"`, "Hunt"},
		{`  default-path {{ $p }}`, "Hunter2"},
	} {
		_, err := renderOnce(t, templateOf("global\n  default-path config\n"+part+tc.text+"\n"), snapshot)
		got, ok := errors.AsType[*Error](err)
		if !ok || strings.Contains(got.Error(), tc.leak) || !strings.Contains(got.Unredacted(), tc.leak) {
			t.Errorf("%s: error %.300v, want %q only in the unredacted message", tc.text, err, tc.leak)
		}
	}
}
