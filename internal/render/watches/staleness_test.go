package watches

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// fakeAPIServer is an http.RoundTripper for a real client under synctest. It lists one ConfigMap,
// and keeps watches open until set is called.
type fakeAPIServer struct {
	mu           sync.Mutex
	errorMessage string // error message for all requests; empty while healthy
	// acceptWatches makes a broken server accept watches with status 200 and then end them with an
	// error event.
	acceptWatches bool
	open          []*io.PipeWriter
}

func (s *fakeAPIServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	respond := func(code int, body io.ReadCloser) *http.Response {
		return &http.Response{StatusCode: code, Request: r, Body: body, Header: http.Header{"Content-Type": {"application/json"}}}
	}
	text := func(code int, format string, args ...any) *http.Response {
		return respond(code, io.NopCloser(strings.NewReader(fmt.Sprintf(format, args...))))
	}
	query := r.URL.Query()
	failure := fmt.Sprintf(`{"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": %q, "reason": "InternalError", "code": 500}`, s.errorMessage)
	switch {
	case s.errorMessage != "" && s.acceptWatches && query.Get("watch") != "":
		return text(http.StatusOK, `{"type": "ERROR", "object": %s}`, failure), nil
	case s.errorMessage != "":
		return text(http.StatusInternalServerError, "%s", failure), nil
	case query.Get("sendInitialEvents") != "":
		return text(http.StatusUnprocessableEntity, `{"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "Invalid", "code": 422}`), nil
	case query.Get("watch") != "":
		body, end := io.Pipe()
		s.open = append(s.open, end)
		return respond(http.StatusOK, body), nil
	}
	return text(http.StatusOK, `{"kind": "ConfigMapList", "apiVersion": "v1", "metadata": {"resourceVersion": "7"}, "items": [
		{"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"name": "a", "namespace": "edge", "resourceVersion": "5"}}]}`), nil
}

// set makes requests fail with the given message, or succeed if it is empty. It ends all open
// watches.
func (s *fakeAPIServer) set(broken string, watches bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errorMessage = broken
	s.acceptWatches = watches
	for _, end := range s.open {
		_ = end.Close() // never fails
	}
	s.open = nil
}

func TestSet_ReportsStaleResourceAfterOneMinute(t *testing.T) {
	t.Run("lists and watches fail", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { testStaleResource(t, false) })
	})
	t.Run("watches are accepted and then fail", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { testStaleResource(t, true) })
	})
}

var jitteredTime = regexp.MustCompile(`00:02:0\dZ`)

func testStaleResource(t *testing.T, watches bool) {
	api := &fakeAPIServer{}
	client, err := dynamic.NewForConfigAndClient(&rest.Config{Host: "http://api"}, &http.Client{Transport: api})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var changes atomic.Int32
	discovery := &fakeDiscovery{resources: map[string][]metav1.APIResource{"v1": {{Name: "configmaps", Namespaced: true, Verbs: anyVerb}}}}
	inputs := New(ctx, Config{Client: client, Discovery: discovery, Namespace: "edge", Changed: func() { changes.Add(1) }})
	defer func() {
		cancel()
		api.set("", false)
		inputs.Wait()
	}()
	resources := map[string]v1alpha1.WatchedResource{"maps": {APIVersion: "v1", Resources: "configmaps"}}
	if err := inputs.Update(resources); err != nil {
		t.Fatal(err)
	}
	expect := func(what string, after time.Duration, changed bool, want ...string) {
		t.Helper()
		before := changes.Load()
		time.Sleep(after)
		synctest.Wait()
		got := inputs.Problems()
		for i := range got {
			got[i] = jitteredTime.ReplaceAllString(got[i], "00:02:0_Z") // retries are jittered
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: Problems() (-want +got):\n%s", what, diff)
		}
		if changed && changes.Load() == before {
			t.Errorf("%s: no change was reported", what)
		}
		s, err := inputs.Snapshot(ctx, resources, &render.ChangeFilter{})
		if err != nil || namesOf(s, "maps") != "edge/a" {
			t.Errorf("%s: Snapshot() = %s, %v", what, namesOf(s, "maps"), err)
		}
		metric := fmt.Sprintf("# HELP holdfast_controller_stale_inputs Whether list and watch requests for a watched resource have failed for at least a minute (1) or not (0). Stale resources are rendered from cache.\n"+
			"# TYPE holdfast_controller_stale_inputs gauge\nholdfast_controller_stale_inputs{resource=\"maps\"} %d\n", len(want))
		if err := testutil.CollectAndCompare(prometheus.Collector(inputs), strings.NewReader(metric)); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	problem := func(words string) string {
		return `watched resource "maps" (v1 configmaps) in namespace edge: list or watch failing since 2000-01-01T00:02:0_Z: ` + words
	}
	expect("while healthy", 2*time.Minute, true)
	api.set("etcd is unavailable", watches)
	expect("soon after the first failure", 50*time.Second, true)
	expect("after a minute", 15*time.Second, true, problem("etcd is unavailable"))
	expect("an hour later", time.Hour, false, problem("etcd is unavailable"))
	api.set("the webhook is unavailable", watches)
	expect("with a different error", 2*time.Minute, true, problem("the webhook is unavailable"))
	api.set("", false)
	expect("after recovery", 3*time.Minute, true)
}

// brokenWatches answers every watch with status 200 and a fixed body. Lists succeed.
type brokenWatches struct {
	fakeAPIServer
	body string
}

func (s *brokenWatches) RoundTrip(r *http.Request) (*http.Response, error) {
	if query := r.URL.Query(); query.Get("watch") == "" || query.Get("sendInitialEvents") != "" {
		return s.fakeAPIServer.RoundTrip(r)
	}
	return &http.Response{
		StatusCode: http.StatusOK, Request: r, Body: io.NopCloser(strings.NewReader(s.body)), Header: http.Header{"Content-Type": {"application/json"}},
	}, nil
}

func TestSet_ReportsFailingWatchesWhileListsSucceed(t *testing.T) {
	const event = `{"type": "ERROR", "object": {"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": "no progress", "reason": %q, "code": %d}}`
	for want, body := range map[string]string{
		"no progress":       fmt.Sprintf(event, "InternalError", 500),
		"has expired":       fmt.Sprintf(event, "Expired", 410),
		"ended immediately": "",
	} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, err := dynamic.NewForConfigAndClient(&rest.Config{Host: "http://api"}, &http.Client{Transport: &brokenWatches{body: body}})
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithCancel(t.Context())
				discovery := &fakeDiscovery{resources: map[string][]metav1.APIResource{"v1": {{Name: "configmaps", Namespaced: true, Verbs: anyVerb}}}}
				inputs := New(ctx, Config{Client: client, Discovery: discovery, Namespace: "edge", Changed: func() {}})
				defer inputs.Wait()
				defer cancel()
				if err := inputs.Update(map[string]v1alpha1.WatchedResource{"maps": {APIVersion: "v1", Resources: "configmaps"}}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Minute)
				synctest.Wait()
				if got := inputs.Problems(); len(got) != 1 || !strings.HasSuffix(got[0], want) {
					t.Errorf("Problems() = %q, want one that ends with %q", got, want)
				}
			})
		})
	}
}
