package render

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"text/template"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/pkg/controller/ingress"
)

const (
	// maxIncludeDepth ends templates that include themselves.
	maxIncludeDepth = 64
	// maxFileBytes bounds one rendered file. What the store takes is less still
	// and is judged later; this keeps a runaway template from taking the memory.
	maxFileBytes = 16 << 20

	enterFunction   = "holdfastEnter"
	leaveFunction   = "holdfastLeave"
	descendFunction = "holdfastDescend"
	ascendFunction  = "holdfastAscend"
)

// run is one render. It is used by one goroutine.
type run struct {
	*Renderer
	ctx context.Context
	// set are the templates with the functions of this render.
	set      *template.Template
	snapshot Snapshot
	// documents are the fetched texts by name.
	documents map[string]string
	// kinds are the watched resources that templates have read.
	kinds map[string]*kindView
	// shared are what snippets made of the top-level values.
	shared map[string]any
	// routes are what the function ingress gives, once asked for.
	routes *ingress.Result
	// lastRead is the object or document that the innermost snippet read last.
	lastRead ObjectRef
	// walking are the marks of the ranges under way with the values they walk.
	walking []walked
	depth   int
	// collects is true while the configuration itself is rendered.
	collects bool
	// backends are those that were made, by name.
	backends map[string]*emitted
	// added are the certificates whose names the data gave, by path.
	added map[string][]byte
}

type walked struct {
	mark   string
	object ObjectRef
}

// functions are those that need the render. Their names are known before there
// is one, because the parser asks for them.
func (r *run) functions() template.FuncMap {
	return template.FuncMap{
		descendFunction: r.descend, ascendFunction: r.ascend,
		enterFunction: r.enter, leaveFunction: r.leave,
		"addresses":    r.addresses,
		"backend":      r.backend,
		"certPath":     r.path(certsDir),
		"certificate":  r.certificate,
		"certificates": r.certificates,
		"filePath":     r.path(filesDir),
		"http":         r.document,
		"include":      r.include,
		"ingress":      r.ingresses,
		"lookup":       r.lookup,
		"mapPath":      r.path(mapsDir),
		"resource":     r.get,
		"shared":       r.share,
		"resources":    r.list,
	}
}

// path makes a helper that knows only declared files: a misspelt name would
// otherwise be found by HAProxy, or not, on every pod.
func (r *run) path(dir string) func(string) (string, error) {
	return func(name string) (string, error) {
		if _, declared := r.files[dir+name]; !declared {
			return "", fmt.Errorf("%q is not declared in the template object", name)
		}
		return dir + name, nil
	}
}

// include renders a snippet into a text, which a pipe can indent.
func (r *run) include(name string, data ...any) (string, error) {
	if len(data) > 1 {
		return "", fmt.Errorf("include takes one value, got %d", len(data))
	}
	if _, err := r.descend(); err != nil {
		return "", err
	}
	defer r.ascend()
	before := r.lastRead
	r.lastRead = ObjectRef{}
	raw, err := r.execute(name, append(data, nil)[0])
	if r.lastRead == (ObjectRef{}) {
		r.lastRead = before
	}
	return string(raw), err
}

// share is the template function shared: the value of the JSON text that a
// snippet makes of the top-level values. It is made once for all files of a
// render, since what several files need is often what costs most.
func (r *run) share(name string) (any, error) {
	value, ok := r.shared[name]
	if !ok {
		collects := r.collects
		// A section made here would be missing where the value is used next.
		r.collects = false
		defer func() { r.collects = collects }()
		text, err := r.include(name, runtime.DeepCopyJSON(r.context))
		if err != nil {
			return nil, err
		}
		if value, err = fromJSON(text); err != nil {
			return nil, fmt.Errorf("snippet %q gives no JSON: %w", name, err)
		}
		r.shared[name] = value
	}
	// Templates can change what they are given.
	return runtime.DeepCopyJSONValue(value), nil
}

// execute renders one template with bounds on its size and its time.
func (r *run) execute(name string, value any) ([]byte, error) {
	found := r.set.Lookup(name)
	if found == nil {
		return nil, fmt.Errorf("there is no snippet %q", name)
	}
	out := &boundedBuffer{ctx: r.ctx}
	if err := found.Execute(out, value); err != nil {
		return nil, execError(name, r.objects(), err)
	}
	return out.Bytes(), nil
}

// file renders a template that is a file. Each starts from values of its own,
// since templates can change what they are given.
func (r *run) file(name string) ([]byte, error) {
	r.walking, r.lastRead = r.walking[:0], ObjectRef{}
	return r.execute(name, runtime.DeepCopyJSON(r.context))
}

// descend and ascend count how deep templates are nested in each other.
func (r *run) descend() (string, error) {
	if r.depth++; r.depth > maxIncludeDepth {
		return "", fmt.Errorf("templates are nested deeper than %d", maxIncludeDepth)
	}
	return "", nil
}

func (r *run) ascend() string {
	r.depth--
	return ""
}

// enter notes the value a range or with has just reached.
func (r *run) enter(mark string, value any) (string, error) {
	if err := context.Cause(r.ctx); err != nil {
		return "", err
	}
	r.leave(mark)
	r.walking = append(r.walking, walked{mark: mark, object: refOf(value)})
	return "", nil
}

// leave forgets the mark and whatever was entered after it. A mark that is
// not there changes nothing: the range had no elements.
func (r *run) leave(mark string) string {
	for i, at := range slices.Backward(r.walking) {
		if at.mark == mark {
			r.walking = r.walking[:i]
			break
		}
	}
	return ""
}

// boundedBuffer refuses what would be too much and what comes too late.
type boundedBuffer struct {
	bytes.Buffer
	ctx context.Context
}

func (b *boundedBuffer) Write(p []byte) (int, error) {
	if err := context.Cause(b.ctx); err != nil {
		return 0, err
	}
	if b.Len()+len(p) > maxFileBytes {
		return 0, tooLarge("the output exceeds the limit of %d bytes", maxFileBytes)
	}
	return b.Buffer.Write(p)
}
