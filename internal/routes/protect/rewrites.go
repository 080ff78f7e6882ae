package protect

import (
	"cmp"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// maxTargetBytes bounds the prefix that recordProtectedTarget stores. A shorter prefix only denies more.
const maxTargetBytes = 64

// rewrites has the paths that the rewrites of a site must not produce.
type rewrites struct {
	// services has the Services that get rewritten requests.
	services map[model.Object]bool
	// protectedBy has the object that protects each path of those Services; see model.ProtectedTarget.
	protectedBy map[target]model.Object
}

type target struct {
	service model.Object
	prefix  string
}

func newRewrites(s *model.Site) rewrites {
	services := map[model.Object]bool{}
	for _, r := range s.WithSnippets() {
		if r.Traffic.Rewrite != nil && r.Action.Kind == model.Forward {
			services[r.Service()] = true
		}
	}
	return rewrites{services: services, protectedBy: map[target]model.Object{}}
}

// recordProtectedTarget keeps other objects from rewriting requests to a prefix of the draft's Service. For example,
// if /admin has a password, an open route to the same Service must not rewrite /public/admin to /admin.
func (c closer) recordProtectedTarget(s *site, draft *parse.Draft, prefix string) {
	key := target{draft.Target(), prefix[:min(len(prefix), maxTargetBytes)]}
	if _, known := s.rewrites.protectedBy[key]; known || prefix == "/" || !s.rewrites.services[key.service] {
		return
	}
	if c.reserveRow(s, draft.Path, len(key.service.Name)+2*len(key.prefix)) {
		s.rewrites.protectedBy[key] = c.revision.Object
	}
}

// listTargets copies the protected paths of the Services that get rewritten requests into the model, in sorted order.
func (s *site) listTargets() {
	for t, owner := range s.rewrites.protectedBy {
		s.ProtectedTargets = append(s.ProtectedTargets, model.ProtectedTarget{Service: t.service, ProtectedBy: owner, Prefix: t.prefix})
	}

	slices.SortFunc(s.ProtectedTargets, func(a, b model.ProtectedTarget) int {
		return cmp.Or(a.Service.Compare(b.Service), cmp.Compare(a.Prefix, b.Prefix))
	})
}
