package preview

import (
	"cmp"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// gzipTypes is the default of ingress-nginx, without text/html.
const gzipTypes = `application/atom+xml application/javascript application/x-javascript application/json application/rss+xml application/vnd.ms-fontobject
	application/x-font-ttf application/x-web-app-manifest+json application/xhtml+xml application/xml font/opentype image/svg+xml image/x-icon
	text/css text/javascript text/plain text/x-component`

// validValues has, by key of ingress-nginx's ConfigMap, the values that the built-in template accepts.
// Package parse validates the other keys.
var validValues = map[string]*regexp.Regexp{
	"limit-req-status-code":  regexp.MustCompile(`^[45]\d\d$`),
	"limit-conn-status-code": regexp.MustCompile(`^[45]\d\d$`),
	"ssl-protocols":          regexp.MustCompile(`^(TLSv1(\.[1-3])?(\s+|$))+$`),
	"ssl-ciphers":            regexp.MustCompile(`^[\w:!+@=.-]+$`),
	"gzip-types":             regexp.MustCompile(`^([a-z]+/[a-z0-9.+-]+(\s+|$))+$`),
	"keep-alive":             regexp.MustCompile(`^[1-9]\d{0,4}$`),
	"hsts-max-age":           regexp.MustCompile(`^\d+$`),
}

// shortServiceURL matches a URL such as http://auth.shop/, which relies on the DNS search path of a pod. It is not
// translated, because Holdfast would take its host for a public name. Every host with exactly two labels matches, so
// http://example.com/ does too, and http://auth.shop.svc.cluster.local/ does not.
var shortServiceURL = regexp.MustCompile(`^https?://[\w-]+\.[\w-]+(:|/|$)`)

// translate writes the equivalent of one key of ingress-nginx's ConfigMap into c, and reports whether there is one.
// data is the whole ConfigMap, with only trimmed and valid values, because some keys depend on others.
//
// c must be a copy of the settings. If translate returns false, c may be partly changed, so discard it.
//
// If c already has the effect of the key, it stays unchanged. The caller relies on that: it translates into a copy of the
// installed settings, and concludes that the key is carried over if the copy is still equal to them.
func (in *Input) translate(data map[string]string, key string, c *v1alpha1.IngressConfig) bool {
	value := data[key]
	number, _ := strconv.ParseInt(value, 10, 32)
	annotate := func(name, value string) {
		setEntries(&c.Defaults.Annotations, map[string]v1alpha1.AnnotationValue{name: v1alpha1.AnnotationValue(value)})
	}

	switch key {
	case keyBodySize, keyRequestBuffering, "proxy-cookie-domain", "proxy-cookie-path",
		"proxy-read-timeout", "proxy-send-timeout", "upstream-hash-by", "ssl-redirect",
		"force-ssl-redirect", "whitelist-source-range", "allowlist-source-range",
		"global-auth-method", "global-auth-signin", "global-auth-signin-redirect-param", "global-auth-response-headers",
		"global-auth-request-redirect", "global-auth-snippet", "global-auth-always-set-cookie", keyCustomErrors, keyDisableErrors:
		annotate(strings.TrimPrefix(key, "global-"), value)
	case "proxy-redirect-from", "proxy-redirect-to":
		// Each is invalid without the other.
		annotate("proxy-redirect-from", cmp.Or(data["proxy-redirect-from"], "off"))
		annotate("proxy-redirect-to", cmp.Or(data["proxy-redirect-to"], "off"))
	case "global-auth-url":
		// The key becomes the default for the annotation auth-url, unless its URL is like http://auth.shop/ (see shortServiceURL).
		annotate("auth-url", value)
		return !shortServiceURL.MatchString(value)
	case "denylist-source-range":
		annotate(key, strings.Trim(value+","+data["block-cidrs"], ","))
	case "block-cidrs":
		// These networks join the default deny list, which is locked so that no Ingress can override it.
		if !slices.Contains(c.Defaults.Locked, "denylist-source-range") {
			c.Defaults.Locked = append(c.Defaults.Locked, "denylist-source-range")
		}
		return in.translate(data, "denylist-source-range", c)
	case "service-upstream":
		annotate(key, value)
		setList(&c.Tenants.ServiceUpstreamNamespaces, "*")
	case "no-auth-locations":
		setList(&c.Defaults.ExemptPaths, value)
		// Exempt paths would skip the source lists too, so the key is translated only if there are none.
		hasSourceLists := data["whitelist-source-range"]+data["allowlist-source-range"]+data["denylist-source-range"]+
			data["block-cidrs"] != ""
		return data["global-auth-url"] != "" && !hasSourceLists
	case "proxy-set-headers":
		setEntries(&c.Defaults.RequestHeaders, in.entriesOf(value))
		return in.entriesOf(value) != nil
	case "add-headers":
		setEntries(&c.Defaults.ResponseHeaders, in.entriesOf(value))
		return in.entriesOf(value) != nil
	case "hide-headers":
		// An empty value removes the header, unless add-headers sets it too.
		added := in.entriesOf(data["add-headers"])
		for _, name := range listOf[string](strings.ToLower(value)) {
			setEntries(&c.Defaults.ResponseHeaders, map[string]string{name: added[name]})
		}
	case "limit-req-status-code", "limit-conn-status-code":
		c.Traffic.RateLimitStatus = int32(number)
		// Holdfast has one status for both limits. If the keys differ, limit-req-status-code wins, and
		// limit-conn-status-code has no translation.
		requestStatus := data["limit-req-status-code"]
		return requestStatus == "" || value == requestStatus
	case "use-gzip", "gzip-types":
		setList(&c.Traffic.CompressedTypes, "text/html "+cmp.Or(data["gzip-types"], gzipTypes))
		return isTrue(data["use-gzip"])
	case "ssl-protocols":
		// Require exactly these versions. setList would accept a list with additional ones, such as TLSv1.0, which lets
		// in clients that ingress-nginx refuses.
		versions := translateTLSVersions(value, data["ssl-ciphers"])
		if !versions.Equal(sets.New(c.TLS.Versions...)) {
			c.TLS.Versions = sets.List(versions)
		}
		return len(versions) > 0
	case "ssl-ciphers":
		c.TLS.Ciphers = value
	case "hsts", "hsts-max-age", "hsts-include-subdomains", "hsts-preload":
		c.TLS.HSTS = cmp.Or(translateHSTS(data), c.TLS.HSTS)
	case "keep-alive":
		c.Limits.KeepAliveSeconds = int32(number)
	case "use-proxy-protocol":
		c.Listeners.ProxyProtocol = isTrue(value)
	case "disable-access-log", "disable-http-access-log":
		c.AccessLog.Enabled = new(!isTrue(value))
	case "ssl-reject-handshake":
		c.TLS.FallbackCertificate = &v1alpha1.NamespacedReference{}
		return isTrue(value)
	case "disable-ipv6":
		c.Listeners.Addresses = []v1alpha1.ListenAddress{"0.0.0.0"}
		return isTrue(value)
	case "use-forwarded-headers", "enable-real-ip", "proxy-real-ip-cidr":
		setList(&c.Listeners.TrustedProxies, data["proxy-real-ip-cidr"])
		return namesTrustedProxies(data)
	default:
		return false
	}
	return true
}

func listOf[S ~string](text string) (out []S) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		out = append(out, S(word))
	}
	return out
}

// setList leaves a list unchanged if it contains all words of text, because it then has the wanted effect (see translate).
// Otherwise it overwrites the list, and does not merge. For the text "a,b", [b a c] is kept, and [a c] becomes [a b].
func setList[L ~[]S, S ~string](list *L, text string) {
	if words := listOf[S](text); !sets.New(*list...).HasAll(words...) {
		*list = words
	}
}

func setEntries[V any](target *map[string]V, entries map[string]V) {
	if *target == nil && len(entries) > 0 {
		*target = map[string]V{}
	}
	maps.Copy(*target, entries)
}

// These match the cipher lists that the built-in template's snippet "ciphers" rejects for TLS 1.0 and 1.1.
var (
	// addsNoOldSuite matches if each entry either adds no suite (it starts with !, +, @ or -), or adds only suites that
	// need TLS 1.2. It matches "ECDHE-RSA-AES128-GCM-SHA256:!aNULL", but not "HIGH:!aNULL".
	addsNoOldSuite = regexp.MustCompile(`^(([!+@-]|[^:]*(GCM|CCM|CHACHA20|SHA256|SHA384|TLSv1[.]2))[^:]*|:)*$`)
	// forbidsOldSuites matches if one entry rules out the old suites, as in "HIGH:!SHA1" or "DEFAULT:@SECLEVEL=2".
	forbidsOldSuites = regexp.MustCompile(`@SECLEVEL=[1-5]|!(SHA1?|CBC)(:|$)`)
)

// translateTLSVersions omits TLS 1.0 and 1.1 if ssl-ciphers rules them out, because they then fail in nginx too.
// The default ciphers of ingress-nginx rule them out.
func translateTLSVersions(protocols, ciphers string) sets.Set[v1alpha1.TLSVersion] {
	needsTLS12 := ciphers == "" || addsNoOldSuite.MatchString(ciphers) || forbidsOldSuites.MatchString(ciphers)
	versions := sets.New[v1alpha1.TLSVersion]()
	for version := range strings.FieldsSeq(protocols) {
		if version == "TLSv1" {
			version = "TLSv1.0"
		}
		if version >= "TLSv1.2" || !needsTLS12 {
			versions.Insert(v1alpha1.TLSVersion(version))
		}
	}
	return versions
}

func translateHSTS(data map[string]string) string {
	if !isTrue(cmp.Or(data["hsts"], "true")) {
		return ""
	}

	header := "max-age=" + cmp.Or(data["hsts-max-age"], "31536000")
	if isTrue(cmp.Or(data["hsts-include-subdomains"], "true")) {
		header += "; includeSubDomains"
	}
	if isTrue(data["hsts-preload"]) {
		header += "; preload"
	}
	return header
}

// namesTrustedProxies reports whether proxy-real-ip-cidr can become listeners.trustedProxies. ingress-nginx trusts all
// addresses by default. That is never translated, because any client could then forge its address and pass a source list.
func namesTrustedProxies(data map[string]string) bool {
	networks := listOf[string](data["proxy-real-ip-cidr"])
	for _, network := range networks {
		if !isAddressOrSubnet(network) {
			return false
		}
	}

	trustsHeaders := isTrue(data["use-forwarded-headers"]) || isTrue(data["enable-real-ip"])
	// With the PROXY protocol, the networks are those that may send its header, so they are not translated.
	return trustsHeaders && len(networks) > 0 && !isTrue(data["use-proxy-protocol"])
}

// isAddressOrSubnet is false for invalid text, and for a network that covers all addresses.
func isAddressOrSubnet(text string) bool {
	if _, err := netip.ParseAddr(text); err == nil {
		return true
	}
	network, err := netip.ParsePrefix(text)
	return err == nil && network.Bits() > 0
}

// entriesOf returns the data of the ConfigMap "namespace/name" with lower-case keys, or nil if it is not in the input.
func (in *Input) entriesOf(name string) map[string]string {
	at := slices.IndexFunc(in.ConfigMaps, func(c *corev1.ConfigMap) bool { return c.Namespace+"/"+c.Name == name })
	if at < 0 {
		return nil
	}
	entries := map[string]string{}
	for key, value := range in.ConfigMaps[at].Data {
		entries[strings.ToLower(key)] = strings.TrimSpace(value)
	}
	return entries
}

// missingConfigMaps returns the ConfigMaps with headers, or with TCP and UDP services, that ingress-nginx uses but the input lacks.
func (in *Input) missingConfigMaps(controllers []map[string]string) (out []model.Object) {
	var references []string
	for _, c := range in.ConfigMaps {
		references = append(references, c.Data["add-headers"], c.Data["proxy-set-headers"])
	}

	for _, flags := range controllers {
		references = append(references, flags["--tcp-services-configmap"], flags["--udp-services-configmap"])
	}

	for _, reference := range references {
		if namespace, name, ok := strings.Cut(reference, "/"); ok && in.entriesOf(reference) == nil {
			out = append(out, model.Object{Kind: "ConfigMap", Namespace: namespace, Name: name})
		}
	}
	return slices.DeleteFunc(out, func(o model.Object) bool { return !parse.IsValidName(o) })
}
