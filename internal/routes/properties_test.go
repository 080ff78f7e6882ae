package routes

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/protect"
	"github.com/holdfast-project/holdfast/internal/routes/resolve"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

var propertyCases = flag.Uint64("cases", 256, "number of random fleets for each property")

var sampleAnnotations = []string{
	"", "", "", "use-regex=true", "use-regex=true", "rewrite-target=/$1", "rewrite-target=/api", "allowlist-source-range=10.0.0.0/8", "denylist-source-range=10.1.0.0/16",
	"limit-rps=1", "auth-type=basic & auth-secret=users", "auth-type=basic & auth-secret=a/users", "auth-url=http://web/", "auth-url=http://web.a.svc/",
	"auth-url=http://$host/api/v1", "auth-url=http://x.example/api", "auth-tls-secret=a/ca", "server-snippet=internal;",
	"server-snippet=deny all;", "configuration-snippet=deny all;",
	"app-root=/app", "from-to-www-redirect=true", "permanent-redirect=https://y.example", "ssl-redirect=true", "service-upstream=true", "affinity=cookie",
	"upstream-hash-by=$host", "backend-protocol=HTTPS", "enable-cors=true", "proxy-read-timeout=600", "canary=true", "default-backend=web",
	"server-alias=other.test", "server-alias=b.x.example", "configuration-snippet=limit_except GET { deny all; }",
	"configuration-snippet=if ($uri = /api) { return 403; }", "server-snippet=if ($uri = /api) { return 403; }", `configuration-snippet=return 503 "text";`,
	"configuration-snippet=expires 1h;", "enable-access-log=false", "proxy-cookie-path=/ /app", "proxy-buffering=on",
}

func randomFleet(t *testing.T, seed uint64) (*Input, parse.Options) {
	random := rand.New(rand.NewPCG(seed, 1))
	oneOf := func(words ...string) string { return words[random.IntN(len(words))] }
	rule := func() string {
		return oneOf("", "=", "~") + oneOf("", "x.example", "x.example", "x.example", "*.x.example", "a.x.example", "shared.example") +
			oneOf("/", "/api", "/api/v1", "/ap", "/api-admin", "/@me", "/api/(.*)", "/api(/|$)(.*)", "/(a|b)", "/api/[^/]+/x")
	}

	var lines []string
	for day := range 6 {
		lines = append(lines, fmt.Sprintf("%d %s/i%d %s %s", day+1, oneOf("a", "a", "a", "b"), day, rule(), oneOf("", "default", rule())))
	}
	in := inputOf(t, strings.Join(lines, ";"))
	for _, i := range in.Ingresses {
		i.Annotations = annotationsOf(oneOf(sampleAnnotations...) + " & " + oneOf("", "", "use-regex=true", "allowlist-source-range=10.0.0.0/8"))
	}
	return in, optionsOf(t, "class: holdfast, tenants: {sharedHosts: [shared.example], hostlessNamespaces: [a]}")
}

var compiled = map[string]*regexp.Regexp{}

func matchesRegexp(pattern, text string) bool {
	if compiled[pattern] == nil {
		compiled[pattern] = regexp.MustCompile(pattern)
	}
	return compiled[pattern].MatchString(text)
}

// matchesRow reports whether the key of a row in a map of expressions matches a request.
func matchesRow(key, site, path string) bool {
	host, pattern, _ := strings.Cut(key, `\|`)
	flags, _, _ := strings.Cut(host, "^")
	return matchesRegexp(host+"$", site) && matchesPath(flags, pattern, path)
}

// matchesPath evaluates the lookaheads at the start of a pattern itself, because package regexp has none.
func matchesPath(flags, pattern, path string) bool {
	if !strings.HasPrefix(pattern, "(?=") {
		return matchesRegexp(flags+"^(?:"+pattern+")", path)
	}

	depth := 0
	for at := 0; at < len(pattern); at++ {
		switch pattern[at] {
		case '\\':
			at++
		case '(':
			depth++
		case ')':
			depth--
		}
		if depth == 0 {
			return matchesPath(flags, pattern[len("(?="):at], path) && matchesPath(flags, pattern[at+1:], path)
		}
	}
	panic("unbalanced lookahead in " + pattern)
}

// routeRequests looks sample requests up in the maps, as the built-in template does. The keys have the form "HOST/PATH METHOD".
// It does not run the second scan: the only conditional directive in sampleAnnotations applies to POST, and not to GET.
func routeRequests(r *Result) map[string]rows.Route {
	table := func(name string) (keys []string, values map[string]string) {
		text, _ := r.Map(name) // a host without expressions has no such map
		values = map[string]string{}
		for line := range strings.Lines(text) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			keys = append(keys, key)
			values[key] = strings.TrimPrefix(value, "=")
		}

		return keys, values
	}

	_, hosts := table("hosts")
	_, exact := table("exact")
	_, prefixes := table("string-prefix")
	_, settings := table("settings")
	out := map[string]rows.Route{}
	for _, host := range []string{"x.example", "a.x.example", "b.x.example", "z.x.example", "shared.example", "other.test"} {
		sites := []string{host, model.WildcardOf(host), model.AnyHost}
		site := sites[slices.IndexFunc(sites, func(s string) bool { return hosts[s] != "" })]
		patterns, scan := table("regex-" + settings[site+"|regex"])
		for _, path := range strings.Fields("/ /a /b /ap /api /api/ /api.php /api/v1 /api/v1/x /api/z/x /api-admin /@me /other") {
			value := exact[site+path]
			for key := site + path + "/"; value == "" && key != site; key = key[:len(key)-1] {
				value = prefixes[key]
			}

			for _, method := range []string{"GET", "POST"} {
				scanned := ""
				for _, key := range patterns {
					pattern, condition := urlpath.CutCondition(key)
					applies := scan[key] != "!" && (condition == "" || method == "POST")
					if applies && matchesRow(pattern, site, path) {
						scanned = strings.TrimPrefix(scan[key], "-")
						break
					}
				}

				out[host+path+" "+method] = rows.ReadRoute(cmp.Or(scanned, value, hosts[site]))
			}
		}
	}

	return out
}

// An Ingress that is refused for capacity is held too.
func TestDecide_LeavingOutAnIngressOpensNoProtectedPath(t *testing.T) {
	// The older Ingress of this namespace uses up the room for closed paths and reserved hosts.
	flood := parseIngress(t, "0 a/flood "+numbered(80, strings.Repeat("h", 50)+"%d.f.test", " ")+" "+numbered(20, "%d.f.test", " ")+" "+numbered(99, "f.test/"+strings.Repeat("p", 400)+"%d", " ")+" "+numbered(30, "f.test/%d", " "))
	flood.Annotations = annotationsOf("limit-rps=1")
	checked := 0
	for seed := range *propertyCases {
		in, options := randomFleet(t, seed)
		if seed%16 == 0 {
			in.Ingresses = append(in.Ingresses, parseIngress(t, "-1 a/site f.test/ *.f.test/"))
			in.Held.Ingresses = []*networkingv1.Ingress{flood}
		}

		d := Decider{Options: options}
		full := routeRequests(d.Decide(in))
		for at, i := range in.Ingresses {
			if !parse.NewIngress(i, &options).Protects() {
				continue
			}
			without := *in
			without.Ingresses = slices.Delete(slices.Clone(in.Ingresses), at, at+1)
			group := []*Objects{&without.Waiting, &without.Held}[at%2]
			group.Ingresses = append(slices.Clone(group.Ingresses), i)
			if seed%3 == 0 {
				// The served revision has the hosts, but none of the paths.
				earlier := i.DeepCopy()
				earlier.Annotations = nil
				earlier.Spec.DefaultBackend = nil
				for r := range earlier.Spec.Rules {
					earlier.Spec.Rules[r].HTTP = nil
				}
				without.Ingresses = append(without.Ingresses, earlier)
			}

			for request, got := range routeRequests(d.Decide(&without)) {
				if full[request].RowName != i.Name || full[request].Service == "" {
					continue
				}
				checked++
				// Another namespace cannot route to the protected Service.
				if got.Service != "" && got.Namespace == i.Namespace {
					t.Errorf("seed %d: without %s, %s goes to %s", seed, i.Name, request, got.RowName)
				}
			}
		}
	}

	if checked < int(*propertyCases) {
		t.Errorf("only %d protected requests were checked", checked)
	}
}

func TestProtect_OnlyRestricts(t *testing.T) {
	for seed := range *propertyCases {
		in, options := randomFleet(t, seed)
		d := Decider{Options: options}
		problems := model.Problems{}
		all := d.parseAll(in.Ingresses, nil, nil)
		ingresses := admit.Revisions(all[1:5], all[:1], all[5:], func(*parse.Declaration) bool { return true }, problems)
		hosts := admit.AssignHosts(ingresses, nil, model.Owners{}, admit.Gateways{}, &options, problems)
		services := resolve.NewServices(in.Services, nil, nil)
		hosts.PlaceRoutes(resolve.Routes(resolve.Input{Members: ingresses, Hosts: hosts, Services: services, Secrets: &secrets.Index{}, Options: &options}, problems).Routes, problems)
		f := &model.Fleet{Sites: hosts.Sites()}
		before := map[model.Key]model.Route{}
		for r := range f.Routes {
			before[r.Key()] = *r
		}

		protect.Apply(ingresses, hosts, services.IsClosed, &options, problems)
		missing := sets.KeySet(before)
		for r := range f.Routes {
			missing.Delete(r.Key())
			original := *r
			if host := hosts.ServerAlias(r.Site.Host).Host; host != "" {
				original.Site = model.HostSite(host) // an alias may only copy the routes of its host
			}

			allowed := before[original.Key()]
			allowed.Site = r.Site
			allowed.Access.Guard = r.Access.Guard
			allowed.Access.Siblings = r.Access.Siblings
			allowed.Path.Widened = allowed.Path.Widened && r.Path.Widened
			if !r.IsClosed() && !reflect.DeepEqual(allowed, *r) {
				t.Errorf("seed %d: the open route %v was added or changed", seed, r.Key())
			}
		}

		if len(missing) > 0 {
			t.Errorf("seed %d: %v were removed", seed, missing)
		}
	}
}
