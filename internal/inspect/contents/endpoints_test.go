package contents

import (
	"net/netip"
	"testing"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// streamedTable has the backend "web", which names a Service unless service is empty.
func streamedTable(service string) *Table {
	comment := "none"
	if service != "" {
		comment = endpoints.Reference{Key: endpoints.Key{Namespace: "a", Service: service, Port: "80"}}.Comment()
	}
	p := &plan.Plan{Backends: map[string]plan.Backend{"web": {Name: "web", CommentsDigest: plan.LinesDigest([]string{comment})}}}
	return New(p, func(string) []byte { return []byte("backend web\n    # " + comment + "\n") }, nil)
}

func TestWithEndpoints(t *testing.T) {
	for _, tc := range []struct {
		name, before, after string
		onlyPlan, lost      bool
		emptyBefore         int
	}{
		{name: "endpoints vanish during the comparison", before: "up", after: "up"},
		{name: "Service without endpoints", before: "up", after: "empty", lost: true},
		{name: "no Service", before: "up", lost: true},
		{name: "nothing to lose", before: "empty", emptyBefore: 1},
		{name: "same unknown Service", before: "unknown", after: "unknown"},
		{name: "unknown Service is dropped", before: "unknown", lost: true},
		{name: "new unknown Service", before: "up", after: "unknown", lost: true},
		{name: "plan with the same reference", before: "empty", after: "empty", onlyPlan: true, emptyBefore: 1},
		{name: "plan with another reference", before: "up", after: "empty", onlyPlan: true, lost: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			answers := map[string]endpoints.Answer{
				"up":    {State: endpoints.Known, Ready: []netip.AddrPort{netip.MustParseAddrPort("10.0.0.1:80")}},
				"empty": {State: endpoints.Known},
			}
			lookup := func(key endpoints.Key) endpoints.Answer {
				answer := answers[key.Service]
				answers[key.Service] = endpoints.Answer{State: endpoints.Absent}
				return answer
			}
			before := streamedTable(tc.before)
			if tc.onlyPlan {
				before = New(before.plan, nil, nil)
			}
			before, others := WithEndpoints(lookup, before, streamedTable(tc.after))
			if loss := Lost(before, others[0]); loss.IsEmpty() == tc.lost {
				t.Errorf("Lost() = %s, want a loss: %t", loss, tc.lost)
			}
			if total, empty := before.ForwardingBackends(); total != 1 || len(empty) != tc.emptyBefore {
				t.Errorf("ForwardingBackends() = %d, %q, want 1, %d", total, empty, tc.emptyBefore)
			}
		})
	}
}
