package leader

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

func TestGatewayStatus_AwaitedPods(t *testing.T) {
	loaded := fleet.PodResult{Ready: true, Loaded: 2, Answered: 2}
	failed := fleet.PodResult{Ready: true, Loaded: 1, Answered: 2}
	for name, tc := range map[string]struct {
		pods       []fleet.PodResult
		wantServed bool
	}{
		"no pod":           {nil, false},
		"all have failed":  {[]fleet.PodResult{failed}, false},
		"one is behind":    {[]fleet.PodResult{loaded, {Ready: true, Loaded: 1, Answered: 1}}, false},
		"one has failed":   {[]fleet.PodResult{loaded, failed}, true},
		"one is not Ready": {[]fleet.PodResult{loaded, {}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			var g gatewayStatus
			g.onPodsReported(tc.pods)
			if got := g.advance(&gateway.Status{}, 2) != nil; got != tc.wantServed {
				t.Errorf("served = %t, want %t", got, tc.wantServed)
			}
		})
	}
}
