package check

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// This file finds the defaults that do not suit the cluster. It skips the objects that the user cannot list.

const (
	nameLabel     = "app.kubernetes.io/name"
	proxyName     = "holdfast-proxy"
	apiServerName = "holdfast-apiserver"
	// fargateLabel is on every pod that runs on EKS Fargate.
	fargateLabel = "eks.amazonaws.com/fargate-profile"
	kubeletPort  = 10250
	// noIPv6Error begins Linux's text for EAFNOSUPPORT. The views have only the text of an agent's error.
	noIPv6Error = "address family not supported"
)

// Warnings returns a line for each Service that hides the clients' addresses from the proxies. That can be intended, so
// it fails no check.
func Warnings(ctx context.Context, c *source.Cluster) (warnings []string) {
	selector := ""
	if c.Namespace == metav1.NamespaceAll { // do not list every Service of the cluster
		selector = nameLabel + "=" + proxyName
	}

	for _, s := range listReadable[corev1.Service](ctx, c, corev1.SchemeGroupVersion, c.Namespace, "services", selector) {
		if s.Spec.Selector[nameLabel] == proxyName && s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyCluster {
			warnings = append(warnings, fmt.Sprintf("the Service %s has externalTrafficPolicy Cluster, so clients can appear as nodes and pass "+
				"allow lists for private networks; fix: set it to Local (the chart value proxy.service.externalTrafficPolicy)",
				display.Printable(s.Namespace+"/"+s.Name)))
		}
	}
	return warnings
}

// podOnKubeletPort names an API server that cannot listen because the kubelet has its address and port, or returns "".
func podOnKubeletPort(ctx context.Context, c *source.Cluster) string {
	list := func(namespace string) []corev1.Pod {
		return listReadable[corev1.Pod](ctx, c, corev1.SchemeGroupVersion, namespace, "pods", nameLabel+"="+apiServerName)
	}
	pods := list(describeAPIServer.Needs.Namespace)
	if len(pods) == 0 { // the release can have another namespace
		pods = list(metav1.NamespaceAll)
	}

	if i := slices.IndexFunc(pods, usesKubeletPort); i >= 0 {
		return pods[i].Namespace + "/" + pods[i].Name
	}
	return ""
}

func usesKubeletPort(pod corev1.Pod) bool {
	hasNodeAddress := pod.Status.PodIP != "" && pod.Status.PodIP == pod.Status.HostIP
	if !hasNodeAddress && pod.Labels[fargateLabel] == "" {
		return false
	}

	return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.ContainerPort == kubeletPort })
	})
}

// proxiesWithoutIPv6 names one proxy of each fleet whose kernel has refused an IPv6 listener.
func proxiesWithoutIPv6(ctx context.Context, c *source.Cluster) (names []string) {
	lacksIPv6 := func(p views.Proxy) bool { return strings.Contains(p.ApplyError, noIPv6Error) }
	for _, intent := range listReadable[views.DeploymentIntent](ctx, c, views.SchemeGroupVersion, c.Namespace, source.IntentViews, "") {
		if intent.Status.Proxies == nil {
			continue
		}
		if i := slices.IndexFunc(intent.Status.Proxies.Pods, lacksIPv6); i >= 0 {
			names = append(names, intent.Namespace+"/"+intent.Status.Proxies.Pods[i].Name)
		}
	}
	return names
}

// listReadable returns the objects that match a label selector, or none if they cannot be listed.
func listReadable[T any](ctx context.Context, c *source.Cluster, version schema.GroupVersion, namespace, resource, selector string) (objects []T) {
	ctx, cancel := context.WithTimeout(ctx, source.ProbeTimeout)
	defer cancel()

	items, _ := c.ListSelected(ctx, version, namespace, resource, metav1.ListOptions{LabelSelector: selector})
	for _, item := range items {
		var object T
		if json.Unmarshal(item, &object) == nil {
			objects = append(objects, object)
		}
	}
	return objects
}
