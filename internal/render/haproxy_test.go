package render

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// writeOutput writes an output's files as an agent does, and returns the directory.
func writeOutput(t *testing.T, out *checkpoint.Output) string {
	t.Helper()
	dir := t.TempDir()
	files := map[string][]byte{out.ConfigurationPath: out.Configuration}
	for _, a := range out.Artifacts {
		files[a.RuntimePath] = a.Content
	}
	for path, content := range files {
		path = filepath.Join(dir, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// checkWithHAProxy validates an output as the controller does.
func checkWithHAProxy(t *testing.T, out *checkpoint.Output) {
	t.Helper()
	verdict, err := check.New(requires.HAProxy(t), t.TempDir()).Check(t.Context(), out, check.NewOutput)
	if err != nil || verdict.Outcome != check.Valid {
		t.Errorf("Check() = %+v, %v, want a valid output:\n%s", verdict, err, out.Configuration)
	}
}
