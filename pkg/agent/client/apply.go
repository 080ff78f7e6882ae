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
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/klauspost/compress/s2"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// ApplyRequest is one output for one pod.
type ApplyRequest struct {
	Manifest api.Manifest
	// Plan is the plan blob.
	Plan []byte
	// Parts are the contents of the manifest's files by path. They are only
	// read, so one map serves a whole fleet.
	Parts map[string][]byte
	// Held is what the pod's state says it has. Files that equal it are not
	// sent at first; a nil map sends all.
	Held map[string]api.FileState
	// Features are those of the pod's state.
	Features []string
	// MinReloadInterval is the least time between two reloads of the pod. What needs
	// a reload sooner is scheduled; what needs none is applied at once. Zero leaves it
	// to the agent's own flag.
	MinReloadInterval time.Duration
}

// Apply hands the output to the pod, with what the pod lacks of it, and waits for what
// became of it. A refusal by HAProxy is a Result that is not OK, everything else an
// error. After an UnansweredError the pod's state tells.
func (c *Client) Apply(ctx context.Context, target Target, request ApplyRequest) (*api.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, c.applyTimeout)
	defer cancel()
	result, err := c.apply(ctx, target, request, func(f api.File) bool { return request.Held[f.Path] != f.FileState })
	missing, ok := errors.AsType[*MissingError](err)
	if !ok {
		return result, err
	}
	// Asked twice for the same would mean that the agent cannot keep what it is
	// sent; the second answer stands.
	asked := sets.New(missing.Paths...)
	return c.apply(ctx, target, request, func(f api.File) bool { return asked.Has(f.Path) })
}

func (c *Client) apply(ctx context.Context, target Target, request ApplyRequest, lacks func(api.File) bool) (*api.Result, error) {
	var result api.Result
	call := call{target: target, method: http.MethodPost, route: api.RouteApply}
	call.body, call.contentType = c.encode(request, lacks)
	if request.MinReloadInterval > 0 {
		call.query = url.Values{api.QueryReloadInterval: {strconv.FormatInt(request.MinReloadInterval.Milliseconds(), 10)}}
	}
	if err := c.do(ctx, call, &result); err != nil {
		return nil, err
	}
	return &result, nil
}

// encode lays out the parts in the order the agent demands. Contents enter the
// body by reference, and what is written into memory never fails.
func (c *Client) encode(request ApplyRequest, lacks func(api.File) bool) (out net.Buffers, contentType string) {
	var frame bytes.Buffer
	form := multipart.NewWriter(&frame)
	compress := slices.Contains(request.Features, api.FeatureS2Parts)
	if compress {
		c.packer.keep(&request.Manifest)
	}
	// proof names a content that a fleet shares; the manifest has none.
	add := func(disposition, proof string, content []byte) {
		header := textproto.MIMEHeader{}
		header.Set("Content-Disposition", disposition)
		header.Set("Content-Type", "application/octet-stream")
		if compress && proof != "" {
			header.Set("Content-Encoding", api.EncodingS2)
			content = c.packer.pack(proof, content)
		}
		_, _ = form.CreatePart(header)
		out = append(out, bytes.Clone(frame.Bytes()), content)
		frame.Reset()
	}
	manifest, _ := json.Marshal(request.Manifest) // texts and numbers
	add(fmt.Sprintf("form-data; name=%q", api.PartManifest), "", manifest)
	if request.Plan != nil {
		add(fmt.Sprintf("form-data; name=%q", api.PartPlan), request.Manifest.PlanProof, request.Plan)
	}
	for _, f := range request.Manifest.Files {
		// What is not at hand the agent may hold; if it does not, it names it.
		if content, ok := request.Parts[f.Path]; ok && lacks(f) {
			add(multipart.FileContentDisposition(api.PartFile, f.Path), f.Proof, content)
		}
	}
	_ = form.Close()
	return append(out, bytes.Clone(frame.Bytes())), form.FormDataContentType()
}

// packer compresses each content once for a whole fleet. It keeps what belongs to
// the newest output alone.
type packer struct {
	mu     sync.Mutex
	plan   string // the proof of the output that packed belongs to
	packed map[string]func() []byte
}

// keep forgets what the output does not hold.
func (p *packer) keep(m *api.Manifest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.plan == m.PlanProof && p.packed != nil {
		return
	}
	before := p.packed
	p.plan, p.packed = m.PlanProof, make(map[string]func() []byte)
	for _, f := range m.Files {
		if packed := before[f.Proof]; packed != nil {
			p.packed[f.Proof] = packed
		}
	}
}

// pack compresses a content that is known by its proof.
func (p *packer) pack(proof string, content []byte) []byte {
	p.mu.Lock()
	packed := p.packed[proof]
	if packed == nil {
		packed = sync.OnceValue(func() []byte { return compress(content) })
		p.packed[proof] = packed
	}
	p.mu.Unlock()
	return packed()
}

// Blocks are as long as s2 takes them.
const minBlock, maxBlock = 4 << 10, 1 << 20

func compress(content []byte) []byte {
	var packed bytes.Buffer
	// The writer takes several times a block, and there are thousands of certificates.
	w := s2.NewWriter(&packed, s2.WriterConcurrency(1), s2.WriterBlockSize(min(max(len(content), minBlock), maxBlock)))
	_ = w.EncodeBuffer(content) // into memory, which never fails
	_ = w.Close()
	return packed.Bytes()
}
