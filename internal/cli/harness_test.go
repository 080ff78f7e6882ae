package cli

import (
	"bytes"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"sigs.k8s.io/yaml"
)

// yaml returns the fixture in the format of kubectl get -o yaml.
func (e *fixture) yaml(t testing.TB) []byte {
	t.Helper()
	return marshalYAML(t, map[string]any{
		"apiVersion": "v1", "kind": "List", "metadata": map[string]any{"resourceVersion": ""}, "items": e.stored(),
	})
}

func marshalYAML(t testing.TB, value any) []byte {
	t.Helper()
	raw, err := yaml.Marshal(value)
	if err != nil {
		t.Fatalf("writing YAML: %v", err)
	}
	return raw
}

func marshalJSON(t testing.TB, value any) []byte {
	t.Helper()
	raw, err := json.Marshal(value)
	if err != nil {
		t.Fatalf("writing JSON: %v", err)
	}
	return raw
}

// verifyBytes verifies the input as if it were read from standard input.
func verifyBytes(input []byte) (*Report, error) {
	files := Files{Paths: []string{"-"}, Stdin: bytes.NewReader(input)}
	inv, err := files.Read()
	if err != nil {
		return nil, err
	}
	return Verify(inv)
}

func readBytes(t testing.TB, input []byte) *Input {
	t.Helper()
	files := Files{Paths: []string{"-"}, Stdin: bytes.NewReader(input)}
	inv, err := files.Read()
	if err != nil {
		t.Fatalf("reading: %v", err)
	}
	return inv
}

func mustVerify(t testing.TB, input []byte) *Report {
	t.Helper()
	report, err := verifyBytes(input)
	if err != nil {
		t.Fatalf("verifying: %v", err)
	}
	return report
}

// statusAt returns the status of a fake cluster that serves the fixture and reports now as its
// time. It has no aggregated API.
func (e *fixture) statusAt(t *testing.T, now time.Time) *Status {
	t.Helper()
	server := &viewServer{fakeAPIServer: fakeAPIServer{t: t, objects: e.stored()}, code: http.StatusNotFound}
	report, err := clusterOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Date", now.UTC().Format(http.TimeFormat))
		server.ServeHTTP(w, r)
	}), namespace).Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return NewStatus(report)
}

// withAPI returns a fake cluster that serves both the fixture and its views.
func (e *fixture) withAPI(t *testing.T) *viewServer {
	t.Helper()
	s := &viewServer{fakeAPIServer: fakeAPIServer{t: t, objects: e.stored()}, views: withViews(t, e)}
	for _, intent := range mustVerify(t, e.yaml(t)).Intents {
		s.intents = append(s.intents, *intent)
	}
	return s
}
