package admit

import "github.com/holdfast-project/holdfast/internal/routes/model"

// ServeSameHosts reports whether a route of the same or of a broader table applies to all hosts that r serves. See newGatewayHost.
func (h *Hosts) ServeSameHosts(r, other *model.Route) bool {
	namespace := other.From.Namespace
	if namespace == r.From.Namespace {
		return true
	}
	if r.Site.IsBroadTable() {
		return false // each host below it gets the routes of another owner
	}

	ownedHost, owner := h.nearestOwner(r.Site.Host)
	getsWholeTable := owner == "" || model.Covers(ownedHost, other.Site.Host)
	return getsWholeTable || namespace == owner || namespace == h.GatewayNamespaceOf(r.Site)
}
