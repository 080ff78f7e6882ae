package preview

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// globalSetting is a group of keys in the ConfigMap of ingress-nginx.
type globalSetting struct {
	// keys are separated by spaces. harmless has the values that match what Holdfast does, besides an empty one.
	keys     string
	harmless []string
	// fix is the advice for a value that cannot be translated. If it is empty, the key gets no finding.
	fix string
	// protects is true if requests that the setting denies could reach the applications.
	protects bool
	// unnoticed is true if the setting has no effect by itself, so that it gets only a note.
	unnoticed bool
	// isOverridden reports whether the annotations of an Ingress replace the key. It is nil if none can.
	isOverridden func(i *networkingv1.Ingress, key string) bool
	// isReplaced reports whether the operator has set an equivalent option, so that the key needs no finding. It may be nil.
	isReplaced func(*parse.Options) bool
}

var off = []string{"false", "off", "0"}

var globalSettings = []globalSetting{
	{
		keys: "whitelist-source-range allowlist-source-range", protects: true, fix: sameAnnotation,
		isOverridden: func(i *networkingv1.Ingress, _ string) bool {
			return hasAnnotation(i, "allowlist-source-range") || hasAnnotation(i, "whitelist-source-range")
		},
	},
	{
		keys: "global-auth-url", protects: true, fix: "set auth-url in spec.ingress.defaults.annotations, with a full host name such as NAME.NAMESPACE.svc",
		isReplaced: func(o *parse.Options) bool { return o.Defaults.Annotations["auth-url"] != "" },
		isOverridden: func(i *networkingv1.Ingress, _ string) bool {
			return hasAnnotation(i, "auth-url") || annotation(i, "enable-global-auth") == "false"
		},
	},
	{
		keys:     "global-auth-snippet global-auth-response-headers global-auth-method",
		protects: true,
		fix:      sameAuthAnnotation,
	},
	{keys: "denylist-source-range force-ssl-redirect", harmless: off, protects: true, isOverridden: hasAnnotation, fix: sameAnnotation},
	{keys: "block-cidrs", protects: true, fix: addRules + "http-request deny if { src NETWORK }"},
	{keys: "block-user-agents", protects: true, fix: addRules + "http-request deny if { req.fhdr(User-Agent) -i -m reg 'EXPRESSION' }"},
	{keys: "block-referers", protects: true, fix: addRules + "http-request deny if { req.fhdr(Referer) -i -m reg 'EXPRESSION' }"},
	{
		keys:     "enable-modsecurity enable-owasp-modsecurity-crs modsecurity-snippet",
		harmless: off,
		protects: true,
		fix:      "put a web application firewall in front of the fleet",
	},
	{
		keys:     "http-snippet server-snippet location-snippet plugins",
		protects: true,
		fix:      "review it, and copy its access rules to spec.ingress.requestRules",
	},
	{keys: "bind-address", protects: true, fix: "set spec.ingress.listeners.addresses, or restrict who can reach the proxies"},
	{keys: keyBodySize + " " + keyRequestBuffering, harmless: off, isOverridden: hasAnnotation, fix: sameAnnotation},
	{keys: "proxy-read-timeout proxy-send-timeout", harmless: []string{"60"}, isOverridden: hasAnnotation, fix: sameAnnotation},
	{keys: "app-root upstream-hash-by", isOverridden: hasAnnotation, fix: sameAnnotation},
	{keys: "use-forwarded-headers enable-real-ip", harmless: off, isReplaced: trustsProxies, fix: "set spec.ingress.listeners.trustedProxies for an HTTP load balancer, or source lists apply to its address; without one, nothing is needed"},
	{keys: "forwarded-for-header", harmless: []string{"x-forwarded-for"}, fix: "let the load balancer send X-Forwarded-For too"},
	{keys: "use-proxy-protocol", harmless: off, fix: "set spec.ingress.listeners.proxyProtocol"},
	{keys: "ssl-redirect", harmless: []string{"true"}, fix: sameAnnotation},
	{keys: "hsts hsts-preload", harmless: off, fix: "set spec.ingress.tls.hsts"},
	{keys: "add-headers proxy-set-headers hide-headers", fix: "include the ConfigMap that it names in the input, or set the supported headers in spec.ingress.defaults, within the limits of a header snippet"},
	{
		keys:     "ssl-protocols ssl-ciphers ssl-ecdh-curve",
		harmless: []string{"tlsv1.2 tlsv1.3", "auto"},
		fix:      "set versions and ciphers in spec.ingress.tls; other TLS options need a custom template",
	},
	{
		keys:     "limit-req-status-code limit-conn-status-code",
		harmless: []string{"503"},
		fix:      "choose one spec.ingress.traffic.rateLimitStatus",
	},
	{keys: keyCustomErrors + " " + keyDisableErrors, harmless: off, fix: sameAnnotation},
	{keys: "keep-alive", harmless: []string{"65"}, fix: "set spec.ingress.limits.keepAliveSeconds to a number from 1 to 99999"},
	{keys: headerSizeKeys},
	{keys: "use-gzip", harmless: off, isReplaced: compresses, fix: "set spec.ingress.traffic.compressedTypes"},
	{keys: "enable-brotli", harmless: off, fix: "the proxies compress only with gzip, and only the types in spec.ingress.traffic.compressedTypes"},
	{keys: "disable-access-log disable-http-access-log", harmless: off, fix: "set spec.ingress.accessLog.enabled"},
	{
		keys: "skip-access-log-urls", isReplaced: logsNothing,
		fix: "these requests would be logged with their queries, so give their paths an Ingress with enable-access-log: \"false\", or filter them in your log collector",
	},
	{
		keys: "log-format-upstream", isReplaced: func(o *parse.Options) bool { return logsNothing(o) || o.AccessLog.Format != "text" },
		fix: "the access log has other fields, including the query, so adapt what parses it, or set spec.ingress.accessLog.format to json or to an HAProxy log format",
	},
	{
		keys: "enable-syslog access-log-path http-access-log-path", harmless: []string{"false", "/dev/stdout", "/var/log/nginx/access.log"},
		isReplaced: logsNothing, fix: "collect the access log from the proxies' standard output, or set spec.ingress.accessLog.enabled to false",
	},
	{keys: "enable-opentelemetry enable-opentracing", harmless: off, fix: traceInApplications},
	// A rule, a header or a log format that uses the variables of GeoIP has its own finding.
	{keys: "use-geoip use-geoip2", harmless: off, unnoticed: true, fix: noSuchSetting},
	{keys: keyFullChain, harmless: off, fix: readChain},
	{keys: "global-auth-signin global-auth-signin-redirect-param global-auth-request-redirect", fix: sameAuthAnnotation},
	{
		keys:     "no-auth-locations no-tls-redirect-locations",
		harmless: []string{"/.well-known/acme-challenge"},
		fix:      "give these paths an Ingress of their own",
	},
	{keys: "proxy-redirect-from proxy-redirect-to proxy-cookie-domain proxy-cookie-path", harmless: off, isOverridden: hasAnnotation, fix: sameAnnotation},
	{keys: "limit-rate", harmless: off, isOverridden: hasAnnotation, fix: noSuchSetting},
	{
		keys: "proxy-next-upstream proxy-next-upstream-tries", harmless: []string{"error", "error timeout", "3"},
		fix: "only failed connections are retried, unless you set spec.ingress.traffic.retryUnanswered, so let clients retry the rest",
	},
	{keys: "use-http2", harmless: []string{"true"}, fix: noSuchSetting},
	{keys: "proxy-http-version", harmless: []string{"1.1"}, fix: noSuchSetting},
	{keys: "http-redirect-code", harmless: []string{"308"}, fix: "make sure that clients follow redirects with the status 308"},
	{keys: "limit-conn-zone-variable", harmless: []string{"$binary_remote_addr"}, fix: "rate limits count by client address, so check whether they suffice"},
	{keys: "service-upstream stream-snippet proxy-add-original-uri-header", harmless: off, fix: noSuchSetting},
}

const (
	keyFullChain      = "compute-full-forwarded-for"
	keyRealIPNetworks = "proxy-real-ip-cidr"
)

const (
	sameAnnotation      = "set the annotation of the same name on each Ingress that needs it"
	correctValue        = "the value is invalid or exceeds a limit of the annotation of the same name, so set a corrected or shorter one in spec.ingress.defaults.annotations"
	sameAuthAnnotation  = "set it and auth-url in spec.ingress.defaults.annotations, without the prefix global-"
	addRules            = "deny these requests in spec.ingress.requestRules, with rules such as "
	readChain           = "X-Forwarded-For has only the verified client, so let applications read the chain from X-Original-Forwarded-For"
	traceInApplications = "the proxies start no traces and add no spans, so start the traces in the applications"
	noSuchSetting       = "Holdfast has no such setting, so check whether the applications depend on it"
)

func trustsProxies(o *parse.Options) bool { return len(o.TrustedProxies) > 0 }

func compresses(o *parse.Options) bool { return len(o.Traffic.CompressedTypes) > 0 }

func logsNothing(o *parse.Options) bool { return !*o.AccessLog.Enabled }

func hasAnnotation(i *networkingv1.Ingress, name string) bool { return annotation(i, name) != "" }

// keysIn returns the keys of the setting whose value in the ConfigMap is neither empty nor harmless.
func (s *globalSetting) keysIn(c *corev1.ConfigMap) []string {
	return slices.DeleteFunc(strings.Fields(s.keys), func(key string) bool {
		value := strings.ToLower(strings.TrimSpace(c.Data[key]))
		return value == "" || slices.Contains(s.harmless, value)
	})
}

// compareConfigMap translates each key of ingress-nginx's ConfigMap into Holdfast's settings. It reports the key unless
// the fleet already has those settings.
//
// A key with a harmless value is skipped. Otherwise, its translation is added to MigrationReport.Values if the result is valid.
// For example, "use-proxy-protocol: true" becomes "proxyProtocol: true". The other keys are listed as omitted.
func (p *preview) compareConfigMap(c *corev1.ConfigMap) {
	validData := map[string]string{}
	for key, value := range c.Data {
		value = strings.TrimSpace(value)
		if validValues[key] == nil || validValues[key].MatchString(value) {
			validData[key] = value
		}
	}

	hasBalancer := p.noteBalancer(validData)

	// In reverse alphabetical order, global-auth-url precedes the keys that are invalid without it.
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(c.Data))) {
		s := settingOf(key)
		isHeaderSize := headerSizeIn(c, key) > 0 // see compareHeaderSizes
		isHarmless := !slices.Contains(s.keysIn(c), key)
		couldTurnOnHSTS := hasBalancer && strings.HasPrefix(key, "hsts")
		isSuperseded := key == "enable-real-ip" && isTrue(validData["use-proxy-protocol"])
		isInPolicy := key == keyRealIPNetworks && len(proxyProtocolPeers(c)) > 0
		if isHeaderSize || isHarmless || isInPolicy || isSuperseded || couldTurnOnHSTS {
			continue
		}

		grantsTrust := key == "use-forwarded-headers" || key == "enable-real-ip" || key == keyRealIPNetworks
		if grantsTrust && p.balancerEndsTLS && !trustsProxies(&p.options) {
			p.noteWithValues(findingSetting, key+" is not carried over, because clients could forge their address through a network load balancer",
				"list only HTTP load balancers in spec.ingress.listeners.trustedProxies")
			continue
		}
		if required := requiredKey(key); required != "" {
			value := strings.ToLower(validData[required])
			s.unnoticed = value == "" || slices.Contains(off, value)
			s.protects = s.protects && !s.unnoticed
		}

		values := p.report.Values.DeepCopy()
		hasTranslation := p.in.translate(validData, key, values)
		isInvalid := hasTranslation && !p.isValid(values)
		if isInvalid && s.fix == sameAnnotation {
			s.fix = correctValue
		}

		isTranslated := !isInvalid && hasTranslation && validData[key] != ""
		if isTranslated {
			p.report.Values = values
			s.fix = installValues
		}

		wanted := p.options.DeepCopy()
		p.in.translate(validData, key, wanted)
		isInstalled := isTranslated && equality.Semantic.DeepEqual(wanted, &p.options.IngressConfig)
		isReplaced := s.isReplaced != nil && s.isReplaced(&p.options)
		if isInstalled || isReplaced {
			continue
		}
		if !isTranslated {
			p.noteOmitted(key, &s)
		}
		if s.fix != "" {
			p.reportSetting(c, key, &s)
		}
	}

	willTrustProxies := trustsProxies(&p.options) || len(p.report.Values.Listeners.TrustedProxies) > 0
	if willTrustProxies && isTrue(validData["enable-real-ip"]) && !isTrue(validData["use-forwarded-headers"]) {
		p.noteWithValues(findingSetting, "unlike enable-real-ip, spec.ingress.listeners.trustedProxies trusts all forwarding headers, so a forged X-Forwarded-Host can reach the applications",
			"let the load balancer replace or remove Forwarded and the X-Forwarded-* headers of clients")
	}
}

// requireTrafficFrom completes values with proxyProtocol, which the chart refuses without networkPolicy.trafficFrom.
func (p *preview) requireTrafficFrom() {
	if !p.report.Values.Listeners.ProxyProtocol {
		return
	}

	for _, c := range p.configMaps {
		p.report.TrafficFrom = append(p.report.TrafficFrom, proxyProtocolPeers(c)...)
	}

	comment := "Note: networkPolicy.trafficFrom has the networks of " + keyRealIPNetworks + "; unlike with ingress-nginx, other addresses cannot connect at all"
	if len(p.report.TrafficFrom) == 0 {
		if p.HasTrafficFrom {
			return
		}

		comment = "Required: with proxyProtocol, any pod could claim any client address, so Helm refuses these values without the network of your load balancer; " +
			"add --set 'networkPolicy.trafficFrom[0].ipBlock.cidr=CIDR'"
	}
	p.report.omit(comment, "")
}

// proxyProtocolPeers returns the networks whose PROXY header ingress-nginx trusts, or nil if it trusts everyone's.
func proxyProtocolPeers(c *corev1.ConfigMap) (peers []networkingv1.NetworkPolicyPeer) {
	for _, text := range listOf[string](c.Data[keyRealIPNetworks]) {
		network, _ := netip.ParsePrefix(text)
		if address, err := netip.ParseAddr(text); err == nil {
			network = netip.PrefixFrom(address, address.BitLen())
		}
		if network.Bits() <= 0 || !isTrue(c.Data["use-proxy-protocol"]) {
			return nil
		}

		peers = append(peers, networkingv1.NetworkPolicyPeer{IPBlock: &networkingv1.IPBlock{CIDR: network.Masked().String()}})
	}
	return peers
}

// requiredKey returns the key without which ingress-nginx ignores another one, or "".
func requiredKey(key string) string {
	if strings.HasPrefix(key, "global-auth-") {
		return "global-auth-url"
	}
	if key == keyFullChain {
		return "use-forwarded-headers"
	}
	return ""
}

// settingOf returns a copy of the entry of globalSettings for a key. A key that only tunes nginx gets an entry without a fix.
func settingOf(key string) globalSetting {
	for _, s := range globalSettings {
		if slices.Contains(strings.Fields(s.keys), key) {
			return s
		}
	}
	if isTuningKey(key) {
		return globalSetting{keys: key}
	}
	return globalSetting{keys: key, harmless: off, fix: noSuchSetting}
}

// noteOmitted lists a key that was not translated, according to its consequence.
func (p *preview) noteOmitted(key string, s *globalSetting) {
	switch r := p.report; {
	case s.protects:
		r.omitProtection(key, s.fix)
	case s.fix != "" && !s.unnoticed:
		r.omit("Differs: "+key, s.fix)
	default:
		r.NotCarriedOver = slices.Insert(r.NotCarriedOver, 0, key)
	}
}

// reportSetting reports a key once for the fleet. If annotations can replace a protection, only some Ingresses lose it,
// so it is also reported on those.
func (p *preview) reportSetting(c *corev1.ConfigMap, key string, s *globalSetting) {
	f := newFinding(
		differsIf(!s.unnoticed), findingSetting, fmt.Sprintf("%s sets %s, which the fleet's settings lack", configMapObject(c), key), s.fix,
	).about(key)
	if s.protects {
		f.Reason = findingProtection
		f.Message += ", so any protection in it would be lost"
	}

	for _, i := range p.ingresses {
		isOverridden := s.isOverridden != nil && s.isOverridden(i, key)
		if isOverridden || !p.shows(i.Namespace) {
			continue
		}

		p.addGlobal(f)
		if s.protects && s.isOverridden != nil {
			p.resultOf(i).add(f)
		}
	}
}
