package render

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/util/jsonpath"
)

// kindView is a watched resource as one render sees it.
type kindView struct {
	// objects are sorted by their keys.
	objects []*input
	// index has their positions in rising order, by expression of indexBy and a value there.
	index []map[string][]int
}

// input is one watched object.
type input struct {
	key ObjectKey
	// own is a copy for templates, once one has asked: sprig's set and merge change
	// their arguments.
	own    func() *unstructured.Unstructured
	object *unstructured.Unstructured
}

func (r *run) kind(name string) (*kindView, error) {
	if found, ok := r.kinds[name]; ok {
		return found, nil
	}
	source, ok := r.snapshot[name]
	if !ok {
		return nil, fmt.Errorf("watched resource %q is not declared in watchedResources", name)
	}
	made := &kindView{}
	for _, o := range source.Objects {
		made.objects = append(made.objects, &input{key: keyIn(name, o), object: o, own: sync.OnceValue(o.DeepCopy)})
	}
	slices.SortFunc(made.objects, func(a, b *input) int { return a.key.compare(b.key) })
	for at, path := range r.paths[name] {
		index, err := made.indexBy(path)
		if err != nil {
			return nil, fmt.Errorf("watched resource %q: indexBy %q of %w", name, r.spec.WatchedResources[name].IndexBy[at], err)
		}
		made.index = append(made.index, index)
	}
	r.kinds[name] = made
	return made, nil
}

// indexBy finds the objects that have each value at a path.
func (k *kindView) indexBy(path *jsonpath.JSONPath) (map[string][]int, error) {
	index := make(map[string][]int, len(k.objects))
	for i, o := range k.objects {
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

// parsePaths reads indexBy expressions, with or without kubectl's braces.
func parsePaths(name string, paths []string) ([]*jsonpath.JSONPath, error) {
	parsed := make([]*jsonpath.JSONPath, len(paths))
	for at, path := range paths {
		expression := strings.TrimSpace(path)
		if !strings.HasPrefix(expression, "{") {
			expression = "{." + strings.TrimPrefix(expression, ".") + "}"
		}
		parsed[at] = jsonpath.New(name).AllowMissingKeys(true)
		if err := parsed[at].Parse(expression); err != nil {
			return nil, invalid("", "watched resource %q: indexBy %q: %w", name, path, err)
		}
	}
	return parsed, nil
}

// list is the template function resources.
func (r *run) list(name string) ([]any, error) {
	k, err := r.kind(name)
	if err != nil {
		return nil, err
	}
	out := make([]any, 0, len(k.objects))
	for _, o := range k.objects {
		out = append(out, o.own().Object)
	}
	return out, nil
}

// get is the template function resource. What is not there is nil, so that a
// template can ask with "with".
func (r *run) get(name, namespace, object string) (any, error) {
	k, err := r.kind(name)
	if err != nil {
		return nil, err
	}
	key := ObjectKey{Resource: name, Namespace: namespace, Name: object}
	at, found := slices.BinarySearchFunc(k.objects, key, func(o *input, key ObjectKey) int { return o.key.compare(key) })
	if !found {
		return nil, nil
	}
	value := k.objects[at].own().Object
	r.lastRead = refOf(value)
	return value, nil
}

// lookup is the template function of that name: the objects whose values at the first
// expressions of indexBy are the given ones, in order of the whole list.
func (r *run) lookup(name string, values ...any) ([]any, error) {
	k, err := r.kind(name)
	if err != nil {
		return nil, err
	}
	if len(values) == 0 || len(values) > len(k.index) {
		return nil, fmt.Errorf("lookup of %q takes 1 to %d values, as indexBy has, and got %d", name, len(k.index), len(values))
	}
	having := make([][]int, len(values))
	for at, value := range values {
		having[at] = k.index[at][fmt.Sprint(value)]
	}
	// The rarest value is walked and the others are searched, so that a namespace
	// with thousands of objects costs hardly more than one with few.
	rarest := slices.MinFunc(having, func(a, b []int) int { return len(a) - len(b) })
	out := []any{}
	for _, i := range slices.Compact(slices.Clone(rarest)) { // an object may have a value twice
		lacks := func(positions []int) bool {
			_, found := slices.BinarySearch(positions, i)
			return !found
		}
		if !slices.ContainsFunc(having, lacks) {
			out = append(out, k.objects[i].own().Object)
		}
	}
	return out, nil
}

// document is the template function http: the text of a fetched document. It is
// empty for one that is not critical and was never fetched, or is held back.
func (r *run) document(name string) (string, error) {
	if _, declared := r.spec.HTTPResources[name]; !declared {
		return "", fmt.Errorf("%q is not declared in httpResources", name)
	}
	r.lastRead = ObjectRef{Kind: KindDocument, Name: name}
	return r.documents[name], nil
}

// mapped is where HAProxy looks for IPv4 addresses among networks of IPv6.
var mapped = netip.MustParsePrefix("::ffff:0:0/96")

// addresses is the template function of that name: the IP addresses and networks of a
// document that lists one a line. Lists begin with comments, and servers answer with
// pages, so what is neither is an error that names the document and its line.
func (r *run) addresses(name string) ([]string, error) {
	text, err := r.document(name)
	if err != nil {
		return nil, err
	}
	out := []string{}
	number := 0
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) { // as some editors begin a file
		number++
		line, _, _ = strings.Cut(line, "#")
		line, _, _ = strings.Cut(line, ";")
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		network, notNetwork := netip.ParsePrefix(line)
		if address, err := netip.ParseAddr(line); notNetwork != nil && (err != nil || address.Zone() != "") {
			return nil, fmt.Errorf("httpResource %q: line %d: expected is an IP address or a network such as 192.0.2.0/24", name, number)
		}
		if network.Bits() == 0 || network.Bits() <= mapped.Bits() && network.Contains(mapped.Addr()) {
			return nil, fmt.Errorf("httpResource %q: line %d: the network has all addresses, or all of IPv4, expected is a smaller one", name, number)
		}
		out = append(out, line)
	}
	return out, nil
}
