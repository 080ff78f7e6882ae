package routes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// checkRedaction fails if a tenant's message names another namespace. The helper decide calls it for every result,
// including those of all pairs of files.
func checkRedaction(t *testing.T, in *Input, r *Result) {
	t.Helper()
	namespaces := sets.New[string]()
	for _, i := range r.objects.Members {
		namespaces.Insert(i.Namespace)
	}
	for _, s := range in.Services {
		namespaces.Insert(s.Namespace)
	}
	for _, s := range in.Secrets {
		namespaces.Insert(s.Namespace)
	}
	for _, namespace := range r.objects.Options.HostOwners {
		namespaces.Insert(namespace)
	}

	for _, p := range r.Problems {
		if p.Kind == "Service" || p.Kind == "Secret" {
			continue // the template names this object, so the operator gets the problem
		}
		text := p.ForTenant().Text()
		if others := namespacesIn(text, namespaces).Delete(p.Namespace); len(others) > 0 {
			t.Errorf("the message for %s names the namespaces %v: %s", p.Object, sets.List(others), text)
		}
	}
}

// namespacesIn returns the namespaces that occur in a text, either as a word or as in shop/web.
func namespacesIn(text string, namespaces sets.Set[string]) sets.Set[string] {
	found := sets.New[string]()
	previous := ""
	for word := range strings.FieldsSeq(text) {
		name, _, isQualified := strings.Cut(strings.Trim(word, `",;:()`), "/")
		isEnglish := slices.Contains([]string{"a", "other", "default"}, name) && !isQualified && previous != "namespace"
		if namespaces.Has(name) && !isEnglish {
			found.Insert(name)
		}
		previous = word
	}
	return found
}

func TestForTenant_RandomFleetsNameNoOtherNamespace(t *testing.T) {
	for seed := range *propertyCases {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			in, options := randomFleet(t, seed)
			decide(t, in, options)
		})
	}
}

// The operator or a ReferenceGrant can let a tenant use the objects of another namespace.
func TestForTenant_HidesSharedObjects(t *testing.T) {
	ingress := func(annotations string) string {
		annotations = strings.ReplaceAll(annotations, "auth-", "nginx.ingress.kubernetes.io/auth-")
		return "{kind: Ingress, metadata: {namespace: shop, name: web, annotations: {" + annotations + "}}, spec: {rules: [{host: x.org, " +
			"http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}"
	}
	const (
		emptySecret = "{kind: Secret, metadata: {namespace: vault, name: s}, stringData: {auth: '', ca.crt: x}}"
		gateway     = "{kind: Gateway, metadata: {namespace: shop, name: public}, spec: {gatewayClassName: holdfast, listeners: " +
			"[{name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{namespace: vault, name: s}]}}]}}"
		route = "{kind: HTTPRoute, metadata: {namespace: shop, name: web}, spec: {parentRefs: [{name: public}], " +
			"rules: [{backendRefs: [{namespace: vault, name: web, port: 80}]}]}}"
		grant = "{kind: ReferenceGrant, metadata: {namespace: vault, name: all}, spec: {to: [{kind: Service}, {kind: Secret}], from: [" +
			"{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}, " +
			"{group: gateway.networking.k8s.io, kind: Gateway, namespace: shop}]}}"
		closedService = "{kind: Service, metadata: {namespace: vault, name: web, annotations: {nginx.ingress.kubernetes.io/auth-url: x}}}"
	)

	for name, documents := range map[string][]string{
		"passwords": {
			"{kind: Options, tenants: {sharedAuthSecrets: [vault/s]}}", emptySecret, ingress("auth-type: basic, auth-secret: vault/s"),
		},
		"client CA": {"{kind: Options, tenants: {sharedClientCAs: [vault/s]}}", emptySecret, ingress("auth-tls-secret: vault/s")},
		"authentication server": {
			"{kind: Options, tenants: {authURLs: ['http://sso.vault.svc/']}}", ingress("auth-url: 'http://sso.vault.svc/'"),
		},
		"default authentication": {
			"{kind: Options, defaults: {annotations: {auth-url: 'http://sso.vault.svc/'}}}", ingress(""),
		},
		"missing Service and Secret": {gateway, route, grant},
		"annotations of a Service":   {gateway, route, grant, closedService},
	} {
		t.Run(name, func(t *testing.T) {
			in, options := decodeInput(t, documents)
			options.GatewayAPI = &v1alpha1.GatewayAPI{Class: "holdfast"}
			problems := decide(t, in, options).Problems

			namesVault := func(p model.Problem) bool { return p.Namespace == "shop" && strings.Contains(p.Text(), "vault") }
			if !slices.ContainsFunc(problems, namesVault) {
				t.Errorf("the operator does not see the object's name in %v", problems)
			}
			for _, p := range problems {
				if namesVault(p.ForTenant()) {
					t.Errorf("the tenant sees %q", p.ForTenant().Text())
				}
			}
		})
	}
}
