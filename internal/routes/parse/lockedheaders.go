package parse

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// A locked default that sets a header binds the edits of that header too. This file handles the headers that are known
// from the defaults' names. The built-in template handles the rest: see model.Defaults and model.DefaultHeaders.

// corsHeaders has the response header that each CORS annotation sets.
var corsHeaders = map[string]string{
	"cors-allow-origin":      "access-control-allow-origin",
	"cors-allow-credentials": "access-control-allow-credentials",
	"cors-allow-methods":     "access-control-allow-methods",
	"cors-allow-headers":     "access-control-allow-headers",
	"cors-expose-headers":    "access-control-expose-headers",
	"cors-max-age":           "access-control-max-age",
}

var clientCertificateHeaders = []string{"ssl-client-verify", "ssl-client-subject-dn", "ssl-client-issuer-dn", "ssl-client-cert"}

// lockedHeaders names the headers that the locked defaults set.
type lockedHeaders struct {
	// An edit can neither add nor remove these.
	request, response []string
	// An edit can add these, but not remove the fleet's.
	sharedResponse []string
}

// lockedHeaders must be called after the locks have been parsed.
func (d *Defaults) lockedHeaders() (l lockedHeaders) {
	// If CORS is locked on, an Ingress may still choose the values that are not locked themselves.
	forbidsCORS := slices.Contains(d.Locked, "enable-cors") && d.Parsed.Route.Traffic.CORS == nil
	for name, header := range corsHeaders {
		if forbidsCORS || slices.Contains(d.Locked, name) {
			l.response = append(l.response, header)
		}
	}

	if slices.Contains(d.Locked, "affinity") {
		l.sharedResponse = append(l.sharedResponse, "set-cookie")
	}
	if d.Locks(ClientCertificates) && d.client != nil && d.client.Mode != "off" {
		l.request = clientCertificateHeaders
	}
	return l
}

// BindHeaders removes the edits that would get around a locked default from h, which may be nil. It returns the names of
// the headers that lose a value.
func (d *Defaults) BindHeaders(h *model.Headers) (overruled []string) {
	if h == nil || len(d.Locked) == 0 {
		return nil
	}

	locked := d.lockedHeaders()
	drop := func(headers []model.Header, names []string) []model.Header {
		return slices.DeleteFunc(slices.Clone(headers), func(header model.Header) bool {
			isLocked := slices.Contains(names, header.Name)
			if isLocked {
				overruled = append(overruled, header.Name)
			}
			return isLocked
		})
	}
	h.AddResponse = drop(h.AddResponse, locked.response)
	h.AddOnSuccess = drop(h.AddOnSuccess, locked.response)
	h.AddRequest = drop(h.AddRequest, locked.request)
	h.RemoveRequest = slices.DeleteFunc(slices.Clone(h.RemoveRequest), func(name string) bool { return slices.Contains(locked.request, name) })

	// The prefix is set after the edits, unless it is locked as empty. A removal may be meant to stop a client's header, so it stays.
	if slices.Contains(d.Locked, "x-forwarded-prefix") {
		h.AddRequest = drop(h.AddRequest, []string{"x-forwarded-prefix"})
	}

	// A removal still applies to the application's header, which the owner may not want to expose.
	hidden, removed := sliceutil.Partition(h.RemoveResponse, func(name string) bool {
		return slices.Contains(locked.response, name) || slices.Contains(locked.sharedResponse, name)
	})
	h.Hide = slices.Concat(h.Hide, hidden)
	h.RemoveResponse = removed

	slices.Sort(overruled)
	return slices.Compact(overruled)
}
