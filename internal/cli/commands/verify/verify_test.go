package verify

import (
	"bytes"
	"flag"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

var update = flag.Bool("update", false, "rewrite golden files")

func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", path, diff)
	}
}

func TestPrint_Golden(t *testing.T) {
	healthy := clitest.New(t)
	damaged := clitest.New(t)
	damaged.Maps[0].Spec.Entries = "moved.example app\n"
	damaged.Newest.Status.DeployedToPods = nil
	// The tests of cmd/kubectl-retained use these two files as input.
	golden(t, "healthy.yaml", healthy.YAML(t))
	golden(t, "damaged.yaml", damaged.YAML(t))
	for name, e := range map[string]*clitest.Fixture{"healthy": healthy, "damaged": damaged} {
		report := e.Report(t)
		for _, format := range display.TableFormats {
			t.Run(name+" as "+format, func(t *testing.T) {
				var out, errOut bytes.Buffer
				synctest.Test(t, func(t *testing.T) {
					time.Sleep(time.Until(clitest.Created.Add(time.Hour))) // the table shows ages
					if err := Print(&out, &errOut, report, format, false); err != nil {
						t.Fatal(err)
					}
				})
				golden(t, name+"."+format+".golden", append(out.Bytes(), errOut.Bytes()...))
			})
		}
	}
}

// FuzzReadObjects checks that reading, verifying and printing arbitrary input never panics.
func FuzzReadObjects(f *testing.F) {
	e := clitest.New(f)
	f.Add(e.YAML(f))
	f.Add(clitest.MarshalJSON(f, map[string]any{"apiVersion": "v1", "kind": "List", "items": e.Stored()}))
	for _, o := range e.Stored() {
		f.Add(clitest.MarshalYAML(f, o))
		f.Add(clitest.MarshalJSON(f, o))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		files := source.Files{Paths: []string{"-"}, Stdin: bytes.NewReader(input), Namespace: clitest.Namespace}
		inv, err := files.Read()
		if err != nil {
			return
		}
		report, err := source.Verify(inv)
		if err != nil {
			return
		}
		for _, format := range display.TableFormats {
			if err := Print(io.Discard, io.Discard, report, format, false); err != nil {
				t.Errorf("printing as %s: %v", format, err)
			}
		}
	})
}
