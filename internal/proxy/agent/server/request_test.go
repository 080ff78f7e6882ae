package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/semaphore"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// part is one part of a hand-built multipart body.
type part struct{ disposition, content string }

func filePart(path, content string) part {
	return part{multipart.FileContentDisposition(api.PartFile, path), content}
}

// post sends a raw apply request, bypassing TLS and the client.
func (p *pod) post(contentType string, body io.Reader) (int, string) {
	p.t.Helper()
	return p.send(http.MethodPost, api.RouteApply, http.Header{"Content-Type": {contentType}}, body)
}

// send sends a raw request, bypassing TLS. It is addressed to this pod unless header overrides
// that.
func (p *pod) send(method, route string, header http.Header, body io.Reader) (int, string) {
	p.t.Helper()
	s := &Server{agent: p.agent, uploads: semaphore.NewWeighted(filestore.MaxUploads), uploadTimeout: p.uploadTimeout}
	server := httptest.NewServer(s.apiHandler(func(next http.HandlerFunc) http.HandlerFunc { return next }))
	defer server.Close()
	request, err := http.NewRequestWithContext(p.t.Context(), method, server.URL+route, body)
	must(p.t, err)
	request.Header.Set(api.HeaderPodUID, testPodUID)
	request.Header.Set(api.HeaderTemplateUID, testTemplateUID)
	for name, values := range header {
		request.Header[name] = values
	}
	response, err := http.DefaultClient.Do(request)
	must(p.t, err)
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	must(p.t, err)
	return response.StatusCode, string(content)
}

func encodeParts(t *testing.T, parts ...part) (string, *bytes.Buffer) {
	t.Helper()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for _, piece := range parts {
		w, err := form.CreatePart(map[string][]string{"Content-Disposition": {piece.disposition}})
		must(t, err)
		_, err = io.WriteString(w, piece.content)
		must(t, err)
	}
	must(t, form.Close())
	return form.FormDataContentType(), &body
}

func manifestPart(t *testing.T, m api.Manifest) part {
	t.Helper()
	encoded, err := json.Marshal(m)
	must(t, err)
	return part{`form-data; name="manifest"`, string(encoded)}
}

// invalidRequest is a request body and the error that it must cause.
type invalidRequest struct {
	name    string
	parts   []part
	stage   string
	message string
}

// invalidRequests returns variations of a valid request that each have one defect.
func invalidRequests(t *testing.T, good client.ApplyRequest) []invalidRequest {
	t.Helper()
	manifest := manifestPart(t, good.Manifest)
	blob := part{`form-data; name="plan"`, string(good.Plan)}
	config := filePart(api.ConfigPath, string(good.Parts[api.ConfigPath]))
	withPath := func(path string) []part {
		m := good.Manifest
		m.Files = append([]api.File{api.Declare(api.File{Path: path, Kind: plan.FileMap}, []byte("x"))}, m.Files...)
		return []part{manifestPart(t, m), blob, config, filePart("a.map", "a b\n"), filePart(path, "x")}
	}
	tooMany := good.Manifest
	for i := range plan.LargeFiles {
		tooMany.Files = append(tooMany.Files, api.Declare(api.File{Path: fmt.Sprint("f", i), Kind: plan.FileMap}, nil))
	}
	return []invalidRequest{
		{"path outside the directory", withPath("../x"), api.StageManifest, `".." element`},
		{"path that escapes through a subdirectory", withPath("a/../../x"), api.StageManifest, `".." element`},
		{"an absolute path", withPath("/etc/x"), api.StageManifest, "must not be absolute"},
		{"a path with NUL", withPath("a\x00b"), api.StageManifest, "control characters"},
		{"an empty path", withPath(""), api.StageManifest, "must not be empty"},
		{"an empty element", withPath("a//b"), api.StageManifest, "an empty"},
		{"a duplicate", withPath("a.map"), api.StageManifest, "listed twice"},
		{"a path that differs in case", withPath("A.map"), api.StageManifest, "differ only in case"},
		{"a directory that is a file", withPath("a.map/b"), api.StageManifest, "which is a file"},
		{"256 bytes of path", withPath(strings.Repeat("x", 256)), api.StageManifest, "the limit is 255"},
		{"20,482 files", []part{manifestPart(t, tooMany)}, api.StageManifest, "exceed the limit of 20480"},
		{"unknown field", []part{{manifest.disposition, `{"no_such_member":[]}`}}, api.StageManifest, "unknown field"},
		{"duplicate field", []part{{manifest.disposition, strings.Replace(manifest.content, "{", `{"mode":"reload",`, 1)}}, api.StageManifest, "duplicate object member name"},
		{"upper-case field", []part{{manifest.disposition, strings.Replace(manifest.content, `"mode"`, `"MODE"`, 1)}}, api.StageManifest, "unknown field"},
		{"field that matches only after Unicode case folding", []part{{manifest.disposition, strings.Replace(manifest.content, `"files"`, `"fileſ"`, 1)}}, api.StageManifest, "unknown field"},
		{"duplicate field in a file entry", []part{{manifest.disposition, strings.Replace(manifest.content, `"path":`, `"path":"x","path":`, 1)}}, api.StageManifest, "duplicate object member name"},
		{"truncated JSON", []part{{manifest.disposition, manifest.content[:len(manifest.content)-1]}}, api.StageManifest, "unexpected EOF"},
		{"deeply nested JSON", []part{{manifest.disposition, `{"x":` + strings.Repeat("[", 1<<20)}}, api.StageManifest, "levels of nesting"},
		{"a manifest that is too large", []part{{manifest.disposition, strings.Repeat(" ", api.MaxManifestBytes+1)}}, api.StageManifest, "exceeds"},
		{"a plan that is too large", []part{manifest, {blob.disposition, strings.Repeat("x", plan.LargePlanBytes+1)}}, api.StageParts, "exceeds"},
		{"a plan sent twice", []part{manifest, blob, blob}, api.StageParts, "sent twice"},
		{"unknown mode", []part{{manifest.disposition, strings.Replace(manifest.content, `"auto"`, `"revert_lkg"`, 1)}}, api.StageManifest, "must be auto or reload"},

		{"unknown phase", []part{{manifest.disposition, strings.Replace(manifest.content, `"files"`, `"expected_phase":"idle","files"`, 1)}}, api.StageManifest, "is not a valid phase"},
		{"a previous plan without its proof", []part{{manifest.disposition, strings.Replace(manifest.content, `"expected_prev_plan_proof":"`, `"expected_prev_plan_proof":"","plan_id":"`, 1)}}, api.StageManifest, "duplicate object member name"},
		{"a negative size", []part{{manifest.disposition, strings.Replace(manifest.content, `"size":`, `"size":-`, 1)}}, api.StageManifest, "must be between"},
		{"a filename given twice", []part{manifest, {`form-data; name="file"; filename="a.map"; filename="haproxy.cfg"`, "a b\n"}}, api.StageParts, "invalid Content-Disposition"},
		{"file part with a path in the wrong case", []part{manifest, filePart("A.map", "a b\n")}, api.StageParts, "not in the manifest"},
		{"file part with a path outside the directory", []part{manifest, filePart("../a.map", "a b\n")}, api.StageParts, "not in the manifest"},
		{"a backslash", withPath(`a\..\x`), api.StageManifest, "backslashes"},
		{"path with invalid UTF-8", withPath("a\xff"), api.StageParts, "not in the manifest"},
		{"two manifests in one", []part{{manifest.disposition, manifest.content + "{}"}}, api.StageManifest, "after top-level value"},
		{"a second manifest", []part{manifest, manifest}, api.StageParts, "no filename"},
		{"no manifest first", []part{blob, manifest}, api.StageRequest, "the first part"},
		{"a file outside the manifest", []part{manifest, filePart("b.map", "")}, api.StageParts, "not in the manifest"},
		{"a file sent twice", []part{manifest, config, config}, api.StageParts, "sent twice"},
		{"file with the wrong content", []part{manifest, filePart("a.map", "a c\n")}, api.StageParts, "declared as"},
		{"a file that is too long", []part{manifest, filePart("a.map", "a b\nmore")}, api.StageParts, "declared as"},
		{"plan with the wrong proof", []part{manifest, {blob.disposition, "x"}}, api.StageParts, "the manifest declares"},
		{"no plan", []part{manifest, config, filePart("a.map", "a b\n")}, api.StageParts, "plan part is missing"},
	}
}

// Each invalid request must get a precise error and leave the state, journal and files unchanged.
func TestUpload_InvalidRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one"))
	good := p.request(p.output("two").with("a.map", "a b\n"))
	before := p.stateWithoutOldWorkers()
	files := p.listFiles()
	for _, tc := range invalidRequests(t, good) {
		t.Run(tc.name, func(t *testing.T) {
			contentType, body := encodeParts(t, tc.parts...)
			status, response := p.post(contentType, body)
			var detail api.ErrorDetail
			must(t, json.Unmarshal([]byte(response), &detail))
			if status != http.StatusBadRequest || detail.Stage != tc.stage || !strings.Contains(detail.Message, tc.message) {
				t.Errorf("status %d, %+v; want stage %s and %q", status, detail, tc.stage, tc.message)
			}
			if diff := cmp.Diff(files, p.listFiles()); diff != "" {
				t.Errorf("files changed (-before +after):\n%s", diff)
			}
		})
	}
	t.Run("truncated body", func(t *testing.T) {
		contentType, body := encodeParts(t, manifestPart(t, good.Manifest), filePart("a.map", "a b\n"))
		status, response := p.post(contentType, io.LimitReader(body, int64(body.Len()-20)))
		if status != http.StatusBadRequest {
			t.Errorf("status %d, %s", status, response)
		}
	})
	if diff := cmp.Diff(before, p.state(true)); diff != "" {
		t.Errorf("state (-before +after):\n%s", diff)
	}
	if diff := cmp.Diff(files, p.listFiles()); diff != "" {
		t.Errorf("files (-before +after):\n%s", diff)
	}
}

// The agent lists the files that it lacks, and resending the manifest with exactly those files
// succeeds.
func TestUpload_ReportsMissingFiles(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one").with("keep.map", "k v\n"))
	o := p.output("two").with("keep.map", "k v\n").with("z.map", "z\n").with("b.map", "b\n")
	request := p.request(o)
	contentType, body := encodeParts(t, manifestPart(t, request.Manifest),
		part{`form-data; name="plan"`, string(request.Plan)}, filePart("z.map", "z\n"))
	status, response := p.post(contentType, body)
	if want := `{"missing":["b.map","haproxy.cfg","z.map"]}`; status != http.StatusConflict || strings.TrimSpace(response) != want {
		t.Errorf("status %d %s, want 409 %s", status, response, want)
	}
	// With stale state, the client omits a needed file at first.
	request.Held["b.map"] = request.Manifest.Files[0].FileState
	result, err := p.client.Apply(t.Context(), p.target, request)
	if err != nil || !result.OK {
		t.Fatalf("apply: %+v, %v", result, err)
	}
	// The client cannot resend a file whose content it does not have.
	next := p.request(o.with("c.map", "c\n"))
	delete(next.Parts, "c.map")
	_, err = p.client.Apply(t.Context(), p.target, next)
	var missing *client.MissingError
	if !errors.As(err, &missing) || !cmp.Equal([]string{"c.map"}, missing.Paths) {
		t.Errorf("apply without the content of c.map = %v, want a MissingError for it", err)
	}
}

// Each failed precondition returns its own conflict reason. An epoch announcement alone does not
// end the bootstrap phase.
func TestFencing_RejectsFailedPreconditions(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	ctx := t.Context()
	if floor, err := p.client.Announce(ctx, p.target, 5); err != nil || floor.Floor != 5 {
		t.Fatalf("announce: %+v, %v", floor, err)
	}
	if state := p.state(true); !state.IsBootstrap() || state.EpochFloor != 5 || state.TemplateUID != "" {
		t.Errorf("after an announcement: %+v", state)
	}
	_, err := p.client.Announce(ctx, p.target, 4)
	wantConflict(t, err, api.ReasonStaleEpoch)
	_, err = p.client.Announce(ctx, p.target, 5+api.MaxEpochJump+1)
	wantConflict(t, err, api.ReasonEpochJump)

	apply := func(o output, token api.Token, change func(*client.Target, *api.Manifest)) error {
		request := p.request(o)
		target := p.target
		request.Manifest.Token = token
		if change != nil {
			change(&target, &request.Manifest)
		}
		_, err := p.client.Apply(ctx, target, request)
		return err
	}
	wantConflict(t, apply(p.output("x"), api.Token{LeaderEpoch: 4, RenderSeq: 9}, nil), api.ReasonStaleEpoch)
	wantConflict(t, apply(p.output("x"), api.Token{LeaderEpoch: 2_000_000}, nil), api.ReasonEpochJump)
	wantConflict(t, apply(p.output("x"), api.Token{LeaderEpoch: 5}, func(to *client.Target, _ *api.Manifest) { to.PodUID = "other" }), api.ReasonWrongPod)
	must(t, apply(p.output("x"), api.Token{LeaderEpoch: 5, RenderSeq: 2}, nil))
	wantConflict(t, apply(p.output("y"), api.Token{LeaderEpoch: 5, RenderSeq: 1}, nil), api.ReasonStaleEpoch)
	wantConflict(t, apply(p.output("y"), api.Token{LeaderEpoch: 5, RenderSeq: 2}, nil), api.ReasonTokenReused)
	wantConflict(t, apply(p.output("y"), api.Token{LeaderEpoch: 5, RenderSeq: 3},
		func(to *client.Target, _ *api.Manifest) { to.TemplateUID = "other" }), api.ReasonWrongTemplate)
	wantConflict(t, apply(p.output("y"), api.Token{LeaderEpoch: 5, RenderSeq: 3},
		func(_ *client.Target, m *api.Manifest) { m.ExpectedPrevPlanProof = api.PlanProof(nil) }), api.ReasonPrevMismatch)
	wantConflict(t, apply(p.output("y"), api.Token{LeaderEpoch: 5, RenderSeq: 3},
		func(_ *client.Target, m *api.Manifest) { m.ExpectedPrevToken.RenderSeq++ }), api.ReasonPrevMismatch)
	wantConflict(t, apply(p.output("y"), api.Token{LeaderEpoch: 5, RenderSeq: 3},
		func(_ *client.Target, m *api.Manifest) { m.ExpectedPhase = api.PhaseBootstrap }), api.ReasonPhaseMismatch)
	if p.served() != "x" {
		t.Errorf("frontend serves %q", p.served())
	}
}

// After both Leases are deleted, epochs restart at 1, so two terms can have the same epoch.
func TestFencing_RejectsSameEpochFromAnotherTerm(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	former := p.target
	next := p.target
	former.Term = "former"
	next.Term = "next"
	apply := func(from client.Target, o output, token api.Token) error {
		request := p.request(o)
		request.Manifest.Token = token
		_, err := p.client.Apply(t.Context(), from, request)
		return err
	}
	for range 2 { // Announcements are idempotent, since a response can be lost.
		_, err := p.client.Announce(t.Context(), former, 1)
		must(t, err)
	}
	must(t, apply(former, p.output("x"), api.Token{LeaderEpoch: 1, RenderSeq: 1}))
	_, err := p.client.Announce(t.Context(), next, 1)
	wantConflict(t, err, api.ReasonStaleEpoch)
	wantConflict(t, apply(next, p.output("y"), api.Token{LeaderEpoch: 1, RenderSeq: 2}), api.ReasonStaleEpoch)
	_, err = p.client.Announce(t.Context(), next, 2)
	must(t, err)
	wantConflict(t, apply(former, p.output("y"), api.Token{LeaderEpoch: 1, RenderSeq: 2}), api.ReasonStaleEpoch)
	wantConflict(t, apply(former, p.output("y"), api.Token{LeaderEpoch: 2, RenderSeq: 1}), api.ReasonStaleEpoch)
	if p.served() != "x" {
		t.Errorf("frontend serves %q", p.served())
	}
}

// listFiles returns the permissions of every file in the sets, and the committed set's ID under
// the key "current".
func (p *pod) listFiles() map[string]string {
	p.t.Helper()
	found := make(map[string]string)
	err := filepath.WalkDir(p.layout.Sets(), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			found[path] = info.Mode().String()
		}
		return err
	})
	must(p.t, err)
	journal, err := os.ReadFile(p.layout.Journal())
	must(p.t, err)
	j, err := decodeJournal(journal)
	must(p.t, err)
	found["current"] = j.Current
	return found
}
