package routes

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// TestHistories plays testdata/histories.txt. The owners pass from one render to the next as a new leader reads them.
func TestHistories(t *testing.T) {
	text, err := os.ReadFile("testdata/histories.txt")
	if err != nil {
		t.Fatal(err)
	}

	for _, history := range strings.Split(strings.TrimSpace(string(text)), "\n\n")[1:] {
		lines := strings.Split(history, "\n")
		t.Run(lines[0], func(t *testing.T) {
			host := strings.TrimPrefix(lines[1], "request ")
			var owners model.Owners
			for _, line := range lines[2:] {
				objects, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
				in, options := decodeInput(t, documentsOf(t, objects))
				addWebServices(in)
				if !strings.Contains(objects, "lostCheckpoints") {
					in.Owners = owners
				}

				result := decide(t, in, options)
				if got := receiverOf(result, host); got != want {
					t.Fatalf("the request goes to %s, want:%s", got, line)
				}
				owners, _ = recordedOwners(EncodeOutcomes(result, StoredTemplate{}))
			}
		})
	}
}

// Release 0.1.0 let names overlap. It stored no refusals, no catch-alls, and no owners of the names that redirect.
func TestUpgrade_KeepsOwnersOfOverlappingNames(t *testing.T) {
	for name, tc := range map[string]struct {
		objects, storedHosts string
		receivers            map[string]string
	}{
		"a host below the wildcard of an Ingress": {
			"Ingress t *.x.test, Ingress u a.x.test", `{"t": ["*.x.test"], "u": ["a.x.test"]}`,
			map[string]string{"a.x.test": "u", "b.x.test": "t"},
		},
		"wildcards and hosts of all kinds": {
			"HTTPRoute t a.e.x.test, Ingress u *.x.test, HTTPRoute v *.test", `{"gateway:t": ["a.e.x.test"], "gateway:v": ["*.test"], "u": ["*.x.test"]}`,
			map[string]string{"a.e.x.test": "t", "a.x.test": "u", "x.test": "v"},
		},
		"a name that redirects": {
			"redirectingIngress t x.test, Ingress u *.test", `{"t": ["x.test"], "u": ["*.test"]}`,
			map[string]string{"x.test": "t", "www.x.test": "t", "y.test": "u"},
		},
		"a rule for a name that would redirect": {
			"redirectingIngress t x.test, Ingress u www.x.test", `{"t": ["x.test"], "u": ["www.x.test"]}`,
			map[string]string{"x.test": "t", "www.x.test": "u"},
		},
		"an older claim below a wildcard": {
			"Ingress v a.x.test, Ingress t *.x.test, Ingress u a.x.test", `{"t": ["*.x.test"], "u": ["a.x.test"]}`,
			map[string]string{"a.x.test": "u", "b.x.test": "t"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			outcomes := []byte(`{"MinReaderVersion": 4, "Classes": null, "Hosts": ` + tc.storedHosts + "}")
			for render := range 2 {
				in, options := decodeInput(t, documentsOf(t, tc.objects))
				addWebServices(in)
				in.Owners, _ = recordedOwners(outcomes)

				result := decide(t, in, options)
				for host, want := range tc.receivers {
					if got := receiverOf(result, host); got != want {
						t.Errorf("render %d: %s goes to %s, want %s", render+1, host, got, want)
					}
				}
				outcomes = EncodeOutcomes(result, StoredTemplate{})
			}
		})
	}
}

// An output without the field Pathless has served every rule as a site, including those that have only a challenge.
func TestUpgrade_KeepsProtectionOfRuleWithChallenge(t *testing.T) {
	const (
		ingress   = "{kind: Ingress, metadata: {namespace: t, %s}, spec: {rules: [{host: %s, http: {paths: [{path: %s}]}}]}}"
		challenge = "/.well-known/acme-challenge/token"
	)
	documents := []string{
		fmt.Sprintf(ingress, "name: app", "a.test", "/"),
		fmt.Sprintf(ingress, "name: holder, annotations: {nginx.ingress.kubernetes.io/server-snippet: 'location /admin { deny all; }'}", "a.test", challenge),
		fmt.Sprintf(ingress, "name: solver", "b.test", challenge),
	}

	outcomes := []byte(`{"MinReaderVersion": 4, "Classes": null, "Hosts": {"t": ["a.test", "b.test"]}}`)
	for render := range 2 {
		in, options := decodeInput(t, documents)
		addWebServices(in)
		stored, _ := recordedOwners(outcomes)
		in.Owners = model.Owners{}.With(stored)

		result := decide(t, in, options)
		if description := describeResult(t, in, result); !strings.Contains(description, "a.test /admin (snippet) of Ingress t/holder -> closed") {
			t.Errorf("render %d opens /admin:\n%s", render+1, description)
		}
		if owner := result.Owners.Hosts["b.test"]; !owner.IsZero() {
			t.Errorf("render %d: the solver's host belongs to %v, want nobody", render+1, owner)
		}
		outcomes = EncodeOutcomes(result, StoredTemplate{})
	}
}

// documentsOf expands one line of a history. An object keeps its name if its host is edited.
func documentsOf(t *testing.T, objects string) (documents []string) {
	const (
		gateway = "{kind: Gateway, metadata: {namespace: edge, name: public}, spec: {gatewayClassName: holdfast, " +
			"allowedListeners: {namespaces: {from: All}}, listeners: [{name: http, protocol: HTTP, port: 80, %s" + fromAll + "}]}}"
		ingress = "{kind: Ingress, metadata: {%s}, spec: {rules: [{host: '%s', http: {paths: [{path: /}]}}]}}"
		route   = "{kind: HTTPRoute, metadata: {%s}, spec: {parentRefs: [{%s}], hostnames: [%s], rules: [{%sbackendRefs: [{name: web, port: 80}]}]}}"
		set     = "{kind: ListenerSet, metadata: {%s}, spec: {parentRef: {%s}, listeners: [{name: l, protocol: HTTP, port: 80, hostname: '%s'}]}}"
		parent  = "namespace: edge, name: public"
	)
	var tenants, listener string
	hasGateway := true
	seen := map[string]int{}
	for object := range strings.SplitSeq(objects, ", ") {
		kind, rest, _ := strings.Cut(object, " ")
		words := append(strings.Fields(rest), "", "", "")
		namespace, host, uid := words[0], words[1], cmp.Or(words[2], "first")
		seen[kind+namespace]++
		name := fmt.Sprint(strings.ToLower(strings.TrimPrefix(kind, "held")), seen[kind+namespace])
		meta := fmt.Sprintf("namespace: %s, name: %s, uid: %s", namespace, name, uid)
		hostnames := strings.TrimPrefix("'"+host+"'", "''")

		add := func(format string, args ...any) { documents = append(documents, fmt.Sprintf(format, args...)) }
		switch kind {
		case "nothing", "lostCheckpoints":
		case "noGateway":
			hasGateway = false
		case "tenants":
			tenants = rest
		case "listener":
			listener = "hostname: '" + rest + "', "
		case "deletingNamespace":
			add("{kind: Namespace, metadata: {name: %s, deletionTimestamp: '2026-01-05T00:00:00Z'}}", namespace)
		case "Ingress":
			add(ingress, meta, host)
		case "heldIngress":
			add(ingress, meta+", labels: {state: held}", host)
		case "redirectingIngress":
			add(ingress, meta+", annotations: {nginx.ingress.kubernetes.io/from-to-www-redirect: 'true'}", host)
		case "HTTPRoute":
			add(route, meta, parent, hostnames, "")
		case "routeOfMissingSet":
			add(route, meta, "kind: ListenerSet, namespace: old, name: absent", hostnames, "")
		case "solver":
			add(route, meta, parent, hostnames, "matches: [{path: {type: Exact, value: /.well-known/acme-challenge/x}}], ")
		case "ListenerSet":
			add(set, meta, parent, host)
		default:
			t.Fatalf("unknown object %q", object)
		}
	}

	if hasGateway {
		documents = append(documents, fmt.Sprintf(gateway, listener))
	}
	return append(documents, "{kind: Options, gatewayAPI: {class: holdfast}, tenants: {"+tenants+"}}")
}

// receiverOf returns the namespaces that have a route in the first site that gets the requests for a host, or "404".
func receiverOf(r *Result, host string) string {
	hosts := r.objects.Hosts
	owner := hosts.OwnerOf(host).Namespace
	first := hosts.SiteFor(hosts.SiteOf(model.HTTP, host))
	for _, site := range append([]*model.Site{first}, hosts.Broader(first.Name)...) {
		var namespaces []string
		for _, route := range site.Routes {
			isReachable := site == first || owner == "" || owner == route.From.Namespace
			if route.Path.Kind != model.Exact && isReachable {
				namespaces = append(namespaces, route.From.Namespace)
			}
		}

		if len(namespaces) > 0 {
			return strings.Join(slices.Compact(namespaces), "+")
		}
	}
	return "404"
}
