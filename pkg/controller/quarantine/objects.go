package quarantine

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strconv"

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

// isEndpoints reports whether an object lists the endpoints of a Service. Such objects
// change constantly, and traffic fails if their changes are delayed.
func isEndpoints(o *Object) bool {
	return o != nil && (o.GetKind() == "EndpointSlice" || o.GetKind() == "Endpoints")
}

func isEndpointChange(c render.Change) bool { return isEndpoints(c.Old) || isEndpoints(c.New) }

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
