package library

import (
	"crypto/tls"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

var strangerSeed = flag.Uint64("stranger-seed", 1, "seed of TestTenants_StrangerCannotChangeVictimsSites")

const domainHosts = 1000

// victimHosts are named exactly by shop, or are below its assigned wildcard *.shop.test.
var victimHosts = []string{
	"login.apps.test", "partial.apps.test", "deep.eu.apps.test", "ingress.apps.test", "own.test", "pay.shop.test", "pay.eu.shop.test", "a.b.eu.shop.test",
}

// Two more hosts of shop have no certificate. One has no HTTPS listener, and the other waits for its first Secret.
const plainHost, pendingHost = "plain.example.org", "pending.example.org"

func domainHost(n int) string { return fmt.Sprintf("application-%04d.apps.test", n) }

// victimFleet serves the sites of shop. Each output gets the owners and the certificates of the one before.
type victimFleet struct {
	*authPod
	httpsPort int
	renderer  *render.Renderer
	// base has the objects of the Gateway's namespace and of shop.
	base   render.Snapshot
	parse  func(objects string, secrets ...*unstructured.Unstructured) render.Snapshot
	served render.Options
}

// newVictimFleet returns a fleet without objects.
func newVictimFleet(t *testing.T) *victimFleet {
	f := &victimFleet{authPod: startAuthPod(t), httpsPort: freeport.Reserve(t)}

	template := loadTemplate(t, ingressTemplate)
	withGatewayAPI(t, fmt.Sprint("listeners.httpsPort: ", f.httpsPort), "tenants.hostOwners: {'*.shop.test': shop}",
		"accessLog.enabled: false", "limits.threads: 1")(template)
	runLocally(template, f.RunDir(), f.port, 0, "/var/lib/holdfast-auth", f.RunDir())
	f.renderer = mustCompile(t, template)
	f.parse = func(objects string, secrets ...*unstructured.Unstructured) render.Snapshot {
		snapshot := readObjects(t, []byte(objects), template)
		snapshot["certificates"] = render.Kind{Objects: secrets}
		return snapshot
	}
	return f
}

// startVictimFleet serves the victim through Ingresses and the Gateway's listeners. With hasSets, the Gateway allows
// ListenerSets and leaves the wildcards to them, and the victim has one too.
func startVictimFleet(t *testing.T, hasRSA, hasSets bool) *victimFleet {
	f := newVictimFleet(t)
	listener := func(name, hostname string) string {
		return strings.Replace(withHostname(httpsListener, hostname), "name: https", "name: "+name, 1)
	}
	gateway := gatewayYAML(httpListener, listener("apps", "*.apps.test"), listener("shop", "*.shop.test"), listener("own", "own.test"))
	if hasSets {
		gateway = allowSets(gatewayYAML(httpListener, listener("apps", "*.test"), listener("own", "own.test"))) +
			listenerSetYAML(5, "shop/set", "https partial.apps.test", "https *.shop.test", "http *.shop.test") +
			onListenerSet("shop/set", httpRouteYAML(5, "shop/on-set", "", forPath("/app")+toWeb)) +
			strings.Replace(listenerSetYAML(5, "shop/pending", "https "+pendingHost), "name: tls", "name: missing", 1)
	}

	objects := gateway +
		namedApp(t, "edge") + namedApp(t, "shop") + namedApp(t, "evil") +
		onSection("http", httpRouteYAML(5, "edge/common", "", forPath("/common")+toWeb)) +
		httpRouteYAML(5, "shop/login", "login.apps.test', 'deep.eu.apps.test', 'own.test', '*.shop.test", toWeb) +
		annotate(httpRouteYAML(5, "shop/admin", "login.apps.test", forPath("/admin")+toWeb), officeOnly) +
		httpRouteYAML(5, "shop/plain", plainHost+"', '"+pendingHost, forPath(acmeChallenge)+toWeb, forPath("/site")+toWeb) +
		httpRouteYAML(5, "shop/partial", "partial.apps.test", forPath("/app")+toWeb) +
		ingressYAML(5, "shop", "site", "ingress.apps.test", rootToWeb+", tls: [{hosts: [ingress.apps.test], secretName: tls}]}")
	var domain []string
	for n := range domainHosts {
		domain = append(domain, domainHost(n))
	}
	for hosts := range slices.Chunk(domain, 16) {
		objects += onSection("apps", httpRouteYAML(5, "shop/"+hosts[0], strings.Join(hosts, "', '"), forPath("/app")+toWeb))
	}

	f.base = f.parse(objects,
		certificateOf(t, "edge", "listener", hasRSA, time.Hour, "*.apps.test", "*.eu.apps.test", "own.test", "*.shop.test", "*.eu.shop.test", "a.b.eu.shop.test"),
		certificateOf(t, "shop", "own", hasRSA, time.Hour, "ingress.apps.test", "partial.apps.test", "*.shop.test", "*.eu.shop.test", "a.b.eu.shop.test"))
	f.deployWith(nil)
	return f
}

func (f *victimFleet) deployWith(others render.Snapshot) (reloaded bool) {
	snapshot := render.Snapshot{}
	maps.Copy(snapshot, others)
	for name, kind := range f.base {
		snapshot[name] = render.Kind{Objects: slices.Concat(kind.Objects, others[name].Objects)}
	}
	out := mustRender(f.t, f.renderer, snapshot, f.served)
	f.served = render.Options{Owners: out.Owners, Certificates: out.ServedCertificates}
	return f.Deploy(out.Output)
}

// observe returns the certificates and responses of the victim's hosts, including a sample of the large domain.
func (f *victimFleet) observe() map[string]string {
	seen := map[string]string{}
	hosts := slices.Concat(victimHosts, []string{plainHost, pendingHost, domainHost(0), domainHost(domainHosts / 2), domainHost(domainHosts - 1)})
	requests := []string{"GET /", "POST /", "GET /app/x", "POST /app/x", "GET /admin", "GET /common", "GET " + acmeChallenge}
	for _, host := range hosts {
		for _, request := range requests {
			method, path, _ := strings.Cut(request, " ")
			seen["http://"+host+" "+request] = describeReply(f.request(method, host, path))
		}

		connection := tls.Client(dialTCP(f.t, "127.0.0.1", fmt.Sprint("127.0.0.1:", f.httpsPort)), &tls.Config{ServerName: host, InsecureSkipVerify: true})
		if err := connection.HandshakeContext(f.t.Context()); err != nil {
			seen[host+" certificate"] = err.Error()
			continue
		}
		seen[host+" certificate"] = connection.ConnectionState().PeerCertificates[0].Subject.CommonName

		for _, request := range requests {
			seen["https://"+host+" "+request] = describeReply(exchange(f.t, connection, request+" HTTP/1.1", "Host: "+host, "Content-Length: 0"))
		}

		// A browser reuses a connection for the other hosts of its certificate.
		for _, other := range victimHosts {
			seen["https://"+other+" with the server name "+host] = describeReply(exchange(f.t, connection, "GET /app/x HTTP/1.1", "Host: "+other))
		}
		connection.Close()
	}
	return seen
}

func describeReply(r reply) string {
	if r.status == http.StatusOK {
		return r.body
	}
	return fmt.Sprint(r.status, " ", r.header.Get("Location"))
}

// stranger has the objects of the namespace evil by name. They are older or newer than the victim's.
type stranger struct {
	refGenerator
	objects map[string]string
	hasSets bool
	secret  *unstructured.Unstructured
	// secrets has a certificate of each key type. They expire after the victim's.
	secrets []*unstructured.Unstructured
}

var strangerWildcards = []string{"*.test", "*.apps.test", "*.apps.test", "*.eu.apps.test", "*.shop.test", "*.eu.shop.test", "*.b.eu.shop.test", "*.example.org"}

func (s *stranger) host() string {
	return s.oneOf(s.oneOf(victimHosts...), s.oneOf(strangerWildcards...), s.oneOf(strangerWildcards...),
		s.oneOf("", domainHost(domainHosts-1), "evil.apps.test", plainHost, pendingHost))
}

// edit creates, replaces or deletes some objects.
func (s *stranger) edit() {
	for range 4 {
		name := fmt.Sprint(s.oneOf("ingress", "ingress", "route", "route", "route", "grant", "secret"), s.IntN(3))
		if s.hasSets && s.IntN(2) == 0 {
			name = fmt.Sprint("set", s.IntN(3))
		}

		day := []int{1, 9}[s.IntN(2)]
		switch kind := strings.TrimRight(name, "012"); {
		case kind == "secret":
			s.secret = s.secrets[s.IntN(len(s.secrets))]
		case s.IntN(5) == 0:
			delete(s.objects, name)
		case kind == "ingress":
			host := s.host()
			tls := fmt.Sprintf(", tls: [{hosts: [%q, %q], secretName: tls}]}", host, s.host())
			s.objects[name] = ingressYAML(day, "evil", name, host, rootToWeb+s.oneOf(tls, tls, tls, "}"))
		case kind == "set":
			listener := func() string { return s.oneOf("http ", "https ") + s.host() }
			parent := s.oneOf("evil/"+name, "evil/"+name, "shop/set")
			s.objects[name] = listenerSetYAML(day, "evil/"+name, listener(), listener(), listener())
			s.objects["on"+name] = onListenerSet(parent, httpRouteYAML(day, "evil/on"+name, s.oneOf("", s.host()), toWeb))
		case kind == "route":
			s.objects[name] = s.route(day, name)
		default:
			s.objects[name] = fmt.Sprintf("---\n{apiVersion: gateway.networking.k8s.io/v1, kind: ReferenceGrant, metadata: {namespace: evil, name: %s}, "+
				"spec: {from: [{group: gateway.networking.k8s.io, kind: %s, namespace: %s}], to: [{group: '', kind: %s}]}}\n",
				name, s.oneOf("Gateway", "HTTPRoute"), s.oneOf("edge", "shop"), s.oneOf("Secret", "Service"))
		}
	}
}

func (s *stranger) route(day int, name string) string {
	rule := func() string {
		match := s.oneOf("", "matches: [{method: POST}], ", forPath("/app/x"), forPath("/admin"), forPath("/common"), forPath("/.well-known/acme-challenge/token"))
		return match + s.oneOf(toWeb, toWeb, toWeb, "filters: [{type: RequestRedirect, requestRedirect: {hostname: evil.test}}]")
	}
	route := httpRouteYAML(day, "evil/"+name, s.oneOf(s.host(), s.host(), ""), rule(), rule())
	return s.oneOf(route, route, onSection(s.oneOf("http", "apps", "own"), route), annotate(route, officeOnly))
}

func (s *stranger) yaml() (text string) {
	for _, name := range slices.Sorted(maps.Keys(s.objects)) {
		text += s.objects[name]
	}
	return text
}

func TestTenants_StrangerCannotChangeVictimsSites(t *testing.T) {
	for at, tc := range []struct {
		name            string
		hasRSA, hasSets bool
	}{
		{name: "RSA", hasRSA: true},
		{name: "ECDSA"},
		{name: "RSA and ListenerSets", hasRSA: true, hasSets: true},
		{name: "ECDSA and ListenerSets", hasSets: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if !tc.hasRSA || !tc.hasSets {
				effort.SkipIfShort(t)
			}
			f := startVictimFleet(t, tc.hasRSA, tc.hasSets)
			want := f.observe()
			for _, host := range victimHosts {
				if got := want["https://"+host+" GET /app/x"]; !strings.HasPrefix(got, "shop") {
					t.Fatalf("without a stranger, %s responds with %q", host, got)
				}
			}

			s := &stranger{refGenerator: refGenerator{rand.New(rand.NewPCG(*strangerSeed, uint64(at)))}, objects: map[string]string{}, hasSets: tc.hasSets}
			for _, isRSA := range []bool{false, true} {
				s.secrets = append(s.secrets, certificateOf(t, "evil", "stranger", isRSA, 2*time.Hour, slices.Concat(victimHosts, strangerWildcards)...))
			}
			// Random edits rarely combine the large domain's wildcard with an ECDSA key, which HAProxy prefers.
			s.secret = s.secrets[0]
			s.objects["ingress0"] = ingressYAML(9, "evil", "ingress0", "*.apps.test", rootToWeb+", tls: [{hosts: ['*.apps.test'], secretName: tls}]}")
			if tc.hasSets {
				// Nor do they often give the stranger a wildcard before one of its Ingresses has that.
				delete(s.objects, "ingress0")
				s.objects["set0"] = listenerSetYAML(1, "evil/set0", "https *.apps.test", "http *.apps.test", "https login.apps.test", "http own.test",
					"https *.example.org", "http *.example.org")
				s.objects["onset0"] = onListenerSet("evil/set0", httpRouteYAML(1, "evil/onset0", "", toWeb))
			}

			for step := range effort.Choose(24, 1) {
				f.deployWith(f.parse(s.yaml(), s.secret))
				if diff := cmp.Diff(want, f.observe()); diff != "" {
					t.Fatalf("step %d changed the victim's sites (-before +after):\n%s\n%s", step, diff, s.yaml())
				}
				s.edit()
			}
		})
	}
}
