package library

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// acceptedRequests sends count requests and returns how many were accepted. The others must get 503.
func acceptedRequests(t *testing.T, count int, source, address, path string, headers ...string) (accepted int) {
	t.Helper()
	for range count {
		if status := getFrom(t, source, address, path, headers...).status; status == http.StatusOK {
			accepted++
		} else if status != http.StatusServiceUnavailable {
			t.Fatalf("%s: status = %d, want 200 or 503", path, status)
		}
	}
	return accepted
}

func TestIngressLibrary_RateLimitsAreLeakyBuckets(t *testing.T) {
	objects := startApp(t, respondOK) + annotatedYAML("/rps", "limit-rps: '2'") + annotatedYAML("/zero", "limit-rps: '0'") +
		annotatedYAML("/both", "limit-rps: '1'", "limit-rpm: '3'", "limit-burst-multiplier: '1'", "limit-whitelist: 127.0.0.4/31") +
		annotatedYAML("/huge", "limit-rpm: '99999999999'", "limit-burst-multiplier: '99999999999'") + annotatedYAML("/invalid", "limit-rps: '1,1'")
	out := renderEdited(t, withSetting(`listeners.trustedProxies: ["127.0.0.9"]`), objects)
	// The requests set the clock.
	address := startOnTCP(t, out.Output, strings.ReplaceAll(string(out.Configuration), "date(0,ms),and", "req.hdr_val(Clock),and"), "127.0.0.1")
	const start = 1<<40 - 700 // shortly before 32 bits wrap around
	for _, step := range []struct {
		name, source, path string
		millisecond, want  int64
	}{
		{"one request and the burst", "127.0.0.1", "/rps", 0, 11},
		{"another spelling", "127.0.0.1", "/%72ps/x", 0, 0},
		{"a thread whose clock lags", "127.0.0.1", "/rps", -5, 0},
		{"rejected requests do not count", "127.0.0.1", "/rps", 500, 1},
		{"the rate", "127.0.0.1", "/rps", 2500, 4},
		{"idle time saves only one burst", "127.0.0.1", "/rps", 100000, 11},
		{"another client", "127.0.0.2", "/rps", 0, 11},
		{"that client behind a trusted proxy", "127.0.0.9", "/rps", 0, 0},
		{"the limit per second of another Ingress", "127.0.0.2", "/both", 0, 2},
		{"the rest of the minute's burst", "127.0.0.2", "/both", 3000, 2},
		{"the limit per minute", "127.0.0.2", "/both", 6000, 0},
		{"a third of a minute", "127.0.0.2", "/both", 20000, 1},
		{"an exempt client", "127.0.0.5", "/both", 0, 15},
		{"no limit", "127.0.0.1", "/zero", 0, 15},
		{"a huge limit", "127.0.0.1", "/huge", 0, 15},
	} {
		if got := acceptedRequests(t, 15, step.source, address, step.path, fmt.Sprint("Clock: ", start+step.millisecond), "X-Forwarded-For: 127.0.0.2"); int64(got) != step.want {
			t.Errorf("%s: %d requests were accepted, want %d", step.name, got, step.want)
		}
	}
	if got := getFrom(t, "127.0.0.1", address, "/invalid").status; got != http.StatusForbidden {
		t.Errorf("invalid limit: status = %d, want 403", got)
	}
	missing := startOnTCP(t, out.Output, strings.ReplaceAll(string(out.Configuration), "concat(|limits)", "concat(|missing)"), "127.0.0.1")
	if got := getFrom(t, "127.0.0.1", missing, "/rps").status; got != http.StatusForbidden {
		t.Errorf("missing row: status = %d, want 403", got)
	}
}

func TestIngressLibrary_RateLimitsSurviveFloodOfClients(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startApp(t, respondOK) + annotatedYAML("/login", "limit-rpm: '1'") + annotatedYAML("/flood", "limit-rpm: '1'")
	// HAProxy stops looking for an entry to evict if another thread holds a lock. In a table as small as this one, most
	// buckets are empty, so it may have found none by then, and does not count the request.
	out := renderEdited(t, withSetting("limits.threads: 1"), objects)
	address := startOnTCP(t, out.Output, strings.ReplaceAll(string(out.Configuration), "len 20 size 50k", "len 20 size 8"), "127.0.0.1")
	acceptedRequests(t, 6, "127.0.0.1", address, "/login")
	for i := range 40 {
		if acceptedRequests(t, 1, fmt.Sprint("127.0.1.", i+1), address, "/flood") != 1 {
			t.Errorf("client %d was rejected", i)
		}
	}
	for source, want := range map[string]int{"127.0.0.1": 0, "127.0.0.2": 6} {
		if got := acceptedRequests(t, 8, source, address, "/login"); got != want {
			t.Errorf("%d requests from %s were accepted, want %d", got, source, want)
		}
	}
}

func TestIngressLibrary_LimitsConcurrentRequests(t *testing.T) {
	effort.SkipIfShort(t)
	arrived := make(chan bool)
	release := make(chan bool)
	address := serveOnTCP(t, startApp(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/app/held" {
			arrived <- true
			<-release
		}
	})+annotatedYAML("/app", "limit-connections: '2'"), unchanged)
	defer close(release)
	for range 2 {
		connection, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		sendOnly(t, connection, "/app/held")
		select {
		case <-arrived:
		case <-time.After(time.Minute):
			t.Fatal("a request within the limit did not arrive")
		}
	}
	if acceptedRequests(t, 1, "127.0.0.1", address, "/app") != 0 || acceptedRequests(t, 1, "127.0.0.2", address, "/app") != 1 {
		t.Error("want only the third request of the same client to be rejected")
	}
	release <- true
	polling.Fast.True(t, "an idle connection must not count toward the limit", 30*time.Second, func() bool {
		return acceptedRequests(t, 1, "127.0.0.1", address, "/app") > 0
	})
}
