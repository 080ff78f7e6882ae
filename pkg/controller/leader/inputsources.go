package leader

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/render/httpsource"
	"github.com/holdfast-project/holdfast/internal/render/watches"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
)

// SyncGrace is how long the watches and first fetches of a template revision may take
// before they count as a failure.
const SyncGrace = 10 * time.Second

// InputSources runs the watches and HTTP fetches of the newest template and, on the leader, of the base's template.
// It outlives terms, so a replica has already fetched the HTTP resources when it becomes the leader.
type InputSources struct {
	watches   *watches.Set
	documents *httpsource.Sources
	library   Library

	mu           sync.Mutex
	newest, base v1alpha1.HAProxyTemplateConfigSpec
	// opened is false until Open is called. Until then, nothing is watched or fetched.
	opened bool
}

// NewInputSources returns InputSources that watch and fetch nothing until Open is called.
func NewInputSources(watches *watches.Set, documents *httpsource.Sources, library Library) *InputSources {
	return &InputSources{watches: watches, documents: documents, library: library}
}

// Wait returns when the watches and fetches have stopped.
func (in *InputSources) Wait() {
	in.watches.Wait()
	in.documents.Wait()
}

// Open starts the watches and fetches.
func (in *InputSources) Open(ctx context.Context) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.opened = true
	in.update(ctx)
}

// SetNewest watches and fetches the inputs of the newest template. template is nil if there is none.
func (in *InputSources) SetNewest(ctx context.Context, template *v1alpha1.HAProxyTemplateConfig) {
	var spec *v1alpha1.HAProxyTemplateConfigSpec
	if template != nil {
		spec = in.library.expansionOf(&template.Spec, template.Namespace).spec
	}
	in.set(ctx, &in.newest, spec)
}

// setBase watches and fetches the inputs of the base's template. spec may be nil.
func (in *InputSources) setBase(ctx context.Context, spec *v1alpha1.HAProxyTemplateConfigSpec) {
	in.set(ctx, &in.base, spec)
}

func (in *InputSources) set(ctx context.Context, field, spec *v1alpha1.HAProxyTemplateConfigSpec) {
	in.mu.Lock()
	defer in.mu.Unlock()
	*field = ptr.Deref(spec, v1alpha1.HAProxyTemplateConfigSpec{})
	if in.opened {
		in.update(ctx)
	}
}

// update runs exactly the watches and fetches that the two revisions need. The caller must hold in.mu.
func (in *InputSources) update(ctx context.Context) {
	err := errors.Join(
		in.watches.Update(watches.Of(&in.newest), watches.Of(&in.base)),
		in.documents.Update(in.newest.HTTPResources, in.base.HTTPResources))
	if err != nil {
		// The leader reports the same error when it compiles the template.
		klog.FromContext(ctx).V(2).Info("Ignoring invalid inputs of the template", "err", err)
	}
}

// compiledTemplate is one compiled revision of the template.
type compiledTemplate struct {
	// stored has the user's spec, and spec is its expansion.
	stored *inputstore.Template
	spec   *v1alpha1.HAProxyTemplateConfigSpec
	// hash and specHash are the fields Template and Spec of queue.Source.
	hash, specHash string
	// expandedFrom is the hash of the user's spec, if this release has expanded it. digest is that of the expansion.
	expandedFrom, digest string
	// outdated means that the revision has another release's built-in template. It is neither expanded nor compiled.
	outdated bool
	// renderer and filter are nil if err is set.
	renderer *render.Renderer
	filter   *render.ChangeFilter
	err      error
	// firstSeen is when the revision was compiled. Its SyncGrace starts at that time.
	firstSeen time.Time
}

// compile compiles a revision of template.
func compile(template *v1alpha1.HAProxyTemplateConfig, stored *inputstore.Template, expanded expansion) *compiledTemplate {
	spec := expanded.spec
	rev := &compiledTemplate{stored: stored, spec: spec, hash: stored.Hash, digest: expanded.digest, firstSeen: time.Now()}
	if spec.Ingress != nil {
		rev.specHash = inputstore.SpecHash(stored.Spec)
	}
	if err := cmp.Or(expanded.err, httpsource.Validate(spec.HTTPResources)); err != nil {
		rev.err = &render.Error{Reason: render.ReasonTemplateInvalid, Err: err}
		return rev
	}

	rev.renderer, rev.err = render.Compile(&v1alpha1.HAProxyTemplateConfig{ObjectMeta: template.ObjectMeta, Spec: *spec})
	if rev.err == nil {
		rev.filter = rev.renderer.NewChangeFilter()
	}
	return rev
}

// load returns everything that a revision is rendered from. If only an HTTP resource is missing, the source
// still has the watched objects, so that a blocked leader can name the changes that wait.
func (in *InputSources) load(ctx context.Context, rev *compiledTemplate) queue.Source {
	source := queue.Source{Template: rev.hash, Spec: rev.specHash}
	err := rev.err
	if err == nil {
		source.Objects, err = in.snapshot(ctx, rev)
	}
	if err == nil {
		source.Objects = rev.filter.Apply(source.Objects, in.watches.Accepted(), time.Now())
	}

	syncing := errors.Is(err, watches.ErrNotSynced) || errors.Is(err, httpsource.ErrPending)
	source.Pending = syncing && time.Since(rev.firstSeen) < SyncGrace
	if err != nil && !source.Pending {
		source.Failure = build.FailureOf(err, nil)
		if syncing {
			source.Failure.Reason = string(fleetstatus.ReasonInputsLoading)
		}
	}
	return source
}

func (in *InputSources) snapshot(ctx context.Context, rev *compiledTemplate) (render.Snapshot, error) {
	objects, err := in.watches.Snapshot(ctx, watches.Of(rev.spec), rev.filter)
	if err != nil {
		return nil, err
	}

	documents, err := in.documents.Documents(rev.spec.HTTPResources)
	if errors.Is(err, httpsource.ErrTooLarge) {
		return objects, &render.Error{Reason: render.ReasonTooLarge, Err: err}
	} else if err != nil {
		return objects, &render.Error{Reason: render.ReasonInputUnavailable, Err: err}
	}

	var kind render.Kind
	for _, d := range documents {
		kind.Objects = append(kind.Objects, documentObject(d))
	}

	objects[render.DocumentResource] = kind
	return objects, nil
}

// documentObject wraps an HTTP resource as an object, so that the queue can hold its changes like those of a watched object.
func documentObject(d httpsource.Document) *queue.Object {
	o := render.NewDocument(d.Name, d.Text)
	if d.Critical {
		render.MarkCritical(o)
	}
	o.SetResourceVersion(d.Digest) // empty if it was never fetched
	return o
}

// mayRetain reports whether the body of an HTTP resource may be stored and restored. The newest spec decides, even if
// the resource belongs to an earlier revision of the template. For example, an edit that sets retain to false takes
// effect although it is held for a syntax error.
func mayRetain(newest *v1alpha1.HAProxyTemplateConfigSpec, name, url string) bool {
	for otherName, other := range newest.HTTPResources {
		sameResource := otherName == name || other.URL == url
		if sameResource && !ptr.Deref(other.Retain, true) {
			return false
		}
	}
	return newest.Mode().RetainsHTTPContent()
}

// restoreDocuments hands the stored bodies of spec's HTTP resources to their fetchers and
// returns them as objects. A body that is not stored, or may not be retained, becomes a stub: a placeholder that is never rendered.
func (in *InputSources) restoreDocuments(
	newest, spec *v1alpha1.HAProxyTemplateConfigSpec, stored map[string]string,
) (accepted []*queue.Object) {
	for name, resource := range spec.HTTPResources {
		if text, ok := stored[inputstore.URLHash(resource.URL)]; ok && mayRetain(newest, name, resource.URL) {
			content := in.documents.Restore(name, resource.URL, text)
			accepted = append(accepted, documentObject(httpsource.Document{Name: name, Critical: resource.Critical, Content: content}))
		} else {
			accepted = append(accepted, queue.NewStub(queue.Key{Name: name}, render.KindDocument, "", ""))
		}
	}
	return accepted
}

// documentsToStore returns the accepted bodies that may be retained, by URL hash.
func documentsToStore(newest, spec *v1alpha1.HAProxyTemplateConfigSpec, objects render.Snapshot) map[string]string {
	texts := objects.Documents()
	bodies := map[string]string{}
	for _, o := range objects[render.DocumentResource].Objects {
		name := o.GetName()
		url := spec.HTTPResources[name].URL
		wasFetched := o.GetResourceVersion() != ""
		if wasFetched && mayRetain(newest, name, url) {
			bodies[inputstore.URLHash(url)] = texts[name]
		}
	}
	return bodies
}

// postponedUntil returns when the filter releases the new objects that it has postponed, or zero. rev may be nil.
func (rev *compiledTemplate) postponedUntil() time.Time {
	if rev == nil || rev.filter == nil {
		return time.Time{}
	}
	return rev.filter.DueAt()
}
