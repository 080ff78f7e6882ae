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
	// unnoticed is true if visitors and applications work the same without the setting, so that it gets only a note.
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
		keys:     "enable-modsecurity enable-owasp-modsecurity-crs",
		harmless: off,
		protects: true,
		fix:      "put a web application firewall in front of the fleet",
	},
	{
		keys:     "http-snippet server-snippet location-snippet plugins",
		protects: true,
		fix:      "review it, and copy its access rules to spec.ingress.requestRules",
	},
	{keys: "proxy-body-size " + keyRequestBuffering, harmless: off, isOverridden: hasAnnotation, fix: sameAnnotation},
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
	{keys: "disable-access-log gzip-types", harmless: off, unnoticed: true},
	{keys: "use-gzip enable-brotli", harmless: off, unnoticed: true, fix: "set spec.ingress.traffic.compressedTypes to compress responses with gzip"},
	{
		keys: "log-format-upstream log-format-escape-json", harmless: off, unnoticed: true,
		fix: "the access log has other fields, so adapt what parses it, or set spec.ingress.accessLog.format to json or to an HAProxy log format",
	},
	// A rule or a header that uses the variables of GeoIP has its own finding.
	{keys: "use-geoip use-geoip2 enable-opentelemetry main-snippet", harmless: off, unnoticed: true, fix: noSuchSetting},
	{keys: keyFullChain, harmless: off, fix: readChain},
	{keys: "global-auth-signin global-auth-signin-redirect-param global-auth-request-redirect", fix: sameAuthAnnotation},
	{
		keys:     "no-auth-locations no-tls-redirect-locations",
		harmless: []string{"/.well-known/acme-challenge"},
		fix:      "give these paths an Ingress of their own",
	},
	{keys: "limit-rate", harmless: off, isOverridden: hasAnnotation, fix: noSuchSetting},
	{keys: "proxy-redirect-from proxy-redirect-to proxy-cookie-domain proxy-cookie-path", harmless: off, isOverridden: hasAnnotation, fix: sameAnnotation},
	{keys: "service-upstream stream-snippet proxy-add-original-uri-header", harmless: off, fix: noSuchSetting},
}

const (
	keyFullChain      = "compute-full-forwarded-for"
	keyRealIPNetworks = "proxy-real-ip-cidr"
)

const (
	sameAnnotation     = "set the annotation of the same name on each Ingress that needs it"
	correctValue       = "the value is invalid or exceeds a limit of the annotation of the same name, so set a corrected or shorter one in spec.ingress.defaults.annotations"
	sameAuthAnnotation = "set it and auth-url in spec.ingress.defaults.annotations, without the prefix global-"
	addRules           = "deny these requests in spec.ingress.requestRules, with rules such as "
	readChain          = "X-Forwarded-For has only the verified client, so let applications read the chain from X-Original-Forwarded-For"
	noSuchSetting      = "Holdfast has no such setting, so check whether the applications depend on it"
)

func trustsProxies(o *parse.Options) bool { return len(o.TrustedProxies) > 0 }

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
		comment = "Required: with proxyProtocol, any pod could claim any client address, so Helm refuses these values without the network of your load balancer; " +
			"add --set 'networkPolicy.trafficFrom[0].ipBlock.cidr=CIDR'"
	}
	p.report.Omissions = append(p.report.Omissions, comment)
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

// settingOf returns a copy of the entry of globalSettings for a key. An unknown key gets an entry without a fix.
func settingOf(key string) globalSetting {
	for _, s := range globalSettings {
		if slices.Contains(strings.Fields(s.keys), key) {
			return s
		}
	}
	return globalSetting{keys: key}
}

// noteOmitted lists a key that was not translated, according to its consequence.
func (p *preview) noteOmitted(key string, s *globalSetting) {
	switch r := p.report; {
	case s.protects:
		r.Omissions = slices.Insert(r.Omissions, 0, fmt.Sprintf("PROTECTION LOST: %s; %s", key, s.fix))
	case s.fix != "" && !s.unnoticed:
		r.Omissions = append(r.Omissions, fmt.Sprintf("Differs: %s; %s", key, s.fix))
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
