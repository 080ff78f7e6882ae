package controller

import (
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/fencing"
)

func TestRehearsal_CountsStaleEndpointsWhileRenderingIsBlocked(t *testing.T) {
	const servers = `{{ range resources "endpoints" }}{{ backend (dict "name" .metadata.name "servers" (list` +
		` (dict "name" "s" "address" (index (index .endpoints 0).addresses 0) "port" 80)` +
		` (dict "name" "static" "address" "192.0.2.1" "port" 80))) }}` + "\n{{ end }}"
	for name, newLeader := range map[string]bool{"the leader has deployed": false, "a new leader has no output": true} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, func(t *testing.T, s *scenario) {
				setEndpoint := func(key, address string, ready bool) {
					s.put("EndpointSlice", key, map[string]any{"endpoints": []any{
						map[string]any{"addresses": []any{address}, "conditions": map[string]any{"ready": ready}},
					}})
				}
				expect := func(when string, want fencing.FrozenEndpoints) {
					t.Helper()
					pass(90 * time.Second)
					if got := s.report().Rehearsal; got == nil || got.Frozen != want {
						t.Errorf("%s: the rehearsal is %+v, want the counts %+v", when, got, want)
					}
				}
				s.spec.Recovery.Strict = true
				s.spec.HAProxyConfig.Template = configHead + servers
				s.setSite("a/site", "a1")
				setEndpoint("app/a", "10.0.0.1", true)
				setEndpoint("app/b", "10.0.0.2", true)
				setEndpoint("app/c", "fd00::3", true)
				s.restart()
				expect("while rendering works", fencing.FrozenEndpoints{})

				s.setConfig(configHead + typo + servers)
				if newLeader {
					s.restart()
				}
				expect("before an endpoint changes", fencing.FrozenEndpoints{Served: 3})
				setEndpoint("app/a", "10.0.0.9", true)
				setEndpoint("app/b", "10.0.0.2", false)
				expect("after one endpoint moved and one failed", fencing.FrozenEndpoints{Served: 3, Stale: 2})

				s.setConfig(configHead + servers)
				expect("after the repair", fencing.FrozenEndpoints{})
			})
		})
	}
}
