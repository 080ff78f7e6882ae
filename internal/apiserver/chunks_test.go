package apiserver

import (
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/endpoints/request"
	restclient "k8s.io/client-go/rest"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestList_CompressesLargeResponses(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	s.feed.ready.Store(true)
	const many = 400
	for i := range many {
		s.views.Checkpoints.Set(newCheckpoint(fmt.Sprintf("c%03d", i), metav1.ConditionTrue))
	}
	config := restclient.CopyConfig(s.config)
	config.DisableCompression = true // the test sets Accept-Encoding itself
	client, err := restclient.HTTPClientFor(config)
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name, query, accepts, want string
		items                      int
	}{
		{"a long list", "", "gzip", "gzip", many},
		{"a long list for a client without gzip", "", "", "", many},
		{"a short list", "?fieldSelector=metadata.name%3Dc001", "gzip", "", 1},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, config.Host+"/apis/"+views.SchemeGroupVersion.String()+"/retainedcheckpoints"+tc.query, nil)
			if err != nil {
				t.Fatal(err)
			}
			request.Header.Set("Accept", "application/json")
			if tc.accepts != "" {
				request.Header.Set("Accept-Encoding", tc.accepts)
			}
			review, err := client.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			defer review.Body.Close()
			if got := review.Header.Get("Content-Encoding"); got != tc.want {
				t.Fatalf("Content-Encoding = %q, want %q", got, tc.want)
			}
			var body io.Reader = review.Body
			if tc.want == "gzip" {
				if body, err = gzip.NewReader(review.Body); err != nil {
					t.Fatal(err)
				}
			}
			var list views.RetainedCheckpointList
			if err := json.NewDecoder(body).Decode(&list); err != nil {
				t.Fatal(err)
			}
			if len(list.Items) != tc.items || list.ResourceVersion == "" {
				t.Errorf("%d items in version %q, want %d", len(list.Items), list.ResourceVersion, tc.items)
			}
		})
	}
}

// The number of writes must depend on the size of the list, not on its number of items, with and
// without compression.
func TestBufferedLists_WriteInChunks(t *testing.T) {
	const items, itemBytes = 2000, 1000
	lists := withBufferedLists(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		random := rand.NewChaCha8([32]byte{})
		for range items {
			item := make([]byte, itemBytes/2)
			_, _ = random.Read(item)
			_, _ = fmt.Fprintf(w, "%x", item)
		}
	}))
	for _, accepts := range []string{"gzip", "identity"} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("Accept-Encoding", accepts)
		r = r.WithContext(request.WithRequestInfo(r.Context(), &request.RequestInfo{Verb: "list"}))
		w := &countingResponse{ResponseRecorder: httptest.NewRecorder()}
		lists.ServeHTTP(w, r)
		if most := 2 + w.Body.Len()/chunkBytes; w.writes > most {
			t.Errorf("%s: %d bytes took %d writes, want at most %d", accepts, w.Body.Len(), w.writes, most)
		}
	}
}

type countingResponse struct {
	*httptest.ResponseRecorder
	writes int
}

func (c *countingResponse) Write(p []byte) (int, error) {
	c.writes++
	return c.ResponseRecorder.Write(p)
}

// When the client disconnects, the handler must get the write error and must not block.
func TestChunkedBody_ReportsClientDisconnect(t *testing.T) {
	gone := errors.New("the client disconnected")
	var writeErr error
	handler := withChunkedBody(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for range 100 {
			if _, writeErr = w.Write(make([]byte, chunkBytes)); writeErr != nil {
				return
			}
		}
	}))
	handler.ServeHTTP(&brokenResponse{httptest.NewRecorder(), gone}, httptest.NewRequest(http.MethodGet, "/", nil))
	if !errors.Is(writeErr, gone) {
		t.Errorf("write error = %v, want the client's error", writeErr)
	}
}

// brokenResponse fails every write.
type brokenResponse struct {
	http.ResponseWriter
	err error
}

func (b *brokenResponse) Write([]byte) (int, error) { return 0, b.err }
