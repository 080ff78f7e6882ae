package core

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"strconv"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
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

// isEndpoints reports whether an object, which may be nil, is the source of listed servers.
func isEndpoints(o *Object) bool { return o != nil && build.IsEndpointChange(render.Change{New: o}) }

// resourceVersion returns an object's resourceVersion as a number. ok is false for HTTP
// resources and for API servers whose versions are not numbers.
func resourceVersion(o *Object) (version uint64, ok bool) {
	version, err := strconv.ParseUint(o.GetResourceVersion(), 10, 64)
	return version, err == nil
}

// highestVersions returns the highest resourceVersion of each watched resource. known is the result for older. Objects
// that have not changed since then are read only if the highest version has fallen.
func highestVersions(s, older render.Snapshot, known map[string]uint64) map[string]uint64 {
	highest := map[string]uint64{}
	for resource, kind := range s {
		before, isKnown := known[resource]
		removed, added := sliceutil.Diff(older[resource].Objects, kind.Objects)
		if isKnown && len(kind.Objects) > 0 && len(removed)+len(added) == 0 {
			highest[resource] = before
			continue
		}
		version, ok := highestVersion(added)
		if !isKnown || !ok || version < before {
			version, ok = highestVersion(kind.Objects)
		}
		if ok {
			highest[resource] = version
		}
	}
	return highest
}

// highestVersion returns false if no object has a numeric resourceVersion.
func highestVersion(objects []*Object) (highest uint64, found bool) {
	for _, o := range objects {
		if version, ok := resourceVersion(o); ok {
			highest = max(highest, version)
			found = true
		}
	}
	return highest, found
}
