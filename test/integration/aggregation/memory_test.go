//go:build integration

package aggregation

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"sync"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// Each of the slowReaders requests a file of largeFile bytes and never reads the response.
	// idleConnections is the number of unauthenticated TLS connections that are held open.
	slowReaders     = 400
	idleConnections = 8000
	largeFile       = 15 << 20
)

// TestMemory_StaysWithinLimitUnderAbuse checks that slow readers and idle connections keep the
// server well below the memory limit in the manifests, and that other clients are still served.
func TestMemory_StaysWithinLimitUnderAbuse(t *testing.T) {
	effort.Require(t, effort.Nightly)
	s := serve(t, "")
	filling := append([]byte("large.example web\n# "), bytes.Repeat([]byte("x"), largeFile)...)
	name, _ := storeOutput(t, edge, outputWith(t, "large", append(filling, '\n')))
	eventually(t, "the checkpoint is served", settleTimeout, s.servesCheckpoint(edge, name))
	before := s.memory("VmRSS")

	var holding sync.WaitGroup
	dialing := make(chan struct{}, 50)
	for range idleConnections {
		dialing <- struct{}{}
		holding.Go(func() {
			defer func() { <-dialing }()
			conn, err := tls.Dial("tcp", s.address+":"+serverPort, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}, MinVersion: tls.VersionTLS13})
			if err == nil { // an error means that the server already closed the connection
				t.Cleanup(func() { conn.Close() })
			}
		})
	}
	holding.Wait()
	s.awaitServing() // the handshakes may have delayed one of the aggregator's availability checks
	path := checkpointsPath + "/" + checkpoint.ViewName(name) + "/config?path=" + hostsMap
	statusCounts := map[int]int{}
	for i := range slowReaders {
		// One user may hold only half of the download budget, so it takes several to fill it.
		config := impersonate(owncluster.Config(t), fmt.Sprint("reader-", i))
		config.Impersonate.Groups = append(config.Impersonate.Groups, "system:masters")
		// Use a new client for each reader. Whatever the aggregator buffers counts against
		// kube-apiserver's memory, not ours.
		reader := aggregator(t, config)
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, reader.host+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := reader.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { response.Body.Close() })
		statusCounts[response.StatusCode]++
	}
	peak := s.memory("VmHWM")
	limit := memoryLimit(t)
	fmt.Printf("memory: %d MiB before, peak %d MiB, limit %d MiB; responses by status code %v\n", before>>20, peak>>20, limit>>20, statusCounts)
	if peak > limit*3/4 {
		t.Errorf("peak memory is %d bytes, want at most %d (three quarters of the limit)", peak, limit*3/4)
	}
	if statusCounts[http.StatusOK] == 0 || statusCounts[http.StatusOK]+statusCounts[http.StatusTooManyRequests] != slowReaders {
		t.Errorf("responses by status code: %v, want 200 or 429", statusCounts)
	}
	eventually(t, "other clients are served", settleTimeout, s.servesCheckpoint(edge, name))
}

// memory returns a field of the process's /proc/PID/status file, in bytes.
func (s *server) memory(field string) int64 {
	s.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.process.Pid))
	if err != nil {
		s.Fatal(err)
	}
	return findNumber(s.T, status, field+`:\s+(\d+) kB`) << 10
}

// memoryLimit returns the container's memory limit from the manifests, in bytes.
func memoryLimit(t *testing.T) int64 {
	t.Helper()
	manifest, err := os.ReadFile("../../../manifests/base/apiserver/deployment.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return findNumber(t, manifest, `limits:\s+memory: (\d+)Mi`) << 20
}

func findNumber(t *testing.T, text []byte, pattern string) int64 {
	t.Helper()
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		t.Fatalf("no match for %s in:\n%s", pattern, text)
	}
	n, err := strconv.ParseInt(string(match[1]), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}
