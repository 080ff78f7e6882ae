package library

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

var spellingSeed = flag.Uint64("spelling-seed", 1, "seed of TestProtections_HoldForEverySpelling")

var (
	editPage        = regexp.MustCompile(`^/([a-z]+/edit|users/[^/]+/keys)$`)
	nonAlphanumeric = regexp.MustCompile(`[^a-z0-9]`)
	pathParameter   = regexp.MustCompile(`;[^/]*`)
)

// cgiValues returns the values of a header as CGI, PHP and WSGI find them.
func cgiValues(r *http.Request, name string) (values []string) {
	for sent := range r.Header {
		if nonAlphanumeric.ReplaceAllString(strings.ToLower(sent), "-") == name {
			values = append(values, r.Header[sent]...)
		}
	}
	return values
}

// lenientApp names what any common server could read from a request. It shares no code with the product.
func lenientApp(w http.ResponseWriter, r *http.Request) {
	sent, _, _ := strings.Cut(r.RequestURI, "?")
	withoutParameters, _ := url.PathUnescape(pathParameter.ReplaceAllString(sent, ""))
	query := r.URL.Query()
	for feature, isUsed := range map[string]bool{
		"edit":    slices.ContainsFunc([]string{sent, r.URL.Path, path.Clean(withoutParameters)}, editPage.MatchString),
		"admin":   slices.Contains(query["admin"], "1") || slices.Contains(query["role"], "chief/é &=x"),
		"debug":   slices.Contains(cgiValues(r, "x-debug-mode"), "on"),
		"rpc":     strings.HasPrefix(r.URL.Path, "/shop.Cart/"),
		"user":    slices.Contains(slices.Concat(cgiValues(r, "x-user"), cgiValues(r, "x-user-group-id")), "forged"),
		"api_key": r.Header.Get("Api_key") == "1",
	} {
		if isUsed {
			w.Header().Add("Used", feature)
		}
	}
}

type speller struct{ *rand.Rand }

func (s speller) oneOf(values ...string) string { return values[s.IntN(len(values))] }

// escape escapes the bytes in required, and some others.
func (s speller) escape(text, required string) (spelled string) {
	for _, c := range []byte(text) {
		if strings.IndexByte(required, c) >= 0 || s.IntN(5) == 0 {
			spelled += fmt.Sprintf(s.oneOf("%%%02x", "%%%02X"), c)
		} else {
			spelled += string([]byte{c})
		}
	}
	return spelled
}

func (s speller) path(segments ...string) (spelled string) {
	for _, segment := range segments {
		spelled += s.oneOf("/", "/", "/", "/", "/", "/", "//", "/./", "/x/../", "%2F") + s.escape(segment, "") + s.oneOf("", "", "", "", "", ";v=1")
	}
	return "/" + strings.TrimPrefix(spelled, "/")
}

func (s speller) parameter(name, value string) string {
	pair := s.escape(name, "") + "=" + strings.ReplaceAll(s.escape(value, " &"), "%20", s.oneOf("%20", "+"))
	return "?" + s.oneOf("", "", "&", "a=%&", "a=%0A%00%0d&", "a=?&", name+"=0&", name+"%3D0&", strings.Repeat("a=%25&", 1000)) + pair + s.oneOf("", "&b", "&"+name+"=0")
}

func (s speller) header(name string) string {
	return regexp.MustCompile("-").ReplaceAllStringFunc(s.oneOf(name, strings.ToUpper(name)), func(string) string { return s.oneOf("-", "_", "_", ".", "~", "%") })
}

func TestProtections_HoldForEverySpelling(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(lenientApp))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)

	var ingresses regexSite
	ingresses.add("shop/root i.x.org/")
	ingresses.add("shop/edit i.x.org/[a-z]+/edit$", useRegex, officeOnly)
	ingresses.add("shop/keys i.x.org/users/[^/]+/keys$", useRegex, officeOnly)
	ingresses.add("shop/strip i.x.org/strip/(.*)", "rewrite-target: /$1")
	ingresses.add("shop/short i.x.org/u/(.*)", "rewrite-target: /users/$1")

	const editsUser = "filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-User, value: guest}], remove: [X-User-Group-ID]}}], "
	const conditions = "matches: [{queryParams: [{name: admin, value: '1'}]}, {queryParams: [{name: role, value: 'chief/é &=x'}]}, {headers: [{name: X-Debug-Mode, value: 'on'}]}], "
	grpc := func(name, hostname, service string) string {
		return strings.Replace(httpRouteYAML(1, "shop/"+name, hostname, "matches: [{method: {service: "+service+"}}], "+toWeb), "HTTPRoute", "GRPCRoute", 1)
	}
	routes := httpRouteYAML(2, "shop/site", hostA, toWeb, forPath("/strip")+replacePrefix("/")+toWeb, forPath("/u")+replacePrefix("/users")+toWeb, forPath("/guest")+editsUser+toWeb) +
		annotate(httpRouteYAML(3, "shop/staff", hostA, forPattern("/[a-z]+/edit")+toWeb, forPattern("/users/[^/]+/keys")+toWeb, conditions+toWeb, forPath("/shop.Cart")+toWeb), officeOnly) +
		grpc("cart", hostA, "shop.Cart") + grpc("cart-b", hostB, "shop.Cart") + grpc("news", hostB, "shop.News") +
		annotate(httpRouteYAML(3, "shop/hostless", "", forPath("/shop.Cart")+toWeb), officeOnly)

	p := startAuthPod(t)
	p.edit = withGatewayAPI(t, "accessLog.enabled: false")
	p.deploy(gatewayYAML(httpListener) + strings.ReplaceAll(loginYAML("shop", portOf(t, server)), "login", "web") + ingresses.objects + routes)

	send := func(source, host, target string, headers ...string) (status int, used []string) {
		connection := dialTCP(t, source, fmt.Sprint("127.0.0.1:", p.port))
		defer connection.Close()
		got := exchange(t, connection, append([]string{"GET " + target + " HTTP/1.1", "Host: " + host, "api_key: 1"}, headers...)...)
		return got.status, slices.Sorted(slices.Values(got.header["Used"]))
	}

	// A stranger may be refused in any way, but must use nothing but api_key. An open request must get through.
	check := func(mustPass bool, host, target string, headers ...string) {
		t.Helper()
		status, used := send("127.0.0.1", host, target, headers...)
		if (mustPass || status < 400 || status >= 500) && (status != http.StatusOK || !slices.Equal(used, []string{"api_key"})) {
			t.Errorf("seed %d: %s%.200s %q: got %d, and the application read %q", *spellingSeed, host, strings.ReplaceAll(target, "a=%25&", ""), headers, status, used)
		}
	}

	s := speller{rand.New(rand.NewPCG(*spellingSeed, 0))}
	for range effort.Choose(100, 10) {
		host := s.oneOf("i.x.org", hostA)
		contentType := "Content-Type: " + s.oneOf(append(refContentTypes, "APPLICATION/GRPC")...)
		check(false, host, s.path("ann", "edit"))
		check(false, host, "/strip"+s.path("ann", "edit"))
		check(false, host, "/u"+s.path(s.oneOf("ann", ";a", "a@b"), "keys"))
		check(false, hostA, s.oneOf("/", "/a")+s.parameter("admin", "1"))
		check(false, hostA, "/"+s.parameter("role", "chief/é &=x"))
		check(false, hostA, "/", s.oneOf("A: b", "X-Debug-Mode: off"), s.header("X-Debug-Mode")+": on")
		check(false, s.oneOf(hostA, hostB), "/"+s.escape("shop.Cart", "")+"/Add", contentType)

		check(true, host, s.oneOf("/strip", "/u", "")+"/"+s.escape("ann", "")+"/"+s.escape("view", ""))
		check(true, hostA, "/"+s.parameter(s.oneOf("admin", "admins"), s.oneOf("11", "a &admin=1")), s.header("X-Debug-Mode")+": off")
		check(true, hostA, "/guest", s.header("X-User")+": forged", s.header("X-User-Group-ID")+": forged")
		check(true, hostB, "/shop.News/"+s.escape("List", ""), contentType)
	}

	for _, tc := range []struct{ host, target, feature string }{
		{"i.x.org", "/ann/edit", "edit"}, {hostA, "/%61nn/edit", "edit"}, {hostA, "/?%61dmin=%31", "admin"}, {hostA, "/?role=chief%2f%c3%a9+%26%3Dx", "admin"},
	} {
		if status, used := send("127.0.0.2", tc.host, tc.target); status != http.StatusOK || !slices.Contains(used, tc.feature) {
			t.Errorf("%s%s from the office: got %d and %q, want 200 and %s", tc.host, tc.target, status, used, tc.feature)
		}
	}

	p.expectStatusesOf("i.x.org", map[string]int{"/strip/ann/edit": 403, "/u/ann/keys": 403, "/strip/" + strings.Repeat("a", 4000) + "/edit": 403})
	p.expectStatusesOf(hostA, map[string]int{"/strip/ann/edit": 403, "/u/ann/keys": 403, "/?%61dmin=1": 403, "/?admin=%31": 403, "/?admin=0&admin=1": 403})

	manyNames := []string{"X_User: forged"}
	for n := range 100 {
		manyNames = append(manyNames, fmt.Sprintf("name-%030d: 1", n))
	}
	if status, used := send("127.0.0.1", hostA, "/guest", manyNames...); status != http.StatusOK || slices.Contains(used, "user") {
		t.Errorf("many headers: got %d and %q, want 200 without the user", status, used)
	}
}

func (p *authPod) expectStatusesOf(host string, want map[string]int) {
	p.t.Helper()
	for target, status := range want {
		p.expect(authCase{name: fmt.Sprintf("%s%.80s", host, target), host: host, path: target, status: status})
	}
}

func TestProtections_SpareOtherRewrites(t *testing.T) {
	const strips = "rewrite-target: /$1"
	const listed = "allowlist-source-range: 127.0.0.1"
	var s regexSite
	s.add("shop/root a/(.+)", useRegex, onlyOthers)
	s.add("shop/most a/(?!public/).*", useRegex, onlyOthers)
	s.add("shop/public a/public/(.*)", strips)
	s.add("shop/edit b/[a-z]+/edit", useRegex, listed)
	s.add("shop/same b/same/(.*)", strips, listed)
	s.add("shop/demo b/demo/page(.*)", "rewrite-target: /demo/edit$1")
	s.add("shop/open b/open/(.*)", strips)
	s.add("shop/elsewhere c/open/(.*)", strips)
	s.add("shop/blank d/[\\sa-z]+/edit", useRegex, onlyOthers)
	s.add("shop/spaces d/1/(.*)", strips)
	s.add("shop/optional e/([a-z]+/edit)?$", useRegex, onlyOthers)
	s.add("shop/any e/open/(.*)", strips)
	s.add("shop/rest f/[a-z]+/edit(/.*)?$", useRegex, onlyOthers)
	s.add("shop/chosen f/1/(.*)", "rewrite-target: /demo/edit/$1")
	s.expect(t, map[string]string{
		"e/open/ann/edit": "403", "e/open/ann": "any /ann", "e/open/": "any /", "f/1/a": "chosen /demo/edit/a",
		"a/public/x": "public /x", "b/same/ann/edit": "same /ann/edit", "b/demo/page": "demo /demo/edit", "b/open/ann/edit": "403",
		"c/open/ann/edit": "elsewhere /ann/edit", "d/1/a%20b/edit": "403", "d/1/a%20b": "spaces /a%20b",
	})
}

// The rewriting paths are longer than the expressions, so they stay open while those are closed.
func TestProtections_RewriteReachesNoUnservedExpression(t *testing.T) {
	effort.SkipIfShort(t)
	const prefix = "/a-prefix-that-is-rather-long"
	ingress := func(day int, name, path string, annotations ...string) string {
		return annotate(typedPathYAML(day, "shop/"+name, hostA, "ImplementationSpecific", path), annotations...)
	}
	staff := func(path string) string { return ingress(3, "staff", path, useRegex, officeOnly) }
	staffRoute := func(hostname string) string {
		return annotate(httpRouteYAML(3, "shop/staff", hostname, forPattern("/[a-z]+/edit")+toWeb), officeOnly)
	}
	strips := ingress(2, "strips", prefix+"/(.*)", "rewrite-target: /$1")
	stripsRoute := httpRouteYAML(2, "shop/strips", hostA, forPath(prefix)+replacePrefix("/")+toWeb)

	p, base := startGatewayPod(t)
	base += loginYAML("shop", startLogin(t, respondOK))
	for name, tc := range map[string]struct {
		objects string
		status  int
	}{
		"held Ingress":                 {strips + heldMarker + staff("/[a-z]+/edit"), 403},
		"held edit":                    {strips + staff("/[0-9]+/view") + heldMarker + staff("/[a-z]+/edit"), 403},
		"unsupported expression":       {strips + staff(`/([a-z]+)\1?/edit`), 403},
		"expression without use-regex": {strips + ingress(3, "staff", "/[a-z]+/edit", officeOnly), 403},
		"held route":                   {stripsRoute + heldMarker + staffRoute(hostA), 403},
		"held route without hostnames": {stripsRoute + heldMarker + staffRoute(""), 403},

		"held edit of another field": {strips + staff("/[0-9]+/view") + heldMarker + staff("/[0-9]+/view"), 200},
		"other literal starts":       {strips + heldMarker + staff("/(bob|eve)/edit"), 200},
		"expression for all paths":   {strips + heldMarker + staff("/(.*)"), 200},
		"another Service":            {strips + heldMarker + strings.Replace(staff("/[a-z]+/edit"), "name: web", "name: login", 1), 200},
		"fixed target":               {ingress(2, "fixed", prefix, "rewrite-target: /home") + heldMarker + staff("/[a-z]+/edit"), 200},
		"no rewrite":                 {strips + ingress(2, "plain", prefix+"/ann/edit", useRegex) + heldMarker + staff("/[a-z]+/view"), 200},
	} {
		p.deploy(base + tc.objects)
		p.expect(authCase{name: name, host: hostA, path: prefix + "/ann/edit", status: tc.status})
	}
}

func TestGateway_RewriteReachesNoProtectedMethodOfAnyService(t *testing.T) {
	p, base := startGatewayPod(t)
	staff := annotate(httpRouteYAML(3, "shop/staff", hostA, "matches: [{method: {method: Delete}}], "+toWeb), officeOnly)
	staff = strings.Replace(staff, "HTTPRoute", "GRPCRoute", 1)
	open := httpRouteYAML(2, "shop/a", hostA, forPath("/api")+replacePrefix("/")+toWeb, forPath("/public")+toWeb)
	for name, objects := range map[string]string{
		"served":    staff,
		"held":      heldMarker + staff,
		"held edit": strings.Replace(staff, "Delete", "Drop", 1) + heldMarker + staff,
	} {
		t.Log(name)
		p.deploy(base + open + objects)
		p.expectStatuses(map[string]int{
			"/shop.Cart/Delete": 403, "/api/shop.Cart/Delete": 403, "/api/shop.Cart/%44elete": 403,
			"/api/shop.Cart/Add": 200, "/api/shop.Cart/DeleteLater": 200, "/api/Delete": 200, "/public/Delete": 200,
		})
	}

	const unsupported = "Delete}, headers: [{name: 'a role', value: a}]"
	p.deploy(base + open + strings.Replace(staff, "Delete}", unsupported, 1))
	p.expectStatuses(map[string]int{"/shop.Cart/Delete": 500, "/api/shop.Cart/Delete": 403, "/public/Delete": 200})
}

// A namespace may have only so many protected matches, and beyond that limit its other routes are closed too. A held
// edit of 30 methods must stay within it.
func TestGateway_HeldEditOfManyMethodsClosesNoOtherRoute(t *testing.T) {
	var rules []string
	for i := range 15 {
		rules = append(rules, fmt.Sprintf("matches: [{method: {method: Delete%d}}, {method: {method: Drop%[1]d}}], %s", i, toWeb))
	}

	p, base := startGatewayPod(t)
	staff := strings.Replace(annotate(httpRouteYAML(3, "shop/staff", hostA, rules...), officeOnly), "HTTPRoute", "GRPCRoute", 1)
	open := httpRouteYAML(2, "shop/a", hostA, forPath("/api")+replacePrefix("/")+toWeb)
	p.deploy(base + open + staff + heldMarker + staff)
	p.expectStatuses(map[string]int{"/api/shop.Cart/Delete7": 403, "/api/shop.Cart/Add": 200})
}

func TestGateway_ProtectedMatchConcernsOnlyItsService(t *testing.T) {
	const admin = "queryParams: [{name: admin, value: '1'}]"
	p, base := startGatewayPod(t)
	p.deploy(base + loginYAML("shop", startLogin(t, respondOK)) +
		httpRouteYAML(2, "shop/a", hostA, toWeb, forPath("/api")+replacePrefix("/")+toWeb, forPath("/public")+toWeb) +
		annotate(httpRouteYAML(3, "shop/other", hostA, forPattern("/[a-z]+/edit")+"backendRefs: [{name: login, port: 80}]"), officeOnly) +
		annotate(httpRouteYAML(3, "shop/admin", hostA, "matches: [{"+admin+"}], "+toWeb, forPattern("/[0-9]+", admin)+toWeb), officeOnly))
	p.expectStatuses(map[string]int{"/api/ann/edit": 200, "/public?admin=1": 200, "/api/12": 200, "/api/12?admin=%31": 403})
}

func TestGateway_ProtectedMatchesChangeWithoutReload(t *testing.T) {
	effort.SkipIfShort(t)
	p, base := startGatewayPod(t)
	base += httpRouteYAML(2, "shop/a", hostA, toWeb, forPath("/api")+replacePrefix("/")+toWeb)
	staff := func(rule string) string {
		return annotate(httpRouteYAML(9, "shop/staff", hostA, rule+toWeb), officeOnly)
	}

	// These routes use up the conditions that are tested for one Service.
	var headers []string
	for n := range 16 {
		headers = append(headers, fmt.Sprintf("{name: h%d, value: a}", n))
	}
	var crowd string
	for n := range 16 {
		match := fmt.Sprintf("matches: [{path: {value: /p%d}, headers: [%s]}], ", n, strings.Join(headers, ", "))
		crowd += annotate(httpRouteYAML(3, fmt.Sprint("shop/p", n), hostB, match+toWeb), officeOnly)
	}

	p.deploy(base + staff(forPattern("/[0-9]+/view")))
	for _, step := range []struct {
		objects             string
		status, otherStatus int
	}{
		{staff(forPattern("/[a-z]+/edit")), 403, 200},
		{staff(forPattern("/[a-z]+/view")), 200, 200},
		// Beyond that limit, the route that could bypass the protection is closed.
		{crowd + staff(forPattern("/[a-z]+/edit", "queryParams: [{name: a, value: b}]")), 403, 403},
		{"", 200, 200},
	} {
		p.deployWithoutReload(base + step.objects)
		p.expectStatuses(map[string]int{"/api/ann/edit?a=b": step.status, "/api/ann": step.otherStatus})
		if err := p.Verify(); err != nil {
			t.Error(err)
		}
	}
}

func TestGateway_LockedRedirectAppliesToRoutesWithHTTPS(t *testing.T) {
	certificate, key := rendertest.KeyPair(t, "*.x.org")
	listener := func(name, hostname string) string {
		return strings.Replace(httpsListener, "name: https", "name: "+name+", hostname: '"+hostname+"'", 1)
	}
	solver := httpRouteYAML(3, "shop/solver", hostA, "matches: [{path: {type: Exact, value: "+someChallenge+"}}], "+toWeb)
	objects := gatewayYAML(httpListener, listener("a", hostA), listener("b", hostB), listener("c", "*.c.x.org")) + startApp(t, respondOK) +
		httpRouteYAML(2, "shop/a", hostA, toWeb) + solver + onSection("http", httpRouteYAML(2, "shop/b", hostB, toWeb)) +
		httpRouteYAML(2, "shop/d", "d.x.org", toWeb) + httpRouteYAML(2, "shop/all", "", toWeb)

	p := startAuthPod(t)
	for locked, status := range map[string]int{"ssl-redirect": 308, "": 200} {
		p.edit = withGatewayAPI(t, fmt.Sprint("listeners.httpsPort: ", freeport.Reserve(t)), "defaults: {locked: ["+locked+"], annotations: {ssl-redirect: 'true'}}")
		p.deploy(objects, rendertest.TLSSecret("edge", "tls", certificate, key))
		p.expectStatusesOf(hostA, map[string]int{"/x": status, someChallenge: 200})
		p.expectStatusesOf("a.c.x.org", map[string]int{"/x": status, someChallenge: 200})
		for _, onlyHTTP := range []string{hostB, "d.x.org", "e.x.org"} {
			p.expectStatusesOf(onlyHTTP, map[string]int{"/x": 200})
		}
	}
}
