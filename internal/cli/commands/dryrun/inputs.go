package dryrun

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/manifests/templateschema"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

type object = unstructured.Unstructured

type objectID struct {
	schema.GroupVersionKind
	namespace, name string
}

func idOf(o *object) objectID {
	return objectID{canonicalKind(o.GroupVersionKind()), o.GetNamespace(), o.GetName()}
}

// byID keeps the last of several manifests of one object.
func byID(objects []*object) map[objectID]*object {
	all := make(map[objectID]*object, len(objects))
	for _, o := range objects {
		all[idOf(o)] = o
	}
	return all
}

func (id objectID) String() string {
	return model.Object{Kind: id.Kind, Namespace: id.namespace, Name: id.name}.String()
}

var (
	templateKind  = v1alpha1.SchemeGroupVersion.WithKind(v1alpha1.KindTemplateConfig)
	secretKind    = corev1.SchemeGroupVersion.WithKind("Secret")
	configMapKind = corev1.SchemeGroupVersion.WithKind("ConfigMap")
	serviceKind   = corev1.SchemeGroupVersion.WithKind("Service")
	namespaceKind = corev1.SchemeGroupVersion.WithKind("Namespace")
)

// inputs are a template and the objects from which it selects.
type inputs struct {
	// template is nil if there is none.
	template *v1alpha1.HAProxyTemplateConfig
	objects  map[objectID]*object
	// deleted are the objects that the manifests delete. withStandIns must not replace them with generated ones.
	deleted sets.Set[objectID]
}

// isDeleted reports whether the manifests delete an object or its namespace.
func (in inputs) isDeleted(id objectID) bool {
	return in.deleted.HasAny(id, objectID{GroupVersionKind: namespaceKind, name: id.namespace})
}

// load returns the inputs without and with the manifests. If proposed.template is nil without an error, the report says why.
func (r *run) load(ctx context.Context) (current, proposed inputs, err error) {
	read := r.readCluster
	if r.Cluster == nil {
		read = r.readBase
	}

	id, current, err := read(ctx)
	if err != nil {
		return current, proposed, err
	}
	if r.Cluster != nil {
		r.setNamespaces()
		r.convertPolicies()
		r.noteStatus(current.template)
		r.noteOtherBuiltInTemplate(current.template)
	}

	r.report.Template = id.namespace + "/" + id.name

	proposed, err = r.applyFiles(current.objects)
	if err != nil {
		return current, proposed, err
	}
	if proposed.objects[id] == nil {
		r.fail(fmt.Sprintf("%s would be deleted with its checkpoints; if it is meant to stay, add it to -f", id))
		return current, proposed, nil
	}

	proposed.template, err = decodeManifest(ctx, proposed.objects[id], current.objects[id])
	if err != nil {
		r.report.Failures = append(r.report.Failures, err.Error())
		return current, proposed, nil
	}

	r.guessResources(current.template)
	r.guessResources(proposed.template)
	r.checkFields()
	if len(r.report.Failures) > 0 {
		return current, inputs{}, nil
	}

	r.removeCRDDefaults(ctx, current, proposed)
	r.noteIgnoredFiles(id)
	r.noteConflictingFiles()
	r.noteUnrenderedSettings(current.template, proposed.template)
	return current, proposed, nil
}

// readBase returns the template's ID and the current inputs of a local run, which are the objects of --base.
// They are dated an hour back, so that they are older than new objects when they compete for a host. If there is no
// template among them, that of -f is used. Without any objects, the inputs have no template.
func (r *run) readBase(context.Context) (id objectID, base inputs, err error) {
	r.setNamespaces()
	r.convertPolicies()
	template, err := r.chooseTemplate(r.Files.Objects, "the files")
	if err != nil {
		return id, base, err
	}

	id = idOf(template)
	base.objects = map[objectID]*object{}
	for _, o := range r.Base.Objects {
		base.objects[idOf(o)], err = applied(o, nil, nil, r.Now.Add(-time.Hour))
		if err != nil {
			return id, base, err
		}
	}

	if len(base.objects) > 0 {
		base.template, err = decodeTemplate(cmp.Or(base.objects[id], withServerFields(template.DeepCopy(), nil, r.Now)))
	}
	return id, base, err
}

func (r *run) chooseTemplate(objects []*object, source string) (*object, error) {
	// The chart gives the templates of all fleets the same name, so prefer those in the selected namespace.
	isElsewhere := func(o *object) bool { return o.GroupVersionKind() != templateKind || o.GetNamespace() != r.Namespace }
	if local := slices.DeleteFunc(slices.Clone(objects), isElsewhere); len(local) > 0 {
		objects = local
	}

	var chosen *object
	for _, o := range objects {
		hasOtherName := r.Template != "" && o.GetName() != r.Template
		if o.GroupVersionKind() != templateKind || hasOtherName {
			continue
		}
		if chosen != nil && idOf(chosen) != idOf(o) {
			return nil, fmt.Errorf("found several templates in %s; select one with -n or --template", source)
		}

		chosen = o
	}

	if chosen == nil {
		return nil, fmt.Errorf("found no matching HAProxyTemplateConfig in %s; select a fleet with -n, or pass a template with --local -f", source)
	}
	return chosen, nil
}

// decodeManifest decodes a template that the API server has not validated. previous is the template that it replaces, or nil.
func decodeManifest(ctx context.Context, o, previous *object) (*v1alpha1.HAProxyTemplateConfig, error) {
	if o == previous {
		return decodeTemplate(o) // the files do not contain it
	}

	var previousSpec any
	if previous != nil {
		previousSpec = previous.Object["spec"]
	}
	if err := templateschema.Validate(ctx, o.Object["spec"], previousSpec); err != nil {
		return nil, fmt.Errorf("%s is invalid: %w", display.Printable(idOf(o).String()), err)
	}
	return decodeTemplate(o)
}

func decodeTemplate(o *object) (*v1alpha1.HAProxyTemplateConfig, error) {
	template := &v1alpha1.HAProxyTemplateConfig{}
	raw, err := json.Marshal(templateschema.WithDefaults(o.Object))
	if err == nil {
		err = utiljson.Unmarshal(raw, template)
	}
	if err != nil {
		return nil, fmt.Errorf("decoding %s: %w", display.Printable(idOf(o).String()), manifests.DecodeError(err))
	}

	election := &template.Spec.Controller.LeaderElection
	election.Enabled = cmp.Or(election.Enabled, new(true)) // the CRD's default needs an existing leaderElection
	return template, nil
}

// setNamespaces gives each manifest the namespace in which it would be stored.
func (r *run) setNamespaces() {
	namespace := cmp.Or(r.DefaultNamespace, r.Namespace, metav1.NamespaceDefault)
	for _, o := range slices.Concat(r.Files.Objects, r.Base.Objects) {
		switch {
		case !r.isNamespaced(o.GroupVersionKind()):
			o.SetNamespace("")
		case o.GetNamespace() == "":
			o.SetNamespace(namespace)
			if r.DefaultNamespace == "" && mayBeInput(o) {
				r.report.assume("Manifests without a namespace belong to %s. Set --default-namespace if they do not.", namespace)
			}
		}
	}
}

// mayBeInput reports whether the built-in template uses objects of this kind.
func mayBeInput(o *object) bool {
	return render.TraitsOf(o).Role != model.RoleOther || dependencyOf(o).Kind != ""
}

// noteConflictingFiles reports the objects that have different manifests. The last one is rendered, but another may be applied.
func (r *run) noteConflictingFiles() {
	relevant := r.watchedKinds().Insert(templateKind.Kind)
	seen := map[objectID]*object{}
	for _, o := range r.Files.Objects {
		id := idOf(o)
		if earlier := seen[id]; earlier != nil && relevant.Has(id.Kind) && !equality.Semantic.DeepEqual(earlier, o) {
			r.report.Skip("an earlier manifest of %s, because a later one differs; pass only one", id)
		}

		seen[id] = o
	}
}

// noteUnrenderedSettings reports the edits of a template that change what is served, but not what is rendered.
// current may be nil.
func (r *run) noteUnrenderedSettings(current, proposed *v1alpha1.HAProxyTemplateConfig) {
	if pin := proposed.Pin(); pin != "" && pin != current.Pin() {
		r.report.Skip("the annotation %s, which would pause or roll back the fleet; use the pause or rollback command instead", v1alpha1.AnnotationPin)
	}
	if proposed.Pin() == "" && current.Pin() != "" {
		r.report.Skip("the removal of the annotation %s, which would resume the fleet; use the resume command instead, or pass --base to show that the manifest never had it", v1alpha1.AnnotationPin)
	}
	if current != nil && defaultSecretsOf(current) != defaultSecretsOf(proposed) {
		r.report.Warn("the default certificate", "the template names another Secret for it")
	}
	if current != nil && !equality.Semantic.DeepEqual(current.Spec.PodSelector, proposed.Spec.PodSelector) {
		r.report.Skip("the new spec.podSelector, which decides which pods get the configuration and its keys")
	}
}

// defaultSecretsOf returns the Secrets whose names are not part of the output.
func defaultSecretsOf(template *v1alpha1.HAProxyTemplateConfig) [2]model.Object {
	options := optionsOf(template)
	return [2]model.Object{options.DefaultCertificate, options.FallbackCertificate}
}

// noteIgnoredFiles reports the manifests that may matter to the fleet, but are not rendered.
func (r *run) noteIgnoredFiles(template objectID) {
	versions := map[string][]string{} // the watched apiVersions, by kind
	for resource, described := range r.resources {
		versions[described.Kind] = append(versions[described.Kind],
			canonicalKind(resource.GroupVersion().WithKind(described.Kind)).GroupVersion().String())
	}

	for _, o := range r.Files.Objects {
		id := idOf(o)
		watched := versions[id.Kind]
		switch {
		case id.Kind == templateKind.Kind && id != template:
			r.report.Skip("%s, because it is not this fleet's template", id)
		case id.GroupVersionKind == secretKind: // compareDependencies reports it
		case id.Kind == model.KindGateway && id.Group == "networking.istio.io": // another kind with the same name
		case len(watched) > 0 && !slices.Contains(watched, id.GroupVersion().String()):
			r.report.Skip("%s, because its apiVersion is not %s", id, slices.Min(watched))
		}
	}
}
