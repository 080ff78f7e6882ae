package status

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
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
	compose := func(sender fixedSender, namesServices bool) *fleetstatus.LeaderReport {
		report := &fleetstatus.LeaderReport{}
		pods := []fleetstatus.Pod{{UID: "a", Ready: true}, {UID: "b", Ready: true}, {UID: "unready"}}
		for i := range pods {
			reportEndpoints(report, &pods[i], namesServices, sender)
		}
		report.SetPods(pods)
		report.Follow(nil, time.Time{})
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
		"listed servers need no status": {listedServers: true, want: "AsExpected [] []"},
		"an unready pod is stale":       {sender: fixedSender{pods: statuses{"a": current, "b": current, "unready": unconfirmed}}, want: "AsExpected [] []"},
		"single namespaces":             {sender: fixedSender{pods: statuses{"a": partial, "b": partial}}, want: "AsExpected [shop] [blog]"},
		"one pod is silent":             {sender: fixedSender{pods: statuses{"a": current}}, want: "ProxiesUnverified [] []"},
		"one pod is unconfirmed":        {sender: fixedSender{pods: statuses{"a": current, "b": unconfirmed}}, want: "EndpointsStale [] []"},
		"changes are unapplied":         {sender: fixedSender{pods: statuses{"a": unapplied}}, want: "EndpointsStale [] []"},
		"no pod is confirmed":           {sender: fixedSender{pods: statuses{"a": unconfirmed}}, want: "EndpointsStale [] []", wantProblem: true},
		"only another sender works":     {sender: fixedSender{statuses{"a": current, "b": current}, forbidden}, want: "AsExpected [] []"},
		"no sender is known to work":    {sender: fixedSender{problem: forbidden}, want: "ProxiesUnverified [] []", wantProblem: true},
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
