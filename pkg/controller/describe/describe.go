// Package describe turns the differences between two outputs and their inputs into the entries that the intent
// carries for the change log.
package describe

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/render/watches"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// maxChangeNameBytes bounds each name in a fencing.Change. A custom template can choose longer backend names.
const maxChangeNameBytes = 253

// IsRoutine reports whether a change affects only endpoints or the status of an object.
func IsRoutine(c render.ObjectChange) bool {
	if build.IsEndpointChange(c) {
		return true
	}
	isUpdate := c.Old != nil && c.New != nil
	return isUpdate && reflect.DeepEqual(editable(c.Old), editable(c.New))
}

// editable returns the fields of an object that its author chooses, and its UID.
func editable(o *unstructured.Unstructured) map[string]any {
	fields := maps.Clone(o.Object)
	metadata, _ := fields["metadata"].(map[string]any)
	fields["metadata"] = map[string]any{"uid": metadata["uid"], "labels": metadata["labels"], "annotations": metadata["annotations"]}
	delete(fields, "status")
	return fields
}

// SetsFields reports whether an edit has added or changed a value. Kubernetes records no field manager for a removal,
// so the last manager must not be named as the author of an edit that only removes values.
func SetsFields(before, after any) bool {
	switch after := after.(type) {
	case map[string]any:
		fields, _ := before.(map[string]any)
		for name, value := range after {
			if SetsFields(fields[name], value) {
				return true
			}
		}
		return false
	case []any:
		// Match the new items with the old ones, in order. Any that are left over were added, changed or moved. For example,
		// [a b c] to [a c] leaves none, and [a b] to [a x] leaves x.
		items, _ := before.([]any)
		for _, item := range items {
			if len(after) > 0 && !SetsFields(item, after[0]) {
				after = after[1:]
			}
		}
		return len(after) > 0
	}
	return after != nil && !reflect.DeepEqual(before, after)
}

// Cause identifies the revision of a changed input.
func Cause(c render.ObjectChange) fencing.ChangeCause {
	cause := fencing.ChangeCause{Kind: cmp.Or(c.New, c.Old).GetKind(), Namespace: c.Key.Namespace, Name: c.Key.Name, Deleted: c.New == nil}
	if c.New != nil && c.Key.Resource != render.DocumentResource {
		cause.ResourceVersion = c.New.GetResourceVersion()
		if c.Old == nil || SetsFields(editable(c.Old), editable(c.New)) {
			cause.FieldManager = watches.FieldManagerOf(c.New)
		}
	}
	return cause
}

// Difference summarizes a routing difference as counts and the first few names. It names backends only if it knows no hosts.
// The caller adds the causes.
func Difference(d contents.Difference) *fencing.Change {
	d.Backends.Changed = nil // only their servers have changed
	c := &fencing.Change{
		Routes:       countChanges(d.Routes),
		Backends:     countChanges(d.Backends),
		TLSNames:     countChanges(d.TLSNames),
		Certificates: firstNames(d.TLSNames.All()),
	}
	if len(d.Hosts) > 0 {
		AddHosts(c, d.Hosts)
		return c
	}

	var backends []string
	for _, route := range d.Routes.All() {
		backends = append(backends, route.Backend)
	}

	c.BackendNames = firstNames(backends)
	return c
}

// AddHosts lists further hosts in a change, as far as it has room.
func AddHosts(c *fencing.Change, hosts []string) {
	for _, host := range hosts {
		host = textutil.Truncate(host, maxChangeNameBytes)
		switch {
		case slices.Contains(c.Hosts, host):
		case len(c.Hosts)+len(c.BackendNames) < fencing.MaxChangeNames:
			c.Hosts = append(c.Hosts, host)
		default:
			c.HasMoreHosts = true
		}
	}
}

func countChanges[T any](c contents.Changes[T]) fencing.ChangeCounts {
	return fencing.ChangeCounts{Added: int32(len(c.Added)), Removed: int32(len(c.Removed)), Changed: int32(len(c.Changed))}
}

// firstNames returns as many distinct names as a fencing.Change can list.
func firstNames(all []string) (names []string) {
	for _, name := range all {
		name = textutil.Truncate(name, maxChangeNameBytes)
		if len(names) < fencing.MaxChangeNames && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
