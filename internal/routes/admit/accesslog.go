package admit

import (
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// MarkUnlogged keeps the requests of an object out of the access log even if they reach none of its Services. The routes
// that close its paths or redirect to its hosts do not come from its drafts, but their URLs can have the same tokens.
func (h *Hosts) MarkUnlogged(members []*Member) {
	unlogged := sets.New[model.Object]()
	for _, m := range members {
		if m.Unlogged {
			unlogged.Insert(m.Object)
		}
	}
	if len(unlogged) == 0 {
		return
	}

	for _, site := range h.Sites() {
		for _, r := range site.Routes {
			if r.Action.Kind != model.Forward && !r.PassesThrough() && unlogged.Has(r.From.Object) {
				r.Traffic.Unlogged = true
			}
		}
	}
}
