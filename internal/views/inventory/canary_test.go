package inventory

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestIntentView_ShowsCanary(t *testing.T) {
	tests := map[string]struct {
		canary *fencing.CanaryRecord
		want   *views.Canary
	}{
		"no canary": {},
		"running": {
			&fencing.CanaryRecord{Generation: 2, PodName: "proxy-0", Since: modified},
			&views.Canary{State: views.CanaryRunning, Generation: 2, Pod: "proxy-0", Since: metav1.NewTime(modified), Message: "Generation 2 is being tested on pod proxy-0"},
		},
		"rejected": {
			&fencing.CanaryRecord{Generation: 2, PodName: "proxy-0", Since: modified, Reason: fencing.CanaryProbeFailed, Probe: "ready"},
			&views.Canary{
				State: views.CanaryRejected, Generation: 2, Pod: "proxy-0", Since: metav1.NewTime(modified), Reason: "ProbeFailed", Probe: "ready",
				Message: `Generation 2 was rejected by its canary on pod proxy-0: probe "ready" failed`,
			},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			in := validIntentInput()
			before := in.view().Status
			in.Intent.Value.SetCanary(tc.canary)
			got := in.view().Status
			if diff := cmp.Diff(tc.want, got.Canary); diff != "" {
				t.Errorf("canary (-want +got):\n%s", diff)
			}
			if listed := len(got.RejectedCanaries) == 1; listed != tc.canary.IsRejected() {
				t.Errorf("rejectedCanaries = %+v", got.RejectedCanaries)
			}
			if got.Recovery != before.Recovery || got.Checkpoint != before.Checkpoint {
				t.Errorf("the canary changed the state to %s with checkpoint %s", got.Recovery, got.Checkpoint)
			}
		})
	}
}

func TestIntentView_BoundsForgedCanaries(t *testing.T) {
	text := strings.Repeat("\x1b[2J\n\u202e", 1000)
	for _, since := range []time.Time{{}, time.Date(9999, 12, 31, 23, 0, 0, 0, time.FixedZone("", -7200))} {
		forged := fencing.CanaryRecord{PodName: text, Probe: text, Reason: fencing.CanaryReason(text), Since: since}
		in := validIntentInput()
		in.Intent.Value.Canary = &forged
		in.Intent.Value.RejectedCanaries = slices.Repeat([]fencing.CanaryRecord{forged}, 100)
		raw, err := json.Marshal(in.view())
		if err != nil {
			t.Fatal(err)
		}
		var got views.DeploymentIntent
		if err := json.Unmarshal(raw, &got); err != nil {
			t.Fatalf("a client cannot decode the view: %v", err)
		}
		if n := len(got.Status.RejectedCanaries); n != fencing.MaxRejectedCanaries {
			t.Errorf("the view has %d rejected canaries, want %d", n, fencing.MaxRejectedCanaries)
		}
		for _, c := range append(got.Status.RejectedCanaries, *got.Status.Canary) {
			if shown := c.Pod + c.Probe + c.Reason + c.Message; len(shown) > 1024 || strings.ContainsAny(shown, "\x1b\n\u202e") || !c.Since.Time.Equal(in.Template.Created) {
				t.Errorf("the canary is not sanitized: %+v", c)
			}
		}
	}
}
