package chart

import (
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/loader"
	"helm.sh/helm/v4/pkg/engine"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"sigs.k8s.io/yaml"
)

// fakeCluster responds to the chart's lookups.
type fakeCluster struct{ dynamic.Interface }

func (c fakeCluster) GetClientFor(apiVersion, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	resource, _ := meta.UnsafeGuessKindToResource(schema.FromAPIVersionAndKind(apiVersion, kind))
	return c.Resource(resource), true, nil
}

// renderPolicies renders the NetworkPolicies for a cluster whose kube-apiserver listens on a port.
func renderPolicies(t *testing.T, values string, port int64) objects {
	t.Helper()
	cluster := fakeCluster{dynamicfake.NewSimpleDynamicClient(runtime.NewScheme(), &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
		"metadata": map[string]any{"namespace": "default", "name": "kubernetes"},
		"ports":    []any{map[string]any{"name": "https", "port": port}},
	}})}

	var given map[string]any
	if err := yaml.Unmarshal([]byte(values), &given); err != nil {
		t.Fatal(err)
	}
	loaded, err := loader.Load(chart)
	if err != nil {
		t.Fatal(err)
	}
	all, err := util.ToRenderValues(loaded, given, common.ReleaseOptions{Name: "holdfast", Namespace: "holdfast-system"}, nil)
	if err != nil {
		t.Fatal(err)
	}

	files, err := engine.RenderWithClientProvider(loaded, all, cluster)
	if err != nil {
		t.Fatal(err)
	}
	return decode(t, []byte(strings.TrimSpace(files["holdfast/templates/network-policies.yaml"])))
}

func TestChart_APIServerReachesKubeAPIServer(t *testing.T) {
	const (
		usual    = "{port: 443}, {port: 2040}, {port: 6443}, {port: 8443}, {port: 16443}"
		reused   = "{ports: [{port: 443}, {port: 6443}, {port: 8443}, {port: 16443}]}"
		dns      = "{ports: [{port: 53, protocol: UDP}, {port: 53}]}"
		narrowed = "{to: [{ipBlock: {cidr: 192.0.2.0/24}}], ports: [" + usual + "]}"
	)
	for _, tc := range []struct {
		name, rules, want string
		port              int64
	}{
		{name: "common port", port: 6443, want: "[{ports: [" + usual + "]}, " + dns + "]"},
		{name: "random port", port: 39211, want: "[{ports: [" + usual + ", {port: 39211}]}, " + dns + "]"},
		{name: "reused values", port: 39211, rules: reused, want: "[{ports: [" + usual + ", {port: 39211}]}]"},
		{name: "own addresses", port: 39211, rules: narrowed, want: "[" + narrowed + "]"},
		{name: "own ports", port: 39211, rules: "{ports: [{port: 6443}]}", want: "[{ports: [{port: 6443}]}]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			values := "{}"
			if tc.rules != "" {
				values = "networkPolicy: {apiserverEgress: [" + tc.rules + "]}"
			}

			check(t, renderPolicies(t, values, tc.port), map[string]string{"NetworkPolicy/holdfast-system/holdfast-apiserver spec.egress": tc.want})
		})
	}
}
