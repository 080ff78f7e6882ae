package controller_test

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func TestReport_EndpointChangesAddNoWrite(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.Restart()
		Pass(2 * time.Minute) // includes the resync that gives files their pod entries
		before := s.Report()
		s.Server.ResetRequests()
		const duration = 8 * fleetstatus.Interval
		s.Remove("EndpointSlice", "blog/web")
		s.PassWithChurn(duration)
		writes := map[string]int{}
		for _, r := range s.Server.Requests() {
			if r.Writes() && r.Client == s.Leader.Name {
				writes[DescribeRequest(r)]++
			}
		}
		delete(writes, "update leases web-leader")
		if diff := cmp.Diff(map[string]int{"update leases " + ReportName: int(duration / fleetstatus.Interval)}, writes); diff != "" {
			t.Errorf("writes (-want +got):\n%s", diff)
		}
		after := s.Report()
		if after.Serving != before.Serving || after.Rendering != before.Rendering || after.Pods[0].Endpoints != fleetstatus.EndpointsCurrent {
			t.Errorf("the verdicts changed from %s to %s", before.Encode(), after.Encode())
		}
		if r := after.Routing; r.Backends != 2 || r.BackendsWithoutEndpoints != 1 {
			t.Errorf("routing = %+v, want one of two backends without endpoints", r)
		}
		s.RollOut("shop", Promptly)
	})
}

func TestReport_IsNeitherServingNorRecoverableWithoutSender(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		expect := func(serving, rehearsal checkpoint.Reason) {
			t.Helper()
			if r := s.Report(); r.Serving.Reason != serving || r.Rehearsal.Reason != string(rehearsal) {
				t.Errorf("report = %s, want %s and %s", r.Encode(), serving, rehearsal)
			}
		}
		s.Restart()
		s.Restart(func() {
			s.FailRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Resource == "endpointslices" })
		})
		added := s.AddProxy()
		Pass(time.Minute)
		expect(fleetstatus.ReasonEndpointsStale, fleetstatus.ReasonEndpointsUnavailable)
		if loaded := added.Loaded(); len(loaded) > 0 {
			t.Errorf("the new pod loaded %q without endpoints", loaded)
		}

		s.Server.Hooks(fakeapi.Hooks{})
		Pass(2 * time.Minute)
		expect(fleetstatus.ReasonAsExpected, fleetstatus.ReasonRecoverable)
		s.RollOut("shop", Promptly)
		s.ExpectNothingHeld()
	})
}
