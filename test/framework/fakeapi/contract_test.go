package fakeapi

import (
	"encoding/json"
	"flag"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/client-go/tools/clientcmd"
)

var update = flag.Bool("update", false, "record responses from the API server in KUBECONFIG, using the namespace "+recordingNamespace)

const (
	recordedResponses  = "testdata/responses.json"
	recordingNamespace = "fakeapi-contract"
)

// This test compares the fake with recorded responses, so it needs no cluster. An integration test
// compares it with a running kube-apiserver.
func TestContract_MatchesRecordedResponses(t *testing.T) {
	if *update {
		record(t)
	}
	raw, err := os.ReadFile(recordedResponses)
	if err != nil {
		t.Fatal(err)
	}
	var want []Result
	if err := json.Unmarshal(raw, &want); err != nil {
		t.Fatal(err)
	}
	s := New(Options{AutoGC: true})
	got, err := RunScript(t.Context(), s.Config("script"), recordingNamespace)
	if err != nil {
		t.Error(err)
	}
	if len(want) != len(got) {
		t.Errorf("got %d responses, want %d", len(got), len(want))
	}
	for i := range min(len(want), len(got)) {
		if diff := cmp.Diff(want[i], got[i]); diff != "" {
			t.Errorf("step %q (-real +fake):\n%s", want[i].Step, diff)
		}
	}
}

func record(t *testing.T) {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		t.Fatal(err)
	}
	config.QPS = -1
	results, err := RunScript(t.Context(), config, recordingNamespace)
	if err != nil {
		t.Error(err)
	}
	raw, err := json.MarshalIndent(results, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(recordedResponses, append(raw, '\n'), 0o644); err != nil {
		t.Fatal(err)
	}
}
