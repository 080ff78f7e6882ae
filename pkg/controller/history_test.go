package controller

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// The history survives a leader change and needs no writes of its own.
func TestIntent_KeepsDeploymentHistory(t *testing.T) {
	routed := func(n int) v1alpha1.HAProxyTemplateConfigSpec {
		spec := version(n)
		spec.HAProxyConfig.Template += `{{ backend (dict "name" "app") }}`
		spec.Maps["routes.map"] = v1alpha1.Template{Template: "* none\nshop.example app\nblog.example app\n"}
		return spec
	}
	install(t, func(t *testing.T, in *installation) {
		began := time.Now().UTC()
		at := func(minutes int) time.Time { return began.Add(time.Duration(minutes) * time.Minute) }
		in.addPod()
		in.set(routed(1))
		first := in.start("c1")
		pass(3 * time.Minute)
		comment := routed(1)
		comment.HAProxyConfig.Template = "# needs no check\n" + comment.HAProxyConfig.Template
		in.set(comment)
		pass(3 * time.Minute)
		one := in.intent()
		in.set(routed(2))
		pass(3 * time.Minute)
		two := in.intent()
		in.start("c2")
		first.end()
		pass(time.Minute)
		in.server.ResetRequests()
		pass(3 * time.Minute)
		for _, r := range in.server.Requests() {
			if r.Writes() && r.Resource == "leases" && r.Name == retainedName {
				t.Errorf("idle drift checks caused the request %s", text(r))
			}
		}
		if diff := cmp.Diff(two.History, in.intent().History); diff != "" {
			t.Errorf("history under the next leader (-before +now):\n%s", diff)
		}
		in.set(routed(3))
		pass(time.Minute)
		three := in.intent()
		want := fencing.History{
			{PlanID: three.PlanID, Checksum: three.Checksum, First: at(13), Last: at(13), Epoch: 2, Routes: 2, Backends: 1},
			{PlanID: two.PlanID, Checksum: two.Checksum, First: at(6), Last: at(6), Epoch: 1, Routes: 2, Backends: 1, Outcome: fencing.OutcomeRetained},
			{PlanID: one.PlanID, Checksum: one.Checksum, First: at(0), Last: at(3), Epoch: 1, Routes: 2, Backends: 1, Outcome: fencing.OutcomeRetained},
		}
		if diff := cmp.Diff(want, three.History, cmpopts.EquateApproxTime(5*time.Second)); diff != "" {
			t.Errorf("history (-want +got):\n%s", diff)
		}
	})
}
