//go:build integration

package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// verifyResult is the result of one run of "kubectl retained verify".
type verifyResult struct {
	code           int
	stdout, stderr string
}

// verifyFile verifies an export offline, without a kubeconfig.
func verifyFile(t *testing.T, file, format string) verifyResult {
	t.Helper()
	cmd := owncluster.Command(t.Context(), "kubectl-retained", "verify", "-f", file, "-o", format)
	cmd.Env = append(os.Environ(), "KUBECONFIG=/nonexistent")
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return verifyResult{code: cmd.ProcessState.ExitCode(), stdout: stdout.String(), stderr: stderr.String()}
}

// export writes the fleet's objects to a file, as an operator's backup would.
func export(ctx context.Context, file string) error {
	out, err := tryKube(ctx, "get", "htplcfg,hpcfg,hpmap,hpgf,hpcl,secrets,leases,pods,events", "-n", fleet, "-o", "yaml", "--show-managed-fields")
	if err != nil {
		return err
	}
	return os.WriteFile(file, []byte(out), 0o600)
}

// exportMatchingAPI exports the fleet until the offline verdicts equal the API's, and returns the
// file. It retries because the fleet may change between the two reads.
func exportMatchingAPI(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "export.yaml")
	eventually(t, "the offline verdicts match the API", func(ctx context.Context) error {
		if err := export(ctx, file); err != nil {
			return err
		}
		served, err := completeViews(ctx, fleet)
		if err != nil {
			return err
		}
		got := verifyFile(t, file, "json")
		if got.code != 0 {
			return fmt.Errorf("exit code %d, want 0: %s%s", got.code, got.stderr, verifyFile(t, file, "table").stdout)
		}
		want, err := decodeViews(served)
		if err != nil {
			return err
		}
		offline, err := decodeViews(got.stdout)
		if err != nil {
			return err
		}
		// The server remembers when a condition changed. The stored objects only show when its evidence was written.
		ignoreTransitions := cmpopts.IgnoreMapEntries(func(key string, _ any) bool { return key == "lastTransitionTime" })
		if diff := cmp.Diff(want, offline, ignoreTransitions); diff != "" || len(want) == 0 {
			return fmt.Errorf("%d views (-API +offline):\n%s", len(want), diff)
		}
		return nil
	})
	return file
}

// decodeViews returns the items of a List, keyed by kind and name. It drops the resourceVersions,
// which only a server assigns.
func decodeViews(list string) (map[string]any, error) {
	var read struct{ Items []map[string]any }
	if err := json.Unmarshal([]byte(list), &read); err != nil {
		return nil, fmt.Errorf("decoding views: %w", err)
	}
	found := map[string]any{}
	for _, item := range read.Items {
		metadata, ok := item["metadata"].(map[string]any)
		if !ok {
			return nil, errors.New("a view has no metadata")
		}
		delete(metadata, "resourceVersion")
		found[fmt.Sprintf("%v %v", item["kind"], metadata["name"])] = item
	}
	return found, nil
}

func TestExport_ReportsTamperedFile(t *testing.T) {
	effort.Require(t, effort.Nightly)
	file := exportMatchingAPI(t)
	found := mustNewest(t)
	tests := []struct {
		family string
		change func(object map[string]any) error
	}{
		{family: "Map", change: func(object map[string]any) error { return setIn(object, "tampered 1\n", "spec", "entries") }},
		{family: "General", change: func(object map[string]any) error { return setIn(object, "tampered", "spec", "content") }},
		{family: "Secret", change: func(object map[string]any) error {
			return setIn(object, "dGFtcGVyZWQ=", "data", v1alpha1.SecretKeyFile)
		}},
	}
	for _, tc := range tests {
		t.Run(tc.family, func(t *testing.T) {
			artifact := artifactOf(t, found, tc.family)
			changed := tamperedCopy(t, file, artifact.Object, tc.change)
			got := verifyFile(t, changed, "table")
			if got.code != 1 {
				t.Errorf("exit code %d, want 1: %s", got.code, got.stderr)
			}
			if !strings.Contains(got.stdout, " "+artifact.Path+": ") || !strings.Contains(got.stdout, found.Name+":") {
				t.Errorf("the table does not name both %s and checkpoint %s:\n%s", artifact.Path, found.Name, got.stdout)
			}
			if got = verifyFile(t, changed, "json"); !strings.Contains(got.stdout, artifact.Object.Name) || !strings.Contains(got.stdout, found.Name) {
				t.Errorf("the views do not name both %s and %s:\n%s", artifact.Object.Name, found.Name, got.stdout)
			}
		})
	}
}

func setIn(object map[string]any, value string, parent, field string) error {
	inner, ok := object[parent].(map[string]any)
	if !ok {
		return fmt.Errorf("the object has no %s", parent)
	}
	if _, ok := inner[field].(string); !ok {
		return fmt.Errorf("%s has no string field %s", parent, field)
	}
	inner[field] = value
	return nil
}

// tamperedCopy writes a copy of an export with one object changed, and returns its path.
func tamperedCopy(t *testing.T, file string, ref *views.ObjectReference, change func(map[string]any) error) string {
	t.Helper()
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var list map[string]any
	if err := yaml.Unmarshal(raw, &list); err != nil {
		t.Fatal(err)
	}
	items, _ := list["items"].([]any)
	index := slices.IndexFunc(items, func(item any) bool {
		object, _ := item.(map[string]any)
		metadata, _ := object["metadata"].(map[string]any)
		return object["kind"] == ref.Kind && metadata["name"] == ref.Name
	})
	if index < 0 {
		t.Fatalf("the export does not contain %s/%s", ref.Kind, ref.Name)
	}
	if err := change(items[index].(map[string]any)); err != nil {
		t.Fatal(err)
	}
	if raw, err = yaml.Marshal(list); err != nil {
		t.Fatal(err)
	}
	return owncluster.TempFile(t, "tampered.yaml", raw)
}
