package recorder

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestHealth_RecordsPinsAndTerms(t *testing.T) {
	inWorld(t, func(w *world) {
		var got []string
		want := func(want ...string) {
			w.Helper()
			for _, s := range w.want(want...) {
				got = append(got, s.Summary+"|"+s.Message)
			}
		}
		restart := func() {
			w.stop()
			w.start()
			w.want("Gap RecorderStarted")
		}

		w.status.Intent = &views.Intent{Holder: "controller-a_1f", Epoch: 1}
		want("Health LeaderElected")
		w.status.Pin = &views.Pin{Value: "current", Reason: "INC-1\x1b[2J"}
		w.status.Conditions = []metav1.Condition{{Type: views.ConditionRendering, Status: metav1.ConditionFalse, Reason: "Pinned"}}
		want("Health Pinned")
		restart()
		w.status.Pin = &views.Pin{Value: "web-0123", Reason: "INC-2"}
		want("Health Pinned")
		w.status.Pin = &views.Pin{Value: "web-0123", Reason: "INC-3"}
		want("Health Pinned")
		w.status.Pin = nil
		w.status.Conditions = nil
		want("Health AsExpected")
		w.status.Intent = &views.Intent{Holder: "recovery-b_recovery_2e", Epoch: 2}
		want("Health LeaderElected")
		w.status.Intent = nil // the Lease cannot be read
		want()
		w.status.Intent = &views.Intent{Holder: "recovery-b_recovery_2e", Epoch: 2}
		restart()
		w.status.Intent = &views.Intent{Epoch: 3}
		want("Health LeaderElected")

		texts := []string{
			"controller-a is the leader, in epoch 1|",
			"the fleet was paused|reason: INC-1?[2J",
			"the fleet was pinned to checkpoint web-0123|reason: INC-2",
			"the fleet was pinned to checkpoint web-0123|reason: INC-3",
			"the fleet was resumed|",
			"the recovery controller recovery-b is the leader, in epoch 2|",
			"an unnamed controller is the leader, in epoch 3|",
		}
		if diff := cmp.Diff(texts, got); diff != "" {
			w.Errorf("summaries and messages (-want +got):\n%s", diff)
		}
	})
}

func TestHealth_NamesCauses(t *testing.T) {
	rendering := func(status metav1.ConditionStatus, reason string) []metav1.Condition {
		return []metav1.Condition{{Type: views.ConditionRendering, Status: status, Reason: reason, Message: "quotes a template"}}
	}
	typo := []views.HeldChange{{Input: views.InputReference{Type: views.InputTemplate}, Reason: "RenderFailed"}}
	steps := []views.DeploymentIntentStatus{
		{StartFrom: views.SourceProvenInputs, Held: typo},
		{StartFrom: views.SourceFreshRender, Conditions: rendering(metav1.ConditionTrue, "AsExpected")},
		{Conditions: rendering(metav1.ConditionFalse, "NoLeader"), Active: &views.ActiveRecovery{}},
		{Conditions: rendering(metav1.ConditionUnknown, "SomethingNew"), StartFrom: views.SourceFreshRender},
		{Conditions: rendering(metav1.ConditionTrue, "AsExpected")},
	}
	want := []string{
		"the last working template stays in use, because the newest template fails to render (RenderFailed)",
		"the fallback has ended, and the newest template is rendered",
		"new proxies start from a checkpoint, because no controller leads (NoLeader)",
		"changes are not deployed, because no controller leads (NoLeader)",
		"it is unknown whether changes are deployed (SomethingNew)",
		"changes are deployed again",
	}

	h := newHealth()
	now := time.Now()
	var got []string
	for _, status := range steps {
		for range 2 {
			now = now.Add(settleTime)
			for _, c := range h.observe(now, &inventory.Observation{Status: &status}) {
				got = append(got, c.Summary+c.Message)
			}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("summaries (-want +got):\n%s", diff)
	}
}

func TestHealth_CrashLoopLeavesRoomForOtherRecords(t *testing.T) {
	limits := record.DefaultLimits()
	start := time.Now()
	h := newHealth()
	var written []views.Change
	observe := func(now time.Time, epoch int64, status metav1.ConditionStatus) {
		s := &views.DeploymentIntentStatus{Intent: &views.Intent{Holder: "controller", Epoch: epoch}, StartFrom: views.SourceFreshRender}
		if status == metav1.ConditionFalse {
			s.Active = &views.ActiveRecovery{}
		}
		for _, conditionType := range []string{views.ConditionRendering, views.ConditionServing, views.ConditionRecoverable} {
			s.Conditions = append(s.Conditions, metav1.Condition{Type: conditionType, Status: status})
		}

		written = append(written, h.observe(now, &inventory.Observation{Status: s})...)
		written = append(written, h.observe(now.Add(settleTime), &inventory.Observation{Status: s})...)
	}

	var epoch int64
	now := start
	for ; now.Sub(start) < limits.MaxAge; now = now.Add(5 * time.Minute) {
		epoch++
		observe(now, epoch, metav1.ConditionTrue)
		observe(now.Add(time.Minute), epoch, metav1.ConditionFalse)
		if epoch%1000 == 0 { // a restart of the API server must not renew the allowance
			h = newHealth()
			for i := range written {
				h.resume(&written[i])
			}
		}
	}

	if len(written) > limits.MaxRecords/2 {
		t.Errorf("got %d records, want at most half of %d", len(written), limits.MaxRecords)
	}
	if last := written[len(written)-1]; last.Message == "" {
		t.Errorf("%q does not say that later records are delayed", last.Summary)
	}

	// The state in which the loop ends is recorded after the delay.
	written = nil
	observe(now.Add(healthInterval), epoch+1, metav1.ConditionTrue)
	want := fmt.Sprintf("controller is the leader, in epoch %d", epoch+1)
	if len(written) == 0 || written[0].Summary != want {
		t.Errorf("got %+v, want %q", written, want)
	}
}

func TestHealth_OmitsTermThatOnlyThePinBegan(t *testing.T) {
	h := newHealth()
	var got []string
	for _, intent := range []fencing.Intent{{Epoch: 1}, {Epoch: 2, LeaderSince: 1}, {Epoch: 4, LeaderSince: 1}, {Epoch: 5}, {Epoch: 7, LeaderSince: 6}} {
		status := &views.DeploymentIntentStatus{Intent: &views.Intent{Holder: "a_1f", Epoch: int64(intent.Epoch)}}
		for _, c := range h.observe(time.Now(), &inventory.Observation{Status: status, Intent: intent}) {
			got = append(got, c.Summary)

			h = newHealth() // the recorder restarts
			h.resume(&c)
		}
	}

	want := []string{"a is the leader, in epoch 1", "a is the leader, in epoch 5", "a is the leader, in epoch 6"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("summaries (-want +got):\n%s", diff)
	}
}
