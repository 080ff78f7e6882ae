package routes

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/resolve"
)

// MissingEntries returns, by the path of a list in spec.ingress, the entries that the operator would have to add for the
// objects of a namespace, or of all namespaces if it is empty. needsHost selects the paths without a host that should be served.
// It never shares a host, because that is safe only together with the choice of an owner.
func (r *Result) MissingEntries(namespace string, needsHost func(model.Origin) bool) map[string][]string {
	missing := map[string][]string{}
	addIf := func(condition bool, option, entry string) {
		if condition {
			missing[option] = append(missing[option], entry)
		}
	}

	options := r.objects.Options
	for _, m := range r.objects.Members {
		if namespace != "" && m.Namespace != namespace {
			continue
		}

		for draft := range m.Drafts {
			isRefused := !draft.IsChallenge() && !r.objects.Hosts.MayUse(m.Namespace, model.AnySite) && needsHost(draft.From)
			addIf(isRefused && draft.Site == model.AnySite, "tenants.hostlessNamespaces", m.Namespace)

			mayUseClusterIP := options.Tenants.ServiceUpstreamNamespaces.Has(m.Namespace)
			addIf(draft.Traffic.ClusterIP && !mayUseClusterIP, "tenants.serviceUpstreamNamespaces", m.Namespace)

			service := r.objects.Services.Get(draft.Target())
			isExternalName := service != nil && service.Spec.Type == corev1.ServiceTypeExternalName
			mayUseExternalNames := options.Tenants.ExternalNames.Namespaces.Has(m.Namespace)
			addIf(isExternalName && !mayUseExternalNames, "tenants.externalNames.namespaces", m.Namespace)
		}

		if m.Client != nil {
			ca := m.Client.CA
			isRefused := ca.Name != "" && !options.MayUseCA(m.Namespace, ca)
			addIf(isRefused, "tenants.sharedClientCAs", ca.Namespace+"/"+ca.Name)
		}
		if m.Auth != nil {
			passwords := m.Auth.Passwords
			isRefused := passwords.Name != "" && !options.MayUsePasswords(m.Namespace, passwords)
			addIf(isRefused, "tenants.sharedAuthSecrets", passwords.Namespace+"/"+passwords.Name)
		}

		for _, entry := range resolve.MissingAuthURLs(r.objects, m) {
			addIf(true, "tenants.authURLs", entry)
		}
	}

	for wildcard, isCatchAll := range r.Owners.IsCatchAll {
		owner := r.Owners.Hosts[wildcard].Namespace
		addIf(isCatchAll && (namespace == "" || namespace == owner), "tenants.hostlessNamespaces", owner)
	}

	for option, entries := range missing {
		missing[option] = sets.List(sets.New(entries...))
	}
	return missing
}

// Dependency is one use of a Service, a Secret or a ConfigMap.
type Dependency struct {
	model.Object
	// User is the Ingress or the route that refers to the Service or the Secret. It is empty if the template refers to it.
	User model.Object
	// Port is set for a Service, Hosts for a certificate, and PasswordFormat for passwords.
	Port           networkingv1.ServiceBackendPort
	Hosts          []string
	PasswordFormat string
	// HasHeaders is true for a ConfigMap with headers.
	HasHeaders bool
	// UnlistedHosts use the certificate too if it covers them, as aliases or because of tls.includeUnlistedHosts.
	UnlistedHosts []string
}

func passwordsOf(user model.Object, a *parse.Auth) Dependency {
	d := Dependency{User: user, Object: a.Passwords, PasswordFormat: "auth-file"}
	if a.PasswordsByKey {
		d.PasswordFormat = "auth-map"
	}
	return d
}

// Dependencies returns the Services and Secrets that a decision about the Ingresses may read.
func Dependencies(ingresses []*networkingv1.Ingress, options *parse.Options) []Dependency {
	out := []Dependency{{Object: options.DefaultCertificate}, {Object: options.DefaultBackend, Port: options.DefaultBackendPort}}
	if a := options.Defaults.Auth; a != nil {
		out = append(out, passwordsOf(model.Object{}, a))
		if service := options.Defaults.AuthService(); service.Name != "" {
			out = append(out, Dependency{Object: service, Port: a.URL.Backend(service).Port})
		}
	}

	for _, source := range ingresses {
		decl := parse.NewIngress(source, options)
		out = append(out, DependenciesOf(decl, options)...)
		out[0].Hosts = append(out[0].Hosts, hostsWithoutSecret(decl)...) // out[0] is the default certificate
	}
	return slices.DeleteFunc(out, hasInvalidName)
}

// hostsWithoutSecret returns the hosts for which an Ingress asks for TLS without listing them for a Secret.
func hostsWithoutSecret(decl *parse.Declaration) (hosts []string) {
	for _, entry := range decl.TLS {
		if entry.Secret != "" {
			continue
		}

		for _, name := range entry.Names {
			hosts = append(hosts, name.Host)
		}
	}
	return append(hosts, decl.UnlistedHosts...)
}

// DependenciesOf returns the Services and Secrets of one Ingress or route.
func DependenciesOf(decl *parse.Declaration, options *parse.Options) (out []Dependency) {
	// References are added even if they are not set. hasInvalidName removes those at the end.
	for draft := range decl.Drafts {
		if draft.To != nil {
			out = append(out, Dependency{User: decl.Object, Object: draft.Target(), Port: draft.To.Port})
		}
	}

	// Standby is the Service of the default-backend annotation. Requests go to its first port, whatever the number,
	// so 80 is only a placeholder.
	out = append(out, Dependency{
		User:   decl.Object,
		Object: decl.Sibling("Service", decl.Standby),
		Port:   networkingv1.ServiceBackendPort{Number: 80},
	})

	unlisted := slices.Concat(decl.UnlistedHosts, decl.ServerAliases.Names)
	for _, entry := range decl.TLS {
		d := Dependency{User: decl.Object, Object: decl.Sibling("Secret", entry.Secret), UnlistedHosts: unlisted}
		for _, name := range entry.Names {
			d.Hosts = append(d.Hosts, name.Host)
		}

		out = append(out, d)
	}

	for _, configMap := range decl.HeaderConfigMaps() {
		out = append(out, Dependency{User: decl.Object, Object: configMap, HasHeaders: true})
	}

	if a := decl.Auth; a != nil && a.URL != nil {
		if service, ok := a.URL.Service(decl.Namespace, options); ok {
			out = append(out, Dependency{User: decl.Object, Object: service, Port: a.URL.Backend(service).Port})
		}
	}

	if a := decl.Auth; a != nil && options.MayUsePasswords(decl.Namespace, a.Passwords) {
		out = append(out, passwordsOf(decl.Object, a))
	}

	if t := decl.BackendTLS; t != nil {
		out = append(out, Dependency{User: decl.Object, Object: t.Secret})
	}

	if a := decl.Client; a != nil && options.MayUseCA(decl.Namespace, a.CA) {
		out = append(out, Dependency{User: decl.Object, Object: a.CA})
	}
	return slices.DeleteFunc(out, hasInvalidName)
}

// hasInvalidName is also true for a reference that is not set, because its name is empty.
func hasInvalidName(d Dependency) bool { return !parse.IsValidName(d.Object) }
