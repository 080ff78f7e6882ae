package upstream

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// fd_write_frag_line drops a line if another thread holds the descriptor's lock for 200 attempts. The log is a regular
// file here, so no line can be lost to a slow reader.
func TestLog_LosesLinesWithSeveralThreads(t *testing.T) {
	const clients, rounds, batch = 20, 1000, 10
	output, err := os.Create(filepath.Join(t.TempDir(), "access.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	p := startProxy(t, "log.cfg", nil, output)

	var running sync.WaitGroup
	for range clients {
		connection := dial(t, p.address)
		running.Go(func() {
			reader := bufio.NewReader(connection)
			for range rounds {
				_, _ = io.WriteString(connection, strings.Repeat(get(0, ""), batch))
				for range batch {
					if _, err := http.ReadResponse(reader, nil); err != nil {
						t.Error(err)
						return
					}
				}
			}
		})
	}
	running.Wait()
	time.Sleep(time.Second) // HAProxy logs a request after it has sent the response

	lines, err := os.ReadFile(output.Name())
	if err != nil {
		t.Fatal(err)
	}
	const requests = clients * rounds * batch
	lost := requests - bytes.Count(lines, []byte("status=200\n"))
	t.Logf("%d of %d lines were lost", lost, requests)
	if lost == 0 {
		t.Error("no line was lost; try again while the machine is busy")
	}
}
