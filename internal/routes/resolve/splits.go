package resolve

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// CanaryPath is a path of a canary Ingress. Main has the routes of the same path in the main Ingress.
type CanaryPath struct {
	*parse.Draft
	Main []*model.Route
}

// pathName identifies a path as it was declared. It pairs a canary with its main Ingress even if only one has use-regex.
type pathName struct {
	namespace, path string
	site            model.SiteName
	exact           bool
	// listed is true for an element of http.paths, and false for spec.defaultBackend, for example.
	listed bool
}

func nameOf(c *parse.Draft) pathName {
	return pathName{
		namespace: c.From.Namespace,
		site:      c.Site,
		path:      c.Path.Declared,
		exact:     c.Literal.Kind == model.Exact,
		listed:    c.Listed,
	}
}

// Splits adds standbys and canaries to the winning routes. A standby is the Service in the default-backend annotation,
// which gets the requests of a route without endpoints. A split that cannot be served is left out,
// so it never closes a route. It returns all paths of the canary Ingresses, even those without a main route.
//
// The canaries are taken from rendered, which must be sorted oldest first, because the oldest canary of a path wins. A
// held edit of a canary counts only for the protections that it adds.
func Splits(in Input, rendered, held []*parse.Declaration, problems model.Problems) (paths []CanaryPath) {
	r := &resolver{Input: in, problems: problems}
	canaries := slices.DeleteFunc(slices.Clone(rendered), func(d *parse.Declaration) bool { return !d.Canary })
	names := pathNames(in.Members, canaries)

	// 1. Add the standbys, and index the routes by the path that a canary Ingress would declare.
	routes := map[pathName][]*model.Route{}
	for _, site := range in.Hosts.Sites() {
		for _, route := range site.WithSnippets() {
			if route.Path.Snippet != nil && route.Action.Kind != model.Forward {
				continue
			}
			if name, ok := names[route.From]; ok {
				name.site = route.Site // spec.defaultBackend is one field for all hosts
				routes[name] = append(routes[name], route)
			}
			if route.Rank != model.NoRank && in.Members[route.Rank].Standby != "" {
				r.addStandby(route, in.Members[route.Rank].Standby)
			}
		}
	}

	// 2. Attach each path of a canary Ingress to the routes with the same declared path.
	heldEdits := map[model.Object]*parse.Declaration{}
	for _, edit := range held {
		heldEdits[edit.Object] = edit
	}

	for _, decl := range canaries {
		paths = append(paths, r.attachCanary(decl, cmp.Or(heldEdits[decl.Object], decl), routes)...)
	}
	return paths
}

// attachCanary adds a split to the routes of each path of a canary Ingress, and reports what has no effect.
// d.Selector is nil if the canary's annotations are invalid, which package parse has already reported. newest is d,
// or its held edit.
func (r *resolver) attachCanary(d, newest *parse.Declaration, routes map[pathName][]*model.Route) (paths []CanaryPath) {
	var main *parse.Declaration
	for c := range d.Drafts {
		path := CanaryPath{Draft: c}
		if d.Selector != nil {
			path.Main = routes[nameOf(c)]
		}

		for _, route := range path.Main {
			split := model.Split{From: c.From, Selector: d.Selector}
			owner := r.Members[route.Rank].Declaration
			if check := cmp.Or(d.CheckMissingIn(owner), newest.CheckMissingIn(owner)); check != "" && canSplit(route) {
				r.problems.Add(split.Ignored(fmt.Sprintf("it declares %s that %s does not have, and only that Ingress's protections apply; "+
					"give both the same annotations, or remove them from the canary", check, owner.Object)))
				continue
			}

			r.addSplit(route, split, c.To)
			main = owner
		}

		if d.Selector != nil && len(path.Main) == 0 {
			p := model.NewProblem(c.From, model.ReasonCanaryIgnored, "host %s, path %s: no other Ingress of this namespace serves this path; copy the host, path and pathType of the main Ingress",
				c.Site, model.Quote(c.Path.Declared))
			r.problems.Add(p.AsDependent())
		}

		paths = append(paths, path)
	}

	if main != nil {
		r.problems.Add(d.Overridden(main)...)
	}
	return paths
}

// pathNames returns the name of each declared path in the namespaces that have canaries.
func pathNames(members []*admit.Member, canaries []*parse.Declaration) map[model.Origin]pathName {
	hasCanary := map[string]bool{}
	for _, d := range canaries {
		hasCanary[d.Namespace] = true
	}

	names := map[model.Origin]pathName{}
	for _, m := range members {
		if !hasCanary[m.Namespace] {
			continue
		}

		for c := range m.Drafts {
			names[c.From] = nameOf(c)
		}
	}
	return names
}

func (r *resolver) addStandby(route *model.Route, name string) {
	to := &networkingv1.IngressServiceBackend{Name: name}
	if service := r.Services.Get(route.From.Sibling("Service", name)); service != nil && len(service.Spec.Ports) > 0 {
		to.Port.Number = service.Spec.Ports[0].Port
	}
	r.addSplit(route, model.Split{From: route.From.At(parse.AnnotationsField)}, to)
}

func canSplit(route *model.Route) bool {
	return route.Action.Kind == model.Forward && !urlpath.InACME(route.Path.Value)
}

// addSplit resolves the Service of a split, and adds the split to the route. Only a canary's split has a Selector.
func (r *resolver) addSplit(route *model.Route, split model.Split, to *networkingv1.IngressServiceBackend) {
	if !canSplit(route) {
		return
	}
	if !parse.HasValidNames(to) {
		r.problems.Add(split.Ignored("it names no valid Service; name a Service of this namespace"))
		return
	}

	name := route.From.Sibling("Service", to.Name)
	service := r.Services.Get(name)
	refuse := func(why string) { r.problems.Add(split.Ignored(fmt.Sprint(name, " ", why))) }
	own := route.Action.Backend.Reference
	samePort := !own.NamesPort() || own.Key.Port == parse.PortName(to.Port)
	if name == route.Service() && samePort {
		// A split to the route's own Service must not take the place of a real canary. Argo Rollouts and Flagger
		// create such splits, because they also copy the paths that are not part of the rollout.
		return
	}

	var unverifiable error
	if service != nil {
		_, unverifiable = r.verificationFor(route, name, findPort(service, to.Port))
	}

	duplicate, hasDuplicate := r.Hosts.ProtectedDuplicate(route, name)
	switch {
	case hasDuplicate && name != route.Service():
		refuse(fmt.Sprintf("is protected on the same path by %s; remove the path from one of the Ingresses", duplicate))
	case split.Selector != nil && slices.ContainsFunc(route.Action.Splits, func(s model.Split) bool { return s.Selector != nil }):
		r.problems.Add(split.Ignored("the path has an older canary; delete one of them"))
	case service == nil:
		refuse("does not exist; create it")
	case service.Spec.Type == corev1.ServiceTypeExternalName:
		refuse("is of type ExternalName; use a Service with endpoints")
	case findPort(service, to.Port) == nil:
		refuse("has no such TCP port; use one of " + formatTCPPorts(service))
	case r.Services.annotations[name].Closed:
		refuse("has unsupported annotations; first replace any protection that they give, and then remove them")
	case unverifiable != nil:
		refuse("has a BackendTLSPolicy that cannot be enforced; correct that policy or its CA")
	case lacksTLSToVerify(route, findPort(service, to.Port)):
		refuse("has no TLS for proxy-ssl-verify; set backend-protocol to HTTPS or GRPCS on the main Ingress")
	default:
		// Derive the split's backend from a copy of the route, so that it gets the route's settings.
		other := *route
		other.From = split.From
		other.Action = model.Action{IsSplit: true}
		r.forward(&other, to)
		if other.IsClosed() {
			return // forward has reported why
		}

		split.Backend = other.Action.Backend
		route.Action.Splits = append(route.Action.Splits, split)
	}
}
