package preview

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// ProxyService is the part of the chart's value proxy.service that the preview compares.
type ProxyService struct {
	Type                     corev1.ServiceType                  `json:"type,omitempty"`
	Annotations              map[string]string                   `json:"annotations,omitempty"`
	ExternalTrafficPolicy    corev1.ServiceExternalTrafficPolicy `json:"externalTrafficPolicy,omitempty"`
	LoadBalancerClass        string                              `json:"loadBalancerClass,omitempty"`
	LoadBalancerSourceRanges []string                            `json:"loadBalancerSourceRanges,omitempty"`
	LoadBalancerIP           string                              `json:"loadBalancerIP,omitempty"`
	ExternalIPs              []string                            `json:"externalIPs,omitempty"`
	IPFamilyPolicy           corev1.IPFamilyPolicy               `json:"ipFamilyPolicy,omitempty"`
	IPFamilies               []corev1.IPFamily                   `json:"ipFamilies,omitempty"`
	Ports                    map[string]int32                    `json:"ports,omitempty"`
}

const (
	annotationAWSType   = "service.beta.kubernetes.io/aws-load-balancer-type"
	annotationAWSScheme = "service.beta.kubernetes.io/aws-load-balancer-scheme"
	annotationAWSTarget = "service.beta.kubernetes.io/aws-load-balancer-nlb-target-type"
	// labelAWSReadinessGate makes the pods of a namespace Ready only once their load balancer has registered them.
	labelAWSReadinessGate = "elbv2.k8s.aws/pod-readiness-gate-inject"
)

// The cloud providers use the same few words, so these expressions also cover providers that nobody has listed.
var (
	// restrictingKey matches the annotations that make a load balancer private or give it a firewall, unless they are "false".
	restrictingKey = regexp.MustCompile(`/.*(internal|private$|disable-public-network|balancer-firewall|firewall-id|acl-|allowed-|(allow|deny)-rules|` +
		`deny-all|balancer-security-groups?$|prefix-lists)`)
	// choosingKey matches the annotations that choose the kind or the network of a load balancer. A restriction depends on
	// them. For example, the built-in controller of AWS ignores the scheme, and takes over if the type is missing.
	choosingKey = regexp.MustCompile(`(?i)(balancer|ip|address|target)-type$|-scheme$|-network$|subnet(s|-id|\d)?$|address-pool$|elb\.autocreate$`)
	// privateValue matches the values of those annotations, and the classes, that choose a private load balancer.
	privateValue = regexp.MustCompile(`(?i)internal|intranet|private|\binner\b|tailscale`)
	// proxyProtocolSetting matches KEY=VALUE for the annotations that configure the PROXY protocol.
	proxyProtocolSetting = regexp.MustCompile(`(?i)^[^=]*((attributes|features)=.*)?(proxy[-_]?protocol|send-proxy|ppv2)`)
	// identifyingSetting matches KEY=VALUE for a name, an address or an ID, with which the fleet could take over the old load balancer.
	identifyingSetting = regexp.MustCompile(`(?i)^[^=]*(name|[-./]ips?|ipv[46]|address(es)?|(balancer|lb)[-.]?id)=|"name"`)
	// toolKey matches the annotations of Helm, kubectl, GitOps tools, Prometheus and external-dns, which no load balancer reads.
	toolKey = regexp.MustCompile(`^external-dns\.|^kubernetes\.io/change-cause$|^([^/]+\.)?(helm\.sh|(kubectl|config)\.kubernetes\.io|config\.k8s\.io|` +
		`argoproj\.io|fluxcd\.io|flux\.weave\.works|k14s\.io|config(sync|management)\.gke\.io|(rio|fleet)\.cattle\.io|prometheus\.io)/`)
)

// exposure returns the settings that are known to decide who can connect. The annotation for source ranges becomes the
// field, which overrides it.
func (s ProxyService) exposure() ProxyService {
	ranges := s.LoadBalancerSourceRanges
	if len(ranges) == 0 {
		ranges = []string{s.Annotations[corev1.AnnotationLoadBalancerSourceRangesKey]}
	}

	return ProxyService{
		LoadBalancerClass:        s.LoadBalancerClass,
		LoadBalancerSourceRanges: sets.List(sets.New(listOf[string](strings.Join(ranges, " "))...)),
		Annotations:              s.annotationsToCarry(func(key, value string) bool { return restricts(key, value) || choosingKey.MatchString(key) }),
	}
}

// annotationsToCarry returns the matching annotations that two load balancers can share.
func (s ProxyService) annotationsToCarry(match func(key, value string) bool) map[string]string {
	carried := map[string]string{}
	for key, value := range s.Annotations {
		if match(key, value) && !toolKey.MatchString(key) && !identifyingSetting.MatchString(key+"="+value) {
			carried[key] = value
		}
	}
	return carried
}

func (s ProxyService) proxyProtocolAnnotations() map[string]string {
	return s.annotationsToCarry(func(key, value string) bool { return proxyProtocolSetting.MatchString(key + "=" + value) })
}

func (s ProxyService) sendsProxyProtocol() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.proxyProtocolAnnotations())), func(value string) bool {
		value = strings.ToLower(value)
		return value != "" && value != "none" && !slices.Contains(off, value) && !strings.Contains(value, "v2.enabled=false")
	})
}

// registersPodsWithAWS reports whether the load balancer's targets are pods, which takes minutes for each new one.
func (s ProxyService) registersPodsWithAWS() bool {
	return s.Annotations[annotationAWSTarget] == "ip" || s.Annotations[annotationAWSType] == "nlb-ip"
}

func (s ProxyService) isDualStack() bool {
	return len(s.IPFamilies) > 1 || cmp.Or(s.IPFamilyPolicy, corev1.IPFamilyPolicySingleStack) != corev1.IPFamilyPolicySingleStack
}

// families returns the IP families that the Service asks for. It takes IPv4 for the cluster's default.
func (s ProxyService) families() sets.Set[corev1.IPFamily] {
	if s.isDualStack() {
		return sets.New(corev1.IPv4Protocol, corev1.IPv6Protocol)
	}
	return sets.New(cmp.Or(cmp.Or(s.IPFamilies...), corev1.IPv4Protocol))
}

// restricts reports whether an annotation keeps some clients out.
func restricts(key, value string) bool {
	if choosingKey.MatchString(key) && privateValue.MatchString(value) {
		return true
	}
	return restrictingKey.MatchString(key) && value != "" && !strings.EqualFold(value, "false")
}

// isRestricted reports whether only some clients can connect.
func (s ProxyService) isRestricted() bool {
	s = s.exposure()
	for key, value := range s.Annotations {
		if restricts(key, value) {
			return true
		}
	}

	// The AWS Load Balancer Controller and EKS Auto Mode create an internal load balancer by default.
	isOfAWSController := slices.Contains([]string{"service.k8s.aws/nlb", "eks.amazonaws.com/nlb"}, s.LoadBalancerClass) ||
		slices.Contains([]string{"external", "nlb-ip"}, s.Annotations[annotationAWSType])
	isPrivateByDefault := isOfAWSController && s.Annotations[annotationAWSScheme] == ""

	hasRanges := len(s.LoadBalancerSourceRanges) > 0 && !slices.Contains(s.LoadBalancerSourceRanges, "0.0.0.0/0")
	return hasRanges || isPrivateByDefault || privateValue.MatchString(s.LoadBalancerClass)
}

// exposureDifferences names the fields and annotations in which the exposures of two Services differ.
func (s ProxyService) exposureDifferences(other ProxyService) (names []string) {
	s = s.exposure()
	other = other.exposure()
	if !slices.Equal(s.LoadBalancerSourceRanges, other.LoadBalancerSourceRanges) {
		names = append(names, "loadBalancerSourceRanges")
	}
	if s.LoadBalancerClass != other.LoadBalancerClass {
		names = append(names, "loadBalancerClass")
	}

	for _, key := range sets.List(sets.KeySet(s.Annotations).Union(sets.KeySet(other.Annotations))) {
		if s.Annotations[key] != other.Annotations[key] {
			names = append(names, key)
		}
	}
	return names
}
