package render

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// ingressSource has the fields of a model.Backend that its section depends on, except for servers. It omits the
// certificates, so that a section keeps no key in memory.
type ingressSource struct {
	ingressIdentity
	options, serverOptions []string
}

// ingressIdentity is the part of an ingressSource that == can compare.
type ingressIdentity struct {
	name, profile    string
	service, subject model.Object
	key              endpoints.Key
}

func (s *ingressSource) equal(other *ingressSource) bool {
	hasSameOptions := slices.Equal(s.options, other.options) && (s.options == nil) == (other.options == nil) // nil is stored as null
	return s.ingressIdentity == other.ingressIdentity && hasSameOptions && slices.Equal(s.serverOptions, other.serverOptions)
}

// ingressBackend returns the section for a backend from package routes, which has already validated it. If the backend
// lists no servers and has not changed, that is the section of the previous output.
func (r *Renderer) ingressBackend(b *model.Backend) *backendSection {
	source := ingressSource{
		ingressIdentity: ingressIdentity{name: b.Name, profile: b.Profile, service: b.Service, subject: b.Reference.Subject, key: b.Reference.Key},
		options:         b.Options,
		serverOptions:   b.ServerOptions,
	}
	if b.Reference.External != nil || !r.Mode().StreamsEndpoints() {
		return r.newIngressBackend(source, b.Reference.External)
	}
	if last := r.lastBackends[b.Name]; last != nil && last.source != nil && last.source.equal(&source) {
		last.isReused = true
		return last
	}

	section := r.newIngressBackend(source, nil)
	section.source = new(source)
	return section
}

func (r *Renderer) newIngressBackend(source ingressSource, servers []plan.Server) *backendSection {
	section := &backendSection{
		service: model.Reference{Key: source.key, Subject: source.subject, External: servers},
		record:  plan.Backend{Name: source.name, Servers: servers, DefaultServer: parseKeywords(source.serverOptions)},
	}
	if r.hasRouteSettings() {
		section.from = source.profile
	} else {
		section.lines.Body = source.options
	}
	if source.service.Name != "" {
		section.lines.Comments = []string{source.service.String()}
	}
	return section
}
