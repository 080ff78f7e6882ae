package controller

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func TestReport_EndpointChangesAddNoWrite(t *testing.T) {
	runTenants(t, func(t *testing.T, s *tenants) {
		s.restart()
		pass(2 * time.Minute) // includes the resync that gives files their pod entries
		before := s.report()
		s.server.ResetRequests()
		const duration = 8 * fleetstatus.Interval
		s.remove("EndpointSlice", "blog/web")
		s.passWithChurn(duration)
		writes := map[string]int{}
		for _, r := range s.server.Requests() {
			if r.Writes() && r.Client == s.leader.name {
				writes[text(r)]++
			}
		}
		delete(writes, "update leases web-leader")
		if diff := cmp.Diff(map[string]int{"update leases " + reportName: int(duration / fleetstatus.Interval)}, writes); diff != "" {
			t.Errorf("writes (-want +got):\n%s", diff)
		}
		after := s.report()
		if after.Serving != before.Serving || after.Rendering != before.Rendering || after.Pods[0].Endpoints != fleetstatus.EndpointsCurrent {
			t.Errorf("the verdicts changed from %s to %s", before.Encode(), after.Encode())
		}
		if r := after.Routing; r.Backends != 2 || r.BackendsWithoutEndpoints != 1 {
			t.Errorf("routing = %+v, want one of two backends without endpoints", r)
		}
		s.rollOut("shop", promptly)
	})
}

func TestReport_IsNeitherServingNorRecoverableWithoutSender(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		expect := func(serving, rehearsal checkpoint.Reason) {
			t.Helper()
			if r := s.report(); r.Serving.Reason != serving || r.Rehearsal.Reason != string(rehearsal) {
				t.Errorf("report = %s, want %s and %s", r.Encode(), serving, rehearsal)
			}
		}
		s.restart()
		s.restart(func() {
			s.failRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Resource == "endpointslices" })
		})
		added := s.addProxy()
		pass(time.Minute)
		expect(fleetstatus.ReasonEndpointsStale, fleetstatus.ReasonEndpointsUnavailable)
		if loaded := added.loaded(); len(loaded) > 0 {
			t.Errorf("the new pod loaded %q without endpoints", loaded)
		}

		s.server.Hooks(fakeapi.Hooks{})
		pass(2 * time.Minute)
		expect(fleetstatus.ReasonAsExpected, fleetstatus.ReasonRecoverable)
		s.rollOut("shop", promptly)
		s.expectNothingHeld()
	})
}
