package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	gatewayAPI     = "/apis/gateway.networking.k8s.io/v1"
	gatewayPath    = gatewayAPI + "/namespaces/" + applicationNamespace + "/gateways/public"
	httpRoutesPath = gatewayAPI + "/namespaces/" + applicationNamespace + "/httproutes/"
	ingressesPath  = "/apis/networking.k8s.io/v1/namespaces/" + applicationNamespace + "/ingresses/"
	wildcardDomain = ".apps.example"

	namespaceYAML = `{apiVersion: v1, kind: Namespace}`
	gatewayYAML   = `{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, spec: {gatewayClassName: %s, listeners: [{name: http, protocol: HTTP, port: %d},
  {name: https, protocol: HTTPS, port: %d, hostname: '*` + wildcardDomain + `', tls: {certificateRefs: [{name: wildcard}]}}]}}`
	redirectYAML = `{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, spec: {parentRefs: [{name: public, sectionName: http}],
  rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]}}`
	httpRouteYAML = `{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, spec: {parentRefs: [{name: public, sectionName: https}],
  hostnames: [%s], rules: [{backendRefs: [%s]}]}}`
	ingressYAML = `{apiVersion: networking.k8s.io/v1, kind: Ingress, spec: {ingressClassName: holdfast, tls: [{hosts: [%[1]s], secretName: wildcard}],
  rules: [{host: %[1]s, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: %s, port: {number: %d}}}}]}}]}}`

	traefikClassYAML  = `{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, spec: {controllerName: traefik.io/gateway-controller}}`
	traefikStatusYAML = `{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, status: {parents: [
  {controllerName: traefik.io/gateway-controller, parentRef: {name: public, sectionName: https}, conditions: [
  {type: Accepted, reason: Accepted, status: 'True', message: '', observedGeneration: 1, lastTransitionTime: '2026-01-01T00:00:00Z'},
  {type: ResolvedRefs, reason: ResolvedRefs, status: 'True', message: '', observedGeneration: 1, lastTransitionTime: '2026-01-01T00:00:00Z'}]}]}}`
)

func wildcardHost(n int) string { return applicationName(n) + wildcardDomain }

func backendRef(n, weight int) string {
	return fmt.Sprintf("{name: %s, port: %d, weight: %d},", applicationName(n), backendPort, weight)
}

// apply creates or changes the object at an API path, which also gives it its name.
func (k *kindTrial) apply(ctx context.Context, path, manifest string) error {
	name := filepath.Base(strings.TrimSuffix(path, "/status"))
	manifest = strings.Replace(manifest, "{", "{metadata: {name: "+name+"}, ", 1)
	request := k.cluster.core.CoreV1().RESTClient().Patch(types.ApplyPatchType).AbsPath(path)
	if err := request.Param("fieldManager", "bench").Param("force", "true").Body([]byte(manifest)).Do(ctx).Error(); err != nil {
		return fmt.Errorf("applying %s: %w", path, err)
	}
	return nil
}

func (k *kindTrial) routePath(n int) string {
	if k.usesGateway {
		return httpRoutesPath + applicationName(n)
	}
	return ingressesPath + applicationName(n)
}

// applyRoute routes host n to the Service of an application.
func (k *kindTrial) applyRoute(ctx context.Context, n, backend int) error {
	if k.usesGateway {
		return k.apply(ctx, k.routePath(n), fmt.Sprintf(httpRouteYAML, wildcardHost(n), backendRef(backend, 1)))
	}
	return k.apply(ctx, k.routePath(n), fmt.Sprintf(ingressYAML, wildcardHost(n), applicationName(backend), backendPort))
}

func (k *kindTrial) forEachRoute(write func(n int) error) error {
	var writers errgroup.Group
	writers.SetLimit(applicationWriters)
	for n := range k.apps.next {
		writers.Go(func() error { return write(n) })
	}
	return writers.Wait()
}

func (k *kindTrial) createObjects(ctx context.Context) error {
	if err := k.apply(ctx, "/api/v1/namespaces/"+applicationNamespace, namespaceYAML); err != nil {
		return err
	}
	secret, err := newTLSSecret("wildcard", "*"+wildcardDomain)
	if err != nil {
		return err
	}
	if _, err := k.cluster.core.CoreV1().Secrets(applicationNamespace).Create(ctx, secret, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("creating a TLS Secret: %w", err)
	}

	err = k.forEachRoute(func(n int) error {
		return errors.Join(createBackend(ctx, k.cluster.core, applicationNamespace, applicationName(n), n), k.applyRoute(ctx, n, n))
	})
	if err != nil || !k.usesGateway {
		return err
	}

	_, err = k.swapWeights(ctx)
	return errors.Join(err, k.apply(ctx, gatewayPath, fmt.Sprintf(gatewayYAML, firstClass, 80, 443)), k.apply(ctx, httpRoutesPath+"redirect", redirectYAML))
}

// moveToTraefik changes the Gateway's class. It also writes the routes' status, so that the run does not wait for
// Traefik's rate-limited client.
func (k *kindTrial) moveToTraefik(ctx context.Context) error {
	return errors.Join(
		k.apply(ctx, gatewayAPI+"/gatewayclasses/traefik", traefikClassYAML),
		k.apply(ctx, gatewayPath, fmt.Sprintf(gatewayYAML, "traefik", 8080, 8443)),
		k.forEachRoute(func(n int) error { return k.apply(ctx, k.routePath(n)+"/status", traefikStatusYAML) }))
}

func (k *kindTrial) addRoute(ctx context.Context) (expectation, error) {
	n := k.apps.reserve()
	return expectation{host: wildcardHost(n)}, k.applyRoute(ctx, n, changedApplication)
}

// swapWeights moves all requests of the first route to the other of two Services.
func (k *kindTrial) swapWeights(ctx context.Context) (expectation, error) {
	k.weighted = 1 - k.weighted
	backends := backendRef(0, 100*(1-k.weighted)) + backendRef(1, 100*k.weighted)
	want := expectation{host: wildcardHost(0), endpoint: podAddress(2 * k.weighted)}
	return want, k.apply(ctx, k.routePath(0), fmt.Sprintf(httpRouteYAML, want.host, backends))
}
