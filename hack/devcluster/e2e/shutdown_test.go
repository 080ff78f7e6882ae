//go:build integration

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func downAndVerify(t *testing.T, c *cluster) {
	t.Helper()
	address := forwarderAddress(t, c)
	c.mustRun("down")
	c.eventually(t, "processes, mounts and files to be gone", func() bool { return len(c.leftovers()) == 0 })
	if conn, err := net.DialTimeout("tcp", address, time.Second); err == nil {
		_ = conn.Close()
		t.Errorf("something still listens on %s", address)
	}
	if output, code := c.devcluster("down"); code != 0 {
		t.Errorf("second down: exit code %d, want 0:\n%s", code, output)
	}
	if output, code := c.devcluster("status"); code == 0 || !strings.Contains(output, "no cluster") {
		t.Errorf("status after down: exit code %d, want an error that reports no cluster:\n%s", code, output)
	}
}

func forwarderAddress(t *testing.T, c *cluster) string {
	t.Helper()
	return fmt.Sprintf("127.0.0.1:%d", readStateFile(t, c).Port)
}

type stateFile struct{ PID, Port int }

func readStateFile(t *testing.T, c *cluster) stateFile {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(c.dir, "devcluster.json"))
	if err != nil {
		t.Fatal(err)
	}
	var info stateFile
	if err := json.Unmarshal(text, &info); err != nil {
		t.Fatal(err)
	}
	return info
}

// TestCluster_RecoversFromKilledSupervisor sends SIGKILL to the supervisor. No process may
// survive, and the next up must delete the remaining files.
func TestCluster_RecoversFromKilledSupervisor(t *testing.T) {
	c := newCluster(t)
	c.up()
	if err := syscall.Kill(readStateFile(t, c).PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	c.eventually(t, "every process to be gone", func() bool {
		for _, left := range c.leftovers() {
			if strings.HasPrefix(left, "process") {
				return false
			}
		}
		return true
	})
	if output, code := c.devcluster("status"); code == 0 || !strings.Contains(output, "dead") {
		t.Errorf("status: exit code %d, want an error that reports a dead cluster:\n%s", code, output)
	}
	if output := c.up(); !strings.Contains(output, "Found a dead cluster") {
		t.Errorf("up does not report the dead cluster:\n%s", output)
	}
	if _, err := c.client.CoreV1().Namespaces().Get(context.Background(), "default", metav1.GetOptions{}); err != nil {
		t.Errorf("the new cluster does not respond: %v", err)
	}
	downAndVerify(t, c)
}
