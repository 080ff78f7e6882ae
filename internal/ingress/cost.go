package ingress

import (
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
)

// This file says what a namespace is charged for. The charge depends only on the namespace's own objects, and not on
// whether they are served now, because a deletion elsewhere can activate them at any time.

const (
	// routeBytes is the amount of text that counts as one route.
	routeBytes = 256
	// routeRowBytes is the amount of repeated text that counts as one route. It compresses well, but a plan is
	// also limited before compression.
	routeRowBytes = 2 << 10
	// secretRouteBytes is the amount of Secret data that counts as one route. An ordinary certificate is smaller, so
	// its renewal is never growth.
	secretRouteBytes = 16 << 10
	// entryBytes is added for each word of an annotation, because a word can become a row of a map.
	entryBytes = 8
)

// The approximate space in a checkpoint, without names. See BenchmarkCapacity in package controller.
const (
	storedRowBytes  = 8
	storedFileBytes = 180
	// secretBytesPerStoredByte is the ratio between the size limits of an output and of its checkpoint.
	secretBytesPerStoredByte = 53
)

// cost is the most that an Ingress can add to an output.
type cost struct {
	// items is the number of paths and of TLS hosts without a rule, or the number of Secrets if that is larger.
	items int
	// textBytes is the size of the names, paths and annotation values.
	textBytes int
	// rowBytes is the result of repeatedBytes.
	rowBytes int
	// secrets are the names of the Secrets that the Ingress refers to.
	secrets []string
}

func (c cost) routes() int {
	return max(1, c.items, (c.textBytes+routeBytes-1)/routeBytes, (c.rowBytes+routeRowBytes-1)/routeRowBytes)
}

// CountRoutes returns how many routes an Ingress counts as. That is usually the number of its paths, but it is
// more if the Ingress has further TLS hosts or much text.
func CountRoutes(i *networkingv1.Ingress) int { return costOf(i).routes() }

func costOf(i *networkingv1.Ingress) cost {
	c := cost{textBytes: len(i.Name) + annotationBytes(i), rowBytes: repeatedBytes(i), secrets: secretsOf(i)}
	hosts := sets.New[string]()
	hostBytes := 0
	for _, rule := range i.Spec.Rules {
		if !hosts.Has(rule.Host) {
			hosts.Insert(rule.Host)
			hostBytes += len(rule.Host)
		}
		paths := pathsOf(&rule)
		c.items += max(1, len(paths))
		for _, p := range paths {
			c.textBytes += len(escape(p.Path))
		}
	}
	// A host is in the host map and in a path map. A TLS host is in the TLS map and in the crt-list.
	c.textBytes += 2 * hostBytes
	// These annotations add a route for each host, and the second one also a TLS host.
	for _, key := range keys(ingressNginx, "app-root from-to-www-redirect") {
		if i.Annotations[key] != "" {
			c.items += hosts.Len()
			c.textBytes += 3 * hostBytes
		}
	}
	for _, entry := range i.Spec.TLS {
		c.textBytes += entryBytes + len(entry.SecretName)
		if len(entry.Hosts) == 0 {
			c.textBytes += 2 * hostBytes
		}
		for _, host := range entry.Hosts {
			c.textBytes += 2 * len(host)
			if !hosts.Has(host) {
				c.items++
			}
		}
	}
	if len(i.Spec.TLS) > 0 {
		isListed := tlsMatcher(i)
		for host := range hosts {
			if !isListed(host) {
				c.textBytes += 2 * len(host) // see Options.TLSForUnlistedHosts
			}
		}
	}
	for service := range servicePortsOf(i) {
		c.textBytes += 2 * (len(service.Name) + len(service.Port.Name))
	}
	c.items = max(c.items, len(c.secrets))
	return c
}

// annotationBytes returns the size of the annotation values that can reach an output.
func annotationBytes(i *networkingv1.Ingress) (bytes int) {
	for key, value := range i.Annotations {
		if group := annotationsByKey[key]; group != nil && group.support == implemented {
			bytes += len(value) + len(splitList(value))*entryBytes
		}
	}
	return bytes
}

// perPathAnnotations are the annotations whose value is printed for each path.
var perPathAnnotations = keys(ingressNginx, "rewrite-target x-forwarded-prefix upstream-vhost session-cookie-path session-cookie-domain")

// repeatedBytes estimates the size of the map rows of an Ingress, in which names and values are repeated.
func repeatedBytes(i *networkingv1.Ingress) (bytes int) {
	// addressBits is the longest network in the key of a row.
	const addressBits = 128
	names := 2*len(i.Namespace) + len(i.Name)
	perPath := 0
	for key, value := range i.Annotations {
		if group := annotationsByKey[key]; group != nil && group.support == implemented {
			bytes += len(splitList(value)) * (len(i.Namespace) + min(len(i.Name), maxIDNameBytes) + addressBits)
		}
		if slices.Contains(perPathAnnotations, key) {
			perPath += len(value) + names*(1+strings.Count(value, "$"))
		}
	}
	for _, rule := range i.Spec.Rules {
		for _, p := range pathsOf(&rule) {
			// A protected path has a row for each other spelling, or for each start of its expression.
			rows := 1 + len(reservedCharacter.FindAllStringIndex(p.Path, maxRespellings))
			rows = max(rows, min(maxStarts, 1<<min(strings.Count(p.Path, "|"), maxStarts)))
			if !strings.HasSuffix(p.Path, "/") && ptr.Deref(p.PathType, "") != networkingv1.PathTypeExact {
				rows = max(rows, 2) // a string prefix has a second row
			}
			bytes += perPath + rows*(names+len(rule.Host)+len(p.Path))
		}
		if i.Spec.DefaultBackend != nil {
			bytes += perPath + names + len(rule.Host)
		}
	}
	return bytes
}

func pathsOf(rule *networkingv1.IngressRule) []networkingv1.HTTPIngressPath {
	if rule.HTTP == nil {
		return nil
	}
	return rule.HTTP.Paths
}

// servicePortsOf returns the Service ports that an Ingress refers to.
func servicePortsOf(i *networkingv1.Ingress) sets.Set[networkingv1.IngressServiceBackend] {
	ports := sets.New[networkingv1.IngressServiceBackend]()
	for _, b := range backendsOf(i) {
		if b.Service != nil {
			ports.Insert(*b.Service)
		}
	}
	return ports
}

// secretsOf returns the distinct names of the Secrets that an Ingress refers to, in any order.
func secretsOf(i *networkingv1.Ingress) []string {
	annotated, tls := SecretNames(i)
	return sets.New(annotated...).Insert(tls...).UnsortedList()
}

// CountSecretRoutes returns how many routes the data of a Secret counts as, if an Ingress refers to it.
func CountSecretRoutes(data map[string][]byte) int { return dataBytes(data) / secretRouteBytes }

func dataBytes(data map[string][]byte) (bytes int) {
	for key, value := range data {
		bytes += len(key) + len(value)
	}
	return bytes
}

// countUsage sets Result.Usage.
func (d *decision) countUsage() {
	u := Usage{Certificates: len(d.result.Certificates), Namespaces: map[string]NamespaceUsage{}, SecretRoutes: map[Object]int{}}
	u.Quota = Quota{Class: d.options.Class, Classes: d.in.Classes, Limits: d.options.NamespaceLimits}
	charge := func(namespace string, routes, bytes int) {
		n := u.Namespaces[namespace]
		n.Routes += routes
		n.Bytes += bytes
		n.RouteLimit = d.options.LimitsOf(namespace).Routes
		u.Namespaces[namespace] = n
		u.Routes += routes
		u.Bytes += bytes
	}
	secrets := d.secretsByName()
	served := slices.DeleteFunc(slices.Clone(d.ingresses), func(c *ingressInfo) bool { return !d.isAdmitted(c) })
	for _, c := range served {
		charge(c.Namespace, c.cost.routes(), 0)
		if c.hasHost {
			charge(c.Namespace, 0, c.cost.textBytes+c.cost.items*storedRowBytes)
		}
		for _, name := range c.cost.secrets {
			if s := secrets[Object{"Secret", c.Namespace, name}]; s != nil && s.bytes >= secretRouteBytes {
				u.SecretRoutes[s.Object] = s.bytes / secretRouteBytes
			}
		}
	}
	for _, c := range d.result.Certificates {
		if strings.HasPrefix(c.File, defaultStem) {
			continue
		}
		charge(c.Secret.Namespace, 0, max(storedFileBytes, len(c.PEM)/secretBytesPerStoredByte))
		// Hosts can keep earlier certificates of a Secret beside its current one, and each client CA needs a copy.
		if (c.KeyPair != secrets[c.Secret].pair || c.ClientCA != nil) && len(c.PEM) >= secretRouteBytes {
			charge(c.Secret.Namespace, len(c.PEM)/secretRouteBytes, 0)
		}
	}
	for secret, routes := range u.SecretRoutes {
		charge(secret.Namespace, routes, 0)
	}
	d.countChallenges(&u, served)
	d.result.Usage = u
}

// AddsLargeSecret reports whether a revision of an Ingress refers to one of SecretRoutes that an earlier one does not.
func (u *Usage) AddsLargeSecret(before, after *networkingv1.Ingress) bool {
	for name := range sets.New(secretsOf(after)...).Delete(secretsOf(before)...) {
		if u.SecretRoutes[Object{"Secret", after.Namespace, name}] > 0 {
			return true
		}
	}
	return false
}
