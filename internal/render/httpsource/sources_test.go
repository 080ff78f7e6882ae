package httpsource

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func quietLog() *log.Logger { return log.New(io.Discard, "", 0) }

// fakeServer is an http.RoundTripper for use under synctest.
type fakeServer struct {
	mu           sync.Mutex
	text         string
	err          error
	requestTimes []time.Duration // relative to start
	start        time.Time
	// retryAfter, if set, makes the server respond with 429 and this Retry-After header.
	retryAfter string
}

func (w *fakeServer) RoundTrip(*http.Request) (*http.Response, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requestTimes = append(w.requestTimes, time.Since(w.start))
	if w.err != nil {
		return nil, w.err
	}
	if w.retryAfter != "" {
		return &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {w.retryAfter}}, Body: http.NoBody}, nil
	}
	return &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: io.NopCloser(strings.NewReader(w.text))}, nil
}

func (w *fakeServer) set(text string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text = text
	w.err = err
}

func (w *fakeServer) times() []time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]time.Duration{}, w.requestTimes...)
}

type fixture struct {
	*Sources
	server  *fakeServer
	changes atomic.Int32
	// resources is the argument of the last update.
	resources map[string]v1alpha1.HTTPResource
}

var errRefused = errors.New("connection refused")

// withFixture runs test under synctest, with Sources that poll one document named "d".
func withFixture(t *testing.T, w *fakeServer, resource v1alpha1.HTTPResource, test func(t *testing.T, f *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		w.start = time.Now()
		f := &fixture{server: w}
		f.Sources = New(ctx, Config{Changed: func() { f.changes.Add(1) }, Metrics: NewMetrics(prometheus.NewRegistry()), Transport: w})
		if resource.URL == "" {
			resource.URL = "https://user:secret@host/list?token=secret"
		}
		f.update(t, resource)
		test(t, f)
		cancel()
		f.Wait()
	})
}

func (f *fixture) update(t *testing.T, resource v1alpha1.HTTPResource) {
	t.Helper()
	f.resources = map[string]v1alpha1.HTTPResource{"d": resource}
	if err := f.Update(f.resources); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (f *fixture) expect(t *testing.T, what, want string) {
	t.Helper()
	documents, err := f.Documents(f.resources)
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	if len(documents) != 1 || documents[0].Name != "d" || documents[0].Text != want {
		t.Errorf("%s: Documents() = %+v, want text %q", what, documents, want)
	}
}

func (f *fixture) accept(text string) { f.Accept(map[string]string{"d": text}) }

func TestSources_ReportsNewContent(t *testing.T) {
	withFixture(t, &fakeServer{text: "one"}, v1alpha1.HTTPResource{Critical: true}, func(t *testing.T, f *fixture) {
		f.expect(t, "the first content", "one")
		before := f.changes.Load()
		f.server.set("two", nil)
		advance(2 * time.Minute)
		f.expect(t, "new content", "two")
		if got := f.changes.Load(); got != before+1 {
			t.Errorf("Changed was called %d times for one content change, want 1", got-before)
		}
	})
}

func TestSources_KeepsContentWhileFetchesFail(t *testing.T) {
	withFixture(t, &fakeServer{text: "one"}, v1alpha1.HTTPResource{Critical: true}, func(t *testing.T, f *fixture) {
		f.server.set("", errRefused)
		advance(time.Hour)
		f.expect(t, "an hour later", "one")
		want := []string{`httpResource "d" (https://host): fetch failed: connection refused; using the previously fetched content`}
		if diff := cmp.Diff(want, f.Problems()); diff != "" {
			t.Errorf("problems (-want +got):\n%s", diff)
		}
		f.server.set("one", nil)
		advance(2 * time.Minute)
		if got := f.Problems(); len(got) > 0 {
			t.Errorf("Problems() = %v after recovery, want none", got)
		}
	})
}

func TestSources_MissingCriticalDocumentIsAnError(t *testing.T) {
	withFixture(t, &fakeServer{err: errRefused}, v1alpha1.HTTPResource{Critical: true}, func(t *testing.T, f *fixture) {
		_, err := f.Documents(f.resources)
		if err == nil {
			t.Fatal("Documents() succeeded without the critical document")
		}
		want := `critical httpResource "d" (https://host): never fetched: connection refused`
		if diff := cmp.Diff(want, err.Error()); diff != "" {
			t.Errorf("Documents() error (-want +got):\n%s", diff)
		}
		f.server.set("late", nil)
		advance(2 * time.Minute)
		f.expect(t, "once it was fetched", "late")
	})
}

func TestSources_MissingOptionalDocumentIsEmpty(t *testing.T) {
	withFixture(t, &fakeServer{err: errRefused}, v1alpha1.HTTPResource{}, func(t *testing.T, f *fixture) {
		f.expect(t, "never fetched", "")
		want := []string{`httpResource "d" (https://host): fetch failed: connection refused; using empty content`}
		if diff := cmp.Diff(want, f.Problems()); diff != "" {
			t.Errorf("problems (-want +got):\n%s", diff)
		}
		f.server.set("late", nil)
		advance(2 * time.Minute)
		f.expect(t, "once it was fetched", "late")
	})
}

// hangingServer blocks each request until release is closed or the request times out.
type hangingServer struct{ release chan struct{} }

func (s hangingServer) RoundTrip(r *http.Request) (*http.Response, error) {
	select {
	case <-s.release:
		return nil, errRefused
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

func TestSources_PendingUntilFirstFetchEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		s := New(ctx, Config{Changed: func() {}, Metrics: NewMetrics(prometheus.NewRegistry()), Transport: hangingServer{make(chan struct{})}})
		resources := map[string]v1alpha1.HTTPResource{"d": {URL: "http://host/"}}
		if err := s.Update(resources); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if _, err := s.Documents(resources); !errors.Is(err, ErrPending) {
			t.Errorf("Documents() error = %v, want ErrPending", err)
		}
		advance(DefaultTimeout + time.Millisecond)
		if _, err := s.Documents(resources); err != nil {
			t.Errorf("Documents() error = %v after the timeout, want nil", err)
		}
		want := []string{`httpResource "d" (http://host): fetch failed: timed out after 5s; using empty content`}
		if diff := cmp.Diff(want, s.Problems()); diff != "" {
			t.Errorf("problems (-want +got):\n%s", diff)
		}
		cancel()
		s.Wait()
	})
}

func TestSources_IntervalAndBackoff(t *testing.T) {
	withFixture(t, &fakeServer{text: "one"}, v1alpha1.HTTPResource{Interval: &metav1.Duration{Duration: 30 * time.Second}}, func(t *testing.T, f *fixture) {
		advance(10 * time.Minute)
		if got := len(f.server.times()); got < 18 || got > 21 {
			t.Errorf("%d fetches in ten minutes at an interval of 30 s", got)
		}
		if got := f.changes.Load(); got != 1 {
			t.Errorf("Changed was called %d times for unchanged content, want 1", got)
		}
		f.server.set("", errRefused)
		before := len(f.server.times())
		advance(10 * time.Minute)
		after := f.server.times()[before:]
		// The delays are 1, 2, 4, 8, 16 and then 30 seconds, plus jitter.
		if got := len(after); got < 20 || got > 26 {
			t.Errorf("%d fetches in ten minutes of failures", got)
		}
		if first, last := after[1]-after[0], after[len(after)-1]-after[len(after)-2]; first > 2*time.Second || last < 30*time.Second || last > 33*time.Second {
			t.Errorf("retry delays range from %s to %s, want about 1s to 30s", first, last)
		}
		if got := f.changes.Load(); got != 2 {
			t.Errorf("Changed was called %d times for one fetch and one repeated failure, want 2", got)
		}
	})
}

func TestSources_UpdateKeepsCachedContent(t *testing.T) {
	withFixture(t, &fakeServer{text: "one"}, v1alpha1.HTTPResource{URL: "http://host/a", Critical: true}, func(t *testing.T, f *fixture) {
		f.update(t, v1alpha1.HTTPResource{URL: "http://host/a", Critical: true})
		if got := len(f.server.times()); got != 1 {
			t.Errorf("got %d fetches after an Update without changes, want 1", got)
		}
		f.server.set("", errRefused)
		f.update(t, v1alpha1.HTTPResource{URL: "http://host/a", Critical: true, Timeout: &metav1.Duration{Duration: time.Second}})
		f.expect(t, "after changing the timeout", "one")
		f.update(t, v1alpha1.HTTPResource{URL: "http://host/b", Critical: true})
		f.expect(t, "after changing to a URL that fails", "one")
		if err := f.Update(nil); err != nil {
			t.Fatal(err)
		}
		asked := len(f.server.times())
		advance(time.Hour)
		if got := len(f.server.times()); got != asked {
			t.Errorf("got %d fetches after removing the resource, want 0", got-asked)
		}
	})
}

// Retry-After is honored up to the interval, because list publishers ban clients that ignore it.
func TestSources_HonorsRetryAfter(t *testing.T) {
	resource := v1alpha1.HTTPResource{Interval: &metav1.Duration{Duration: 24 * time.Hour}}
	withFixture(t, &fakeServer{retryAfter: "864000"}, resource, func(t *testing.T, f *fixture) {
		advance(47 * time.Hour)
		if got := len(f.server.times()); got != 2 {
			t.Errorf("%d requests within two days, want 2", got)
		}
	})
}

func TestValidate_RejectsInvalidURL(t *testing.T) {
	tests := []struct {
		name     string
		resource v1alpha1.HTTPResource
		want     string
	}{
		{"another protocol", v1alpha1.HTTPResource{URL: "file:///etc/passwd"}, `httpResource "d": url must begin with http:// or https://, not with "file"`},
		{"no host", v1alpha1.HTTPResource{URL: "http:///x"}, `httpResource "d": url has no host`},
		{"an invalid URL is not quoted", v1alpha1.HTTPResource{URL: "http://user:secret@ho st/"}, `httpResource "d": url is not a valid URL`},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			err := Validate(map[string]v1alpha1.HTTPResource{"d": tc.resource})
			if err == nil || err.Error() != tc.want {
				t.Errorf("Validate() error = %v, want %s", err, tc.want)
			}
		})
	}
}
