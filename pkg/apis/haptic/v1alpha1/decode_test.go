package v1alpha1

import (
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

func TestTemplate_DecodesAroundBadFields(t *testing.T) {
	tests := []struct {
		spec  string
		want  HAProxyTemplateConfigSpec
		paths string
	}{
		{spec: `{}, rollout: {}`, paths: "rollout"},
		{spec: `7`, paths: "spec"},
		{spec: `{rolout: {maxRemovedPercent: 0}, Recovery: {strict: true}}`, paths: "spec.Recovery spec.rolout"},
		{
			spec:  `{maps: [x], rollout: {ignoreTraffic: {a: b}, probes: [{name: a, prot: 1}]}, recovery: {strict: true}}`,
			want:  HAProxyTemplateConfigSpec{Recovery: RecoverySettings{Strict: true}, Rollout: Rollout{Probes: []RolloutProbe{{Name: "a"}}}},
			paths: "spec.maps spec.rollout.ignoreTraffic spec.rollout.probes[0].prot",
		},
		{
			spec:  `{httpResources: {list: {interval: 1d, retain: false}}}`,
			want:  HAProxyTemplateConfigSpec{HTTPResources: map[string]HTTPResource{"list": {Retain: new(false)}}},
			paths: "spec.httpResources.list.interval",
		},
		{
			spec:  `{dataplane: {deploymentTimeout: 1ms, minDeploymentInterval: 1s}}`,
			want:  HAProxyTemplateConfigSpec{Dataplane: DataplaneSettings{MinDeploymentInterval: &metav1.Duration{Duration: time.Second}}},
			paths: "spec.dataplane.deploymentTimeout",
		},
		{
			spec:  `{controller: {leaderElection: {enabled: false, leaseDuration: 10s}}}`,
			want:  HAProxyTemplateConfigSpec{Controller: ControllerSettings{LeaderElection: LeaderElectionSettings{Enabled: new(false)}}},
			paths: "spec.controller.leaderElection",
		},
		{
			spec: `{controller: {configPublishing: {earlierCheckpointsMaxAge: 7d}}}`,
			want: HAProxyTemplateConfigSpec{Controller: ControllerSettings{
				ConfigPublishing: ConfigPublishingSettings{EarlierCheckpointsMaxAge: &metav1.Duration{Duration: math.MaxInt64}},
			}},
			paths: "spec.controller.configPublishing.earlierCheckpointsMaxAge",
		},
	}
	for _, tc := range tests {
		t.Run(tc.paths, func(t *testing.T) {
			var got HAProxyTemplateConfig
			if err := yaml.Unmarshal([]byte(`{metadata: {name: edge, newer: 1}, status: {conditions: 7}, spec: `+tc.spec+`}`), &got); err != nil {
				t.Fatal(err)
			}
			tc.want.Problems = strings.Fields(tc.paths)
			for i, problem := range got.Spec.Problems {
				got.Spec.Problems[i], _, _ = strings.Cut(problem, ":")
			}
			if diff := cmp.Diff(HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: "edge"}, Spec: tc.want}, got); diff != "" {
				t.Errorf("decoded template (-want +got):\n%s", diff)
			}
		})
	}
}

func FuzzTemplateSpec(f *testing.F) {
	f.Add(`{"httpResources": {"a": {"interval": "1d"}}, "rollout": {"probes": [{"port": "x"}]}, "other": 1}`)
	f.Fuzz(func(t *testing.T, spec string) {
		data := []byte(`{"spec":` + spec + `}`)
		if !json.Valid([]byte(spec)) || !json.Valid(data) {
			return
		}
		if err := json.Unmarshal(data, &HAProxyTemplateConfig{}); err != nil {
			t.Error(err)
		}
	})
}
