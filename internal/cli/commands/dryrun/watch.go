package dryrun

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/selection"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const anyNamespace = "*"

// watch is an entry of watchedResources. Its Namespaces are never empty.
type watch struct {
	v1alpha1.WatchedResource
	name     string
	resource schema.GroupVersionResource
}

// watchesOf returns the watches of a template, which may be nil, sorted by name.
func watchesOf(template *v1alpha1.HAProxyTemplateConfig) (watches []watch) {
	if template == nil {
		return nil
	}

	all := map[string]v1alpha1.WatchedResource{}
	spec := expandedSpec(template)
	maps.Copy(all, spec.WatchedResources)
	maps.Copy(all, render.EndpointWatches(spec))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		w := watch{WatchedResource: all[name], name: name}
		version, _ := schema.ParseGroupVersion(w.APIVersion) // an invalid version selects nothing
		w.resource = version.WithResource(w.Resources)
		if len(w.Namespaces) == 0 {
			w.Namespaces = []string{template.Namespace}
		}

		watches = append(watches, w)
	}
	return watches
}

func (w watch) isOfSecrets() bool { return w.resource.Group == "" && w.Resources == "secrets" }

// hasStandIns reports whether the watch selects Secrets or referenced ConfigMaps, which a dry run does not read.
func (w watch) hasStandIns() bool { return w.isOfSecrets() || w.name == model.ConfigMapWatchName }

func (w watch) hasNamespace(name string) bool {
	return slices.Contains(w.Namespaces, anyNamespace) || slices.Contains(w.Namespaces, name)
}

// isPartOf reports whether other is known to select all objects that w does.
func (w watch) isPartOf(other watch) bool {
	if other.resource != w.resource {
		return false
	}
	coversLabels := other.LabelSelector == "" || other.LabelSelector == w.LabelSelector
	coversFields := other.FieldSelector == "" || other.FieldSelector == w.FieldSelector
	lacksNamespace := slices.ContainsFunc(w.Namespaces, func(name string) bool { return !other.hasNamespace(name) })
	return coversLabels && coversFields && !lacksNamespace
}

// filter returns the objects that the API server would send. render.Compile must have validated the selectors.
//
// A template that reads Gateways or routes itself therefore also gets those of other classes, unlike in the controller.
func (w watch) filter(objects map[objectID]*object, kind string) (selected []*object) {
	byLabel, _ := labels.Parse(w.LabelSelector)
	byField := fields.ParseSelectorOrDie(w.FieldSelector).Requirements()
	if w.hasStandIns() {
		// The dry run uses generated stand-ins for Secrets and ConfigMaps. They have no labels, and exist only because something
		// references them, so ignore the label selector and the "$referenced" field selector.
		kind = configMapKind.Kind
		if w.isOfSecrets() {
			kind = secretKind.Kind
		}

		byLabel = labels.Everything()
		byField = slices.DeleteFunc(byField, func(f fields.Requirement) bool { return f.Value == "$referenced" })
	}

	for id, o := range objects {
		inNamespace := id.namespace == "" || w.hasNamespace(id.namespace)
		if id.GroupVersionKind != canonicalKind(w.resource.GroupVersion().WithKind(kind)) || !inNamespace {
			continue
		}
		if byLabel.Matches(labels.Set(o.GetLabels())) && matchesFields(o, byField) {
			selected = append(selected, o)
		}
	}
	return selected
}

// matchesFields evaluates a field selector. An absent field equals the zero value of any type.
func matchesFields(o *object, requirements fields.Requirements) bool {
	for _, required := range requirements {
		value, found, _ := unstructured.NestedFieldNoCopy(o.Object, strings.Split(required.Field, ".")...)
		isEqual := fmt.Sprint(value) == required.Value
		if !found {
			isEqual = slices.Contains([]string{"", "false", "0"}, required.Value)
		}

		wantEqual := required.Operator != selection.NotEquals
		if isEqual != wantEqual {
			return false
		}
	}
	return true
}

// clusterScopedKinds apply if there is no API discovery for a kind.
var clusterScopedKinds = []string{"GatewayClass", "IngressClass", "Namespace", "Node"}

func (r *run) isNamespaced(kind schema.GroupVersionKind) bool {
	for resource, described := range r.resources {
		if resource.GroupVersion().WithKind(described.Kind) == kind {
			return described.Namespaced
		}
	}
	return !slices.Contains(clusterScopedKinds, kind.Kind)
}

// guessResources finds the kinds of the watched resources that were not discovered, by their English plurals.
func (r *run) guessResources(template *v1alpha1.HAProxyTemplateConfig) {
	kinds := map[string]string{"services": serviceKind.Kind, "namespaces": namespaceKind.Kind}
	for _, o := range slices.Concat(r.Base.Objects, r.Files.Objects) {
		singular := strings.ToLower(o.GetKind())
		for _, plural := range []string{singular, singular + "s", singular + "es", strings.TrimSuffix(singular, "y") + "ies"} {
			kinds[plural] = o.GetKind()
		}
	}

	for _, w := range watchesOf(template) {
		if r.resources[w.resource].Kind == "" {
			r.resources[w.resource] = metav1.APIResource{Kind: kinds[w.Resources]}
		}
	}
}
