package leader

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
)

// compiledTemplates holds the compiled revisions of the template that a term may render, and reads their inputs.
type compiledTemplates struct {
	uid       types.UID
	templates *replica.TemplateWatch
	inputs    *InputSources
	// reserved has the administrative ports of the fleet's pods, which strict mode must not list as servers.
	reserved *atomic.Pointer[addresses.Reserved]

	// template is the object that newest was compiled from.
	template      *v1alpha1.HAProxyTemplateConfig
	newest        *compiledTemplate
	libraryStatus v1alpha1.LibraryStatus
	// base is the revision in the queue's base, or nil if that is not known. It differs from newest while an edit of the
	// template waits or is held, so the inputs of both are watched. If the queue's base, baseHash, is outdated, base
	// is its spec with this release's built-in template.
	base     *compiledTemplate
	baseHash string
	byHash   map[string]*compiledTemplate
	// upgrade is zero unless the term has had an outdated base.
	upgrade upgrade
	// releaseChange compares this release with the one that rendered last before the term.
	releaseChange fencing.ReleaseChange
}

// upgrade has the hashes of an outdated revision, and of the same spec with this release's built-in template.
type upgrade struct{ from, to string }

// refresh compiles the newest template if it has changed. It returns false if the term's template is gone or pinned.
func (r *compiledTemplates) refresh() bool {
	template := r.templates.Current()
	if template == nil || template.UID != r.uid || template.Pin() != "" {
		return false
	}
	if template != r.template {
		r.template = template
		r.newest = r.add(&template.Spec)
		r.libraryStatus = r.inputs.library.statusWith(template, r.newest.digest)
	}
	return true
}

// add expands and compiles a user's spec, unless that has been done.
func (r *compiledTemplates) add(spec *v1alpha1.HAProxyTemplateConfigSpec) *compiledTemplate {
	spec, specHash := inputstore.RenderSpec(spec)
	for _, rev := range r.byHash {
		if rev.expandedFrom == specHash {
			return rev
		}
	}

	expanded := r.inputs.library.expansionOf(spec, r.template.Namespace)
	stored := inputstore.NewTemplate(spec, expanded.digest, r.inputs.library.Release)
	if r.byHash[stored.Hash] == nil {
		r.byHash[stored.Hash] = compile(r.template, stored, expanded)
	}

	r.byHash[stored.Hash].expandedFrom = specHash
	return r.byHash[stored.Hash]
}

// restore adds a revision that a predecessor has stored, under its stored hash.
func (r *compiledTemplates) restore(stored *inputstore.Template) {
	if r.byHash[stored.Hash] != nil {
		return
	}

	// An unknown setting may be a protection, so the spec must not be rendered without it.
	var refusal error
	if err := stored.CheckFields(); err != nil {
		refusal = fmt.Errorf("the spec in use has a field of another release; remove it from the template: %w", err)
	}

	switch {
	case stored.Spec.Ingress == nil:
		r.byHash[stored.Hash] = compile(r.template, stored, expansion{spec: stored.Spec, err: refusal})
	case r.add(stored.Spec).hash != stored.Hash:
		rev := &compiledTemplate{stored: stored, spec: stored.Spec, hash: stored.Hash, outdated: true}
		if refusal != nil {
			rev.err = &render.Error{Reason: render.ReasonTemplateInvalid, Err: refusal}
		}

		r.byHash[stored.Hash] = rev
	}
}

// follow watches the inputs of the machine's base template, and forgets the revisions that it cannot return to.
func (r *compiledTemplates) follow(ctx context.Context, machine *queue.Machine) {
	r.setBase(ctx, machine.Template())
	keep := append(machine.Templates(), r.newest.hash, r.upgrade.to)
	maps.DeleteFunc(r.byHash, func(hash string, _ *compiledTemplate) bool { return !slices.Contains(keep, hash) })
}

func (r *compiledTemplates) setBase(ctx context.Context, hash string) {
	base := r.byHash[hash]
	if base != nil && base.outdated {
		if base.err == nil {
			base = r.add(base.stored.Spec)
		}

		r.upgrade = upgrade{from: hash, to: base.hash}
	}

	r.baseHash = hash
	if r.base != base {
		r.base = base
		r.inputs.setBase(ctx, r.baseSpec())
	}
}

// isBaseOutdated reports whether another built-in template has rendered the base. A custom template that spec.ingress is
// about to replace counts too, because it is usually a copy of an earlier built-in template.
func (r *compiledTemplates) isBaseOutdated() bool {
	if r.base == nil {
		return false
	}
	adoptsLibrary := r.base.spec.Ingress == nil && r.newest.spec.Ingress != nil
	return adoptsLibrary || r.baseHash == r.upgrade.from
}

// hasOtherLibrary reports whether the newest spec uses the built-in template, and another release rendered last before
// the term. Unlike isBaseOutdated, it also works without a base.
func (r *compiledTemplates) hasOtherLibrary() bool {
	return r.releaseChange != fencing.SameRelease && r.newest.spec.Ingress != nil
}

// baseSpec returns nil if the base template is not known.
func (r *compiledTemplates) baseSpec() *v1alpha1.HAProxyTemplateConfigSpec {
	if r.base == nil {
		return nil
	}
	return r.base.spec
}

// stop ends the watches that only the leader needs.
func (r *compiledTemplates) stop(ctx context.Context) {
	r.inputs.setBase(ctx, nil)
	r.inputs.watches.StopReferences()
}

func (r *compiledTemplates) renderer(hash string) *render.Renderer { return r.byHash[hash].renderer }

func (r *compiledTemplates) policy() queue.Policy { return queue.PolicyOf(r.template) }

// load reads the inputs of the newest and the base revision.
func (r *compiledTemplates) load(ctx context.Context) queue.Observed {
	observed := queue.Observed{Newest: r.inputs.load(ctx, r.newest), OtherLibrary: r.hasOtherLibrary(), Policy: r.policy()}
	baseListsEndpoints := r.base != nil && !r.base.spec.Mode().StreamsEndpoints()
	if !observed.Policy.Mode.StreamsEndpoints() || baseListsEndpoints {
		observed.Reserved = ptr.Deref(r.reserved.Load(), nil)
	}
	if r.base != nil && r.base != r.newest {
		observed.Previous = new(r.inputs.load(ctx, r.base))
	}
	if r.isBaseOutdated() {
		observed.Outdated = r.baseHash
	}
	return observed
}
