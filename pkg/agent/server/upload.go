package server

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"time"

	"github.com/klauspost/compress/s2"
	"sigs.k8s.io/json"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// uploadTimeout bounds how long one body may take, however slowly it comes.
const uploadTimeout = 60 * time.Second

// maxParts bounds the parts of one body: every file, manifest and plan.
const maxParts = api.MaxFiles + 2

// receive reads one apply. It looks at the manifest before it writes the first byte.
// The caller owns the staging directory that the upload holds; after an error there is
// none.
func (a *agent) receive(form *multipart.Reader, up *upload) error {
	if err := up.readManifest(form); err != nil {
		return err
	}
	// The decision that counts is made again with the lock held.
	published := a.published.Load()
	if c := checkFence(&published.journal, &up.manifest, up.term); c != nil {
		return c
	}
	var err error
	if up.staging, err = newStaging(a.slots); err != nil {
		return err
	}
	up.lastPlan = len(published.state.AppliedPlan)
	if err := up.readParts(form); err != nil {
		return errors.Join(err, up.staging.discard())
	}
	return nil
}

func (up *upload) readManifest(form *multipart.Reader) error {
	part, err := form.NextRawPart()
	if err != nil {
		return invalid(api.StageRequest, "reading the first part: %w", err)
	}
	if part.FormName() != api.PartManifest {
		return invalid(api.StageRequest, "the first part is %q, want %q", part.FormName(), api.PartManifest)
	}
	raw, err := readPart(part, api.MaxManifestBytes)
	if err == nil {
		up.manifest, err = decodeManifest(raw)
	}
	if err != nil {
		return invalid(api.StageManifest, "%w", err)
	}
	return nil
}

// decodeManifest refuses members it does not know: one of them may be a
// precondition that this agent would silently skip.
func decodeManifest(raw []byte) (m api.Manifest, err error) {
	if err := decodeStrict(raw, &m); err != nil {
		return m, err
	}
	return m, m.Validate()
}

// decodeStrict refuses whatever two readers could understand in two ways: names in
// other letters, names that are not known here, and two members of one name.
func decodeStrict(raw []byte, into any) error {
	refused, err := json.UnmarshalStrict(raw, into)
	return cmp.Or(err, errors.Join(refused...))
}

func (up *upload) readParts(form *multipart.Reader) error {
	declared := byPath(up.manifest.Files)
	for count := 1; ; count++ {
		part, err := form.NextRawPart()
		if errors.Is(err, io.EOF) {
			if up.plan == nil {
				return invalid(api.StageParts, "the plan part is missing")
			}
			return nil
		}
		if err != nil {
			return invalid(api.StageRequest, "reading part %d: %w", count+1, err)
		}
		if count >= maxParts {
			return invalid(api.StageParts, "more than %d parts", maxParts)
		}
		if err := up.readPart(part, declared); err != nil {
			return err
		}
	}
}

func (up *upload) readPart(part *multipart.Part, declared map[string]api.File) error {
	// The filename as it was sent: Part.FileName would drop directories.
	_, params, err := mime.ParseMediaType(part.Header.Get("Content-Disposition"))
	if err != nil {
		return invalid(api.StageParts, "part without a readable disposition: %w", err)
	}
	content, err := contentOf(part)
	if err != nil {
		return err
	}
	path, isFile := params["filename"]
	if !isFile {
		return up.readPlan(part.FormName(), content)
	}
	file, ok := declared[path]
	if !ok {
		return invalid(api.StageParts, "file %q is not in the manifest", path)
	}
	if up.staging.have[path] {
		return invalid(api.StageParts, "file %q is sent twice", path)
	}
	source := &sourceReader{reader: content}
	err = up.staging.write(file, source)
	if _, differs := errors.AsType[*contentError](err); differs || source.err != nil {
		return invalid(api.StageParts, "%w", err)
	}
	return err
}

func (up *upload) readPlan(name string, content io.Reader) error {
	if name != api.PartPlan {
		return invalid(api.StageParts, "part %q has no filename and is not %q", name, api.PartPlan)
	}
	if up.plan != nil {
		return invalid(api.StageParts, "the plan is sent twice")
	}
	plan, err := readInto(make([]byte, 0, up.lastPlan*9/8), content, api.MaxPlanBytes)
	if err != nil {
		return invalid(api.StageParts, "plan: %w", err)
	}
	if proof := api.PlanProof(plan); proof != up.manifest.PlanProof {
		return invalid(api.StageParts, "the plan has proof %s, declared is %s", proof, up.manifest.PlanProof)
	}
	up.plan = plan
	return nil
}

// maxBlock bounds what a compressed part makes the agent hold at once, minBlock is
// what small files make it hold.
const (
	maxBlock = 1 << 20
	minBlock = 64 << 10
)

// contentOf reads a part, compressed or not. How much comes out is bounded by what
// the manifest declares.
func contentOf(part *multipart.Part) (io.Reader, error) {
	switch encoding := part.Header.Get("Content-Encoding"); encoding {
	case "":
		return part, nil
	case api.EncodingS2:
		return s2.NewReader(part, s2.ReaderMaxBlockSize(maxBlock), s2.ReaderAllocBlock(minBlock)), nil
	default:
		return nil, invalid(api.StageParts, "a part has the unknown encoding %q", encoding)
	}
}

func readPart(part io.Reader, limit int64) ([]byte, error) { return readInto(nil, part, limit) }

func readInto(buffer []byte, part io.Reader, limit int64) ([]byte, error) {
	content := bytes.NewBuffer(buffer)
	if _, err := content.ReadFrom(io.LimitReader(part, limit+1)); err != nil {
		return nil, err
	}
	if int64(content.Len()) > limit {
		return nil, fmt.Errorf("exceeds %d bytes", limit)
	}
	return content.Bytes(), nil
}

// sourceReader remembers that reading failed, to tell a sender that stopped
// from a disk that is full.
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

// formOf opens the body of an apply, bounded in size and time.
func formOf(w http.ResponseWriter, r *http.Request, patience time.Duration) (*multipart.Reader, error) {
	control := http.NewResponseController(w)
	unread := control.SetReadDeadline(time.Now().Add(patience))
	if err := cmp.Or(unread, control.SetWriteDeadline(time.Now().Add(patience+2*reloadWait+askTimeout))); err != nil {
		return nil, fmt.Errorf("bounding the upload and its answer: %w", err)
	}
	r.Body = http.MaxBytesReader(w, r.Body, api.MaxApplyBytes)
	form, err := r.MultipartReader()
	if err != nil {
		return nil, invalid(api.StageRequest, "%w", err)
	}
	return form, nil
}
