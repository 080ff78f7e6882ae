//go:build integration

package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	stored "github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// routeLimit and endpointLimit are how long one team's changes may take while another tenant
	// has faulty objects. They include the run time of kubectl and curl.
	routeLimit    = 30 * time.Second
	endpointLimit = 10 * time.Second
	// manyFaultsLimit is how long isolating a hundred faults may take.
	manyFaultsLimit = 4 * time.Minute
)

func TestTenantIsolation_UnusualCertificateIsServed(t *testing.T) {
	effort.Require(t, effort.Nightly)
	s := newTenants(t, "unusual")
	defer s.cleanUp(t)
	for description, pair := range unusualCertificates(t) {
		name := fmt.Sprint("unusual-", s.routes)
		s.create(t, s.tenant, withCertificate(name, pair)...)
		s.checkTeamUnaffected(t)
		eventually(t, description+" is served", func(ctx context.Context) error {
			served, err := execInCluster(ctx, "curl", "-sS", "--max-time", "5", "--insecure", "--write-out", "%{certs}",
				"--connect-to", "::"+s.proxies[0].IP+":8443", "https://"+name+".example/")
			if err == nil && !strings.Contains(strings.ReplaceAll(served, " ", ""), "CN=tenant") {
				return fmt.Errorf("got another certificate: %.300s", served)
			}
			return err
		})
	}
}

// TestTenantIsolation_ManyFaultsAtOnce creates about a hundred faults of several kinds at once.
// Each must affect only its owner.
//
// See openshift/origin#16359, haproxy/haproxy#2152 and kubernetes/ingress-nginx#4811.
func TestTenantIsolation_ManyFaultsAtOnce(t *testing.T) {
	effort.Require(t, effort.Nightly)
	s := newTenants(t, "many")
	// A new route waits 10 s for the search. Its own check then shares the CPU with the search.
	s.routeLimit = 2 * routeLimit
	defer s.cleanUp(t)
	faults := map[string]fault{}
	var objects []any
	for kind, f := range append(certificateFaults(t), longRow) {
		for i := range 15 {
			name := fmt.Sprintf("fault-%d-%d", kind, i)
			faults[name] = f
			objects = append(objects, f.objects(name)...)
		}
	}
	s.create(t, s.tenant, objects...)
	s.checkTeamUnaffected(t)
	owncluster.Eventually(t, "every fault is reported in an event", manyFaultsLimit, func(ctx context.Context) error {
		s.checkTeamUnaffected(t)
		return s.wantFaultEvents(ctx, faults)
	})
}

// TestTenantIsolation_RoutesTooLargeTogether uses two Ingresses that can each be stored alone, but
// not together. The default limit of their namespace already refuses them.
//
// See netscaler/netscaler-k8s-ingress-controller#410.
func TestTenantIsolation_RoutesTooLargeTogether(t *testing.T) {
	effort.Require(t, effort.Nightly)
	s := newTenants(t, "huge")
	defer s.cleanUp(t)
	s.create(t, s.tenant, largePair.objects("large")...)
	s.checkTeamUnaffected(t)
	eventually(t, "the fault is reported in an event", func(ctx context.Context) error {
		return s.wantFaultEvents(ctx, map[string]fault{"large": largePair})
	})
}

// tenants are two users of the fleet, each with their own namespace.
type tenants struct {
	// tenant is the namespace with faulty objects. team is the namespace that must stay
	// unaffected.
	tenant, team string
	proxies      []pod
	// upstreams maps the name of a demo application to its pod IP. Each application's responses
	// start with its name.
	upstreams map[string]string
	routes    int
	// routeLimit is how long a new route of the team may take.
	routeLimit time.Duration
}

func newTenants(t *testing.T, name string) *tenants {
	t.Helper()
	s := &tenants{tenant: name + "-tenant", team: name + "-team", upstreams: map[string]string{}, routeLimit: routeLimit}
	for _, app := range []string{"shop", "blog"} {
		s.upstreams[app] = kube(t, "-n", web, "get", "pods", "-l", "app="+app, "-o", "jsonpath={.items[0].status.podIP}")
	}
	var err error
	s.proxies, err = proxies(t.Context())
	if err != nil || len(s.proxies) == 0 {
		t.Fatalf("proxies %v, error %v", s.proxies, err)
	}
	for _, namespace := range []string{s.tenant, s.team} {
		kube(t, "create", "namespace", namespace)
	}
	return s
}

// cleanUp deletes both tenants' objects and waits until the fleet no longer serves them.
func (s *tenants) cleanUp(t *testing.T) {
	t.Helper()
	for _, namespace := range []string{s.tenant, s.team} {
		kube(t, "-n", namespace, "delete", "ingresses,services,endpointslices,secrets", "--all")
	}
	kube(t, "delete", "namespace", s.tenant, s.team, "--wait=false")
	awaitNotServed(t, "route-1."+s.team+".example")
	eventually(t, "nothing is held", func(ctx context.Context) error {
		return templateCondition(ctx, stored.ConditionInputsAccepted, metav1.ConditionTrue)
	})
	eventually(t, "the newest checkpoint is recoverable", recoverable)
}

// checkTeamUnaffected adds a host with a new backend for the team and then changes its endpoint.
// Both changes must be served in time.
func (s *tenants) checkTeamUnaffected(t *testing.T) {
	t.Helper()
	s.routes++
	name := fmt.Sprintf("route-%d", s.routes)
	host := name + "." + s.team + ".example"
	port := int32(8000)
	s.create(t, s.team,
		&corev1.Service{
			TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Service"}, ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}},
		},
		&discoveryv1.EndpointSlice{
			TypeMeta:    metav1.TypeMeta{APIVersion: "discovery.k8s.io/v1", Kind: "EndpointSlice"},
			ObjectMeta:  metav1.ObjectMeta{Name: name, Labels: map[string]string{discoveryv1.LabelServiceName: name}},
			AddressType: discoveryv1.AddressTypeIPv4, Ports: []discoveryv1.EndpointPort{{Name: new(string), Port: &port}},
			Endpoints: []discoveryv1.Endpoint{{Addresses: []string{s.upstreams["shop"]}}},
		},
		ingress(name, host, "/"))
	owncluster.Eventually(t, "the team's new host is served", s.routeLimit, func(ctx context.Context) error { return s.wantRouted(ctx, host, "shop") })
	kube(t, "-n", s.team, "patch", "endpointslice", name, "--type=merge", "-p", fmt.Sprintf(`{"endpoints":[{"addresses":[%q]}]}`, s.upstreams["blog"]))
	owncluster.Eventually(t, "its new endpoint is served", endpointLimit, func(ctx context.Context) error { return s.wantRouted(ctx, host, "blog") })
}

// wantRouted returns an error unless every proxy routes the host to the application.
func (s *tenants) wantRouted(ctx context.Context, host, app string) error {
	for _, p := range s.proxies {
		body, err := fetch(ctx, p, host)
		if err != nil {
			return err
		}
		if !strings.HasPrefix(body, app+" ") {
			return fmt.Errorf("through proxy %s, %s returned %q, want a response from %s", p.Name, host, body, app)
		}
	}
	return nil
}

// wantFaultEvents returns an error unless each fault has the expected Warning event on one of its
// objects.
func (s *tenants) wantFaultEvents(ctx context.Context, faults map[string]fault) error {
	out, err := tryKube(ctx, "-n", s.tenant, "get", "events", "--field-selector", "type=Warning", "-o", "json")
	if err != nil {
		return err
	}
	var events corev1.EventList
	if err := json.Unmarshal([]byte(out), &events); err != nil {
		return err
	}
	messages := map[string][]string{}
	for i := range events.Items {
		e := &events.Items[i]
		name, _, _ := strings.Cut(e.InvolvedObject.Name, ".")
		messages[name] = append(messages[name], e.Message)
	}
	var problems []error
	for name, f := range faults {
		if !strings.Contains(strings.Join(messages[name], "\n"), f.wantEvent) {
			problems = append(problems, fmt.Errorf("events about %s (%s) are %q, want %q", name, f.description, messages[name], f.wantEvent))
		}
	}
	return errors.Join(problems...)
}

// create creates the objects with a single kubectl command, which sends one request for each.
func (s *tenants) create(t *testing.T, namespace string, objects ...any) {
	t.Helper()
	list, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": objects})
	if err != nil {
		t.Fatal(err)
	}
	file := owncluster.TempFile(t, "objects.json", list)
	kube(t, "-n", namespace, "create", "-f", file)
}
