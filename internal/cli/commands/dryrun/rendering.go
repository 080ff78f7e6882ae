package dryrun

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/render/httpsource"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/standin"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// rendering is an output together with its sources.
type rendering struct {
	output *checkpoint.Output
	routes.StatusReport
	inputs
	renderer *render.Renderer
	snapshot render.Snapshot
	// headerUsers is that of compare.Side.
	headerUsers sets.Set[model.Object]
}

func (r *rendering) forComparison() *compare.Side {
	o := redacted(r.output, r.template)
	o.HasStandIns = true
	o.HeaderUsers = r.headerUsers
	return o
}

// ownObjects returns the Ingresses and the objects of the Gateway API that are meant for the fleet.
func (r *rendering) ownObjects() sets.Set[model.Object] {
	own := sets.New[model.Object]()
	for _, i := range r.Served {
		own.Insert(parse.ObjectOf(i))
	}

	for _, o := range r.OtherKinds {
		own.Insert(o.Object)
	}
	return own
}

// redacted prepares an output for a comparison. template may be nil.
func redacted(output *checkpoint.Output, template *v1alpha1.HAProxyTemplateConfig) *compare.Side {
	fields, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(template) // without them, more is redacted
	return compare.Redacted(output, fields)
}

// render runs the controller's renderer. It returns an empty output for inputs without a template.
func (r *run) render(ctx context.Context, in inputs) (*rendering, error) {
	if in.template == nil {
		return &rendering{output: &checkpoint.Output{Plan: &plan.Plan{}}}, nil
	}
	if err := httpsource.Validate(in.template.Spec.HTTPResources); err != nil {
		return nil, &render.Error{Reason: render.ReasonTemplateInvalid, Err: err}
	}

	renderer, err := r.rendererFor(in.template)
	if err != nil {
		return nil, err
	}

	headerUsers := sets.New[model.Object]()
	objects, err := r.withStandIns(in, headerUsers)
	if err != nil {
		return nil, err
	}

	snapshot := render.Snapshot{}
	for _, w := range watchesOf(in.template) {
		snapshot[w.name] = render.Kind{Objects: w.filter(objects, r.resources[w.resource].Kind)}
	}

	for _, kind := range model.InputKinds {
		if _, isWatched := snapshot[kind.WatchName()]; isWatched {
			delete(snapshot, gateway.FallbackWatchOf(kind)) // here, the kind's own watch selects all versions
		}
	}

	output, err := renderer.Render(ctx, snapshot, render.Options{Owners: r.owners})
	if err != nil {
		return nil, err
	}
	return &rendering{
		output: output.Output, StatusReport: output.StatusReport, inputs: in, renderer: renderer, snapshot: snapshot, headerUsers: headerUsers,
	}, nil
}

// rendererFor reuses the last renderer if the template is the same, because that has parsed most objects already.
func (r *run) rendererFor(template *v1alpha1.HAProxyTemplateConfig) (*render.Renderer, error) {
	if equality.Semantic.DeepEqual(template, r.compiled) {
		return r.renderer, nil
	}

	spec, err := library.Expand(&template.Spec, template.Namespace)
	if err != nil {
		return nil, &render.Error{Reason: render.ReasonTemplateInvalid, Err: err}
	}

	renderer, err := render.Compile(&v1alpha1.HAProxyTemplateConfig{ObjectMeta: template.ObjectMeta, Spec: *spec})
	if err == nil {
		r.compiled, r.renderer = template, renderer
	}
	return renderer, err
}

// withStandIns returns the objects to render. A dry run reads no Secrets, so each Secret that an object or a setting
// names gets a stand-in: a generated object that is valid for its uses. So does each ConfigMap with a CA or headers.
// Without a cluster, missing Services get one too. It adds the objects that use a ConfigMap with headers to headerUsers.
func (r *run) withStandIns(in inputs, headerUsers sets.Set[model.Object]) (map[objectID]*object, error) {
	objects := maps.Clone(in.objects)
	maps.DeleteFunc(objects, func(id objectID, _ *object) bool { return id.GroupVersionKind == secretKind })
	options := optionsOf(in.template)
	if options.GatewayAPI != nil {
		r.addNamespaces(objects)
	}

	for name, uses := range r.dependenciesOf(r.typedObjects(slices.Collect(maps.Values(objects))), &options) {
		id := objectID{corev1.SchemeGroupVersion.WithKind(name.Kind), name.Namespace, name.Name}
		isGiven := objects[id] != nil && id.GroupVersionKind != configMapKind
		if name.Name == "" || isGiven || in.isDeleted(id) {
			continue
		}

		for _, use := range uses {
			if use.HasHeaders {
				headerUsers.Insert(use.User)
			}
		}

		key := fmt.Sprintf("%t %#v", name == options.FallbackCertificate, uses)
		if known := r.standIns[key]; known != nil {
			objects[id] = known
			continue
		}

		var standIn any
		switch {
		case id.GroupVersionKind == secretKind:
			secret, err := standin.Secret(uses, r.Now)
			if err != nil {
				return nil, fmt.Errorf("creating a stand-in for %s: %w", name, err)
			}
			if secret.Type == "" || name == options.FallbackCertificate {
				secret.Type = corev1.SecretTypeOpaque
			}

			standIn = secret
		case id.GroupVersionKind == configMapKind:
			configMap, err := standin.ConfigMap(uses, r.Now)
			if err != nil {
				return nil, fmt.Errorf("creating a stand-in for %s: %w", name, err)
			}

			standIn = configMap
			if uses[0].HasHeaders {
				r.report.assume("The ConfigMaps that annotations name exist, and have valid headers. Their content is not compared with the served headers.")
			} else {
				r.report.assume("The ConfigMaps that BackendTLSPolicies name exist, and have valid CAs.")
			}
		case r.Cluster == nil:
			standIn = standin.Service(uses)
			r.report.assume("The Services that are not in the files exist and are valid.")
		default:
			continue // the Service does not exist in the cluster
		}

		converted, err := runtime.DefaultUnstructuredConverter.ToUnstructured(standIn)
		if err != nil {
			return nil, fmt.Errorf("encoding the stand-in for %s: %w", name, err)
		}

		objects[id] = &object{Object: converted}
		objects[id].SetGroupVersionKind(id.GroupVersionKind)
		r.standIns[key] = objects[id]
	}
	return objects, nil
}

// typedObjects decodes objects in the order of their names. It omits Secrets, which are costly and which no caller needs.
func (r *run) typedObjects(objects []*object) (all routes.Objects) {
	byName := make(map[string]any, len(objects))
	for _, o := range objects {
		id := idOf(o)
		if _, known := r.typed[o]; !known && id.GroupVersionKind != secretKind {
			if typed, err := render.ToTyped(o); err == nil { // the render reports a malformed object
				r.typed[o] = typed
			}
		}

		byName[id.String()+" "+id.Group] = r.typed[o]
	}

	for _, name := range slices.Sorted(maps.Keys(byName)) {
		render.AddObjects(&all, byName[name])
	}
	return all
}

func (r *run) watchedObjects(of *rendering) routes.Objects {
	var objects []*object
	for _, kind := range of.snapshot {
		objects = append(objects, kind.Objects...)
	}
	return r.typedObjects(objects)
}

// dependenciesOf returns the uses of each Service and Secret. An unset option has an entry without a name.
func (r *run) dependenciesOf(objects routes.Objects, options *parse.Options) map[model.Object][]routes.Dependency {
	ingresses := objects.Ingresses
	slices.SortFunc(ingresses, parse.IngressesByAge)
	ofOptions := []routes.Dependency{{Object: options.FallbackCertificate}, {Object: options.PublishService}}
	uses := map[model.Object][]routes.Dependency{}
	for _, d := range slices.Concat(routes.Dependencies(ingresses, options), r.gatewayDependencies(objects, options), ofOptions) {
		uses[d.Object] = append(uses[d.Object], d)
	}
	return uses
}

// noteUnreadInputs reports the inputs of the proposed template that a dry run does not have. current may be nil.
func (r *run) noteUnreadInputs(current, proposed *v1alpha1.HAProxyTemplateConfig) {
	for _, w := range watchesOf(proposed) {
		if r.Cluster != nil && !w.hasStandIns() && !slices.ContainsFunc(r.readWatches, w.isPartOf) {
			r.report.Skip("the cluster's objects for watched resource %q, because the installed template does not watch all of them", w.name)
			r.lacksInputs = true
		}
	}

	for _, name := range slices.Sorted(maps.Keys(proposed.Spec.HTTPResources)) {
		if current != nil && current.Spec.HTTPResources[name].URL != proposed.Spec.HTTPResources[name].URL {
			r.report.Skip("the new URL of HTTP resource %q, because nothing is fetched", name)
		}
	}

	if readsSecrets(proposed) {
		r.report.Skip("the parts of the template that read Secrets")
		r.lacksInputs = true
	}
}

// objectAccess matches a call that reads a watched resource, and its name, in the JSON encoding of a template.
// For example, it matches resources \"secrets\", whose quotes JSON has escaped.
var objectAccess = regexp.MustCompile(`\b(?:resources?|lookup) +\\"([^"\\]+)`)

// readsSecrets reports whether a template seems to read Secrets itself, for which there may be no stand-ins.
// It only improves the report: no template gets a real Secret.
func readsSecrets(template *v1alpha1.HAProxyTemplateConfig) bool {
	text, _ := json.Marshal(template.Spec) // it was decoded from JSON
	watched := expandedSpec(template).WatchedResources
	return slices.ContainsFunc(objectAccess.FindAllSubmatch(text, -1), func(call [][]byte) bool {
		return watched[string(call[1])].Resources == "secrets"
	})
}
