//go:build integration

package outages

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// The ports of the backend pod in testdata/fixtures.yaml.
	firstPort = 20000
	portCount = 500

	// logLevelAnnotation is printed into the configuration by the suite's template. HAProxy rejects
	// an unknown level, with an error that does not name the Ingress.
	logLevelAnnotation = "outages.example/log-level"
)

// application is a Service with one endpoint at a time.
type application struct {
	namespace, name string

	mu sync.Mutex
	// endpoints are all endpoints that the application has had, oldest first.
	endpoints []endpoint
	// secondPort is the port of an additional endpoint that is never replaced, or zero.
	secondPort int
}

type endpoint struct {
	port int
	// stops is when the endpoint stops serving the application. It is zero until that is decided.
	stops time.Time
}

// endpointCount numbers the endpoints, so that applications do not share a port.
var endpointCount atomic.Int64

// replaceEndpoint gives the application a new endpoint in place of its current one.
func (a *application) replaceEndpoint(ctx context.Context, c *cluster, backendIP string) error {
	port := firstPort + int(endpointCount.Add(1))%portCount
	a.mu.Lock()
	a.endpoints = append(a.endpoints, endpoint{port: port})
	a.mu.Unlock()
	return c.apply(ctx, endpointSlices, a.endpointSlice(a.name, backendIP, port))
}

// addSecondEndpoint gives the application another endpoint, in a second EndpointSlice.
func (a *application) addSecondEndpoint(ctx context.Context, c *cluster, backendIP string) error {
	port := firstPort + int(endpointCount.Add(1))%portCount
	a.mu.Lock()
	a.secondPort = port
	a.mu.Unlock()
	return c.apply(ctx, endpointSlices, a.endpointSlice(a.name+"-second", backendIP, port))
}

func (a *application) service() string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {namespace: %s, name: %s}, spec: {ports: [{port: 80}]}}`, a.namespace, a.name)
}

func (a *application) endpointSlice(name, address string, port int) string {
	return fmt.Sprintf(`{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice,
		metadata: {namespace: %s, name: %s, labels: {kubernetes.io/service-name: %s}},
		addressType: IPv4, ports: [{name: "", port: %d}], endpoints: [{addresses: [%s]}]}`, a.namespace, name, a.name, port, address)
}

// stopOldEndpoints stops the replaced endpoints after the given time at the latest.
func (a *application) stopOldEndpoints(after time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	deadline := time.Now().Add(after)
	for i := range len(a.endpoints) - 1 {
		if e := &a.endpoints[i]; e.stops.IsZero() || e.stops.After(deadline) {
			e.stops = deadline
		}
	}
}

// revision returns the number of the newest endpoint.
func (a *application) revision() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.endpoints) - 1
}

// revisionOf returns the revision of the endpoint with the given port. It returns an error unless
// that endpoint belongs to the application and was running at the given time.
func (a *application) revisionOf(port int, at time.Time) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if port == a.secondPort {
		return len(a.endpoints) - 1, nil
	}
	for revision, e := range slices.Backward(a.endpoints) {
		switch {
		case e.port != port:
		case !e.stops.IsZero() && at.After(e.stops):
			return 0, fmt.Errorf("the request was sent to the stopped endpoint %d", port)
		default:
			return revision, nil
		}
	}
	return 0, fmt.Errorf("the request was sent to endpoint %d of another application", port)
}

// site is an Ingress with one host.
type site struct {
	app  *application
	name string
	// https makes clients use HTTPS and verify the certificate.
	https bool
	// identity, if set, is the certificate of the clients.
	identity *tls.Certificate
	// secret, if set, names the Ingress's TLS Secret.
	secret      string
	annotations map[string]string
	// deniedPath, if set, makes clients request that path and expect status 403.
	deniedPath string
}

func (s *site) host() string { return s.name + ".outages.example" }

// manifest returns the Ingress. By default, it has the single path "/".
func (s *site) manifest(paths ...string) string {
	if len(paths) == 0 {
		paths = []string{"/"}
	}
	var rules []any
	for _, path := range paths {
		rules = append(rules, object{"path": path, "pathType": "Prefix", "backend": object{"service": object{"name": s.app.name, "port": object{"number": 80}}}})
	}
	spec := object{"ingressClassName": "holdfast", "rules": []any{object{"host": s.host(), "http": object{"paths": rules}}}}
	if s.secret != "" {
		spec["tls"] = []any{object{"hosts": []string{s.host()}, "secretName": s.secret}}
	}
	return object{
		"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "spec": spec,
		"metadata": object{"namespace": s.app.namespace, "name": s.name, "annotations": s.annotations},
	}.String()
}

// object is a JSON object.
type object map[string]any

func (o object) String() string {
	text, err := json.Marshal(o)
	if err != nil {
		panic(err)
	}
	return string(text)
}
