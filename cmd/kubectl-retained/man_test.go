package main

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra/doc"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

var manDir = flag.String("man", "", "write the manual pages to this directory instead of a temporary one")

func TestMain(m *testing.M) {
	flag.Parse()
	if *manDir != "" {
		effort.RunOnly(TestManualPages)
	}
	os.Exit(m.Run())
}

// TestManualPages generates a manual page for each command. make man runs it with -man to keep the
// pages.
func TestManualPages(t *testing.T) {
	dir := *manDir
	if dir == "" {
		dir = t.TempDir()
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	root := newCommand("kubectl retained", genericiooptions.NewTestIOStreamsDiscard(), new(int))
	root.DisableAutoGenTag = true
	if err := doc.GenManTree(root, &doc.GenManHeader{Title: "KUBECTL-RETAINED", Section: "1", Source: "Holdfast"}, dir); err != nil {
		t.Fatal(err)
	}
	for _, cmd := range root.Commands() {
		if !cmd.IsAvailableCommand() {
			continue // skip the built-in help command
		}
		page := read(t, filepath.Join(dir, "kubectl-retained-"+cmd.Name()+".1"))
		if !strings.Contains(page, cmd.Short) || !strings.Contains(page, ".SH EXAMPLE") {
			t.Errorf("the page of %s has no summary or no examples", cmd.Name())
		}
	}
}
