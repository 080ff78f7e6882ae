package apiserver

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// negotiated is the status code and content type of a response.
type negotiated struct {
	code        int
	contentType string
}

// The server must fall back to a less preferred media type instead of returning 406, and must not
// send a type that the client does not accept. See kubernetes/kubernetes #86666 and PR #78742.
func TestContentNegotiation(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	s.views.Checkpoints.Set(newCheckpoint("x", metav1.ConditionTrue))
	const (
		json, protobuf, yaml = "application/json", "application/vnd.kubernetes.protobuf", "application/yaml"
		table                = ";as=Table;v=v1;g=meta.k8s.io"
		tableBeta            = ";as=Table;v=v1beta1;g=meta.k8s.io"
		one                  = ";as=PartialObjectMetadata;v=v1;g=meta.k8s.io"
		many                 = ";as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"
	)
	ok := func(contentType string) negotiated { return negotiated{200, contentType} }
	no := negotiated{406, json}
	tests := []struct {
		accept           string
		list, get, watch negotiated
	}{
		{"", ok(json), ok(json), ok(json)},
		{"*/*", ok(json), ok(json), ok(json)},
		{json, ok(json), ok(json), ok(json)},
		{yaml, ok(yaml), ok(yaml), negotiated{406, yaml}},
		{protobuf, no, no, no},
		{protobuf + "," + json, ok(json), ok(json), ok(json)},
		// Requesting the list form for a single object, or the reverse, fails as it does on
		// kube-apiserver. test/integration/conformance compares the two servers.
		{protobuf + many + "," + json + many + "," + json, ok(protobuf), no, ok(json)},
		{protobuf + one + "," + json + one + "," + json, no, ok(protobuf), ok(json)},
		{json + table, ok(json), ok(json), ok(json)},
		{json + table + "," + json, ok(json), ok(json), ok(json)},
		{json + tableBeta, ok(json), ok(json), ok(json)},
		{json + table + "," + json + tableBeta + "," + json, ok(json), ok(json), ok(json)},
		{"application/cbor," + json, ok(json), ok(json), ok(json)},
		{"application/cbor", no, no, no},
		// YAML cannot be streamed, and the library does not fall back to the next type for a
		// watch. kube-apiserver behaves the same.
		{json + ";q=0.5," + yaml + ";q=0.9", ok(yaml), ok(yaml), negotiated{406, yaml}},
		{json + ";q=0.9," + yaml + ";q=0.5", ok(json), ok(json), ok(json)},
		{"nonsense", no, no, no},
		{"nonsense,*/*;q=0.1", ok(json), ok(json), ok(json)},
		{json + ";as=Nonsense;v=v1;g=meta.k8s.io", no, no, no},
		{json + ";as=Table;v=v9;g=meta.k8s.io", no, no, no},
	}
	for _, tc := range tests {
		for path, want := range map[string]negotiated{checkpointsPath: tc.list, checkpointsPath + "/x": tc.get, checkpointsPath + "?watch=true&timeoutSeconds=1": tc.watch} {
			t.Run(tc.accept+" of "+path, func(t *testing.T) {
				t.Parallel()
				code, contentType, body := s.get("tester", path, tc.accept)
				if code != want.code || !strings.HasPrefix(contentType, want.contentType) {
					t.Errorf("code %d, type %s, want %d, %s: %.300s", code, contentType, want.code, want.contentType, body)
				}
				asked := strings.Contains(tc.accept, "as=Table")
				if code == 200 && body != "" && asked != strings.Contains(body, `"kind":"Table"`) {
					t.Errorf("table requested: %t, got %.300s", asked, body)
				}
			})
		}
	}
}
