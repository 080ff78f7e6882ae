package preview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
)

const (
	installValues = "install the chart with the file that -o values prints"
	useOwnFleet   = "a fleet has one Service, so give this load balancer a fleet of its own"
	copyOrReplace = "copy it to proxy.service if the chart has that value, but give the fleet its own name, address or ID; " +
		"before you accept the difference, check that the setting keeps no clients out"
)

// loadBalancer is a Service through which clients reach ingress-nginx.
type loadBalancer struct {
	ProxyService
	name        string
	spec        *corev1.ServiceSpec
	isPublished bool
}

// compareExposure reports each setting of the load balancers of ingress-nginx that the operator's values lack. An unknown
// annotation differs too, because it may be the one that keeps the load balancer private, or makes it work at all.
func (p *preview) compareExposure() {
	balancers := p.in.loadBalancers(p.options.Classes())
	if len(balancers) == 0 {
		p.notChecked("the settings of the load balancer of ingress-nginx, such as source ranges, because its Service was not found")
		return
	}

	printed := valuesFor(balancers)
	for _, b := range balancers {
		p.compareBalancer(b, printed, len(balancers) > 1)
	}

	// Most load balancers are public by default, so the values ask for one only if they have settings for it.
	if len(p.lackedBy(ProxyService{}, loadBalancer{ProxyService: printed, spec: &corev1.ServiceSpec{}})) > 0 {
		p.printService(printed)
	}

	// If the ConfigMap was found, its key use-proxy-protocol decides.
	if len(p.configMaps) == 0 && printed.sendsProxyProtocol() {
		p.report.Values.Listeners.ProxyProtocol = true
		if !p.options.Listeners.ProxyProtocol {
			message := "the Service " + balancers[0].name + " asks for the PROXY protocol, but spec.ingress.listeners.proxyProtocol is not set"
			p.addGlobal(newFinding(Differs, findingSetting, message, installValues).about("use-proxy-protocol"))
		}
	}
}

// printService adds proxy.service to the printed values.
func (p *preview) printService(s ProxyService) {
	p.report.ProxyService = &s
	if !s.isRestricted() {
		p.report.omit("Note: proxy.service admits all clients; if something else restricts the load balancer of ingress-nginx, such as a firewall or a label of its Service, copy that too", "")
	}
	if s.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyCluster {
		p.report.omit("Note: the traffic policy is Cluster, as for ingress-nginx, so clients can appear as nodes and pass allow lists for private networks; Local preserves their addresses", "")
	}
	if s.registersPodsWithAWS() {
		p.report.omit("Note: namespaceLabels makes each rollout wait until AWS has registered the new proxies, so pass --timeout 20m to Helm", "")
	}
}

// requireTrafficPolicy completes values with a setting for which the chart has no default externalTrafficPolicy. It must be
// called after the ConfigMap has been translated.
func (p *preview) requireTrafficPolicy() {
	listeners := p.report.Values.Listeners
	needsPolicy := listeners.ProxyProtocol || len(listeners.TrustedProxies) > 0 || p.options.Listeners.ProxyProtocol || trustsProxies(&p.options)
	if !needsPolicy || p.report.ProxyService != nil {
		return
	}

	// A setting that the values cannot carry may be the one that keeps the load balancer private.
	balancers := p.in.loadBalancers(p.options.Classes())
	if len(balancers) == 1 && balancers[0].isOnNodes() {
		if printed := valuesFor(balancers); len(p.lackedBy(printed, balancers[0])) == 0 {
			p.printService(printed)
			return
		}
	}

	if p.ProxyService.ExternalTrafficPolicy == "" {
		p.report.omit("Note: with these listeners, Helm refuses a load balancer until you set proxy.service.externalTrafficPolicy; Local preserves the clients' addresses", "")
	}
}

// compareBalancer reports the restrictions of a load balancer in one finding, and each other setting in its own.
func (p *preview) compareBalancer(b loadBalancer, printed ProxyService, hasSiblings bool) {
	subject := "service/" + b.name
	given := p.givenService()
	lackedByGiven := p.lackedBy(given, b)
	lackedByPrinted := p.lackedBy(printed, b)

	// An additional setting matters too. It can override a restriction, or lock out the clients of a second load balancer.
	if b.isRestricted() || (hasSiblings && printed.isRestricted()) {
		problem := "the Service " + b.name + " and the chart value proxy.service admit different clients, because they differ in "
		fix := installValues
		if lost := b.exposureDifferences(printed); len(lost) > 0 {
			fix = useOwnFleet
			p.report.omitProtection(problem+strings.Join(lost, ", "), fix)
			lackedByPrinted.Delete(lost...)
		}
		if missing := b.exposureDifferences(given); len(missing) > 0 {
			p.addGlobal(newFinding(Differs, findingProtection, problem+strings.Join(missing, ", "), fix).about(subject))
			lackedByGiven.Delete(missing...)
		}
	}

	for _, name := range sets.List(lackedByGiven.Union(lackedByPrinted)) {
		message := fmt.Sprintf("the Service %s sets %s, which the chart value proxy.service lacks or sets differently", b.name, name)
		f := newFinding(Differs, findingLoadBalancer, message, installValues).about(subject + ":" + name)
		if lackedByPrinted.Has(name) {
			f.Fix = copyOrReplace
			p.printWithValues(f)
		}
		if lackedByGiven.Has(name) {
			p.addGlobal(f)
		}
	}
}

// givenService returns the operator's proxy.service with the chart's default for externalTrafficPolicy.
func (p *preview) givenService() ProxyService {
	s := p.ProxyService
	if s.Type == corev1.ServiceTypeLoadBalancer && !p.options.Listeners.ProxyProtocol && !trustsProxies(&p.options) {
		s.ExternalTrafficPolicy = cmp.Or(s.ExternalTrafficPolicy, corev1.ServiceExternalTrafficPolicyLocal)
	}
	return s
}

// lackedBy names the fields and annotations of a load balancer that values lack or set differently. It omits the
// defaults of Kubernetes, and what Kubernetes allocates.
func (p *preview) lackedBy(values ProxyService, b loadBalancer) sets.Set[string] {
	const local = corev1.ServiceExternalTrafficPolicyLocal
	ranges := b.exposure().LoadBalancerSourceRanges
	givenRanges := values.exposure().LoadBalancerSourceRanges
	admitsAll := len(givenRanges) == 0 && !slices.ContainsFunc(ranges, isAddressOrSubnet)
	isLacked := map[string]bool{
		"loadBalancerSourceRanges": len(ranges) > 0 && !admitsAll && !slices.Equal(ranges, givenRanges),
		"loadBalancerClass":        b.LoadBalancerClass != "" && b.LoadBalancerClass != values.LoadBalancerClass,
		"loadBalancerIP":           b.LoadBalancerIP != "" && b.LoadBalancerIP != values.LoadBalancerIP,
		"externalIPs":              !sets.New(values.ExternalIPs...).HasAll(b.ExternalIPs...),
		"externalTrafficPolicy":    b.ExternalTrafficPolicy == local && values.ExternalTrafficPolicy != local,
		"ipFamilies":               !values.families().IsSuperset(b.families()),

		// The chart has no values for these fields.
		"sessionAffinity":               b.spec.SessionAffinity == corev1.ServiceAffinityClientIP,
		"internalTrafficPolicy":         ptr.Deref(b.spec.InternalTrafficPolicy, "") == corev1.ServiceInternalTrafficPolicyLocal,
		"allocateLoadBalancerNodePorts": !ptr.Deref(b.spec.AllocateLoadBalancerNodePorts, true),
		"publishNotReadyAddresses":      b.spec.PublishNotReadyAddresses,
		"trafficDistribution":           b.spec.TrafficDistribution != nil,
	}

	for key, value := range b.Annotations {
		given, isGiven := values.Annotations[key]
		isExempt := toolKey.MatchString(key) || key == corev1.AnnotationLoadBalancerSourceRangesKey
		isLacked[key] = isLacked[key] || (!isExempt && (!isGiven || given != value))
	}

	servedPorts := []int32{cmp.Or(values.Ports["http"], 80), cmp.Or(values.Ports["https"], 443)}
	for _, port := range b.spec.Ports {
		number := strconv.Itoa(int(port.Port))
		isLacked["ports/"+number] = !slices.Contains(servedPorts, port.Port) && !p.isStreamPort(number)
	}

	maps.DeleteFunc(isLacked, func(_ string, lacked bool) bool { return !lacked })
	return sets.KeySet(isLacked)
}

// valuesFor returns the settings of the first load balancer that the fleet can have too, with the IP families of all.
func valuesFor(balancers []loadBalancer) ProxyService {
	first := balancers[0]
	values := first.exposure()
	values.Type = first.Type
	maps.Copy(values.Annotations, first.proxyProtocolAnnotations())

	// The chart defaults to Local or requires a choice, unlike Kubernetes, and refuses a policy for the type ClusterIP.
	if first.isOnNodes() {
		values.ExternalTrafficPolicy = cmp.Or(first.ExternalTrafficPolicy, corev1.ServiceExternalTrafficPolicyCluster)
	}

	families := sets.New[corev1.IPFamily]()
	for _, b := range balancers {
		families = families.Union(b.families())
	}

	if families.Has(corev1.IPv6Protocol) {
		values.IPFamilies = first.IPFamilies
	}
	if len(families) > 1 {
		values.IPFamilyPolicy = corev1.IPFamilyPolicyPreferDualStack
	}
	if first.IPFamilyPolicy == corev1.IPFamilyPolicyRequireDualStack {
		values.IPFamilyPolicy = first.IPFamilyPolicy
	}
	return values
}

func (s ProxyService) isOnNodes() bool {
	return s.Type == corev1.ServiceTypeLoadBalancer || s.Type == corev1.ServiceTypeNodePort
}

// loadBalancers returns the Services of ingress-nginx that are published, or reachable from outside the cluster. A published
// LoadBalancer comes first, and then the restricted ones. Without a workload, it relies on the label that the chart and
// the manifests of ingress-nginx use.
//
// If it finds none, the preview can suggest listeners.trustedProxies behind a network load balancer. The missing Service is
// listed as not checked, unless --publish-service is unset.
func (in *Input) loadBalancers(classes []string) (found []loadBalancer) {
	workloads := in.workloadsFor(classes)
	for _, s := range in.Services {
		b := loadBalancer{name: s.Namespace + "/" + s.Name, spec: &s.Spec, ProxyService: ProxyService{
			Type: s.Spec.Type, Annotations: s.Annotations, ExternalTrafficPolicy: s.Spec.ExternalTrafficPolicy,
			LoadBalancerSourceRanges: s.Spec.LoadBalancerSourceRanges, LoadBalancerClass: ptr.Deref(s.Spec.LoadBalancerClass, ""),
			LoadBalancerIP: s.Spec.LoadBalancerIP, ExternalIPs: s.Spec.ExternalIPs,
			IPFamilyPolicy: ptr.Deref(s.Spec.IPFamilyPolicy, ""), IPFamilies: s.Spec.IPFamilies,
		}}

		selectsPods := len(workloads) == 0 && s.Spec.Selector["app.kubernetes.io/name"] == "ingress-nginx"
		for _, w := range workloads {
			selectsPods = selectsPods || w.isSelectedBy(s)
			b.isPublished = b.isPublished || w.flags()["--publish-service"] == b.name
		}

		isExposed := b.isOnNodes() || len(b.ExternalIPs) > 0
		if b.isPublished || (selectsPods && isExposed) {
			found = append(found, b)
		}
	}

	slices.SortStableFunc(found, func(a, b loadBalancer) int { return a.rank() - b.rank() })
	return found
}

func (b loadBalancer) rank() int {
	isBalancer := b.Type == corev1.ServiceTypeLoadBalancer
	return slices.Index([]bool{isBalancer && b.isPublished, b.isRestricted(), isBalancer, b.isOnNodes(), true}, true)
}

func (w *Workload) isSelectedBy(s *corev1.Service) bool {
	selector := labels.SelectorFromSet(s.Spec.Selector)
	return s.Namespace == w.Namespace && !selector.Empty() && selector.Matches(labels.Set(w.Spec.Template.Metadata.Labels))
}
