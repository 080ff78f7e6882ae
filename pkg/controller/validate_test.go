package controller

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/haproxycheck"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// rejectingChecker rejects outputs with a file whose content is "refuse", after a delay.
type rejectingChecker struct{ slow time.Duration }

func (g rejectingChecker) Check(ctx context.Context, output *checkpoint.Output, _ haproxycheck.Priority) (haproxycheck.Verdict, error) {
	select {
	case <-ctx.Done():
		return haproxycheck.Verdict{}, ctx.Err()
	case <-time.After(g.slow):
	}
	if slices.ContainsFunc(output.Artifacts, func(a checkpoint.Artifact) bool { return string(a.Content) == "refuse" }) {
		return haproxycheck.Verdict{Outcome: haproxycheck.Refused, Message: "as asked"}, nil
	}
	return haproxycheck.Verdict{Outcome: haproxycheck.Valid}, nil
}

// rejectedVersion returns a template that rejectingChecker rejects.
func rejectedVersion(n int) v1alpha1.HAProxyTemplateConfigSpec {
	spec := version(n)
	spec.Files["bad.http"] = v1alpha1.Template{Template: "refuse"}
	return spec
}

func TestController_NeverRecordsOrRetainsRejectedOutput(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		in.checker = rejectingChecker{slow: 3 * time.Second}
		pod := in.addPod()
		in.set(version(1))
		leader := in.start("c1")
		pass(2 * time.Minute)
		first := in.intent()
		if got := in.newest().Checksum; got != first.Checksum || got == "" {
			t.Fatalf("the newest checkpoint is %q, want the first intent's, %q", got, first.Checksum)
		}
		in.set(rejectedVersion(2))
		pass(5 * time.Minute)
		leader.end()
		in.must(leader.err)
		if diff := cmp.Diff([]string{"rendered " + first.PlanID}, pod.loaded()); diff != "" {
			t.Errorf("loaded (-want +got):\n%s", diff)
		}
		if got := in.newest().Checksum; got != first.Checksum {
			t.Errorf("the newest checkpoint is %q, want still the first output's, %q", got, first.Checksum)
		}
		if got := in.intent(); got.PlanID != first.PlanID {
			t.Errorf("the intent is %q, want still that of the first output, %q", got.PlanID, first.PlanID)
		}
	})
}
