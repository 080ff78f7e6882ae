package server

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"time"

	"github.com/klauspost/compress/s2"
	strictjson "sigs.k8s.io/json"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/bounded"
	"github.com/holdfast-project/holdfast/internal/util/bytediff"
)

// uploadTimeout limits the total time for reading one request body.
const uploadTimeout = 60 * time.Second

// maxParts limits the parts of one request: the manifest, the plan and the files.
const maxParts = plan.LargeFiles + 2

// receive reads an apply request into up. It validates the manifest before writing anything to
// disk. On success, the caller owns up.staging; on error, the staging directory is already
// discarded.
func (a *agent) receive(form *multipart.Reader, up *upload) error {
	published := a.published.Load()
	up.base = published.applied
	if err := up.readManifest(form); err != nil {
		return err
	}

	// Reject fenced requests early. applyLocked repeats the check under the lock.
	if _, c := published.journal.Fence.Admit(&up.manifest, up.term); c != nil {
		return c
	}

	var err error
	up.staging, err = filestore.NewStaging(a.slots)
	if err != nil {
		return err
	}
	if err := up.readParts(form); err != nil {
		return errors.Join(err, up.staging.Discard())
	}
	return nil
}

func (up *upload) readManifest(form *multipart.Reader) error {
	part, err := form.NextRawPart()
	if err != nil {
		return badRequest(api.StageRequest, "reading the first part: %w", err)
	}
	if part.FormName() != api.PartManifest {
		return badRequest(api.StageRequest, "the first part is %q, want %q", part.FormName(), api.PartManifest)
	}

	raw, err := bounded.ReadAll(part, api.MaxManifestBytes)
	if err == nil {
		err = up.decodeManifest(raw)
	}
	if err != nil {
		return badRequest(api.StageManifest, "%w", err)
	}
	return nil
}

// decodeManifest decodes and validates a manifest. It rejects unknown fields, because one could be
// a precondition that this agent would otherwise silently ignore.
func (up *upload) decodeManifest(raw []byte) error {
	// A manifest can list thousands of files. ReadJSON is as strict as decodeStrict, and faster.
	m, unknown, err := plan.ReadJSON[api.Manifest](raw)
	switch {
	case err != nil:
		return err
	case unknown != "":
		return fmt.Errorf("unknown field %q", unknown)
	}

	up.manifestHash = hashManifest(*m)
	up.patched = m.FileEdits != nil
	up.manifest = *m
	if !up.patched {
		return m.Validate()
	}
	if m.ExpectedPrevPlanProof != up.base.PlanProof {
		return errors.New("file_edits: the pod does not have the expected previous plan")
	}
	if err := up.manifest.ExpandFiles(up.base.Files); err != nil {
		return err
	}
	return up.manifest.Validate()
}

// hashManifest returns a hash that is the same whether the manifest lists all its files or only edits to the previous
// list. It replaces either form with the proof of the complete list.
func hashManifest(m api.Manifest) string {
	if m.FileEdits == nil {
		m.FileEdits = &api.FileEdits{Proof: api.FilesProof(m.Files)}
	}
	m.Files = nil
	m.FileEdits = &api.FileEdits{Proof: m.FileEdits.Proof}
	encoded, _ := json.Marshal(m) // Marshaling strings and numbers cannot fail.
	return fmt.Sprintf("%x", sha256.Sum256(encoded))
}

// decodeStrict decodes JSON and rejects input that two parsers could interpret differently:
// unknown fields, duplicate fields, and field names in the wrong case.
func decodeStrict(raw []byte, into any) error {
	strictErrs, err := strictjson.UnmarshalStrict(raw, into)
	return cmp.Or(err, errors.Join(strictErrs...))
}

func (up *upload) readParts(form *multipart.Reader) error {
	up.declared = filestore.ByPath(up.manifest.Files)
	if err := up.staging.PruneLeftovers(up.declared); err != nil {
		return fmt.Errorf("removing outdated files from the slot: %w", err)
	}

	for count := 1; ; count++ {
		part, err := form.NextRawPart()
		if errors.Is(err, io.EOF) {
			if up.plan == nil {
				return badRequest(api.StageParts, "the plan part is missing")
			}
			return nil
		}
		if err != nil {
			return badRequest(api.StageRequest, "reading part %d: %w", count+1, err)
		}
		if count >= maxParts {
			return badRequest(api.StageParts, "more than %d parts", maxParts)
		}
		if err := up.readPart(part); err != nil {
			return err
		}
	}
}

func (up *upload) readPart(part *multipart.Part) error {
	// Parse the header directly, because Part.FileName strips directories.
	_, params, err := mime.ParseMediaType(part.Header.Get("Content-Disposition"))
	if err != nil {
		return badRequest(api.StageParts, "invalid Content-Disposition header: %w", err)
	}

	path, isFile := params["filename"]
	if !isFile {
		return up.readPlan(part)
	}

	file, ok := up.declared[path]
	if !ok {
		return badRequest(api.StageParts, "file %q is not in the manifest", path)
	}
	if up.staging.Have[path] {
		return badRequest(api.StageParts, "file %q is sent twice", path)
	}

	content, err := up.fileContent(part, file)
	if err != nil {
		return badRequest(api.StageParts, "file %q: %w", path, err)
	}

	source := &sourceReader{reader: content}
	err = up.staging.Write(file, source)
	if _, differs := errors.AsType[*filestore.ContentError](err); differs || source.err != nil {
		return badRequest(api.StageParts, "%w", err)
	}
	return err
}

// fileContent returns the unverified content of a file's part.
func (up *upload) fileContent(part *multipart.Part, file api.File) (io.Reader, error) {
	if !up.isDiff(part) {
		return up.partReader(part)
	}
	base, err := up.base.ReadFile(up.staging.Layout, file.Path)
	if err != nil {
		return nil, err
	}
	content, err := applyDiff(base, part, file.Size)
	return bytes.NewReader(content), err
}

// planContent returns the unverified content of the plan's part.
func (up *upload) planContent(part *multipart.Part) ([]byte, error) {
	if up.isDiff(part) {
		return applyDiff(up.base.Plan, part, plan.LargePlanBytes)
	}
	content, err := up.partReader(part)
	if err != nil {
		return nil, err
	}
	// Allocate an eighth more than the previous plan needed. Growing the buffer would cost more than decompressing.
	return bounded.ReadInto(make([]byte, 0, len(up.base.Plan)*9/8), content, plan.LargePlanBytes)
}

func (up *upload) isDiff(part *multipart.Part) bool {
	return up.patched && part.Header.Get("Content-Encoding") == api.EncodingDiff
}

// applyDiff reads a difference and applies it to base. limit applies to both the difference and the result.
func applyDiff(base []byte, part io.Reader, limit int64) ([]byte, error) {
	diff, err := bounded.ReadAll(part, limit)
	if err != nil {
		return nil, err
	}
	content, err := bytediff.Apply(base, diff)
	if int64(len(content)) > limit {
		return nil, fmt.Errorf("exceeds %d bytes", limit)
	}
	return content, err
}

func (up *upload) readPlan(part *multipart.Part) error {
	if name := part.FormName(); name != api.PartPlan {
		return badRequest(api.StageParts, "part %q has no filename and is not %q", name, api.PartPlan)
	}
	if up.plan != nil {
		return badRequest(api.StageParts, "the plan is sent twice")
	}

	blob, err := up.planContent(part)
	if err != nil {
		return badRequest(api.StageParts, "plan: %w", err)
	}
	if proof := api.PlanProof(blob); proof != up.manifest.PlanProof {
		return badRequest(api.StageParts, "plan has proof %s, but the manifest declares %s", proof, up.manifest.PlanProof)
	}

	up.plan = blob
	return nil
}

// maxS2Block limits the buffer for decompressing a part. minS2Block is the initial buffer size,
// which suffices for small files.
const (
	maxS2Block = 1 << 20
	minS2Block = 64 << 10
)

// partReader returns a reader for a part's content, decompressing it if necessary. The caller must
// limit how much it reads.
func (up *upload) partReader(part *multipart.Part) (io.Reader, error) {
	switch encoding := part.Header.Get("Content-Encoding"); encoding {
	case "":
		return part, nil
	case api.EncodingS2:
		if up.decompressor == nil {
			up.decompressor = s2.NewReader(nil, s2.ReaderMaxBlockSize(maxS2Block), s2.ReaderAllocBlock(minS2Block))
		}

		up.decompressor.Reset(part)
		return up.decompressor, nil
	default:
		return nil, fmt.Errorf("part has unknown encoding %q", encoding)
	}
}

// sourceReader records read errors, to distinguish a failed upload from a failed disk write.
type sourceReader struct {
	reader io.Reader
	err    error
}

func (s *sourceReader) Read(p []byte) (int, error) {
	n, err := s.reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
	}
	return n, err
}

// openMultipart returns a reader for an apply request's body, with size and time limits.
func openMultipart(w http.ResponseWriter, r *http.Request, timeout time.Duration) (*multipart.Reader, error) {
	control := http.NewResponseController(w)
	readErr := control.SetReadDeadline(time.Now().Add(timeout))

	// The response follows the apply, which may reload twice: to load the output, and to restore the previous one.
	writeErr := control.SetWriteDeadline(time.Now().Add(timeout + 2*haproxy.ReloadTimeout + haproxy.CommandTimeout))
	if err := cmp.Or(readErr, writeErr); err != nil {
		return nil, fmt.Errorf("setting request deadlines: %w", err)
	}

	r.Body = http.MaxBytesReader(w, r.Body, plan.LargeApplyBytes)
	form, err := r.MultipartReader()
	if err != nil {
		return nil, badRequest(api.StageRequest, "%w", err)
	}
	return form, nil
}
