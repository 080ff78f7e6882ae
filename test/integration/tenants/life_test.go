package tenants

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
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
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const (
	// lifeGatewayNamespace has the Gateway, and gets the solvers of its certificates.
	lifeGatewayNamespace = "g-tenant"
	lifeGateway          = "namespace: " + lifeGatewayNamespace + ", name: public"
	lifeChallenge        = "/.well-known/acme-challenge/Token-1"
	notFound             = "404"
	// ofGateway is the common name of the Gateway's certificate, which is also the default. The others are NAMESPACE/SITE.
	ofGateway = "gateway"
)

// A companion is a second Ingress of a site, in the same namespace.
const (
	// servesAPI has another host, to which the server-snippet of the main Ingress must never apply.
	servesAPI = "api"
	// holdsCertificate has a rule without paths, and the certificate that the main Ingress lacks.
	holdsCertificate = "certificate"
)

// lifeNamespaces are those between which the sites move.
var lifeNamespaces = []string{"a-tenant", "b-tenant", "c-tenant"}

// TestLife_OrdinaryEventsChangeNoOtherAnswer gives each kind of site its own domain, and lets it go through all ordinary
// events in random order, interleaved with those of the other sites. After each render, every site must give the answers
// that its owner expects, over HTTP and HTTPS, and have its certificate. They follow from the site's own events alone.
func TestLife_OrdinaryEventsChangeNoOtherAnswer(t *testing.T) {
	t.Parallel()
	requires.HAProxy(t)
	renderer := compileLibrary(t, victimOptions{gatewayAPI: true, tls: true})

	wanted := uint64(effort.Choose(max(*sets/16, 1), 1))
	var tried uint64
	began := time.Now()
	for !t.Failed() && (*duration == 0 && tried < wanted || time.Since(began) < *duration) {
		seed := *firstSeed + tried
		l := &life{Rand: rand.New(rand.NewPCG(seed, 3)), t: t, renderer: renderer, now: victimCreated}
		if failure := l.play(); failure != "" {
			t.Errorf("go test ./test/integration/tenants -run TestLife -sets 1 -seed %d: %s", seed, failure)
		}
		tried++
	}
	t.Logf("%d lives from seed %d", tried, *firstSeed)
}

// life is the state of one test case.
type life struct {
	*rand.Rand
	t        *testing.T
	renderer *render.Renderer
	served   render.Options
	// now advances with each creation and deletion.
	now   time.Time
	sites []*livingSite
	// fixed has the objects that no event changes.
	fixed []*unstructured.Unstructured
}

// livingSite is one application.
type livingSite struct {
	*life
	// site has the hostname in the application's object. host is the name that visitors and the CA ask for.
	site
	name, host, namespace string
	// hasGuest means that the Gateway's namespace has a host below the site's wildcard.
	hasGuest bool
	// companion may be empty.
	companion string

	// objects is keyed by the objects' part, such as "solver".
	objects map[string][]*unstructured.Unstructured
	// answers has the expected backend or status for each probe. Over HTTPS, the certificate's common name follows.
	answers map[probe]string
	steps   []lifeStep
	log     []string
}

// probe is a request. track is the value of the header X-Track.
type probe struct {
	host, path, track string
	isHTTPS           bool
}

type lifeStep struct {
	name string
	do   func()
}

func (l *life) play() (failure string) {
	for at, kind := range []struct {
		kind, prefix, companion string
		hasGuest                bool
	}{
		{kind: "Ingress", prefix: "www."}, {kind: "Ingress", prefix: "*."}, {kind: redirectingIngress},
		{kind: "Ingress", prefix: "www.", companion: servesAPI}, {kind: "Ingress", prefix: "www.", companion: holdsCertificate},
		{kind: "HTTPRoute", prefix: "www."}, {kind: "HTTPRoute", prefix: "*."}, {kind: "HTTPRoute", prefix: "*.", hasGuest: true},
		{kind: "ListenerSet", prefix: "www."}, {kind: "ListenerSet", prefix: "*."},
	} {
		name := fmt.Sprint("site", at)
		s := &livingSite{
			life: l, site: site{kind: kind.kind, hostname: kind.prefix + name + ".example"}, hasGuest: kind.hasGuest, companion: kind.companion,
			name: name, host: "www." + name + ".example", namespace: lifeNamespaces[l.IntN(len(lifeNamespaces))],
			objects: map[string][]*unstructured.Unstructured{}, answers: map[probe]string{},
		}
		s.plan()
		l.sites = append(l.sites, s)
	}

	l.addFixedObjects()
	for failure == "" && slices.ContainsFunc(l.sites, func(s *livingSite) bool { return len(s.steps) > 0 }) {
		for _, s := range l.sites {
			if len(s.steps) > 0 && l.IntN(4) > 0 {
				s.log = append(s.log, s.steps[0].name)
				s.steps[0].do()
				s.steps = s.steps[1:]
			}
		}
		failure = l.check()
	}
	return failure
}

// addFixedObjects adds the Gateway, the Services, and each site's certificate in every namespace to which it may move.
func (l *life) addFixedObjects() {
	const fromAll = "allowedRoutes: {namespaces: {from: All}}"
	l.fixed = append(l.fixed, gatewayObject("Gateway", lifeGatewayNamespace, "public",
		"gatewayClassName: holdfast, allowedListeners: {namespaces: {from: All}}, "+
			"listeners: [{name: http, protocol: HTTP, port: 80, "+fromAll+"}, {name: https, "+httpsListener+", "+fromAll+"}]"))
	for _, namespace := range append([]string{lifeGatewayNamespace}, lifeNamespaces...) {
		for _, name := range []string{"web", "canary", "solver"} {
			l.fixed = append(l.fixed, toUnstructured(serviceObject(namespace, name)))
		}
	}

	addSecret := func(namespace, name, commonName string, names []string) {
		l.fixed = append(l.fixed, toUnstructured(secret(namespace, name, certificate{commonName: commonName, names: names, year: 2100}.pair())))
	}
	var namesOfRoutes []string
	for _, s := range l.sites {
		names := []string{s.name + ".example", "*." + s.name + ".example"}
		if s.kind == "HTTPRoute" {
			namesOfRoutes = append(namesOfRoutes, names...)
			continue
		}

		for _, namespace := range lifeNamespaces {
			addSecret(namespace, s.name, namespace+"/"+s.name, names)
		}
	}
	addSecret(lifeGatewayNamespace, "tls", ofGateway, namesOfRoutes)
}

// plan fills steps. The first certificate is issued before the site exists, and from another namespace.
func (s *livingSite) plan() {
	install := lifeStep{"install", s.install}
	uninstall := lifeStep{"uninstall", s.uninstall}
	removeSolver := lifeStep{"delete the solver", s.removeSolver}
	s.steps = []lifeStep{{"another namespace has a solver", s.parkSolver}, install, removeSolver}
	if s.hasGuest {
		s.steps = append(s.steps, lifeStep{"the Gateway's namespace adds a host", s.addGuest})
	}

	renew := lifeStep{"add a solver", s.addSolver}
	deleteInForeground := lifeStep{"delete in the foreground", s.deleteInForeground}
	promote := lifeStep{"end the rollout", s.endRollout}
	events := [][]lifeStep{
		{renew, removeSolver},
		{renew, uninstall, install, removeSolver},
		{deleteInForeground, uninstall, install},
		{{"Argo Rollouts routes by a header", s.routeByHeader}, promote},
		{{"Flagger starts", func() { s.shiftWeight(0) }}, {"Flagger shifts all requests", func() { s.shiftWeight(100) }}, promote},
	}
	if s.isIngress() {
		events = append(events, s.editInPlace())
	}
	if !s.hasGuest { // only its first namespace can have the wildcard above a guest
		events = append(events,
			[]lifeStep{uninstall, {"install in another namespace", func() { s.changeNamespace(); s.install() }}},
			[]lifeStep{deleteInForeground, {"create the successor", s.createSuccessor}, {"the old objects are gone", s.finishMove}})
	}

	for _, at := range s.Perm(len(events)) {
		s.steps = append(s.steps, events[at]...)
	}
}

func (s *livingSite) isIngress() bool { return s.kind == "Ingress" || s.kind == redirectingIngress }

func (l *life) tick() metav1.Time {
	l.now = l.now.Add(time.Second)
	return metav1.NewTime(l.now)
}

// create gives the objects of a part a new identity.
func (s *livingSite) create(part string, objects ...*unstructured.Unstructured) {
	created := s.tick()
	for _, o := range objects {
		o.SetUID(types.UID(fmt.Sprint(created.Unix())))
		o.SetCreationTimestamp(created)
		o.SetGeneration(1)
	}
	s.objects[part] = objects
}

// mainIndex is the index of the site's main Ingress or route among its objects.
func (s *livingSite) mainIndex() int { return len(s.objects["site"]) - 1 }

// setRules replaces one of the site's objects with a copy that has other rules.
func (s *livingSite) setRules(at int, rules []any) {
	o := s.objects["site"][at].DeepCopy()
	o.Object["spec"].(map[string]any)["rules"] = rules
	o.SetGeneration(o.GetGeneration() + 1)
	s.objects["site"][at] = o
}

func (s *livingSite) restoreRules(at int) { s.setRules(at, rulesOf(s.manifests()[at])) }

func rulesOf(o *unstructured.Unstructured) []any {
	return o.Object["spec"].(map[string]any)["rules"].([]any)
}

func (s *livingSite) setRouteRules(rules string) {
	s.setRules(s.mainIndex(), rulesOf(gatewayObject("HTTPRoute", s.namespace, s.name, "rules: ["+rules+"]")))
}

// manifests returns the site's objects as they are installed.
func (s *livingSite) manifests() []*unstructured.Unstructured {
	const rules = "rules: [{backendRefs: [{name: web, port: 80}]}]"
	if s.isIngress() {
		return s.ingresses()
	}

	route := gatewayObject("HTTPRoute", s.namespace, s.name, fmt.Sprintf("parentRefs: [{%s}], hostnames: ['%s'], %s", s.parent(), s.hostname, rules))
	if s.kind == "HTTPRoute" {
		return []*unstructured.Unstructured{route}
	}

	listeners := fmt.Sprintf("{name: http, protocol: HTTP, port: 80, hostname: '%s'}, "+
		"{name: https, protocol: HTTPS, port: 443, hostname: '%[1]s', tls: {certificateRefs: [{name: %s}]}}", s.hostname, s.name)
	return []*unstructured.Unstructured{gatewayObject("ListenerSet", s.namespace, s.name, "parentRef: {"+lifeGateway+"}, listeners: ["+listeners+"]"), route}
}

// ingresses returns the companion, if there is one, and then the main Ingress.
func (s *livingSite) ingresses() []*unstructured.Unstructured {
	annotations := map[string]string{nginxPrefix + "ssl-redirect": "false"}
	root := path("/", networkingv1.PathTypePrefix, "web")
	withTLS := func(o *unstructured.Unstructured, host string) *unstructured.Unstructured {
		o.Object["spec"].(map[string]any)["tls"] = []any{map[string]any{"hosts": []any{host}, "secretName": s.name}}
		return o
	}

	var all []*unstructured.Unstructured
	switch {
	case s.companion == holdsCertificate:
		holder := withTLS(s.ingress(s.namespace, "-certificate", annotations, networkingv1.IngressRule{Host: s.hostname}), s.hostname)
		return []*unstructured.Unstructured{holder, s.ingress(s.namespace, "", annotations, rule(s.hostname, root))}
	case s.companion == servesAPI:
		all = append(all, withTLS(s.ingress(s.namespace, "-api", annotations, rule(s.apiHost(), root)), s.apiHost()))
		annotations[nginxPrefix+"server-snippet"] = "location /private { deny all; }"
	case s.kind == redirectingIngress:
		annotations[nginxPrefix+"from-to-www-redirect"] = "true"
	}
	return append(all, withTLS(s.ingress(s.namespace, "", annotations, rule(s.hostname, root)), s.hostname))
}

func (s *livingSite) apiHost() string { return "api." + s.name + ".example" }

func (s *livingSite) parent() string {
	if s.kind == "ListenerSet" {
		return "kind: ListenerSet, name: " + s.name
	}
	return lifeGateway
}

// expect sets the answers for requests without and with the header of a canary. Each is a Service or notFound.
func (s *livingSite) expect(usual, tracked string) {
	commonName := s.namespace + "/" + s.name
	if usual == notFound || s.kind == "HTTPRoute" {
		commonName = ofGateway
	}

	// set also expects the answer over HTTPS.
	set := func(request probe, answer string) {
		if usual == notFound {
			answer = notFound
		}

		s.answers[request] = answer
		if request.track == "" { // handshakes take most of the time
			request.isHTTPS = true
			s.answers[request] = answer + " " + commonName
		}
	}
	backend := func(service string) string { return s.namespace + "_" + service + "_80" }

	hosts := []string{s.host}
	switch {
	case s.kind == redirectingIngress:
		hosts = []string{s.hostname}
		set(probe{host: s.host, path: "/"}, "308")
	case strings.HasPrefix(s.hostname, "*"):
		hosts = append(hosts, "other"+s.hostname[1:])
	case s.companion == servesAPI:
		set(probe{host: s.host, path: "/private", isHTTPS: true}, "403")
		set(probe{host: s.apiHost(), path: "/private"}, backend("web"))
	}

	for _, host := range hosts {
		for track, service := range map[string]string{"": usual, "stable": usual, "beta-1": tracked} {
			set(probe{host: host, path: "/", track: track}, backend(service))
		}
	}
}

func (s *livingSite) challenge() probe { return probe{host: s.host, path: lifeChallenge} }

func (s *livingSite) install() {
	s.create("site", s.manifests()...)
	s.expect("web", "web")
	if s.objects["parked"] != nil {
		s.answers[s.challenge()] = s.answers[probe{host: s.host, path: "/"}]
	} else if solver := s.objects["solver"]; solver != nil {
		s.answers[s.challenge()] = solver[0].GetNamespace() + "_solver_80"
	}
}

func (s *livingSite) uninstall() {
	delete(s.objects, "site")
	s.expect(notFound, notFound)
	if s.kind == "ListenerSet" {
		delete(s.answers, s.challenge()) // the solver has lost its listener
	}
}

func (s *livingSite) changeNamespace() {
	s.namespace = lifeNamespaces[(slices.Index(lifeNamespaces, s.namespace)+1)%len(lifeNamespaces)]
}

func (s *livingSite) deleteInForeground() {
	deleted := s.tick()
	for at, o := range s.objects["site"] {
		o = o.DeepCopy()
		o.SetDeletionTimestamp(&deleted)
		o.SetFinalizers([]string{metav1.FinalizerDeleteDependents})
		s.objects["site"][at] = o
	}
}

func (s *livingSite) createSuccessor() {
	s.objects["departing"] = s.objects["site"]
	s.changeNamespace()
	s.create("site", s.manifests()...)
}

func (s *livingSite) finishMove() {
	delete(s.objects, "departing")
	s.expect("web", "web")
}

func (s *livingSite) addGuest() {
	host := "status" + s.hostname[1:]
	s.create("guest", gatewayObject("HTTPRoute", lifeGatewayNamespace, s.name+"-status",
		fmt.Sprintf("parentRefs: [{%s}], hostnames: [%s], rules: [{backendRefs: [{name: web, port: 80}]}]", lifeGateway, host)))
	s.answers[probe{host: host, path: "/"}] = lifeGatewayNamespace + "_web_80"
	s.answers[probe{host: host, path: "/", isHTTPS: true}] = lifeGatewayNamespace + "_web_80 " + ofGateway
}

func (s *livingSite) ingress(namespace, suffix string, annotations map[string]string, rule networkingv1.IngressRule) *unstructured.Unstructured {
	ingress := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: s.name + suffix, Annotations: annotations}}
	ingress.Spec.IngressClassName = &class
	ingress.Spec.Rules = []networkingv1.IngressRule{rule}
	return toUnstructured(ingress)
}

// solver returns the object that cert-manager creates. Older releases use the path type ImplementationSpecific.
func (s *livingSite) solver(namespace, parent string) *unstructured.Unstructured {
	if s.isIngress() {
		pathType := []networkingv1.PathType{networkingv1.PathTypeExact, networkingv1.PathTypeImplementationSpecific}[s.IntN(2)]
		annotations := map[string]string{nginxPrefix + "whitelist-source-range": "0.0.0.0/0,::/0"}
		return s.ingress(namespace, "-solver", annotations, rule(s.host, path(lifeChallenge, pathType, "solver")))
	}
	return gatewayObject("HTTPRoute", namespace, s.name+"-solver", fmt.Sprintf(
		"parentRefs: [{%s}], hostnames: [%s], rules: [{matches: [{path: {type: Exact, value: %s}}], backendRefs: [{name: solver, port: 80}]}]",
		parent, s.host, lifeChallenge))
}

func (s *livingSite) parkSolver() {
	s.create("parked", s.solver(s.namespace, lifeGateway))
	s.answers[s.challenge()] = s.namespace + "_solver_80"
	s.expect(notFound, notFound)
	s.changeNamespace()
}

func (s *livingSite) addSolver() {
	namespace := s.namespace
	if s.kind == "HTTPRoute" && s.IntN(2) == 0 {
		namespace = lifeGatewayNamespace
	}
	s.create("solver", s.solver(namespace, s.parent()))
	s.answers[s.challenge()] = namespace + "_solver_80"
}

func (s *livingSite) removeSolver() {
	delete(s.objects, "parked")
	delete(s.objects, "solver")
	delete(s.answers, s.challenge())
}

// editInPlace returns the steps of http01-edit-in-place. The challenge goes into the rule for its host, or into a new rule.
func (s *livingSite) editInPlace() []lifeStep {
	request := s.challenge()
	at := 0 // the Ingress that has the certificate
	if s.companion == servesAPI {
		request.host = s.apiHost()
		at = 1
	}

	add := func() {
		paths := []networkingv1.HTTPIngressPath{path(lifeChallenge, networkingv1.PathTypeExact, "solver")}
		var others []any
		if request.host != s.hostname {
			others = rulesOf(s.manifests()[at])
		} else if s.companion != holdsCertificate {
			paths = append(paths, path("/", networkingv1.PathTypePrefix, "web"))
		}

		s.setRules(at, append(others, rulesOf(s.ingress(s.namespace, "", nil, rule(request.host, paths...)))...))
		s.answers[request] = s.namespace + "_solver_80"
	}
	remove := func() {
		s.restoreRules(at)
		delete(s.answers, request)
	}
	return []lifeStep{{"add a challenge in place", add}, {"the CA has yet to ask", func() {}}, {"remove the challenge", remove}}
}

func (s *livingSite) addCanaryIngress(annotations map[string]string) {
	annotations[nginxPrefix+"canary"] = "true"
	s.create("canary", s.ingress(s.namespace, "-canary", annotations, rule(s.hostname, path("/", networkingv1.PathTypePrefix, "canary"))))
}

func (s *livingSite) routeByHeader() {
	s.expect("web", "canary")
	if s.isIngress() {
		s.addCanaryIngress(map[string]string{nginxPrefix + "canary-by-header": "X-Track", nginxPrefix + "canary-by-header-pattern": "^beta.*"})
		return
	}
	s.setRouteRules("{backendRefs: [{name: web, port: 80, weight: 100}, {name: canary, port: 80, weight: 0}]}, " +
		"{matches: [{headers: [{type: RegularExpression, name: X-Track, value: '^beta.*'}]}], backendRefs: [{name: canary, port: 80}]}")
}

// shiftWeight sends no or all requests to the canary.
func (s *livingSite) shiftWeight(percent int) {
	if percent == 100 {
		s.expect("canary", "canary")
	}
	if s.isIngress() {
		s.addCanaryIngress(map[string]string{nginxPrefix + "canary-weight": fmt.Sprint(percent)})
		return
	}
	s.setRouteRules(fmt.Sprintf("{backendRefs: [{name: web, port: 80, weight: %d}, {name: canary, port: 80, weight: %d}]}", 100-percent, percent))
}

func (s *livingSite) endRollout() {
	delete(s.objects, "canary")
	s.restoreRules(s.mainIndex())
	s.expect("web", "web")
}

// check renders all objects, and returns the first answer that its site does not expect.
func (l *life) check() (failure string) {
	inputs := slices.Clone(l.fixed)
	for _, s := range l.sites {
		for _, part := range slices.Sorted(maps.Keys(s.objects)) {
			inputs = append(inputs, s.objects[part]...)
		}
	}

	output := must(l.renderer.Render(l.t.Context(), snapshotOf(inputs), l.served))
	l.served.Owners = routes.OwnersOf(output.Output)
	proxy := must(startProxy(l.t, withReadyServers(output.Output)))
	defer proxy.stop()

	for _, s := range l.sites {
		for request, want := range s.answers {
			if got := proxy.answer(request); got != want {
				return fmt.Sprintf("%+v gets %s, want %s. The %s for %s has had these events:\n%s",
					request, got, want, s.kind, s.hostname, strings.Join(s.log, "\n"))
			}
		}
	}
	return ""
}

// withReadyServers gives each backend a server, because a canary Ingress gets no requests without one. It is never connected to.
func withReadyServers(output *checkpoint.Output) *checkpoint.Output {
	edited := *output
	edited.Configuration = serviceBackend.ReplaceAll(output.Configuration, []byte("$0\n    server unused 127.0.0.1:9"))
	return &edited
}

// answer returns the backend that gets a request, without its profile, or else the status or the error. Over HTTPS, it
// appends the common name of the certificate.
func (p *proxy) answer(request probe) string {
	connection, err := p.connect(client, map[bool]string{false: "8080", true: "8443"}[request.isHTTPS])
	if err != nil {
		return err.Error()
	}
	defer connection.Close()

	if !request.isHTTPS {
		return answerOn(connection, request)
	}

	secure := tls.Client(connection, &tls.Config{
		ServerName: request.host, InsecureSkipVerify: true, //nolint:gosec // the caller compares the common name
		CurvePreferences: []tls.CurveID{tls.X25519},
	})
	if err := secure.Handshake(); err != nil {
		return err.Error()
	}
	return answerOn(secure, request) + " " + secure.ConnectionState().PeerCertificates[0].Subject.CommonName
}

func answerOn(connection io.ReadWriter, request probe) string {
	header := ""
	if request.track != "" {
		header = "X-Track: " + request.track + "\r\n"
	}
	fmt.Fprintf(connection, "GET %s HTTP/1.1\r\nHost: %s\r\n%s\r\n", request.path, request.host, header)
	response, err := http.ReadResponse(bufio.NewReader(connection), nil)
	if err != nil {
		return err.Error()
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Sprint(response.StatusCode)
	}

	body := string(must(io.ReadAll(response.Body)))
	return body[:strings.IndexAny(body, ". ")]
}
