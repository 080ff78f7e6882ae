package preview

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// gzipTypes is the default of ingress-nginx, without text/html.
const gzipTypes = `application/atom+xml application/javascript application/x-javascript application/json application/rss+xml application/vnd.ms-fontobject
	application/x-font-ttf application/x-web-app-manifest+json application/xhtml+xml application/xml font/opentype image/svg+xml image/x-icon
	text/css text/javascript text/plain text/x-component`

// validValues has, by key of ingress-nginx's ConfigMap, the values that the Ingress library accepts.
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
// translated, because Holdfast would take its host for a public name.
var shortServiceURL = regexp.MustCompile(`^https?://[\w-]+\.[\w-]+(:|/|$)`)

// translate returns the settings that replace a key of ingress-nginx's ConfigMap, or nil if there are none.
// data is the content of that ConfigMap, with only trimmed and valid values.
func (in *Input) translate(data map[string]string, key string) settings {
	value := data[key]
	switch key {
	case "proxy-body-size", keyRequestBuffering, "proxy-read-timeout", "proxy-send-timeout", "upstream-hash-by", "ssl-redirect", "force-ssl-redirect", "whitelist-source-range", "allowlist-source-range",
		"global-auth-method", "global-auth-signin", "global-auth-signin-redirect-param", "global-auth-response-headers",
		"global-auth-request-redirect", "global-auth-snippet", "global-auth-always-set-cookie":
		return defaultsOf("annotations", settings{strings.TrimPrefix(key, "global-"): value})
	case "global-auth-url":
		if shortServiceURL.MatchString(value) {
			return nil
		}
		return defaultsOf("annotations", settings{"auth-url": value})
	case keyCustomErrors, keyDisableErrors:
		return defaultsOf("annotations", settings{key: value})
	case "denylist-source-range":
		return defaultsOf("annotations", settings{key: strings.Trim(value+","+data["block-cidrs"], ",")})
	case "block-cidrs":
		// These networks join the default deny list, which is locked so that no Ingress can override it.
		return merged(in.translate(data, "denylist-source-range"), defaultsOf("locked", listOf("denylist-source-range")))
	case "service-upstream":
		return merged(defaultsOf("annotations", settings{key: value}), settings{"ingress": settings{"serviceUpstreamNamespaces": listOf("*")}})
	case "no-auth-locations":
		// Exempt paths would skip the source lists too, so the key is translated only if there are none.
		hasSourceLists := data["whitelist-source-range"]+data["allowlist-source-range"]+data["denylist-source-range"]+data["block-cidrs"] != ""
		if data["global-auth-url"] != "" && !hasSourceLists {
			return defaultsOf("exemptPaths", listOf(value))
		}
	case "proxy-set-headers":
		return defaultHeaders("requestHeaders", in.entriesOf(value))
	case "add-headers":
		return defaultHeaders("responseHeaders", in.entriesOf(value))
	case "hide-headers":
		return defaultHeaders("responseHeaders", hiddenHeaders(value, in.entriesOf(data["add-headers"])))
	case "limit-req-status-code", "limit-conn-status-code":
		// Holdfast has one status for both limits. If the keys differ, limit-req-status-code wins.
		if winner := cmp.Or(data["limit-req-status-code"], value); value == winner {
			code, _ := strconv.Atoi(value)
			return settings{"rateLimitStatus": code}
		}
	case "use-gzip", "gzip-types":
		if isTrue(data["use-gzip"]) {
			return settings{"compressedTypes": listOf("text/html " + cmp.Or(data["gzip-types"], gzipTypes))}
		}
	case "ssl-protocols":
		return translateTLSVersions(value, data["ssl-ciphers"])
	case "ssl-ciphers":
		return settings{"tlsCiphers": value}
	case "hsts", "hsts-max-age", "hsts-include-subdomains", "hsts-preload":
		return translateHSTS(data)
	case "keep-alive":
		seconds, _ := strconv.Atoi(value)
		return settings{"keepAliveSeconds": seconds}
	case "use-proxy-protocol":
		return settings{"proxyProtocol": isTrue(value)}
	case "disable-access-log":
		return settings{"accessLog": !isTrue(value)}
	case "use-forwarded-headers", "enable-real-ip", "proxy-real-ip-cidr":
		return translateProxies(data)
	}
	return nil
}

// These match the cipher lists that the Ingress library's snippet "ciphers" rejects for TLS 1.0 and 1.1.
var (
	addsNoOldSuite   = regexp.MustCompile(`^(([!+@-]|[^:]*(GCM|CCM|CHACHA20|SHA256|SHA384|TLSv1[.]2))[^:]*|:)*$`)
	forbidsOldSuites = regexp.MustCompile(`@SECLEVEL=[1-5]|!(SHA1?|CBC)(:|$)`)
)

// translateTLSVersions omits TLS 1.0 and 1.1 if ssl-ciphers rules them out, because they then fail in nginx too.
// The default ciphers of ingress-nginx rule them out.
func translateTLSVersions(protocols, ciphers string) settings {
	needsTLS12 := ciphers == "" || addsNoOldSuite.MatchString(ciphers) || forbidsOldSuites.MatchString(ciphers)
	versions := sets.New[string]()
	for version := range strings.FieldsSeq(protocols) {
		if version == "TLSv1" {
			version = "TLSv1.0"
		}
		if version >= "TLSv1.2" || !needsTLS12 {
			versions.Insert(version)
		}
	}
	if len(versions) == 0 {
		return nil
	}
	return settings{"tlsVersions": exactSet(sets.List(versions))}
}

func translateHSTS(data map[string]string) settings {
	if !isTrue(cmp.Or(data["hsts"], "true")) {
		return settings{}
	}
	header := "max-age=" + cmp.Or(data["hsts-max-age"], "31536000")
	if isTrue(cmp.Or(data["hsts-include-subdomains"], "true")) {
		header += "; includeSubDomains"
	}
	if isTrue(data["hsts-preload"]) {
		header += "; preload"
	}
	return settings{"hsts": header}
}

// translateProxies returns the trustedProxies setting, or nil. ingress-nginx trusts all addresses by default. That is
// never translated, because any client could then forge its address and pass a source list.
func translateProxies(data map[string]string) settings {
	networks := listOf(data["proxy-real-ip-cidr"])
	for _, each := range networks {
		text, _ := each.(string)
		if !isAddressOrSubnet(text) {
			return nil
		}
	}
	trustsHeaders := isTrue(data["use-forwarded-headers"]) || isTrue(data["enable-real-ip"])
	// With the PROXY protocol, the networks are those that may send its header, so they are not translated.
	if len(networks) == 0 || isTrue(data["use-proxy-protocol"]) || !trustsHeaders {
		return nil
	}
	return settings{"trustedProxies": networks}
}

// isAddressOrSubnet is false for invalid text, and for a network that covers all addresses.
func isAddressOrSubnet(text string) bool {
	if _, err := netip.ParseAddr(text); err == nil {
		return true
	}
	network, err := netip.ParsePrefix(text)
	return err == nil && network.Bits() > 0
}

func defaultHeaders(field string, headers settings) settings {
	if headers == nil {
		return nil
	}
	return defaultsOf(field, headers)
}

// hiddenHeaders gives each of the listed names an empty value, which removes the header, unless added sets it too.
func hiddenHeaders(names string, added settings) settings {
	headers := settings{}
	for name := range strings.FieldsSeq(strings.ToLower(strings.ReplaceAll(names, ",", " "))) {
		headers[name] = cmp.Or[any](added[name], "")
	}
	return headers
}

// entriesOf returns the data of the ConfigMap "namespace/name" with lower-case keys, or nil if it is not in the input.
func (in *Input) entriesOf(name string) settings {
	at := slices.IndexFunc(in.ConfigMaps, func(c *corev1.ConfigMap) bool { return c.Namespace+"/"+c.Name == name })
	if at < 0 {
		return nil
	}
	entries := settings{}
	for key, value := range in.ConfigMaps[at].Data {
		entries[strings.ToLower(key)] = strings.TrimSpace(value)
	}
	return entries
}

// MissingConfigMaps returns the ConfigMaps with headers, or with TCP and UDP services, that ingress-nginx uses but the input lacks.
func (in *Input) MissingConfigMaps(r *Request) (out []model.Object) {
	var references []string
	for _, c := range in.ConfigMaps {
		references = append(references, c.Data["add-headers"], c.Data["proxy-set-headers"])
	}
	for _, flags := range in.controllers(r) {
		references = append(references, flags["--tcp-services-configmap"], flags["--udp-services-configmap"])
	}
	for _, reference := range references {
		if namespace, name, ok := strings.Cut(reference, "/"); ok && in.entriesOf(reference) == nil {
			out = append(out, model.Object{Kind: "ConfigMap", Namespace: namespace, Name: name})
		}
	}
	return slices.DeleteFunc(out, func(o model.Object) bool { return !parse.IsValidName(o) })
}
