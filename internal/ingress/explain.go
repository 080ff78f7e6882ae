package ingress

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
)

// This file exposes the details of a decision that package preview needs.

// Explanation is a Result together with the decision that produced it.
type Explanation struct {
	*Result
	d *decision
	// stringPrefixes has the Match of each string prefix.
	stringPrefixes sets.Set[string]
}

// Explain decides as a Decider without an earlier decision does.
func Explain(in *Input, options Options) *Explanation {
	decider := Decider{Options: options}
	result := decider.Decide(in)
	e := &Explanation{result, decider.last, sets.New[string]()}
	for i := range result.Prefixes {
		if result.Prefixes[i].isStringPrefix {
			e.stringPrefixes.Insert(result.Prefixes[i].Match)
		}
	}
	return e
}

// IsStringPrefix reports whether a path such as /app also matches /apple on a canonical host.
func (e *Explanation) IsStringPrefix(host, path string) bool {
	return e.stringPrefixes.Has(host + escape(path) + "/")
}

// HasExpressions reports whether regular expressions are served on a canonical host.
func (e *Explanation) HasExpressions(host string) bool { return len(e.d.expressions[host]) > 0 }

// AffectsRoutes is false for a problem that concerns only certificates.
func (e *Explanation) AffectsRoutes(p Problem) bool {
	return e.d.problems[p] && (p.Reason != ReasonHostMissing || !e.d.options.allowsHostless(p.Namespace))
}

// MissingEntries returns, by the name of a list in Options, the entries that the operator would have to add for the
// Ingresses of a namespace, or of all namespaces if it is empty.
func (e *Explanation) MissingEntries(namespace string) map[string][]string {
	missing := map[string][]string{}
	add := func(option, entry string) { missing[option] = append(missing[option], entry) }
	d := e.d
	for _, c := range d.ingresses {
		if c.ignored || namespace != "" && c.Namespace != namespace {
			continue
		}
		isHostless := len(c.Spec.Rules) == 0 || slices.ContainsFunc(c.Spec.Rules, func(r networkingv1.IngressRule) bool { return r.Host == "" })
		if isHostless && !d.options.allowsHostless(c.Namespace) {
			add("hostlessNamespaces", c.Namespace)
		}
		for _, host := range c.hosts {
			if host != "" && d.owners.ownerOf(host) != c.Namespace && !d.options.isShared(host) {
				add("sharedHosts", host)
			}
		}
		for port := range servicePortsOf(c.Ingress) {
			s := d.services[Object{"Service", c.Namespace, port.Name}]
			if s != nil && s.Spec.Type == corev1.ServiceTypeExternalName && !d.options.ExternalNames.allows(c.Namespace) {
				add("externalNames.namespaces", c.Namespace)
			}
		}
		if ca, ok := annotatedSecret(c.Ingress, "auth-tls-secret"); ok && !d.options.mayUseCA(c.Namespace, ca) {
			add("sharedClientCAs", ca.Namespace+"/"+ca.Name)
		}
		if secret, ok := annotatedSecret(c.Ingress, "auth-secret"); ok && !d.options.mayUsePasswords(c.Namespace, secret) {
			add("sharedAuthSecrets", secret.Namespace+"/"+secret.Name)
		}
		if s := serviceUpstreamFeature.of(&c.parsed.settings); s != nil && s.enabled && !d.options.allowsServiceUpstream(c.Namespace) {
			add("serviceUpstreamNamespaces", c.Namespace)
		}
		if entry, isMissing := d.missingAuthURL(c); isMissing {
			add("authURLs", entry)
		}
	}
	for option, entries := range missing {
		missing[option] = sets.List(sets.New(entries...))
	}
	return missing
}

func (o *Options) mayUseCA(namespace string, ca Object) bool {
	return ca.Namespace == namespace || slices.Contains(o.SharedClientCAs, ca.Namespace+"/"+ca.Name)
}

// annotatedSecret returns the Secret that an annotation names, whether or not the Ingress may use it.
func annotatedSecret(i *networkingv1.Ingress, key string) (_ Object, ok bool) {
	secret := Object{"Secret", i.Namespace, strings.TrimSpace(i.Annotations[ingressNginx+key])}
	if namespace, name, found := strings.Cut(secret.Name, "/"); found {
		secret = Object{"Secret", namespace, name}
	}
	return secret, secret.isValidName()
}

func (o Object) isValidName() bool {
	return len(validation.IsDNS1123Label(o.Namespace)) == 0 && len(validation.IsDNS1123Subdomain(o.Name)) == 0
}

// OfClass returns the Ingresses that a fleet with the class serves, oldest first.
func OfClass(in *Input, class string) (out []*networkingv1.Ingress) {
	for _, c := range newDecision(in, &Options{Class: class}).selectIngresses(in.Ingresses, nil) {
		out = append(out, c.Ingress)
	}
	return out
}

// Dependency is one use of a Service or a Secret.
type Dependency struct {
	Object
	// Ingress is empty if the options name the object.
	Ingress Object
	// Port is set for a Service, Hosts for a certificate, and PasswordFormat for passwords.
	Port           networkingv1.ServiceBackendPort
	Hosts          []string
	PasswordFormat string
}

// Dependencies returns the Services and Secrets that a decision about the Ingresses may read.
func Dependencies(ingresses []*networkingv1.Ingress, options *Options) []Dependency {
	to := options.DefaultBackend
	out := []Dependency{{Object: options.DefaultCertificate}, {Object: Object{"Service", to.Namespace, to.Service}, Port: to.backend().Service.Port}}
	for _, i := range ingresses {
		add := func(d Dependency) {
			d.Ingress = Object{"Ingress", i.Namespace, i.Name}
			out = append(out, d)
		}
		for _, b := range backendsOf(i) {
			if b.Service != nil {
				add(Dependency{Object: Object{"Service", i.Namespace, b.Service.Name}, Port: b.Service.Port})
			}
		}
		for _, entry := range i.Spec.TLS {
			var hosts []string
			for _, host := range entry.Hosts {
				hosts = append(hosts, RuleHost(host))
			}
			for at := 0; len(entry.Hosts) == 0 && at < len(i.Spec.Rules); at++ {
				hosts = append(hosts, RuleHost(i.Spec.Rules[at].Host))
			}
			add(Dependency{Object: Object{"Secret", i.Namespace, entry.SecretName}, Hosts: hosts})
		}
		if u := authURLOf(i); u != nil {
			if service, ok := u.service(i.Namespace, options); ok {
				add(Dependency{Object: service, Port: u.servicePort()})
			}
		}
		if secret, ok := annotatedSecret(i, "auth-secret"); ok && options.mayUsePasswords(i.Namespace, secret) {
			add(Dependency{Object: secret, PasswordFormat: cmp.Or(i.Annotations[ingressNginx+"auth-secret-type"], "auth-file")})
		}
		if ca, ok := annotatedSecret(i, "auth-tls-secret"); ok && options.mayUseCA(i.Namespace, ca) {
			add(Dependency{Object: ca})
		}
	}
	return slices.DeleteFunc(out, func(d Dependency) bool { return !d.isValidName() })
}
