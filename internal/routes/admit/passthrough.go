package admit

import (
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// HTTPSListeners returns the listener on port 443 for each of some hosts and wildcards. The most specific entry applies
// to a connection. It must be called when all sites have their routes.
//
// Of two TLSRoutes for a host, the one with the more specific hostname wins, and then the older. HTTPRoutes can still serve
// that host on port 80, but a decrypted request for it gets 421. A name without a listener is decrypted, unless the fleet
// is exclusive and has no HTTPS listener.
func (h *Hosts) HTTPSListeners() map[string]model.HTTPSListener {
	all := map[string]model.HTTPSListener{}
	dropsUnknown := !h.hasHostlessIngress()
	decrypts := h.options.ServesIngresses()
	for host, hostname := range h.httpsHostnames() {
		isTLS := h.gateways.TLSListeners.Has(hostname)
		all[host] = model.HTTPSListener{Hostname: hostname, PassesThrough: isTLS, DropsUnknown: isTLS && dropsUnknown}
		decrypts = decrypts || !isTLS
	}

	// A fleet that only passes through has no reason to present its default certificate.
	if !decrypts && len(all) > 0 {
		all[model.AnyHost] = model.HTTPSListener{Hostname: model.AnyHost, PassesThrough: true, DropsUnknown: true}
	}
	return all
}

// isDecryptedByTenant reports whether a tenant's listener takes the host of a TLSRoute from the Gateway's broader one.
//
// That host is then decrypted, and its TLSRoute reports HostTaken.
func (h *Hosts) isDecryptedByTenant(m *Member, table model.SiteName) bool {
	return m.Kind == model.KindTLSRoute && !h.isListening("", table)
}
