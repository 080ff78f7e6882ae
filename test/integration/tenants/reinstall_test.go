package tenants

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const (
	// contestedHost is the host whose requests no stranger may get.
	contestedHost = "www.site.victim.example"
	// redirectingIngress is an Ingress with from-to-www-redirect.
	redirectingIngress = "redirecting Ingress"
)

// site is the kind and the hostname with which a namespace asks for requests.
type site struct{ kind, hostname string }

// victimSites all get the requests for contestedHost.
var victimSites = []site{
	{"Ingress", contestedHost}, {"Ingress", "*.site.victim.example"}, {redirectingIngress, "site.victim.example"},
	{"HTTPRoute", contestedHost}, {"HTTPRoute", "*.site.victim.example"}, {"HTTPRoute", "*.victim.example"},
	{"TLSRoute", contestedHost}, {"TLSRoute", "*.site.victim.example"}, {"TLSRoute", "*.victim.example"},
	{"ListenerSet", contestedHost}, {"ListenerSet", "*.site.victim.example"},
}

// TestIsolation_StrangerGetsNoRequestsOfWildcardOrReinstall plays random histories in which the victim installs and
// uninstalls its site, sometimes with the Gateway. Strangers add overlapping names of any kind, but only while the site is
// installed, because a free host is theirs to claim.
func TestIsolation_StrangerGetsNoRequestsOfWildcardOrReinstall(t *testing.T) {
	t.Parallel()
	requires.HAProxy(t)
	renderer := compileLibrary(t, victimOptions{gatewayAPI: true, tls: true})

	wanted := uint64(effort.Choose(*sets/2, min(*sets, shortSets)))
	var tried uint64
	began := time.Now()
	for !t.Failed() && (*duration == 0 && tried < max(wanted, 1) || time.Since(began) < *duration) {
		seed := *firstSeed + tried
		r := reinstalls{Rand: rand.New(rand.NewPCG(seed, 2)), t: t, renderer: renderer, victim: victimSites[seed%uint64(len(victimSites))]}
		if failure := r.play(); failure != "" {
			t.Errorf("go test ./test/integration/tenants -run Reinstall -sets 1 -seed %d: %s\n%s", seed, failure, strings.Join(r.log, "\n"))
		}
		tried++
	}
	t.Logf("%d histories from seed %d", tried, *firstSeed)
}

// reinstalls is the state of one history.
type reinstalls struct {
	*rand.Rand
	t        *testing.T
	renderer *render.Renderer
	victim   site

	// objects is keyed by the objects' part in the history, such as "victim".
	objects map[string][]*unstructured.Unstructured
	served  render.Options
	log     []string
}

func (r *reinstalls) play() (failure string) {
	r.objects = map[string][]*unstructured.Unstructured{}
	for _, namespace := range []string{victimNamespace, operatorNamespace, "b-tenant", "x-tenant"} {
		pair := certificate{names: []string{"*.site.victim.example"}, year: 2030}.pair()
		r.objects["fixed"] = append(r.objects["fixed"], toUnstructured(serviceObject(namespace, "web")), toUnstructured(secret(namespace, "tls", pair)))
	}

	steps := []func(){r.install}
	for range 2 {
		steps = append(steps, r.addStrangers, r.addStrangers, r.uninstall, r.installGateway, r.install)
	}

	for _, step := range steps {
		step()
		if failure := r.check(); failure != "" {
			return failure
		}
	}
	return ""
}

func (r *reinstalls) install() {
	r.installGateway()
	r.create("victim", victimNamespace, r.victim)
}

func (r *reinstalls) installGateway() {
	secure := httpsListener
	if r.victim.kind == "TLSRoute" {
		secure = tlsListener
	}

	r.log = append(r.log, "the Gateway exists")
	r.objects["gateway"] = []*unstructured.Unstructured{gatewayObject("Gateway", operatorNamespace, "public",
		"gatewayClassName: holdfast, allowedListeners: {namespaces: {from: All}}, listeners: ["+
			"{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}, "+
			"{name: secure, "+secure+", allowedRoutes: {namespaces: {from: All}}}]")}
}

func (r *reinstalls) uninstall() {
	for _, part := range []string{"victim", "gateway"}[:1+r.IntN(2)] {
		delete(r.objects, part)
		r.log = append(r.log, "delete "+part)
	}
}

func (r *reinstalls) addStrangers() {
	kinds := []string{"Ingress", redirectingIngress, "HTTPRoute", "ListenerSet"}
	if r.victim.kind == "TLSRoute" {
		kinds = append(kinds, "TLSRoute") // otherwise no listener admits it, so it is not refused either
	}

	hostnames := []string{contestedHost, "site.victim.example", "*.site.victim.example", "*.victim.example", "*.example"}
	for range 2 {
		namespace := []string{"b-tenant", "x-tenant"}[r.IntN(2)]
		s := site{kind: kinds[r.IntN(len(kinds))], hostname: hostnames[r.IntN(len(hostnames))]}
		r.create(fmt.Sprint(namespace, "-", r.IntN(3)), namespace, s)
	}
}

// create replaces the objects of a part with new ones. Those of strangers are older than the victim's, as if they were edited.
func (r *reinstalls) create(part, namespace string, s site) {
	r.log = append(r.log, fmt.Sprintf("create %s: %s %s", part, s.kind, s.hostname))
	created := victimCreated.Add(time.Duration(len(r.log)) * time.Minute)
	if namespace != victimNamespace {
		created = created.AddDate(-1, 0, 0)
	}

	r.objects[part] = s.objects(namespace, part)
	for _, o := range r.objects[part] {
		o.SetUID(types.UID(fmt.Sprint(len(r.log))))
		o.SetCreationTimestamp(metav1.NewTime(created))
	}
}

func (s site) objects(namespace, name string) []*unstructured.Unstructured {
	const gateway = "namespace: " + operatorNamespace + ", name: public"
	route := func(kind, parent string) *unstructured.Unstructured {
		return gatewayObject(kind, namespace, name,
			fmt.Sprintf("parentRefs: [{%s}], hostnames: ['%s'], rules: [{backendRefs: [{name: web, port: 80}]}]", parent, s.hostname))
	}

	switch s.kind {
	case "HTTPRoute", "TLSRoute":
		return []*unstructured.Unstructured{route(s.kind, gateway)}
	case "ListenerSet":
		set := gatewayObject(s.kind, namespace, name, fmt.Sprintf("parentRef: {%s}, listeners: ["+
			"{name: http, protocol: HTTP, port: 80, hostname: '%s'}, {name: https, %s, hostname: '%[2]s'}]", gateway, s.hostname, httpsListener))
		return []*unstructured.Unstructured{set, route("HTTPRoute", "kind: ListenerSet, name: "+name)}
	}

	ingress := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
	ingress.Spec.IngressClassName = &class
	ingress.Spec.Rules = []networkingv1.IngressRule{rule(s.hostname, path("/", networkingv1.PathTypePrefix, "web"))}
	if s.kind == redirectingIngress {
		ingress.Annotations = map[string]string{nginxPrefix + "from-to-www-redirect": "true"}
	}
	return []*unstructured.Unstructured{toUnstructured(ingress)}
}

// check renders the objects, and returns a failure unless the victim gets all requests, or nobody while it is uninstalled.
func (r *reinstalls) check() (failure string) {
	var inputs []*unstructured.Unstructured
	for _, part := range slices.Sorted(maps.Keys(r.objects)) {
		inputs = append(inputs, r.objects[part]...)
	}

	output := must(r.renderer.Render(r.t.Context(), snapshotOf(inputs), r.served))
	r.served.Owners = routes.OwnersOf(output.Output)
	proxy := must(startProxy(r.t, output.Output))
	defer proxy.stop()

	responses := proxy.responses([]string{contestedHost})
	isInstalled := r.objects["victim"] != nil
	for _, url := range slices.Sorted(maps.Keys(responses)) {
		response := responses[url]
		isStrangersRedirect := strings.HasPrefix(response, "308 ") && (!isInstalled || r.victim.kind != redirectingIngress)
		if strings.Contains(response, "-tenant_") || isStrangersRedirect {
			return url + " reaches a stranger: " + response
		}
	}

	url, want := "http://"+contestedHost+"/app", "200 "+victimNamespace
	switch r.victim.kind {
	case "TLSRoute":
		url = "https://" + contestedHost + "/app"
	case redirectingIngress:
		want = "308 "
	}
	if isInstalled && !strings.HasPrefix(responses[url], want) {
		return url + " does not reach the victim: " + responses[url]
	}
	return ""
}
