package fleet

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestAppendKubeletProbes(t *testing.T) {
	const (
		old   = "{name: haproxy, livenessProbe: {tcpSocket: {port: 8404}}}"
		moved = "{name: haproxy, livenessProbe: {tcpSocket: {port: 8406}}}"
		other = "{name: other, livenessProbe: {tcpSocket: {port: 7000}}}"
		agent = "{name: agent, ports: [{containerPort: 9444}, {containerPort: 9445}], livenessProbe: {tcpSocket: {port: 9445}}}"
	)
	tests := []struct {
		name       string
		pods, want []string
	}{
		{"named port", []string{"{name: haproxy, ports: [{name: status, containerPort: 8404}], readinessProbe: {httpGet: {port: status, path: /ready}}}"},
			[]string{"kubelet-readiness HTTP :8404/ready 200", "kubelet-readiness-2 HTTP :8404/ready 0"}},
		{"scheme, host and query", []string{"{name: haproxy, startupProbe: {httpGet: {scheme: HTTPS, port: 1, path: 'a b?c', httpHeaders: [{name: host, value: 'X:1'}]}}}"},
			[]string{"kubelet-startup HTTPS x:1/a%20b?c 200", "kubelet-startup-2 HTTPS x:1/a%20b?c 0"}},
		{"rollout", []string{old, old, moved}, []string{"kubelet-liveness TCP :8404 0", "kubelet-liveness-2 TCP :8406 0"}},
		{"sidecar", []string{other + "," + old}, []string{"kubelet-liveness TCP :8404 0"}},
		{"renamed container", []string{agent + "," + other}, []string{"kubelet-liveness TCP :7000 0"}},
		{"command and unknown port", []string{"{name: haproxy, livenessProbe: {exec: {}}, readinessProbe: {tcpSocket: {port: x}}}"}, nil},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			indexer := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
			for i, containers := range tc.pods {
				const format = "{metadata: {namespace: edge, name: p%d, labels: {app: proxy}}, spec: {containers: [%s]}, status: {podIP: 10.244.0.7}}"
				var pod corev1.Pod
				if err := yaml.Unmarshal(fmt.Appendf(nil, format, i, containers), &pod); err != nil {
					t.Fatal(err)
				}
				trimmed, _ := TrimPod(&pod)
				if err := indexer.Add(trimmed); err != nil {
					t.Fatal(err)
				}
			}
			template := &v1alpha1.HAProxyTemplateConfig{}
			template.Spec.PodSelector.MatchLabels = map[string]string{"app": "proxy"}
			d := &Discovery{Lister: corelisters.NewPodLister(indexer).Pods("edge"), Port: 9444, Template: func() *v1alpha1.HAProxyTemplateConfig { return template }}
			var got []string
			for _, p := range d.AppendKubeletProbes([]api.Probe{{Name: "http", Protocol: api.ProtocolTCP, Port: 8080}})[1:] {
				got = append(got, fmt.Sprintf("%s %s %s:%d%s %d", p.Name, p.Protocol, p.Host, p.Port, p.Path, p.ExpectedStatus))
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("added probes (-want +got):\n%s", diff)
			}
		})
	}
}
