package controller

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/core"
	"github.com/holdfast-project/holdfast/pkg/controller/store"
)

// revisions holds the compiled revisions of the template that a term may render, and reads their inputs.
type revisions struct {
	uid       types.UID
	templates *templateWatch
	inputs    *inputs
	endpoints routing.Lookup
	reserved  *atomic.Pointer[addresses.Reserved]

	// template is the object that newest was compiled from.
	template *v1alpha1.HAProxyTemplateConfig
	newest   *revision
	// intended is the revision whose inputs are watched beside those of newest. It is nil if it is not known.
	intended *revision
	byHash   map[string]*revision
}

// refresh compiles the newest template if it has changed. It returns false if the term's template is gone.
func (r *revisions) refresh() bool {
	template := r.templates.current()
	if template == nil || template.UID != r.uid {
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

// follow watches the inputs of the machine's intended template, and forgets the revisions that it cannot return to.
func (r *revisions) follow(ctx context.Context, machine *core.Machine) {
	if intended := r.byHash[machine.Template()]; intended != r.intended {
		r.intended = intended
		r.inputs.setLastGood(ctx, r.intendedSpec())
	}
	keep := append(machine.Templates(), r.newest.hash)
	maps.DeleteFunc(r.byHash, func(hash string, _ *revision) bool { return !slices.Contains(keep, hash) })
}

// intendedSpec returns nil if the intended template is not known.
func (r *revisions) intendedSpec() *v1alpha1.HAProxyTemplateConfigSpec {
	if r.intended == nil {
		return nil
	}
	return r.intended.spec
}

// stop ends the watches that only the leader needs.
func (r *revisions) stop(ctx context.Context) { r.inputs.setLastGood(ctx, nil) }

func (r *revisions) renderer(hash string) *render.Renderer { return r.byHash[hash].renderer }

func (r *revisions) policy() core.Policy { return core.PolicyOf(r.template) }

// load reads the inputs of the newest and the intended revision.
func (r *revisions) load(ctx context.Context) core.Observed {
	observed := core.Observed{Newest: r.inputs.load(ctx, r.newest), Policy: r.policy(), Endpoints: r.endpoints}
	if observed.Policy.Strict || r.intended != nil && r.intended.spec.Recovery.Strict {
		observed.Reserved = ptr.Deref(r.reserved.Load(), nil)
	}
	if r.intended != nil && r.intended != r.newest {
		observed.Previous = new(r.inputs.load(ctx, r.intended))
	}
	return observed
}
