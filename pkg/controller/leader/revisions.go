package leader

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/core"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
	"github.com/holdfast-project/holdfast/pkg/controller/store"
)

// revisions holds the compiled revisions of the template that a term may render, and reads their inputs.
type revisions struct {
	uid       types.UID
	templates *replica.TemplateWatch
	inputs    *InputSources
	// reserved has the administrative ports of the fleet's pods, which strict mode must not list as servers.
	reserved *atomic.Pointer[addresses.Reserved]

	// template is the object that newest was compiled from.
	template *v1alpha1.HAProxyTemplateConfig
	newest   *revision
	// base is the revision in the queue's base, or nil if that is not known. It differs from newest while an edit of the
	// template waits or is held, so the inputs of both are watched.
	base   *revision
	byHash map[string]*revision
}

// refresh compiles the newest template if it has changed. It returns false if the term's template is gone or pinned.
func (r *revisions) refresh() bool {
	template := r.templates.Current()
	if template == nil || template.UID != r.uid || template.Pin() != "" {
		return false
	}
	if template != r.template {
		r.template = template
		r.newest = r.add(store.RenderSpec(&template.Spec))
	}
	return true
}

// add compiles a result of store.RenderSpec, unless that has been done.
func (r *revisions) add(spec *v1alpha1.HAProxyTemplateConfigSpec, hash string) *revision {
	if r.byHash[hash] == nil {
		r.byHash[hash] = compile(r.template, spec, hash)
	}
	return r.byHash[hash]
}

// follow watches the inputs of the machine's base template, and forgets the revisions that it cannot return to.
func (r *revisions) follow(ctx context.Context, machine *core.Machine) {
	r.setBase(ctx, machine.Template())
	keep := append(machine.Templates(), r.newest.hash)
	maps.DeleteFunc(r.byHash, func(hash string, _ *revision) bool { return !slices.Contains(keep, hash) })
}

func (r *revisions) setBase(ctx context.Context, hash string) {
	if r.base != r.byHash[hash] {
		r.base = r.byHash[hash]
		r.inputs.setBase(ctx, r.baseSpec())
	}
}

// baseSpec returns nil if the base template is not known.
func (r *revisions) baseSpec() *v1alpha1.HAProxyTemplateConfigSpec {
	if r.base == nil {
		return nil
	}
	return r.base.spec
}

// stop ends the watches that only the leader needs.
func (r *revisions) stop(ctx context.Context) {
	r.inputs.setBase(ctx, nil)
	r.inputs.watches.StopReferences()
}

func (r *revisions) renderer(hash string) *render.Renderer { return r.byHash[hash].renderer }

func (r *revisions) policy() core.Policy { return core.PolicyOf(r.template) }

// load reads the inputs of the newest and the base revision.
func (r *revisions) load(ctx context.Context) core.Observed {
	observed := core.Observed{Newest: r.inputs.load(ctx, r.newest), Policy: r.policy()}
	baseIsStrict := r.base != nil && r.base.spec.Recovery.Strict
	if observed.Policy.Strict || baseIsStrict {
		observed.Reserved = ptr.Deref(r.reserved.Load(), nil)
	}
	if r.base != nil && r.base != r.newest {
		observed.Previous = new(r.inputs.load(ctx, r.base))
	}
	return observed
}
