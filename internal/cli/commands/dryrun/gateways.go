package dryrun

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// canonicalKind treats the Gateway API's v1beta1 as v1, because the API server serves each object in both. The version of a
// policy does not matter either.
func canonicalKind(kind schema.GroupVersionKind) schema.GroupVersionKind {
	if gateway.IsPolicy(kind) {
		kind.Version = gateway.PolicyKinds[kind.Kind].Version
	}
	if kind.Version == "v1beta1" && render.IsGatewayAPI(kind.GroupVersion().String()) {
		kind.Version = "v1"
	}
	return kind
}

// noteAbsentKinds reports the missing CRDs that the fleet or the manifests need. The other ones do not matter.
func (r *run) noteAbsentKinds() {
	for _, kind := range r.absentKinds {
		crd := kind.GroupVersionResource().GroupResource()
		if slices.ContainsFunc(r.Files.Objects, func(o *object) bool { return o.GetKind() == kind.Name }) {
			r.report.assume("The CRD %s is installed first. The cluster does not serve it in %s.", crd, kind.Version)
		}

		stored := slices.Collect(maps.Keys(routes.OutcomesOf(cmp.Or(r.rendered, r.served))))
		if slices.ContainsFunc(stored, func(o model.Object) bool { return o.Kind == kind.Name }) {
			r.report.Skip("the fleet's %s objects, because the CRD %s is missing or does not serve %s; the removal check refuses all changes until you restore them or set the override", kind.Name, crd, kind.Version)
			r.lacksInputs = true
		}
	}
}

// addNamespaces adds the missing Namespaces of the Gateway API's objects, so that listeners can select them by name.
func (r *run) addNamespaces(objects map[objectID]*object) {
	for _, o := range slices.Collect(maps.Values(objects)) {
		id := objectID{GroupVersionKind: namespaceKind, name: o.GetNamespace()}
		if !render.IsGatewayAPI(o.GetAPIVersion()) || id.name == "" || objects[id] != nil {
			continue
		}

		namespace := &object{}
		namespace.SetGroupVersionKind(namespaceKind)
		namespace.SetName(id.name)
		objects[id] = withServerFields(namespace, nil, r.Now)
		r.report.assume("The Namespaces that were not read have no labels except their names.")
	}
}

// gatewayDependencies returns the Services and Secrets of the Gateways and their routes, and the CAs of policies.
// A listener takes TLS names from its certificate, so a stand-in gets those that are served from its Secret, and then the hosts that they do not cover.
func (r *run) gatewayDependencies(objects routes.Objects, options *parse.Options) (all []routes.Dependency) {
	graph := routes.GraphOf(objects, options)
	withTenants := maps.Clone(graph.Listeners)
	for l, namespace := range graph.TenantListeners() {
		withTenants[l.Listener] = namespace
	}

	hostsByListener := map[string][]string{}
	routesByListener := map[string][]model.Object{}
	for _, route := range objects.GatewayAPI.Routes {
		declared := graph.Declare(route)
		all = append(all, routes.DependenciesOf(declared, options)...)
		for _, rule := range declared.Rules {
			// The route's own parent decides, because a tenant's listener does not get the hosts of other namespaces.
			candidates := graph.Listeners
			if rule.Tenant != "" {
				candidates = withTenants
			}

			listener, _ := candidates.For(model.HTTPS, rule.Site.Host)
			hostsByListener[listener.Host] = append(hostsByListener[listener.Host], rule.Site.Host)
			if rule.Site.Scheme != model.HTTP {
				routesByListener[listener.Host] = append(routesByListener[listener.Host], declared.Object)
			}
		}
	}

	routesByService := map[model.Object][]model.Object{}
	for _, d := range all {
		if model.UsesBackendTLS(d.User.Kind) {
			routesByService[d.Object] = append(routesByService[d.Object], d.User)
		}
	}

	for _, policy := range objects.GatewayAPI.BackendTLS {
		users := []model.Object{policy.Object()}
		for _, target := range policy.Spec.TargetRefs {
			users = append(users, routesByService[policy.Object().Sibling(serviceKind.Kind, string(target.Name))]...)
		}

		for _, source := range policy.References(options).All() {
			for _, user := range users {
				all = append(all, routes.Dependency{User: user, Object: source})
			}
		}
	}

	servedNames := map[string][]string{}
	if r.served != nil {
		for _, entry := range contents.ParseCRTList(string(redacted(r.served, nil).Files[compare.CRTListPath])) {
			secret := compare.SecretOf(entry.Cert)
			servedNames[secret] = append(servedNames[secret], entry.SNIFilters...)
		}
	}

	for _, declared := range graph.Gateways() {
		for _, entry := range declared.TLS {
			hostname := entry.Names[0].Host
			names := sets.New(servedNames[entry.Object().String()]...).Insert(hostname)
			for _, host := range hostsByListener[hostname] {
				if !names.Has(model.WildcardOf(host)) {
					names.Insert(host)
				}
			}

			all = append(all, routes.Dependency{User: declared.Object, Object: entry.Object(), Hosts: sets.List(names)})
			for _, route := range routesByListener[hostname] {
				all = append(all, routes.Dependency{User: route, Object: entry.Object()})
			}
		}
	}
	return all
}

// checkAttachment lists the routes that would lose a listener. It attaches the proposed routes to both the current and the
// proposed Gateways, so that their own edits do not count.
func (r *run) checkAttachment(before, after *rendering) {
	options := optionsOf(after.template)
	proposed := r.watchedObjects(after)
	graphBefore := routes.GraphOf(r.watchedObjects(before), &options)
	graphAfter := routes.GraphOf(proposed, &options)

	for _, route := range proposed.GatewayAPI.Routes {
		remaining := graphAfter.Declare(route).Rules
		lost := sets.New[string]()
		for _, was := range graphBefore.Declare(route).Rules {
			scheme := was.Site.Scheme
			host := was.Site.Host
			isKept := slices.ContainsFunc(remaining, func(is parse.Rule) bool {
				return is.Site.Scheme == scheme && model.Covers(is.Site.Host, host)
			})
			if !isKept {
				lost.Insert(scheme + "://" + host)
			}
		}

		if len(lost) == 0 {
			continue
		}

		r.report.Warn("routes that are detached from a listener",
			fmt.Sprintf("%s: %s", route.Object(), textutil.List(sets.List(lost), maxListed)))
		if !graphAfter.Has(route) { // otherwise it has a problem, unless it keeps a listener
			r.fail(route.Object().String() + " would not be served, because the fleet would have none of its Gateways")
		}
	}
}

// checkReattachment warns of the detached routes that would return with less protection. The current output lacks them, so
// it renders the proposed routes with their current annotations.
func (r *run) checkReattachment(ctx context.Context, before, after *rendering) {
	options := optionsOf(after.template)
	current := r.watchedObjects(before)
	graph := routes.GraphOf(current, &options)
	detached := sets.New[model.Object]()
	for _, route := range current.GatewayAPI.Routes {
		if len(graph.Declare(route).Rules) == 0 {
			detached.Insert(route.Object())
		}
	}

	reverted := map[objectID]*object{}
	for id, was := range before.objects {
		is := after.objects[id]
		isDetached := detached.Has(model.Object{Kind: id.Kind, Namespace: id.namespace, Name: id.name})
		if isDetached && is != nil && !maps.Equal(was.GetAnnotations(), is.GetAnnotations()) {
			reverted[id] = is.DeepCopy()
			reverted[id].SetAnnotations(was.GetAnnotations())
		}
	}

	if len(reverted) == 0 {
		return
	}

	in := after.inputs
	in.objects = maps.Clone(in.objects)
	maps.Copy(in.objects, reverted)
	baseline, err := r.render(ctx, in)
	if err != nil {
		r.report.Skip("the earlier access of the detached routes, because they cannot be rendered: %v", err)
		return
	}
	r.report.AddWeakeningsSince(baseline.forComparison())
}

// parentsOfAffectedRoutes returns the Gateways and ListenerSets that the routes in the report name.
func (r *run) parentsOfAffectedRoutes(after *rendering) sets.Set[model.Object] {
	parents := sets.New[model.Object]()
	for _, route := range r.watchedObjects(after).GatewayAPI.Routes {
		if r.report.Objects[route.Object()] != nil {
			parents.Insert(route.Link().Parents...)
		}
	}
	return parents
}

// allProblems adds the faults of listeners, which the controller reports only in their status.
func (r *rendering) allProblems() []model.Problem {
	if r.GatewayAPI == nil {
		return r.Problems
	}

	all := slices.Clone(r.Problems)
	for _, name := range slices.SortedFunc(maps.Keys(r.GatewayAPI.Objects), model.Object.Compare) {
		if model.RoleOf(name.Kind) != model.RoleGateways {
			continue
		}

		for _, listener := range r.GatewayAPI.Objects[name].Gateway.Listeners {
			// A listener that is not served has no stand-in for its Secret, so the other conditions can mislead.
			c := meta.FindStatusCondition(listener.Conditions, "Programmed")
			if c.Status == metav1.ConditionFalse {
				all = append(all,
					model.NewProblem(model.Origin{Object: name}, model.Reason(c.Reason), "listener %s: %s", listener.Name, c.Message))
			}
		}
	}
	return all
}
