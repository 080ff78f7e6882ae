package library

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// drawnRoute is an object with one path. The application reports its name, which replaces the Host header.
type drawnRoute struct {
	kind, name, host, path, service string
	// listener is empty for both. canary is the Service of a canary Ingress, or empty.
	listener, canary     string
	isExact, isProtected bool
}

func (s speller) routes() (all []drawnRoute) {
	kind := s.oneOf(model.KindIngress, model.KindHTTPRoute)
	for n := range 7 {
		r := drawnRoute{kind: kind, name: fmt.Sprint("r", n), host: s.oneOf(hostA, hostA, hostA, "*.x.org", ""), service: s.oneOf("web", "web", "web", "next")}
		r.path, r.isExact = strings.CutPrefix(s.oneOf("/", "/", "/", "/admin", "/admin", "/Admin", "/admin/public", "=/metrics", "=/admin/public"), "=")
		r.isProtected = s.IntN(2) == 0 && (r.path != "/" || s.IntN(3) == 0)
		if kind == model.KindHTTPRoute {
			r.listener = s.oneOf("", "", "http", "https")
		} else if !slices.ContainsFunc(all, r.isDuplicateOf) && r.service == "web" {
			r.canary = s.oneOf("", "next")
		}

		all = append(all, r)
	}
	return all
}

func (r drawnRoute) isDuplicateOf(other drawnRoute) bool {
	return r.name != other.name && r.host == other.host && r.path == other.path && r.isExact == other.isExact
}

func (r drawnRoute) yaml(isProtected bool) string {
	path := r.path
	if r.isExact {
		path = "=" + path
	}

	var annotations []string
	if isProtected {
		annotations = append(annotations, officeOnly)
	}
	if r.kind == model.KindIngress {
		annotations = append(annotations, "upstream-vhost: "+r.name)
	}

	object := strings.Replace(pathYAML(r.kind, r.name, r.host, path, annotations...), toWeb, "filters: [{type: URLRewrite, urlRewrite: {hostname: "+r.name+"}}], "+toWeb, 1)
	object = strings.Replace(object, "name: web", "name: "+r.service, 1)
	if r.listener != "" {
		object = onSection(r.listener, object)
	}
	if r.canary != "" {
		object += toNext(pathYAML(r.kind, r.name+"-canary", r.host, path, "canary: 'true'", "canary-by-header: Canary"))
	}
	return object
}

func (r drawnRoute) segments() string { return strings.TrimSuffix(strings.ToLower(r.path), "/") + "/" }

// forbids states the rule: whether the protected route r keeps an open route from delivering a request to a Service.
func (r drawnRoute) forbids(open drawnRoute, scheme, host, path string, services ...string) bool {
	path = strings.TrimSuffix(strings.ToLower(path), "/") + "/"
	hasPath := path == r.segments() || !r.isExact && strings.HasPrefix(path, r.segments())
	hasHost := r.host == "" || r.host == host || r.host == "*.x.org" && strings.HasSuffix(host, ".x.org")
	if !r.isProtected || !hasPath || !hasHost || !slices.Contains(services, r.service) && !slices.Contains(services, r.canary) {
		return false
	}

	specificity := []string{"", "*.x.org", hostA}
	isOnOtherListener := r.listener != "" && r.listener != scheme && slices.Index(specificity, open.host) <= slices.Index(specificity, r.host)
	return len(open.segments()) < len(r.segments()) || open.segments() == r.segments() && isOnOtherListener
}

func (s speller) mixCase(path string) string {
	return s.oneOf(path, path, strings.ToUpper(path), strings.Replace(path, "/a", "/A", 1), strings.Replace(path, "/p", "/P", 1)) + s.oneOf("", "", "/", "/x")
}

// Each fleet is first served without its protections, which tells the route that gets each request.
func TestProtections_HoldForEveryCaseListenerAndCanary(t *testing.T) {
	t.Parallel()
	p := startSiblingPod(t)
	s := speller{rand.New(rand.NewPCG(*spellingSeed, 1))}
	outcomes := map[int]int{}
	for range effort.Choose(25, 4) {
		routes := s.routes()
		var open, protected string
		for _, r := range routes {
			open += r.yaml(false)
			protected += r.yaml(r.isProtected)
		}

		p.serve(open)
		receivers := map[string]reply{}
		for range 60 {
			request := fmt.Sprintf("%s://%s%s Canary:%s", s.oneOf("http", "https"), s.oneOf(hostA, hostA, hostB, "y.org"),
				s.mixCase(s.oneOf("/admin", "/admin", "/admin/public", "/metrics", "/admins")), s.oneOf("always", "never"))
			receivers[request] = p.send(false, request)
		}

		out := p.serve(protected)
		for request, receiver := range receivers {
			at := slices.IndexFunc(routes, func(r drawnRoute) bool { return r.name == receiver.header.Get("Received-Host") })
			if at < 0 {
				continue
			}

			got := p.send(s.IntN(2) == 0, request).status
			outcomes[got]++
			if allowed := allowedStatuses(t, out, routes, routes[at], request, receiver.header.Get("Service")); !slices.Contains(allowed, got) {
				t.Fatalf("seed %d: %s, which %s gets: status = %d, want one of %d:\n%+v", *spellingSeed, request, routes[at].name, got, allowed, routes)
			}
		}
	}

	if outcomes[http.StatusOK] == 0 || outcomes[http.StatusForbidden] == 0 {
		t.Errorf("statuses = %v, want both served and refused requests", outcomes)
	}
}

// allowedStatuses returns the correct responses to a stranger's request that a route would deliver to a Service.
func allowedStatuses(t *testing.T, out *render.RenderedOutput, routes []drawnRoute, receiver drawnRoute, request, service string) []int {
	scheme, rest, _ := strings.Cut(strings.Fields(request)[0], "://")
	host, path, _ := strings.Cut(rest, "/")
	isClaimed := func(r drawnRoute) bool {
		isRestricted := func(row views.RoutePath) bool {
			return row.Access == views.AccessRestricted && (row.Scheme == "" || row.Scheme == scheme)
		}
		return r.isProtected && r.isDuplicateOf(receiver) && slices.ContainsFunc(settledView(t, out, "shop/"+model.Object{Kind: r.kind, Name: r.name}.RowName()).Routes, isRestricted)
	}
	forbids := func(services ...string) func(drawnRoute) bool {
		return func(r drawnRoute) bool {
			hasDuplicate := slices.ContainsFunc(routes, r.isDuplicateOf) // its canary then follows the winner
			if hasDuplicate || r.canary == "" {
				r.canary = r.service
			}
			return r.forbids(receiver, scheme, host, "/"+path, services...)
		}
	}

	mayGetCanary := func(r drawnRoute) bool {
		return r.isProtected && slices.ContainsFunc(routes, r.isDuplicateOf) && forbids("web", "next")(r)
	}
	mayTakePath := func(r drawnRoute) bool {
		return r.isProtected && r.isDuplicateOf(receiver) && r.service == receiver.service
	}
	forbidsOwnPath := func(r drawnRoute) bool {
		return r.segments() == receiver.segments() && r.forbids(receiver, scheme, hostA, receiver.path, service)
	}
	switch {
	case receiver.isProtected, slices.ContainsFunc(routes, forbids(service)), slices.ContainsFunc(routes, isClaimed):
		return []int{http.StatusForbidden}
	case slices.ContainsFunc(routes, forbids(receiver.service, receiver.canary)), slices.ContainsFunc(routes, mayGetCanary):
		return []int{http.StatusForbidden, http.StatusOK} // a route refuses a path before it chooses among its Services
	case slices.ContainsFunc(routes, mayTakePath):
		return []int{http.StatusForbidden, http.StatusOK} // the duplicate's view claims nothing, because it has another exception
	case slices.ContainsFunc(routes, forbidsOwnPath):
		return []int{http.StatusForbidden, http.StatusOK} // a route that is no exception on one host is none on its others
	}
	return []int{http.StatusOK}
}

func TestProtections_HoldAroundEachLimit(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	const route = model.KindHTTPRoute
	p := startSiblingPod(t)
	site := pathYAML(route, "site", hostA, "/")

	// Beyond a limit, the open route is closed and reported.
	check := func(name string, fits bool, objects string, refused ...string) {
		t.Helper()
		tc := siblingCase{objects: site + pathYAML(route, "b", hostB, "/") + objects, refused: refused, served: []string{plainB + "/"}}
		if fits {
			tc.served = append(tc.served, plainA+"/")
		} else {
			tc.refused = append(tc.refused, plainA+"/")
		}

		out := p.check(name, tc)
		if slices.ContainsFunc(out.Problems, func(problem model.Problem) bool { return problem.Object.Name == "site" }) == fits {
			t.Errorf("%s: problems = %v", name, out.Problems)
		}
	}
	staff := func(name, path string, headers ...string) string {
		match := fmt.Sprintf("matches: [{path: {value: %s}, headers: [%s]}], ", path, strings.Join(headers, ", "))
		return annotate(httpRouteYAML(3, "shop/"+name, hostA, match+toWeb), officeOnly)
	}

	for _, count := range []int{255, 256, 257} {
		var objects string
		for left := count - 1; left > 0; left -= 16 {
			var headers []string
			for n := range min(left, 16) {
				headers = append(headers, fmt.Sprintf("{name: h%d, value: a}", n))
			}

			objects += staff(fmt.Sprint("p", left), fmt.Sprint("/p", left), headers...)
		}

		check(fmt.Sprint(count, " conditions"), count <= 256, objects+staff("z", "/z", "{name: X-Debug, value: a}"), plainA+"/z X_Debug:a")
	}

	for bytes, fits := range map[int]bool{1400: true, 1500: false} {
		value := strings.Repeat("a", bytes)
		check(fmt.Sprint("a value of ", bytes), fits, staff("z", "/", "{name: X-Debug, value: "+value+"}"), plainA+"/z X_Debug:"+value)
	}

	for _, count := range []int{64, 65} {
		var objects string
		for n := range count {
			objects += pathYAML(route, fmt.Sprint("app", n), hostA, fmt.Sprint("/app", n), "auth-url: 'http://login.shop.svc/'", fmt.Sprint("auth-response-headers: X-", n))
		}

		check(fmt.Sprint(count, " headers"), count <= 64, objects)
	}

	for _, bytes := range []int{498, 499, 500, 511, 512, 513, 1000} {
		path := "/" + strings.Repeat("a", bytes-1)
		objects := pathYAML(route, "prefix", hostA, path, officeOnly) + pathYAML(route, "exact", hostA, "=/e"+path[2:], officeOnly)
		check(fmt.Sprint("a path of ", bytes), true, objects, plainA+strings.ToUpper(path), plainA+strings.ToUpper(path)+"/x", plainA+"/e"+path[2:]+"/")
	}

	// A held route is attached to the other listener, where its closed routes close nothing.
	for count, fits := range map[int]bool{2: true, 10: false} {
		held := heldMarker
		for n := range count {
			var matches []string
			for m := range 64 {
				matches = append(matches, fmt.Sprintf("{path: {value: /admin%d-%d}}", n, m))
			}

			held += onSection("https", annotate(httpRouteYAML(3, fmt.Sprint("shop/held", n), hostA, "matches: ["+strings.Join(matches, ", ")+"], "+toWeb), officeOnly))
		}

		check(fmt.Sprint(count, " held routes"), fits, held, fmt.Sprintf("%s/admin%d-63", plainA, count-1))
	}
}
