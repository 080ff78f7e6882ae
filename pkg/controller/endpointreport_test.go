package controller

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// fixedSender has a fresh status for each pod in the map.
type fixedSender struct {
	pods    map[string]endpoints.Status
	problem error
}

func (s fixedSender) PodStatus(uid string) (endpoints.Status, bool) {
	status, fresh := s.pods[uid]
	return status, fresh
}

func (s fixedSender) Problem() error { return s.problem }

func TestReportEndpoints(t *testing.T) {
	type statuses = map[string]endpoints.Status
	const late = fleetstatus.Deadline + time.Second
	current := endpoints.Status{Subscribed: 2, UnconfirmedFor: fleetstatus.Deadline, UnappliedFor: fleetstatus.Deadline}
	unconfirmed := endpoints.Status{Subscribed: 2, UnconfirmedFor: late}
	unapplied := endpoints.Status{Subscribed: 2, UnappliedFor: late}
	partial := endpoints.Status{Subscribed: 2, UnknownNamespaces: []string{"shop"}, LimitedNamespaces: []string{"blog"}}
	forbidden := errors.New("forbidden")
	compose := func(sender fixedSender, namesServices bool) *fleetstatus.Report {
		report := &fleetstatus.Report{}
		pods := []fleetstatus.Pod{{UID: "a", Ready: true}, {UID: "b", Ready: true}, {UID: "unready"}}
		for i := range pods {
			reportEndpoints(report, &pods[i], namesServices, sender)
		}
		report.SetPods(pods)
		report.Succeed(nil, time.Time{})
		return report
	}
	healthy := compose(fixedSender{pods: statuses{"a": current, "b": current}}, true)
	for name, tc := range map[string]struct {
		sender        fixedSender
		listedServers bool
		// want has the reason of Serving, and the unknown and limited namespaces.
		want        string
		wantProblem bool
	}{
		"listed servers need no status": {listedServers: true, want: "ProxiesCurrent [] []"},
		"an unready pod is stale":       {sender: fixedSender{pods: statuses{"a": current, "b": current, "unready": unconfirmed}}, want: "ProxiesCurrent [] []"},
		"single namespaces":             {sender: fixedSender{pods: statuses{"a": partial, "b": partial}}, want: "ProxiesCurrent [shop] [blog]"},
		"one pod is silent":             {sender: fixedSender{pods: statuses{"a": current}}, want: "EndpointsUnverified [] []"},
		"one pod is unconfirmed":        {sender: fixedSender{pods: statuses{"a": current, "b": unconfirmed}}, want: "EndpointsStale [] []"},
		"changes are unapplied":         {sender: fixedSender{pods: statuses{"a": unapplied}}, want: "EndpointsStale [] []"},
		"no pod is confirmed":           {sender: fixedSender{pods: statuses{"a": unconfirmed}}, want: "EndpointsStale [] []", wantProblem: true},
		"only another sender works":     {sender: fixedSender{statuses{"a": current, "b": current}, forbidden}, want: "ProxiesCurrent [] []"},
		"no sender is known to work":    {sender: fixedSender{problem: forbidden}, want: "EndpointsUnverified [] []", wantProblem: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := compose(tc.sender, !tc.listedServers)
			if got := fmt.Sprintf("%s %s %s", r.Serving.Reason, r.UnknownNamespaces, r.LimitedNamespaces); got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
			if problem := endpointsProblem(r.Pods, tc.sender); (problem != nil) != tc.wantProblem {
				t.Errorf("endpointsProblem() = %v, want a problem: %t", problem, tc.wantProblem)
			}
			if written := r.Supersedes(healthy); written == r.Serving.IsTrue() {
				t.Errorf("written at once = %t, but only a new verdict may cause a write", written)
			}
		})
	}
}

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
		expect(checkpoint.ReasonEndpointsStale, checkpoint.ReasonEndpointsUnavailable)
		if loaded := added.loaded(); len(loaded) > 0 {
			t.Errorf("the new pod loaded %q without endpoints", loaded)
		}

		s.server.Hooks(fakeapi.Hooks{})
		pass(2 * time.Minute)
		expect(checkpoint.ReasonProxiesCurrent, checkpoint.ReasonRecoverable)
		s.rollOut("shop", promptly)
		s.expectNothingHeld()
	})
}
