// Package dryrun predicts what applying manifests would change. It runs the controller's renderer on a fleet's inputs,
// with and without the manifests, and compares the outputs.
//
// The manifests are untrusted, because CI checks pull requests with its own credentials:
//   - Only the installed template decides which objects are read. A proposed template selects among those.
//   - No Secret is read, no URL is fetched, and nothing is written to the cluster.
//   - HAProxy gets no output that would make it run code or open other files.
package dryrun

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Request describes a dry run.
type Request struct {
	// Cluster is nil for a local run, in which Base takes its place.
	Cluster *source.Cluster
	// Namespace and Template select the fleet. Template may be empty if there is only one.
	Namespace, Template string
	// Files are the proposed manifests, and Base are their previous versions. An object that is only in Base counts as
	// deleted. Run sets the namespaces of the objects in both.
	Files, Base Manifests
	// DefaultNamespace is for manifests without a namespace. It defaults to Namespace.
	DefaultNamespace string
	// HAProxy is the path of the binary, or empty if there is none.
	HAProxy string
	Now     time.Time
}

// run is the state of one dry run.
type run struct {
	Request
	report *ImpactReport
	// resources describes the watched resources whose kind is known.
	resources map[schema.GroupVersionResource]metav1.APIResource
	// readWatches are the watches whose objects were requested from the cluster.
	readWatches []watch
	// served is the output of the served checkpoint without its Secrets, or nil.
	served     *checkpoint.Output
	servedView *views.RetainedCheckpoint
	// owners are the current owners of the hosts. Each render gets them, so that they keep their hosts.
	owners model.Owners
	// undone is the newest output that a rollback has undone, or nil.
	undone *checkpoint.Output
	// servedIsIntended is false if the intended output has no checkpoint yet, so that served is older.
	servedIsIntended bool
	// rolledBack means that the served output is from a rollback, so the removal check judges the resume.
	rolledBack bool
	// rendered is the output whose objects the controller has stored. After a rollback to a checkpoint without stored
	// inputs, it is the one that was replaced. It is nil if no objects are stored, or if that output has no checkpoint.
	rendered *checkpoint.Output
	// absentKinds are the optional kinds that the cluster does not serve.
	absentKinds []model.Kind
	// lacksInputs means that a failure may be caused by objects that were not read.
	lacksInputs bool

	// The renders of one run share nearly all objects, so these fields keep what was derived from them.
	compiled *v1alpha1.HAProxyTemplateConfig
	renderer *render.Renderer
	standIns map[string]*object
	typed    map[*object]any
	// certificates has the stand-ins of tableOf, by their hosts.
	certificates map[string][]byte
}

func newRun(request Request) *run {
	return &run{
		Request: request, report: newReport(), resources: map[schema.GroupVersionResource]metav1.APIResource{},
		standIns: map[string]*object{}, typed: map[*object]any{}, certificates: map[string][]byte{},
	}
}

// Run predicts the effect of the manifests. It returns an error only if it has nothing to compare.
func Run(ctx context.Context, request Request) (*ImpactReport, error) {
	r := newRun(request)
	if err := r.validateManifests(); err != nil {
		return nil, err
	}

	current, proposed, err := r.load(ctx)
	if err != nil {
		return nil, err
	}
	if proposed.template != nil {
		r.predict(ctx, current, proposed)
	}

	r.report.conclude()
	return r.report, ctx.Err()
}

func (r *run) validateManifests() error {
	for _, unread := range slices.Concat(r.Files.Unread, r.Base.Unread) {
		r.report.Skip("%s", unread)
		r.lacksInputs = true
	}

	r.noteEditedGenerators()

	hasGenerators := len(r.Files.generators)+len(r.Base.generators) > 0
	if len(r.Files.Objects)+len(r.Base.Objects) == 0 && !r.lacksInputs && !hasGenerators {
		return errors.New("the files contain no Kubernetes objects")
	}
	if slices.ContainsFunc(r.Files.Objects, func(o *object) bool { return o.GetKind() == v1alpha1.KindCfg }) {
		return errors.New("the files are a backup, because they contain an HAProxyCfg; specify FROM and TO to compare its checkpoints")
	}
	return nil
}

// noteEditedGenerators reports the generators that only one of Files and Base has with the same content.
func (r *run) noteEditedGenerators() {
	names := sets.New[string]()
	for digest := range sets.KeySet(r.Files.generators).SymmetricDifference(sets.KeySet(r.Base.generators)) {
		names.Insert(cmp.Or(r.Files.generators[digest], r.Base.generators[digest]))
	}

	for _, name := range sets.List(names) {
		r.report.Skip("the objects that %s generates; pass the rendered output instead, such as that of helm template or kustomize build", name)
	}
}

func (r *run) predict(ctx context.Context, current, proposed inputs) {
	r.noteUnreadInputs(current.template, proposed.template)
	if len(proposed.template.Spec.HTTPResources) > 0 {
		r.report.assume("The HTTP resources are empty.")
	}

	// 1. Render the inputs as they are. If even a cluster's current inputs fail, a failure in step 2 cannot be
	// blamed on the manifests.
	before, err := r.render(ctx, current)
	if err != nil {
		r.report.Skip("changed routes, access and removals, because the current inputs cannot be rendered: %v", err)
		r.lacksInputs = r.lacksInputs || r.Cluster != nil
	} else if r.served == nil {
		r.owners = before.Owners
	}

	// 2. Render them with the manifests.
	after, err := r.render(ctx, proposed)
	if err != nil {
		r.reportRenderError(err, current.template, proposed.template)
		return
	}

	// 3. Run the controller's checks, and compare.
	r.checkWithHAProxy(ctx, before, after)
	if before == nil {
		if r.served != nil {
			r.compare(redacted(r.served, current.template), after)
		}
		return
	}
	if before.template != nil && changesTemplate(before.template, after.template) {
		r.report.assume("The template's own rules weaken no access. Only annotations and defaults are compared.")
	}

	after = r.checkHolds(ctx, before, after)
	r.checkRemovals(ctx, before, after)
	r.compare(before.forComparison(), after)
	r.compareDependencies(before, after)
	if r.report.AffectsUsersOfSecrets() {
		r.report.assume("The Secrets of the affected objects exist and are valid.")
	}
	if before.template != nil {
		r.compareFields("spec", fieldsOf(before.template), fieldsOf(after.template))
	}
	if after.GatewayAPI != nil {
		r.checkAttachment(before, after)
		r.checkReattachment(ctx, before, after)
	}

	r.compareProblems(before.allProblems(), after.allProblems())
	r.checkClasses(before, after)
	r.noteUnservedInputs(before)
	r.noteOtherFleets(after)
}

// compare adds the differences to the report.
func (r *run) compare(before *compare.Side, after *rendering) {
	earlier := r.report.Comparison
	r.report.Comparison = compare.Outputs(before, after.forComparison())
	r.report.NotChecked = slices.Insert(r.report.NotChecked, 0, earlier.NotChecked...)
	maps.Copy(r.report.Warnings, earlier.Warnings)
	if r.served != nil {
		r.report.MarkClosed(redacted(r.served, nil))
	}
}
