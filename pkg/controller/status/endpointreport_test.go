package status

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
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

func TestUnreachableBackends_CountReadyPodsAndWaitForPeriodicReport(t *testing.T) {
	failing := func(backends ...unreachable.Backend) endpoints.Status {
		return endpoints.Status{Unreachable: unreachable.List{Backends: backends}, Failing: unreachable.List{Backends: backends[1:]}}
	}
	web := unreachable.Backend{Name: "shop_web_80", Proxies: 1}
	sender := fixedSender{pods: map[string]endpoints.Status{
		"a":       failing(web, unreachable.Backend{Name: "blog_web_80", Proxies: 7, Resets: true}),
		"b":       failing(unreachable.Backend{Name: web.Name, Proxies: 1, TLS: true}),
		"unready": failing(web),
	}}
	pods := []fleetstatus.Pod{{UID: "a", Ready: true}, {UID: "b", Ready: true}, {UID: "silent", Ready: true}, {UID: "unready"}}

	report := &fleetstatus.LeaderReport{}
	reportFailures(report, pods, sender)
	want := unreachable.List{Backends: []unreachable.Backend{{Name: "blog_web_80", Proxies: 1, Resets: true}, {Name: web.Name, Proxies: 2, TLS: true}}}
	if diff := cmp.Diff(want, report.Unreachable); diff != "" {
		t.Errorf("unreachable backends (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(want.Backends[:1], report.Failing.Backends); diff != "" {
		t.Errorf("failing backends (-want +got):\n%s", diff)
	}

	healthy := &fleetstatus.LeaderReport{}
	if report.Supersedes(healthy) || healthy.Supersedes(report) {
		t.Error("a change of the list causes a write")
	}

	healthy.Follow(report, time.Time{})
	if got := healthy.Unreachable.Backends; len(got) > 0 {
		t.Errorf("a new leader has inherited %v", got)
	}
}

func TestUnreachableBackends_OneNamespaceLeavesRoomForAnother(t *testing.T) {
	const victim, count = "zoo_web_80", 1000
	sender := fixedSender{pods: map[string]endpoints.Status{}}
	var pods []fleetstatus.Pod
	for pod := range fleetstatus.MaxListed {
		// The pods disagree, and the names have the maximum length.
		list := unreachable.List{Backends: []unreachable.Backend{{Name: victim}}}
		for i := range count {
			list.Backends = append(list.Backends, unreachable.Backend{Name: fmt.Sprintf("greedy_%0121d", i+pod), TLS: true})
		}
		if err := (&endpoints.Status{Unreachable: list}).Validate(); err == nil {
			t.Fatal("a status with the whole list is valid")
		}
		if err := (&endpoints.Status{Failing: list}).Validate(); err == nil {
			t.Fatal("a status with the whole list of failing backends is valid")
		}

		status := endpoints.Status{Unreachable: list.Bounded(), Failing: list.Bounded()}
		if err := status.Validate(); err != nil {
			t.Fatal(err)
		}

		uid := fmt.Sprint(pod)
		sender.pods[uid] = status
		pods = append(pods, fleetstatus.Pod{UID: uid, Ready: true, Progress: fleetstatus.Progress{Error: strings.Repeat("x", 1000)}})
	}

	healthy := fleetstatus.True(fleetstatus.ReasonAsExpected, "")
	report := &fleetstatus.LeaderReport{Rendering: healthy, InUse: healthy}
	reportFailures(report, pods, sender)
	report.SetPods(pods)
	report.Follow(nil, time.Now())
	stored := fleetstatus.Decode(report.Encode())
	if stored == nil {
		t.Fatalf("the report of %d bytes cannot be read", len(report.Encode()))
	}

	got := stored.Unreachable
	if len(got.Backends) != unreachable.MaxListed || got.Omitted != count+1-unreachable.MaxListed {
		t.Errorf("%d backends are listed and %d omitted, want %d of %d", len(got.Backends), got.Omitted, unreachable.MaxListed, count+1)
	}
	if !slices.Contains(got.Backends, unreachable.Backend{Name: victim, Proxies: len(pods)}) {
		t.Errorf("%s is not listed for all pods", victim)
	}
}
