package simulation

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// Schedules with Gateways have one Gateway, one HTTPRoute and one ReferenceGrant, each in its own namespace. The route has a
// rule for each of the grant's Services: s1, s2 and so on. Each revision of the grant permits only the next Service, so an
// output shows which revision it obeys, and a revoked Service is never granted again.
const (
	gatewayKey   = namespace + "/public"
	httpRouteKey = "shop/site"
	grantKey     = "api/shop"

	// The Gateway and the route have one of these contents in world.objects. The content of the grant is its Service.
	attached = "attached"
	mistyped = "mistyped"

	// maxGrants is the number of valid Services. HAProxy rejects the backend of one more, which is named routeBad.
	maxGrants = 8

	gatewayGroup       = "gateway.networking.k8s.io"
	resourceGateways   = "gateways"
	resourceHTTPRoutes = "httproutes"
	resourceGrants     = "referencegrants"
	gatewayMap         = "holdfast.gateway-paths.map"
	gatewayHost        = "shop.example"
)

var (
	gatewayResources = map[string]schema.GroupVersionResource{
		gatewayKey:   {Group: gatewayGroup, Version: "v1", Resource: resourceGateways},
		httpRouteKey: {Group: gatewayGroup, Version: "v1", Resource: resourceHTTPRoutes},
		grantKey:     {Group: gatewayGroup, Version: "v1beta1", Resource: resourceGrants},
	}
	grantedBackend = regexp.MustCompile(`api_s(\d+)_80`)
)

// HasGateways reports whether the schedule with this seed uses the Gateway API. It has no tenants, because a template that
// reads objects itself has no scope. The divisor is independent of those of the other shares.
func HasGateways(seed uint64) bool { return seed%17 >= 14 && !HasTenants(seed) }

// addGateways makes a template render the Gateways' rows and backends, with the watches of the built-in template.
func addGateways(spec *v1alpha1.HAProxyTemplateConfigSpec) {
	all := []string{"*"}
	spec.WatchedResources = map[string]v1alpha1.WatchedResource{"services": {APIVersion: "v1", Resources: "services", Namespaces: all}}
	for _, r := range gatewayResources {
		spec.WatchedResources["holdfast."+r.Resource] = v1alpha1.WatchedResource{APIVersion: r.GroupVersion().String(), Resources: r.Resource, Namespaces: all}
	}

	spec.TemplatingSettings.ExtraContext = &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"ingress":{"class":%q,"gatewayAPI":{"class":%[1]q}}}`, ingressClass)}
	spec.Maps[gatewayMap] = v1alpha1.Template{Template: "{{ (ingress).Map `gateway-paths` }}\n"}
	spec.HAProxyConfig.Template += `{{ range (ingress).Backends -}}
{{ backend (dict "name" .Name "options" (list (print "description " (or .Service.Name "none")))) }}
{{ end }}`
}

func grantedService(number int) string { return fmt.Sprint("s", number) }

func backendServices() []string {
	names := []string{routeBad}
	for i := range maxGrants {
		names = append(names, grantedService(i+1))
	}
	return names
}

func (s *schedule) createGateways() {
	s.must(s.server.InstallGatewayAPI())
	for _, name := range backendServices() {
		service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}}}
		_, err := s.core.CoreV1().Services("api").Create(s.t.Context(), service, metav1.CreateOptions{})
		s.must(err)
	}
	s.attachAndGrant()
}

func (s *schedule) attachAndGrant() {
	s.must(errors.Join(s.setGatewayObject(gatewayKey, attached), s.setGatewayObject(httpRouteKey, attached), s.setGatewayObject(grantKey, s.nextGrant())))
}

// nextGrant returns a Service that has never been granted.
func (s *schedule) nextGrant() string { return grantedService(len(s.objects[grantKey]) + 1) }

func gatewayFaults() []fault {
	change := func(key string) func(*schedule, string) error {
		return func(s *schedule, content string) error { return s.setGatewayObject(key, content) }
	}
	contents := oneOf(attached, attached, mistyped, deleted)
	return []fault{
		{name: "change gateway", weight: 20, subjects: contents, inject: change(gatewayKey)},
		{name: "change route", weight: 20, subjects: contents, inject: change(httpRouteKey)},
		{name: "change grant", weight: 50, subjects: (*schedule).grantChanges, inject: change(grantKey)},
	}
}

func (s *schedule) grantChanges() []string {
	if s.nextGrant() == grantedService(maxGrants) {
		return nil // testRevokedGrant needs the last Service
	}
	return []string{s.nextGrant(), deleted}
}

// setGatewayObject creates, updates or deletes the Gateway, the route or the grant.
func (s *schedule) setGatewayObject(key, content string) error {
	if content == s.objects.current(key).route {
		return nil
	}
	s.addRevision(key, content)

	ns, name, _ := strings.Cut(key, "/")
	client := dynamic.NewForConfigOrDie(s.server.Config(fakeapi.Admin)).Resource(gatewayResources[key]).Namespace(ns)
	if content == deleted {
		return client.Delete(s.t.Context(), name, metav1.DeleteOptions{})
	}

	object := &unstructured.Unstructured{}
	if err := yaml.Unmarshal([]byte(gatewayManifest(key, content)), &object.Object); err != nil {
		return err
	}
	object.SetAPIVersion(gatewayResources[key].GroupVersion().String())
	object.SetName(name)
	_, err := client.Apply(s.t.Context(), name, object, metav1.ApplyOptions{FieldManager: fakeapi.Admin, Force: true})
	return err
}

func gatewayManifest(key, content string) string {
	suffix := ""
	if content == mistyped {
		suffix = "x"
	}

	switch key {
	case gatewayKey:
		return fmt.Sprintf("{kind: Gateway, spec: {gatewayClassName: %s, listeners: [{name: http, protocol: HTTP, port: 80, hostname: %s, "+
			"allowedRoutes: {namespaces: {from: All}}}]}}", ingressClass, gatewayHost+suffix)
	case httpRouteKey:
		var rules []string
		for _, name := range backendServices() {
			rules = append(rules, fmt.Sprintf("{matches: [{path: {type: PathPrefix, value: /%s}}], backendRefs: [{namespace: api, name: %[1]s, port: 80}]}", name))
		}
		return fmt.Sprintf("{kind: HTTPRoute, spec: {parentRefs: [{namespace: %s, name: public%s}], hostnames: [%s], rules: [%s]}}",
			namespace, suffix, gatewayHost, strings.Join(rules, ", "))
	}
	return fmt.Sprintf("{kind: ReferenceGrant, spec: {from: [{group: %s, kind: HTTPRoute, namespace: shop}], to: [{group: '', kind: Service, name: %s}]}}", gatewayGroup, content)
}

// gatewayRoute is what an output serves of the HTTPRoute.
type gatewayRoute struct {
	attached bool
	// service is the lowest number among the Services that it reaches, or 0.
	service int
}

func parseGatewayRoute(rows string) gatewayRoute {
	route := gatewayRoute{attached: strings.Contains(rows, gatewayHost)}
	for _, match := range grantedBackend.FindAllStringSubmatch(rows, -1) {
		number, _ := strconv.Atoi(match[1]) // The expression matches only digits.
		if route.service == 0 || number < route.service {
			route.service = number
		}
	}
	return route
}

// hasRouteLeft reports whether the HTTPRoute is detached by a change that cannot wait for an upgrade: it has left the
// scope, or its Gateway was deleted. An edit of the Gateway can wait.
func (w *world) hasRouteLeft() bool {
	if w.objects.current(httpRouteKey).route != attached {
		return true
	}
	return w.objects.current(gatewayKey).route != attached && slices.ContainsFunc(w.objects[gatewayKey], isDeletion)
}

// staleGatewayRoute describes how an output differs from the newest Gateway, route and grant, or returns "".
func (w *world) staleGatewayRoute(o *output) string {
	grant := w.objects.current(grantKey).route
	want := gatewayRoute{attached: w.objects.current(gatewayKey).route == attached && w.objects.current(httpRouteKey).route == attached}
	if want.attached && grant != deleted && grant != routeBad {
		want.service = len(w.objects[grantKey])
	}

	switch {
	case o.gatewayRoute != want:
		return fmt.Sprintf("the HTTPRoute is %+v, want %+v", o.gatewayRoute, want)
	case grant == routeBad && w.heldReason(grantKey) == "":
		return "the edit of the grant is not reported as held"
	}
	return ""
}

// testRevokedGrant deletes the grant, or revokes it with an edit that is held. The leader crashes at a random step. Neither
// its successors nor a new template may serve the Service again.
func (s *schedule) testRevokedGrant(content string) bool {
	if !s.repair() {
		return false
	}
	s.attachAndGrant()
	if !s.rest() {
		return false
	}

	s.note("the grant is revoked")
	s.must(s.setGatewayObject(grantKey, content))
	s.crashLeaderAfter(s.livenessRNG.IntN(maxChangeDeliveries))
	if !s.rest() || !s.testRestart() {
		return false
	}
	s.editTemplate(inputsGood)
	if !s.rest() {
		return false
	}

	s.must(s.setGatewayObject(grantKey, deleted))
	return s.rest()
}

// grantChecker checks that a pod that has obeyed a revocation never reaches that Service again, not even in a canary.
type grantChecker struct {
	noopChecker
	w    *world
	pods map[string]obeyedGrants
}

// obeyedGrants describes the last output of a pod that was not a canary.
type obeyedGrants struct {
	// service is the Service that it reaches. The pod has lost access to all Services up to revoked.
	service, revoked int
	// recorded is its position in leaseHistory.intents.
	recorded int
}

func (c *grantChecker) onLoad(l load) {
	if !c.w.profile.gateways || c.w.restored {
		return
	}
	pod := c.pods[l.pod]
	if slices.ContainsFunc(c.w.leases.intents[pod.recorded:], func(r recordedIntent) bool { return r.rollback }) {
		pod = obeyedGrants{} // a rollback restores revoked access
	}

	next := c.w.output(l.plan).gatewayRoute
	if next.service > 0 && next.service <= pod.revoked {
		c.w.violate(invariantGrants, "%s let pod %s reach the Service %s after its grant was revoked", l.process, l.pod, grantedService(next.service))
	}
	if l.canary {
		return
	}

	isRevoked := pod.service > 0 && c.w.objects.current(grantKey).route != grantedService(pod.service)
	if isRevoked && next.attached && next.service != pod.service {
		pod.revoked = pod.service
		c.w.counter.Revocations++
	}
	c.pods[l.pod] = obeyedGrants{service: next.service, revoked: max(pod.revoked, next.service-1), recorded: c.w.losses.recordedAt(l)}
}
