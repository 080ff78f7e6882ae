package fleet

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

// AppendKubeletProbes adds the HTTP and TCP probes that kubelets send to HAProxy. It reads every pod that is not
// terminating, because during a rollout the canary pod's spec differs from that of others. Probes that an agent would
// refuse are left out, including those beyond api.MaxProbes.
func (d *Discovery) AppendKubeletProbes(probes []api.Probe) []api.Probe {
	seen := map[api.Probe]bool{}
	for _, pod := range d.Selected() {
		if pod.DeletionTimestamp != nil || exclusionReason(pod, time.Now()) != "" {
			continue
		}

		for _, probe := range d.kubeletProbes(pod.Spec.Containers) {
			if seen[probe] {
				continue
			}

			seen[probe] = true
			probe.Name = unusedName(probe.Name, probes)
			if extended := (api.Canary{Probes: append(probes, probe)}); extended.Validate() == nil {
				probes = extended.Probes
			}
		}
	}
	return probes
}

func unusedName(base string, probes []api.Probe) string {
	name := base
	for n := 2; slices.ContainsFunc(probes, func(p api.Probe) bool { return p.Name == name }); n++ {
		name = fmt.Sprint(base, "-", n)
	}
	return name
}

// kubeletProbes returns the probes of a pod's HAProxy container, or of all containers if none has the usual name.
func (d *Discovery) kubeletProbes(containers []corev1.Container) (probes []api.Probe) {
	hasHAProxyContainer := slices.ContainsFunc(containers, func(c corev1.Container) bool { return c.Name == haproxyContainer })
	var agent corev1.Container
	for _, c := range containers {
		if c.Name != haproxyContainer && hasPort(&c, int32(d.Port)) {
			agent = c
		}
		if c.Name == haproxyContainer || !hasHAProxyContainer {
			probes = slices.Concat(probes, convertProbe("kubelet-readiness", &c, c.ReadinessProbe),
				convertProbe("kubelet-liveness", &c, c.LivenessProbe), convertProbe("kubelet-startup", &c, c.StartupProbe))
		}
	}

	// The agent rejects every canary that probes its own ports.
	return slices.DeleteFunc(probes, func(p api.Probe) bool { return p.Port == int32(d.Port) || hasPort(&agent, p.Port) })
}

// convertProbe returns the agent's equivalents of a probe, which may be nil. Exec and gRPC probes have none.
func convertProbe(name string, c *corev1.Container, from *corev1.Probe) []api.Probe {
	switch {
	case from == nil:
		return nil
	case from.TCPSocket != nil:
		return []api.Probe{{Name: name, Protocol: api.ProtocolTCP, Port: portNumber(c, from.TCPSocket.Port)}}
	case from.HTTPGet == nil:
		return nil
	}

	get := from.HTTPGet
	target, err := url.Parse(get.Path)
	if err != nil {
		target = &url.URL{Path: get.Path}
	}

	probe := api.Probe{
		Name: name, Protocol: cmp.Or(api.Protocol(get.Scheme), api.ProtocolHTTP), Port: portNumber(c, get.Port),
		Path: "/" + strings.TrimPrefix(target.RequestURI(), "/"),
	}
	for _, header := range get.HTTPHeaders {
		if strings.EqualFold(header.Name, "Host") {
			probe.Host, _, _ = strings.Cut(strings.ToLower(header.Value), ":")
		}
	}

	// The kubelet follows redirects and the agent does not, so a new redirect could pass the canary and then fail
	// the kubelet's probe. A second probe therefore requires status 200. If the path already responds with another
	// status, that probe fails before the change too, and the agent ignores it.
	exact := probe
	exact.ExpectedStatus = http.StatusOK
	return []api.Probe{exact, probe}
}

// portNumber returns 0 for a name that the container does not declare.
func portNumber(c *corev1.Container, port intstr.IntOrString) int32 {
	for _, p := range c.Ports {
		if port.Type == intstr.String && p.Name == port.StrVal {
			return p.ContainerPort
		}
	}
	return port.IntVal
}

func hasPort(c *corev1.Container, port int32) bool {
	return slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.ContainerPort == port })
}

// trimContainers keeps only the fields that kubeletProbes reads.
func trimContainers(containers []corev1.Container) []corev1.Container {
	for i, c := range containers {
		containers[i] = corev1.Container{
			Name:           c.Name,
			Image:          c.Image,
			Ports:          c.Ports,
			ReadinessProbe: c.ReadinessProbe,
			LivenessProbe:  c.LivenessProbe,
			StartupProbe:   c.StartupProbe,
		}
	}
	return containers
}
