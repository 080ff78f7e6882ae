package core

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/render"
)

// ContentHash returns the SHA-256 of an object without its resourceVersion, in hex.
func ContentHash(o *Object) string {
	content := maps.Clone(o.Object)
	if metadata, ok := content["metadata"].(map[string]any); ok {
		metadata = maps.Clone(metadata)
		delete(metadata, "resourceVersion")
		content["metadata"] = metadata
	}
	hash := sha256.New()
	_ = json.NewEncoder(hash).Encode(content) // the content was decoded from JSON
	return hex.EncodeToString(hash.Sum(nil))
}

// find returns the object with the given key, or nil.
func find(s render.Snapshot, key Key) *Object {
	for _, o := range s[key.Resource].Objects {
		if o.GetName() == key.Name && o.GetNamespace() == key.Namespace {
			return o
		}
	}
	return nil
}

// withChanges returns a copy of s in which the changed objects have only their new revision, if any.
func withChanges(s render.Snapshot, changes []render.Change) render.Snapshot {
	removed := map[string]sets.Set[Key]{}
	for _, change := range changes {
		if removed[change.Key.Resource] == nil {
			removed[change.Key.Resource] = sets.New[Key]()
		}
		removed[change.Key.Resource].Insert(change.Key)
	}
	out := maps.Clone(s)
	for resource, keys := range removed {
		kind, watched := s[resource]
		if !watched {
			continue
		}
		filter := func(objects []*Object) []*Object {
			return slices.DeleteFunc(slices.Clone(objects), func(o *Object) bool { return keys.Has(render.KeyOf(resource, o)) })
		}
		out[resource] = render.Kind{Objects: filter(kind.Objects), Omitted: filter(kind.Omitted), Rejected: filter(kind.Rejected)}
	}
	for _, change := range changes {
		if kind, watched := out[change.Key.Resource]; watched && change.New != nil {
			kind.Objects = append(kind.Objects, change.New)
			out[change.Key.Resource] = kind
		}
	}
	return out
}

// resourceVersion returns an object's resourceVersion as a number. ok is false for HTTP
// resources and for API servers whose versions are not numbers.
func resourceVersion(o *Object) (version uint64, ok bool) {
	version, err := strconv.ParseUint(o.GetResourceVersion(), 10, 64)
	return version, err == nil
}

// highestVersions returns the highest resourceVersion of each watched resource. It reuses known, the
// result for older, for the resources that have not changed.
func highestVersions(s, older render.Snapshot, known map[string]uint64) map[string]uint64 {
	highest := map[string]uint64{}
	for resource, kind := range s {
		if version, ok := known[resource]; ok && len(kind.Objects) > 0 && slices.Equal(kind.Objects, older[resource].Objects) {
			highest[resource] = version
			continue
		}
		for _, o := range kind.Objects {
			if version, ok := resourceVersion(o); ok {
				highest[resource] = max(highest[resource], version)
			}
		}
	}
	return highest
}
