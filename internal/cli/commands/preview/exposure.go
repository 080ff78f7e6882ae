package preview

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
)

// ProxyService is the part of the chart's value proxy.service that decides who can reach the fleet.
type ProxyService struct {
	Type                     corev1.ServiceType                  `json:"type,omitempty"`
	Annotations              map[string]string                   `json:"annotations,omitempty"`
	ExternalTrafficPolicy    corev1.ServiceExternalTrafficPolicy `json:"externalTrafficPolicy,omitempty"`
	LoadBalancerClass        string                              `json:"loadBalancerClass,omitempty"`
	LoadBalancerSourceRanges []string                            `json:"loadBalancerSourceRanges,omitempty"`
}

const (
	annotationAWSType   = "service.beta.kubernetes.io/aws-load-balancer-type"
	annotationAWSScheme = "service.beta.kubernetes.io/aws-load-balancer-scheme"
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
)

// exposure returns s without the annotations that do not affect who can connect. Others could take the name or the
// address of the old load balancer. The annotation for source ranges becomes the field, which overrides it.
func (s ProxyService) exposure() ProxyService {
	ranges := s.LoadBalancerSourceRanges
	if len(ranges) == 0 {
		ranges = []string{s.Annotations[corev1.AnnotationLoadBalancerSourceRangesKey]}
	}
	ranges = strings.Fields(strings.ReplaceAll(strings.Join(ranges, " "), ",", " "))
	s.LoadBalancerSourceRanges = sets.List(sets.New(ranges...))

	s.Annotations = maps.Clone(s.Annotations)
	maps.DeleteFunc(s.Annotations, func(key, value string) bool {
		isForDNS := strings.HasPrefix(key, "external-dns.")
		affectsExposure := restricts(key, value) || choosingKey.MatchString(key)
		return isForDNS || !affectsExposure
	})
	return s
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

// differencesFrom names the fields and annotations in which two exposures differ.
func (s ProxyService) differencesFrom(other ProxyService) (names []string) {
	if !slices.Equal(s.LoadBalancerSourceRanges, other.LoadBalancerSourceRanges) {
		names = append(names, "loadBalancerSourceRanges")
	}
	if s.LoadBalancerClass != other.LoadBalancerClass {
		names = append(names, "loadBalancerClass")
	}

	for _, key := range sets.List(sets.KeySet(s.Annotations).Union(sets.KeySet(other.Annotations))) {
		if s.Annotations[key] != other.Annotations[key] {
			names = append(names, "the annotation "+key)
		}
	}
	return names
}

// compareExposure reports each Service of ingress-nginx that admits only some clients, until the values have the same
// restrictions. It carries the first such Service over, or else one that preserves the clients' addresses.
func (p *preview) compareExposure() {
	services := p.in.servicesOfIngressNginx(p.options.Classes())
	if len(services) == 0 {
		p.notChecked("whether the load balancer of ingress-nginx is internal or has source ranges, because its Service was not found")
	}

	var firstRestricted, firstPreservingAddresses *ProxyService
	for _, s := range services {
		nginxService := ProxyService{
			Type: s.Spec.Type, Annotations: s.Annotations, ExternalTrafficPolicy: s.Spec.ExternalTrafficPolicy,
			LoadBalancerSourceRanges: s.Spec.LoadBalancerSourceRanges, LoadBalancerClass: ptr.Deref(s.Spec.LoadBalancerClass, ""),
		}.exposure()
		isLocal := nginxService.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal
		if isLocal && nginxService.Type != corev1.ServiceTypeClusterIP {
			firstPreservingAddresses = cmp.Or(firstPreservingAddresses, &nginxService)
		}
		if !nginxService.isRestricted() {
			continue
		}

		firstRestricted = cmp.Or(firstRestricted, &nginxService)
		problem := fmt.Sprintf("the Service %s/%s admits only some clients, but the chart value proxy.service differs in ", s.Namespace, s.Name)
		fix := "install the chart with the file that -o values prints"
		if lost := nginxService.differencesFrom(*firstRestricted); len(lost) > 0 {
			fix = "a fleet has one Service, so give this load balancer a fleet of its own"
			p.report.Omissions = slices.Insert(p.report.Omissions, 0, "PROTECTION LOST: "+problem+strings.Join(lost, ", ")+"; "+fix)
		}
		if missing := nginxService.differencesFrom(p.ProxyService.exposure()); len(missing) > 0 {
			p.addGlobal(newFinding(Differs, findingProtection, problem+strings.Join(missing, ", "), fix).about("service/" + s.Namespace + "/" + s.Name))
		}
	}

	p.report.ProxyService = cmp.Or(firstRestricted, firstPreservingAddresses)
	if firstRestricted == nil && firstPreservingAddresses != nil {
		p.report.Omissions = append(p.report.Omissions,
			"Note: proxy.service admits all clients; if something else restricts the load balancer of ingress-nginx, such as a firewall, copy that too")
	}
}

// servicesOfIngressNginx returns the load balancer whose address each installation publishes, or else all Services of its pods.
// Without a workload, it relies on the label that the chart and the manifests of ingress-nginx use.
func (in *Input) servicesOfIngressNginx(classes []string) (found []*corev1.Service) {
	workloads := in.workloadsFor(classes)
	if len(workloads) == 0 {
		return in.servicesThat(func(s *corev1.Service) bool { return s.Spec.Selector["app.kubernetes.io/name"] == "ingress-nginx" })
	}

	for _, w := range workloads {
		published := w.flags()["--publish-service"]
		isPublished := func(s *corev1.Service) bool { return s.Namespace+"/"+s.Name == published }
		services := in.servicesThat(isPublished)
		if len(services) == 0 || services[0].Spec.Type != corev1.ServiceTypeLoadBalancer {
			services = in.servicesThat(func(s *corev1.Service) bool { return isPublished(s) || w.isSelectedBy(s) })
		}

		found = append(found, services...)
	}
	return found
}

func (in *Input) servicesThat(match func(*corev1.Service) bool) []*corev1.Service {
	return slices.DeleteFunc(slices.Clone(in.Services), func(s *corev1.Service) bool { return !match(s) })
}

func (w *Workload) isSelectedBy(s *corev1.Service) bool {
	selector := labels.SelectorFromSet(s.Spec.Selector)
	return s.Namespace == w.Namespace && !selector.Empty() && selector.Matches(labels.Set(w.Spec.Template.Metadata.Labels))
}
