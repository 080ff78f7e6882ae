package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/s2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// newFakeAgent starts a server with the given handler and returns a client and target for it.
func newFakeAgent(t *testing.T, handler http.HandlerFunc) (*Client, Target) {
	t.Helper()
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	c := &Client{applyTimeout: 2 * time.Second, http: server.Client()}
	c.http.CheckRedirect = func(*http.Request, []*http.Request) error { return errRedirect }
	return c, Target{PodName: "p", PodUID: "uid", TemplateUID: "template", Address: strings.TrimPrefix(server.URL, "https://")}
}

func respond(t *testing.T, w http.ResponseWriter, status int, body any) {
	t.Helper()
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(body); err != nil {
		t.Error(err)
	}
}

func TestState_SendsTargetHeaders(t *testing.T) {
	c, target := newFakeAgent(t, func(w http.ResponseWriter, r *http.Request) {
		got := []string{r.Method, r.URL.String(), r.Header.Get(api.HeaderPodUID), r.Header.Get(api.HeaderTemplateUID)}
		if diff := cmp.Diff([]string{"GET", "/v1/state?plan=0&verify=1", "uid", "template"}, got); diff != "" {
			t.Errorf("request (-want +got):\n%s", diff)
		}
		respond(t, w, http.StatusOK, api.State{APIVersion: api.Version, PodUID: "uid"})
	})
	if _, err := c.State(t.Context(), target, StateOptions{Verify: true, WithoutPlan: true}); err != nil {
		t.Error(err)
	}
}

func TestApply_ReturnsTypedErrors(t *testing.T) {
	is := func(target any) func(error) bool { return func(err error) bool { return errors.As(err, target) } }
	var conflict *ConflictError
	var missing *MissingError
	var statusErr *StatusError
	var unanswered *NoResponseError
	tests := []struct {
		name   string
		handle http.HandlerFunc
		want   func(error) bool
	}{
		{"a conflict", func(w http.ResponseWriter, _ *http.Request) {
			respond(t, w, http.StatusConflict, api.Conflict{Reason: api.ReasonStaleEpoch})
		}, func(err error) bool {
			return errors.As(err, &conflict) && conflict.Conflict.Reason == api.ReasonStaleEpoch
		}},
		{"missing files that the caller did not provide", func(w http.ResponseWriter, _ *http.Request) {
			respond(t, w, http.StatusConflict, api.Missing{Missing: []string{"x"}})
		}, is(&missing)},
		{"a conflict without a reason", func(w http.ResponseWriter, _ *http.Request) { respond(t, w, http.StatusConflict, struct{}{}) }, is(&statusErr)},
		{"not ready", func(w http.ResponseWriter, _ *http.Request) {
			respond(t, w, http.StatusServiceUnavailable, api.ErrorDetail{Stage: api.StageStartup})
		}, func(err error) bool { return errors.As(err, &statusErr) && statusErr.Detail.Stage == api.StageStartup }},
		{"error page from a proxy", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }, is(&statusErr)},
		{"a redirect", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/elsewhere", http.StatusFound) },
			func(err error) bool { return errors.Is(err, errRedirect) }},
		{"truncated response", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "100")
			_, _ = io.WriteString(w, "{")
		}, is(&unanswered)},
		{"endless response", func(w http.ResponseWriter, _ *http.Request) {
			for chunk := make([]byte, 1<<20); ; {
				if _, err := w.Write(chunk); err != nil {
					return
				}
			}
		}, is(&unanswered)},
		{"timeout", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
			func(err error) bool { return errors.As(err, &unanswered) && errors.Is(err, context.DeadlineExceeded) }},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			c, target := newFakeAgent(t, func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				tc.handle(w, r)
			})
			if _, err := c.Apply(t.Context(), target, ApplyRequest{}); !tc.want(err) {
				t.Errorf("Apply() returned unexpected error %T: %v", err, err)
			}
		})
	}
}

// The first request omits the files that the pod reported. The second has exactly the files that
// the agent asked for.
func TestApply_SendsOnlyNeededFiles(t *testing.T) {
	request := ApplyRequest{Plan: []byte("plan"), Parts: map[string][]byte{}, Held: map[string]api.FileState{}}
	for _, path := range []string{"a", "b/ö", "c\"d"} {
		request.Parts[path] = []byte("content of " + path)
		request.Manifest.Files = append(request.Manifest.Files, api.Declare(api.File{Path: path, Kind: plan.FileMap}, request.Parts[path]))
	}
	request.Held["a"] = request.Manifest.Files[0].FileState
	request.Held["b/ö"] = request.Manifest.Files[2].FileState
	var got [][]string
	c, target := newFakeAgent(t, func(w http.ResponseWriter, r *http.Request) {
		got = append(got, partsOf(t, r))
		if len(got) == 1 {
			respond(t, w, http.StatusConflict, api.Missing{Missing: []string{"a", "b/ö"}})
			return
		}
		respond(t, w, http.StatusOK, api.Result{OK: true})
	})
	result, err := c.Apply(t.Context(), target, request)
	if err != nil || !result.OK {
		t.Fatalf("apply: %+v, %v", result, err)
	}
	want := [][]string{{"manifest", "plan", "b/ö=content of b/ö", "c\"d=content of c\"d"}, {"manifest", "plan", "a=content of a", "b/ö=content of b/ö"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("parts (-want +got):\n%s", diff)
	}
}

func partsOf(t *testing.T, r *http.Request) []string {
	t.Helper()
	if r.ContentLength <= 0 {
		t.Errorf("content length %d", r.ContentLength)
	}
	form, err := r.MultipartReader()
	if err != nil {
		t.Fatal(err)
	}
	var parts []string
	for {
		part, err := form.NextRawPart()
		if errors.Is(err, io.EOF) {
			return parts
		}
		if err != nil {
			t.Fatal(err)
		}
		_, params, err := mime.ParseMediaType(part.Header.Get("Content-Disposition"))
		if err != nil {
			t.Fatal(err)
		}
		parts = append(parts, describe(t, part, params))
	}
}

func describe(t *testing.T, part *multipart.Part, params map[string]string) string {
	t.Helper()
	path, ok := params["filename"]
	if !ok {
		return params["name"]
	}
	content, err := io.ReadAll(s2.NewReader(part))
	if err != nil {
		t.Fatal(err)
	}
	return path + "=" + string(content)
}

// A compressed file is cached for as long as outputs contain it.
func TestApply_CompressesEachFileOnce(t *testing.T) {
	content := []byte(strings.Repeat("backend b\n", 10_000))
	file := api.Declare(api.File{Path: "a", Kind: plan.FileMap}, content)
	request := ApplyRequest{Parts: map[string][]byte{"a": content}, Manifest: api.Manifest{PlanProof: "1", Files: []api.File{file}}}
	var sizes []int64
	c, target := newFakeAgent(t, func(w http.ResponseWriter, r *http.Request) {
		sizes = append(sizes, r.ContentLength)
		respond(t, w, http.StatusOK, api.Result{OK: true})
	})
	send := func() []byte {
		if _, err := c.Apply(t.Context(), target, request); err != nil {
			t.Fatal(err)
		}
		if packed := c.compressed.entries[file.Proof]; packed != nil {
			return packed()
		}
		return nil
	}
	first := send()
	if len(first) == 0 || sizes[0] > int64(len(content))/10 {
		t.Errorf("%d bytes were sent, compressed to %d", sizes[0], len(first))
	}
	request.Manifest.PlanProof = "2"
	if again := send(); &again[0] != &first[0] {
		t.Error("an unchanged file was compressed again for the next output")
	}
	request.Manifest.PlanProof = "3"
	request.Manifest.Files = nil
	if send(); len(c.compressed.entries) != 0 {
		t.Errorf("cache still has %d files from earlier outputs", len(c.compressed.entries))
	}
}

func TestApply_UnsentRequestIsNotReportedAsPossiblyApplied(t *testing.T) {
	c, target := newFakeAgent(t, nil)
	target.Address = "127.0.0.1:1"
	_, err := c.Apply(t.Context(), target, ApplyRequest{})
	if _, unanswered := errors.AsType[*NoResponseError](err); err == nil || unanswered {
		t.Errorf("apply to a closed port = %v, want a plain connection error", err)
	}
}
