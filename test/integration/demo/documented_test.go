//go:build integration

package demo

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/docs"
)

// documentedCommands returns the kubectl commands in the documentation that match wanted.
func documentedCommands(t *testing.T, wanted func(docs.Command) bool) []docs.Command {
	t.Helper()
	return docs.Find(t, func(c docs.Command) bool { return strings.HasPrefix(c.Text, "kubectl ") && wanted(c) })
}

// shellPrelude sets up what the documentation assumes: kubectl, the plugin and a kubeconfig. It
// also copies the latest export and its Secrets to the backup directory that the examples use.
const shellPrelude = `set -eu -o pipefail
eval "$("$HOLDFAST_BIN/devcluster" env)"
PATH=$HOLDFAST_BIN:$PATH
less() { cat; }
if [ -f edge.yaml ]; then mkdir -p backup && cp edge.yaml backup/; fi
if [ -f backup/edge.yaml ] && [ -f secrets.yaml ]; then cp secrets.yaml backup/; fi
`

// commandTimeout is the timeout for one documented command.
const commandTimeout = 3 * time.Minute

// runDocumented runs a command from the documentation verbatim, in the given directory.
func runDocumented(t *testing.T, dir, line string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	if err := tryDocumented(ctx, dir, line); err != nil {
		t.Error(err)
	}
}

func tryDocumented(ctx context.Context, dir, line string) error {
	_, err := outputOfDocumented(ctx, dir, line)
	return err
}

// outputOfDocumented runs a command from the documentation, and returns its standard output and standard error.
func outputOfDocumented(ctx context.Context, dir, line string) (string, error) {
	cmd := exec.CommandContext(ctx, "bash", "-c", shellPrelude+line)
	cmd.WaitDelay = time.Second
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", line, err, out)
	}
	return string(out), nil
}

// copyManifests copies manifests/ to a temporary directory, which stands in for a user's checkout.
func copyManifests(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "manifests"), os.DirFS("../../../manifests")); err != nil {
		t.Fatal(err)
	}
	return dir
}

// issuerChoice matches an overlay's entry for our issuer, followed by a comment that offers
// cert-manager as the alternative.
var issuerChoice = regexp.MustCompile(`(?m)^- \S+/issuer/\S+\n(?:#.*\n)*?# (- \S+/cert-manager/\S+)$`)

// switchToCertManager edits an overlay to use cert-manager, as the overlay's comments describe.
func switchToCertManager(t *testing.T, overlay string) {
	t.Helper()
	err := filepath.WalkDir(overlay, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Name() != "kustomization.yaml" {
			return err
		}
		raw, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(path, issuerChoice.ReplaceAll(raw, []byte("$1")), 0o600)
	})
	if err != nil {
		t.Fatal(err)
	}
}
