package compare

import (
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// settingsFromConfigMaps are the settings of a route that have the headers of a ConfigMap.
var settingsFromConfigMaps = sets.New("headers", "auth-url", "headers for auth-url")

// uneditedHeaderUsers returns the objects whose settingsFromConfigMaps differ from those in a real output because of a
// stand-in. It omits the edited objects, whose settings may really have changed.
func (c *Comparison) uneditedHeaderUsers(from *index) sets.Set[model.Object] {
	if from.HasStandIns || len(c.to.HeaderUsers) == 0 {
		return nil
	}

	fromDigests := c.digestsOf(from)
	unedited := sets.New[model.Object]()
	for o, digest := range c.digestsOf(c.to) {
		if c.to.HeaderUsers.Has(o) && fromDigests[o] == digest {
			unedited.Insert(o)
		}
	}
	return unedited
}
