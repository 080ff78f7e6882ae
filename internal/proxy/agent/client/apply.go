package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"mime/multipart"
	"net"
	"net/http"
	"net/textproto"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/klauspost/compress/s2"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

// ApplyRequest holds an output to apply to one pod.
type ApplyRequest struct {
	Manifest api.Manifest
	// Plan is the encoded plan.
	Plan []byte
	// Parts maps the manifest's file paths to their contents. It is not modified, so requests for
	// many pods can share one map.
	Parts map[string][]byte
	// Held is State.Files from the pod. Files that match it are sent only if the agent asks for
	// them. If it is nil, all files are sent.
	Held map[string]api.FileState
	// Patch, if set, encodes the same output relative to the manifest's expected previous plan. It is not
	// modified either.
	Patch *api.Patch
	// MinReloadInterval is the minimum time between the pod's reloads. An earlier reload is
	// scheduled for later; changes that need no reload are applied immediately. Zero uses the
	// agent's --min-reload-interval.
	MinReloadInterval time.Duration
}

// Apply sends an output to the pod and waits up to ApplyTimeout for the result. It uploads only
// the files that the pod lacks. If the pod cannot use the request's patch, Apply sends the request again without it.
//
// If HAProxy rejects the output, Apply returns a Result with OK set to false. All other failures
// are errors. After a NoResponseError, read the pod's state to find out whether the output was
// applied.
func (c *Client) Apply(ctx context.Context, target Target, request ApplyRequest) (*api.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, c.applyTimeout)
	defer cancel()
	notHeld := func(f api.File) bool { return request.Held[f.Path] != f.FileState }
	result, err := c.apply(ctx, target, request, notHeld)
	patched := request.Patch != nil
	request.Patch = nil

	// A request with status 400 had no effect, so it is safe to send it again without the patch.
	if refusal, ok := errors.AsType[*StatusError](err); ok && patched && refusal.Status == http.StatusBadRequest {
		klog.FromContext(ctx).V(2).Info("Pod could not use the patch, sending the whole configuration", "pod", target.PodName,
			"stage", refusal.Detail.Stage)
		result, err = c.apply(ctx, target, request, notHeld)
	}

	missing, ok := errors.AsType[*MissingError](err)
	if !ok {
		return result, err
	}

	// Resend only once. A second MissingError means that resending does not help.
	asked := sets.New(missing.Paths...)
	return c.apply(ctx, target, request, func(f api.File) bool { return asked.Has(f.Path) })
}

func (c *Client) apply(ctx context.Context, target Target, request ApplyRequest, shouldSend func(api.File) bool) (*api.Result, error) {
	var result api.Result
	call := call{target: target, method: http.MethodPost, route: api.RouteApply}
	call.body, call.contentType = c.encode(request, shouldSend)
	if request.MinReloadInterval > 0 {
		call.query = url.Values{api.QueryReloadInterval: {strconv.FormatInt(request.MinReloadInterval.Milliseconds(), 10)}}
	}
	if err := c.do(ctx, call, &result); err != nil {
		return nil, err
	}
	return &result, nil
}

// encode builds the multipart body, with the manifest first as the agent requires.
func (c *Client) encode(request ApplyRequest, shouldSend func(api.File) bool) (out net.Buffers, contentType string) {
	sent := request.Manifest
	files := sent.Files
	var patch api.Patch
	if request.Patch != nil {
		patch = *request.Patch
		files = patch.Files.Inserted()
		sent.Files = nil
		sent.FileEdits = &patch.Files
	}

	c.compressed.retain(sent.PlanProof, files)
	manifest, _ := json.Marshal(sent) // Marshaling strings and numbers cannot fail.
	body := newMultipartBody(&c.compressed)
	body.add(fmt.Sprintf("form-data; name=%q", api.PartManifest), bodyPart{content: manifest})
	if request.Plan != nil {
		body.add(fmt.Sprintf("form-data; name=%q", api.PartPlan), bodyPart{content: request.Plan, proof: sent.PlanProof, diff: patch.Plan})
	}

	for _, f := range files {
		// Skip files whose content the caller did not provide. If the agent lacks them too, it
		// reports them as missing.
		if content, ok := request.Parts[f.Path]; ok && shouldSend(f) {
			body.add(multipart.FileContentDisposition(api.PartFile, f.Path), bodyPart{
				content: content,
				proof:   f.Proof,
				diff:    patch.Parts[f.Path],
			})
		}
	}
	return body.finish()
}

// multipartBody builds a body that references the contents of its parts instead of copying them. Write errors are
// ignored because all writes go to memory.
type multipartBody struct {
	compressed *compressionCache
	// form writes only boundaries and headers, into frame. buffers alternates between those and the contents.
	form    *multipart.Writer
	frame   *bytes.Buffer
	buffers net.Buffers
}

// bodyPart is the manifest, the plan or a file.
type bodyPart struct {
	content []byte
	proof   string // the cache key of the compressed content; if empty, content is not compressed
	diff    []byte // if not nil, it is sent instead of content
}

func newMultipartBody(compressed *compressionCache) multipartBody {
	frame := new(bytes.Buffer)
	return multipartBody{compressed: compressed, form: multipart.NewWriter(frame), frame: frame}
}

func (b *multipartBody) add(disposition string, part bodyPart) {
	header := textproto.MIMEHeader{}
	header.Set("Content-Disposition", disposition)
	header.Set("Content-Type", "application/octet-stream")
	content := part.content
	switch {
	case part.diff != nil:
		header.Set("Content-Encoding", api.EncodingDiff)
		content = part.diff
	case part.proof != "":
		header.Set("Content-Encoding", api.EncodingS2)
		content = b.compressed.get(part.proof, content)
	}

	_, _ = b.form.CreatePart(header)
	b.buffers = append(b.buffers, bytes.Clone(b.frame.Bytes()), content)
	b.frame.Reset()
}

func (b *multipartBody) finish() (body net.Buffers, contentType string) {
	_ = b.form.Close()
	return append(b.buffers, bytes.Clone(b.frame.Bytes())), b.form.FormDataContentType()
}

// compressionCache compresses each file once for all pods. It keeps only the files of the most
// recent output.
type compressionCache struct {
	mu      sync.Mutex
	plan    string // proof of the plan that the entries belong to
	entries map[string]func() []byte
}

// retain keeps only the entries for the given files. It does nothing if the plan is that of the previous call.
func (p *compressionCache) retain(planProof string, files []api.File) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.plan == planProof && p.entries != nil {
		return
	}

	before := p.entries
	p.plan = planProof
	p.entries = make(map[string]func() []byte)
	for _, f := range files {
		if packed := before[f.Proof]; packed != nil {
			p.entries[f.Proof] = packed
		}
	}
}

// get returns the compressed form of content, using proof as the cache key.
func (p *compressionCache) get(proof string, content []byte) []byte {
	p.mu.Lock()
	packed := p.entries[proof]
	if packed == nil {
		packed = sync.OnceValue(func() []byte { return compress(content) })
		p.entries[proof] = packed
	}
	p.mu.Unlock()
	return packed()
}

// Bounds on the S2 block size: the library's minimum, and a size that keeps the writer's buffers small.
// The agent accepts blocks of up to 1 MiB.
const minBlock, maxBlock = 4 << 10, 128 << 10

func compress(content []byte) []byte {
	var packed bytes.Buffer
	// Size the block to the content. The writer allocates several blocks, and an output can have
	// thousands of small certificates.
	w := s2.NewWriter(&packed, s2.WriterConcurrency(1), s2.WriterBlockSize(min(max(len(content), minBlock), maxBlock)))
	_ = w.EncodeBuffer(content) // Writing to memory cannot fail.
	_ = w.Close()
	return packed.Bytes()
}
