package library

import (
	"bufio"
	"flag"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

var withDjango = flag.Bool("django", false, "test with Debian's Django, gunicorn and uWSGI")

// startDjango runs testdata/django, and returns the objects that route to it. It appends the address to the arguments.
func startDjango(t *testing.T, server string, arguments ...string) string {
	t.Helper()
	if !*withDjango {
		t.Skip("run make test-haproxy")
	}
	t.Setenv("PYTHONDONTWRITEBYTECODE", "1")
	t.Setenv("PYTHONPATH", "testdata/django")
	port := freeport.Reserve(t)
	startServer(t, port, server, append(arguments, fmt.Sprint("127.0.0.1:", port))...)
	return servingYAML(port, "{addresses: [127.0.0.1]}")
}

// lostRequests sends 100 GET requests from each of eight clients with keep-alive. Unlike http.Client, it repeats none.
func lostRequests(t *testing.T, address string) int32 {
	t.Helper()
	var lost atomic.Int32
	var clients sync.WaitGroup
	for range 8 {
		clients.Go(func() {
			connection := dialTCP(t, "", address)
			for range 100 {
				fmt.Fprint(connection, "GET / HTTP/1.1\r\nHost: shop.example\r\n\r\n")
				response, err := http.ReadResponse(bufio.NewReader(connection), nil)
				if err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusOK {
					lost.Add(1)
					connection.Close()
					connection = dialTCP(t, "", address)
				}
			}
			connection.Close()
		})
	}
	clients.Wait()
	return lost.Load()
}

func TestDjango_UWSGILosesNoRequestWithConnectionClose(t *testing.T) {
	objects := startDjango(t, "uwsgi_python3", "--module", "shop", "--need-app", "--threads", "4", "--die-on-term", "--disable-logging", "--http-socket")
	t.Logf("lost without the annotation: %d", lostRequests(t, serveOnTCP(t, objects, unchanged)))
	t.Logf("lost with retryUnanswered: %d", lostRequests(t, serveOnTCP(t, objects, withSetting(`traffic.retryUnanswered: true`))))
	if lost := lostRequests(t, serveOnTCP(t, withAnnotations(objects, closeConnections), unchanged)); lost > 0 {
		t.Errorf("%d requests were lost", lost)
	}
}

func TestDjango_GunicornServesBesideUnfinishedRequests(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startDjango(t, "gunicorn", "shop", "--preload", "--workers", "2", "--bind")
	for _, tc := range []struct {
		name, address string
		want          int
	}{
		{"annotation", serveOnTCP(t, withAnnotations(objects, bufferRequests), unchanged), http.StatusOK},
		{"default", serveOnTCP(t, objects, withDefaults(t, "annotations: {"+bufferRequests+"}")), http.StatusOK},
		{"stalls without buffering", serveOnTCP(t, objects, unchanged), 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for range 2 {
				statusWithin(t, startPost(t, tc.address, "/", unfinishedBody), 500*time.Millisecond)
			}
			if got := statusWithin(t, startPost(t, tc.address, "/", unfinishedBody+"b"), 5*time.Second); got != tc.want {
				t.Errorf("status = %d, want %d", got, tc.want)
			}
		})
	}
}

// The migration guide describes this difference from nginx.
func TestDjango_ReadsChunkedBodyAsEmpty(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startDjango(t, "gunicorn", "shop", "--bind")
	connection := dialTCP(t, "", serveOnTCP(t, withAnnotations(objects, bufferRequests), unchanged))
	defer connection.Close()
	if got := exchange(t, connection, "POST / HTTP/1.1", "Host: shop.example", "Transfer-Encoding: chunked", "", "1", "a", "0"); got.body != "0" {
		t.Errorf("response = %v, want the size 0", got)
	}
}
