package dryrun

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/site"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// An output does not show all edits of the objects that it depends on: Secrets and CAs have stand-ins, and a Service only
// selects endpoints. This file compares those objects themselves.

// compareDependencies reports the edit of each such object as a change of its users.
func (r *run) compareDependencies(before, after *rendering) {
	users := r.usersOfDependencies(after)
	base := r.Base.contents()
	files := r.Files.contents()

	lines := map[model.Object]sets.Set[string]{} // by user
	for _, o := range slices.Concat(r.Base.Objects, r.Files.Objects) {
		id := idOf(o)
		affected := users[dependencyOf(o)]
		if len(affected) == 0 {
			continue
		}

		var edit string
		switch {
		case after.objects[id] == nil:
			edit = "deleted"
		case id.GroupVersionKind == serviceKind:
			edit = r.describeServiceEdit(before.objects[id], after.objects[id])
		case id.Kind == "EndpointSlice" && r.Cluster != nil && before.objects[id] != nil: // strict mode has rendered it
		case base[id] == nil:
			edit = "is new or may have changed, because --base does not have it"
		case !slices.Equal(base[id], files[id]):
			edit = "changed; its content is not checked"
		}
		if edit == "" {
			continue
		}

		for user := range affected {
			lines[user] = lines[user].Union(sets.New(id.String() + ": " + edit))
		}
	}

	for user, texts := range lines {
		for _, text := range sets.List(texts) {
			if user == (model.Object{}) {
				r.report.Fleet = append(r.report.Fleet, &compare.Change{Text: text})
			} else {
				r.report.Objects[user] = append(r.report.Objects[user], &compare.Change{Text: text})
			}
		}
	}
}

// manifestContent is what one manifest gives to a dependency.
type manifestContent struct {
	dependency model.Object
	digest     digest
}

// contents returns the different manifests of each object, because any of them may be the one that is applied.
func (m Manifests) contents() map[objectID][]manifestContent {
	all := map[objectID][]manifestContent{}
	for _, o := range m.Objects {
		id := idOf(o)
		all[id] = slices.Compact(append(all[id], manifestContent{dependencyOf(o), m.digests[o]}))
	}
	return all
}

// usersOfDependencies returns the fleet's objects that use each Service, Secret and ConfigMap. The zero Object is the template.
func (r *run) usersOfDependencies(of *rendering) map[model.Object]sets.Set[model.Object] {
	options := optionsOf(of.template)
	own := of.ownObjects().Insert(model.Object{})
	users := map[model.Object]sets.Set[model.Object]{}
	for name, uses := range r.dependenciesOf(r.watchedObjects(of), &options) {
		users[name] = sets.New[model.Object]()
		for _, use := range uses {
			if name.Name != "" && own.Has(use.User) && use.User.Kind != model.KindBackendTLSPolicy {
				users[name].Insert(use.User)
			}
		}
	}

	for service := range compare.ServicesOf(of.forComparison(), site.Selector{}) {
		if service.Name != "" && len(users[service]) == 0 { // a custom template names it
			users[service] = sets.New(model.Object{})
		}
	}
	return users
}

// dependencyOf returns the Service, Secret or ConfigMap whose content a manifest determines, or the zero Object.
func dependencyOf(o *object) model.Object {
	id := idOf(o)
	named := func(kind string, path ...string) model.Object {
		name, _, _ := unstructured.NestedString(o.Object, path...)
		return model.Object{Kind: kind, Namespace: id.namespace, Name: cmp.Or(name, id.name)}
	}

	switch id.GroupKind().String() {
	case "Service", "Secret", "ConfigMap":
		return named(id.Kind)
	case "Endpoints":
		return named(serviceKind.Kind)
	case "EndpointSlice.discovery.k8s.io":
		return named(serviceKind.Kind, "metadata", "labels", discoveryv1.LabelServiceName)
	case "SealedSecret.bitnami.com":
		return named(secretKind.Kind)
	case "ExternalSecret.external-secrets.io":
		return named(secretKind.Kind, "spec", "target", "name")
	case "Certificate.cert-manager.io":
		return named(secretKind.Kind, "spec", "secretName")
	}
	return model.Object{}
}

// describeServiceEdit names the fields that differ, or returns "". before is nil for a new Service.
func (r *run) describeServiceEdit(before, after *object) string {
	if before == nil {
		return "is new"
	}

	// The typed form drops empty values, as the API server does.
	specOf := func(o *object) map[string]any {
		services := r.typedObjects([]*object{withServerFields(o.DeepCopy(), before, r.Now)}).Services
		if len(services) == 0 {
			return nil // it is malformed
		}

		spec, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(&services[0].Spec) // it was converted from such fields
		return spec
	}

	from := specOf(before)
	to := specOf(after)
	differing := slices.DeleteFunc(source.KeysOf(from, to), func(name string) bool { return reflect.DeepEqual(from[name], to[name]) })
	if len(differing) == 0 {
		return ""
	}
	return "changed spec." + strings.Join(differing, ", spec.")
}
