package render

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	fieldselector "k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/util/jsonpath"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// This file implements the template functions that read inputs: resources, resource, lookup, omitted, http and addresses.

// indexedResource holds the objects of one watched resource for the duration of a render.
type indexedResource struct {
	// objects are sorted by their keys.
	objects []*watchedObject
	// index has one map per indexBy expression, from a value to the ascending positions in objects
	// that have the value.
	index []map[string][]int
}

// watchedObject is one object in an indexedResource.
type watchedObject struct {
	key ObjectKey
	// templateCopy returns a lazily made deep copy for templates, because sprig's set and merge
	// modify their arguments.
	templateCopy func() *unstructured.Unstructured
	object       *unstructured.Unstructured
}

func (r *renderState) watchedKind(name string) (Kind, error) {
	kind, ok := r.snapshot[name]
	if !ok {
		return Kind{}, fmt.Errorf("watched resource %q is not declared in watchedResources", name)
	}
	return kind, nil
}

// indexResource sorts and indexes the objects of an entry of watchedResources, when a template first reads it in this render.
func (r *renderState) indexResource(name string) (*indexedResource, error) {
	if found, ok := r.indexedResources[name]; ok {
		return found, nil
	}

	source, err := r.watchedKind(name)
	if err != nil {
		return nil, err
	}

	resource := &indexedResource{}
	for _, o := range source.Objects {
		object := &watchedObject{key: KeyOf(name, o), object: o, templateCopy: sync.OnceValue(o.DeepCopy)}
		resource.objects = append(resource.objects, object)
	}

	slices.SortFunc(resource.objects, func(a, b *watchedObject) int { return a.key.Compare(b.key) })
	for at, path := range r.indexPaths[name] {
		index, err := resource.indexBy(path)
		if err != nil {
			return nil, fmt.Errorf("watched resource %q: indexBy %q of %w", name, r.spec.WatchedResources[name].IndexBy[at], err)
		}

		resource.index = append(resource.index, index)
	}

	r.indexedResources[name] = resource
	return resource, nil
}

// indexBy maps each value found at path to the positions of the objects that have it.
func (r *indexedResource) indexBy(path *jsonpath.JSONPath) (map[string][]int, error) {
	index := make(map[string][]int, len(r.objects))
	for i, o := range r.objects {
		found, err := path.FindResults(o.object.Object)
		if err != nil {
			return nil, fmt.Errorf("%s/%s: %w", o.key.Namespace, o.key.Name, err)
		}

		for _, value := range slices.Concat(found...) {
			if value.IsValid() && value.CanInterface() && value.Interface() != nil {
				text := fmt.Sprint(value.Interface())
				index[text] = append(index[text], i)
			}
		}
	}
	return index, nil
}

// parseIndexPaths parses indexBy expressions, with or without kubectl's surrounding braces.
func parseIndexPaths(name string, paths []string) ([]*jsonpath.JSONPath, error) {
	parsed := make([]*jsonpath.JSONPath, len(paths))
	for at, path := range paths {
		expression := strings.TrimSpace(path)
		if !strings.HasPrefix(expression, "{") {
			expression = "{." + strings.TrimPrefix(expression, ".") + "}"
		}

		parsed[at] = jsonpath.New(name).AllowMissingKeys(true)
		if err := parsed[at].Parse(expression); err != nil {
			return nil, templateInvalid("", "watched resource %q: indexBy %q: %w", name, path, err)
		}
	}
	return parsed, nil
}

// list implements the "resources" template function.
func (r *renderState) list(name string) ([]any, error) {
	resource, err := r.indexResource(name)
	if err != nil {
		return nil, err
	}
	out := make([]any, 0, len(resource.objects))
	for _, o := range resource.objects {
		out = append(out, o.templateCopy().Object)
	}
	return out, nil
}

// omitted implements the "omitted" template function. It returns the kind, namespace and name of
// each object that exists but is not rendered, sorted by namespace and name. The rejected content
// is withheld, because it could fail the render again.
func (r *renderState) omitted(name string) ([]any, error) {
	kind, err := r.watchedKind(name)
	if err != nil {
		return nil, err
	}
	byKey := func(a, b *unstructured.Unstructured) int { return KeyOf(name, a).Compare(KeyOf(name, b)) }
	out := []any{}
	for _, o := range slices.SortedFunc(slices.Values(kind.omitted()), byKey) {
		out = append(out, map[string]any{"kind": o.GetKind(), "namespace": o.GetNamespace(), "name": o.GetName()})
	}
	return out, nil
}

// get implements the "resource" template function. It returns nil for a missing object, so that a
// template can test for it using "with". resourceName is a key of watchedResources, such as "services".
//
// It sets r.lastRead, so that the object is named as a possible cause if the snippet fails afterwards.
func (r *renderState) get(resourceName, namespace, objectName string) (any, error) {
	resource, err := r.indexResource(resourceName)
	if err != nil {
		return nil, err
	}

	key := ObjectKey{Resource: resourceName, Namespace: namespace, Name: objectName}
	byKey := func(o *watchedObject, key ObjectKey) int { return o.key.Compare(key) }
	at, found := slices.BinarySearchFunc(resource.objects, key, byKey)
	if !found {
		// Clear lastRead, because an error about the missing object would otherwise blame the object that was read before it.
		r.lastRead = ObjectRef{}
		return nil, nil
	}

	value := resource.objects[at].templateCopy().Object
	r.lastRead = refOf(value)
	return value, nil
}

// lookup implements the "lookup" template function. It returns the objects whose first indexBy
// expressions have the given values, sorted by namespace and name.
func (r *renderState) lookup(name string, values ...any) ([]any, error) {
	resource, err := r.indexResource(name)
	if err != nil {
		return nil, err
	}
	if len(values) == 0 || len(values) > len(resource.index) {
		return nil, fmt.Errorf("lookup of %q takes 1 to %d values (the length of indexBy), got %d",
			name, len(resource.index), len(values))
	}

	positionLists := make([][]int, len(values))
	for at, value := range values {
		positionLists[at] = resource.index[at][fmt.Sprint(value)]
	}

	// Iterate over the shortest position list and binary-search the others, so that a namespace
	// with thousands of objects is hardly slower than a small one.
	shortest := slices.MinFunc(positionLists, func(a, b []int) int { return len(a) - len(b) })
	out := []any{}
	for _, i := range slices.Compact(slices.Clone(shortest)) { // an object can have the same value twice
		lacksObject := func(positions []int) bool {
			_, found := slices.BinarySearch(positions, i)
			return !found
		}
		if !slices.ContainsFunc(positionLists, lacksObject) {
			out = append(out, resource.objects[i].templateCopy().Object)
		}
	}
	return out, nil
}

// document implements the "http" template function, which returns the text of an httpResource. The
// text is empty if a non-critical document was never fetched or is omitted.
func (r *renderState) document(name string) (string, error) {
	if _, declared := r.spec.HTTPResources[name]; !declared {
		return "", fmt.Errorf("%q is not declared in httpResources", name)
	}
	r.lastRead = ObjectRef{Kind: KindDocument, Name: name}
	return r.documents[name], nil
}

// ipv4Mapped is the IPv6 range in which HAProxy matches IPv4 clients against IPv6 networks.
var ipv4Mapped = netip.MustParsePrefix("::ffff:0:0/96")

// addresses implements the "addresses" template function. It parses a document with one IP address
// or CIDR per line, and skips comments and blank lines. Anything else, such as an HTML error page,
// is an error that names the document and the line.
func (r *renderState) addresses(name string) ([]string, error) {
	text, err := r.document(name)
	if err != nil {
		return nil, err
	}

	out := []string{}
	number := 0
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) { // some editors write a byte order mark
		number++
		line, _, _ = strings.Cut(line, "#")
		line, _, _ = strings.Cut(line, ";")
		if line = strings.TrimSpace(line); line == "" {
			continue
		}

		network, prefixErr := netip.ParsePrefix(line)
		address, addressErr := netip.ParseAddr(line)
		isAddress := addressErr == nil && address.Zone() == ""
		if prefixErr != nil && !isAddress {
			return nil, fmt.Errorf("httpResource %q: line %d: expected an IP address or a CIDR such as 192.0.2.0/24", name, number)
		}

		// A single address passes this check: network is then invalid, so it contains nothing and Bits returns -1.
		coversIPv4 := network.Bits() <= ipv4Mapped.Bits() && network.Contains(ipv4Mapped.Addr())
		if network.Bits() == 0 || coversIPv4 {
			return nil, fmt.Errorf("httpResource %q: line %d: the network matches all addresses or all IPv4 addresses; use a narrower one", name, number)
		}

		out = append(out, line)
	}
	return out, nil
}

// ValidateResources returns an *Error if watchedResources is invalid.
func ValidateResources(resources map[string]v1alpha1.WatchedResource) error {
	_, err := parseResources(resources)
	return err
}

// parseResources validates watchedResources and returns their parsed indexBy expressions.
func parseResources(resources map[string]v1alpha1.WatchedResource) (map[string][]*jsonpath.JSONPath, error) {
	paths := make(map[string][]*jsonpath.JSONPath, len(resources))
	for _, name := range slices.Sorted(maps.Keys(resources)) {
		r := resources[name]
		if _, err := labels.Parse(r.LabelSelector); err != nil {
			return nil, templateInvalid("", "watched resource %q: labelSelector: %w", name, err)
		}
		if _, err := fieldselector.ParseSelector(r.FieldSelector); err != nil {
			return nil, templateInvalid("", "watched resource %q: fieldSelector: %w", name, err)
		}
		if slices.Contains(r.Namespaces, "*") && len(r.Namespaces) > 1 {
			return nil, templateInvalid("", "watched resource %q: namespaces must not list other entries together with \"*\"", name)
		}
		if strings.Contains(r.Resources, "/") {
			return nil, templateInvalid("", "watched resource %q: subresource %q cannot be watched", name, r.Resources)
		}

		var err error
		paths[name], err = parseIndexPaths(name, r.IndexBy)
		if err != nil {
			return nil, err
		}
	}
	return paths, nil
}
