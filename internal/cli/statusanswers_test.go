package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// setCondition adds a condition to the template.
func (e *fixture) setCondition(conditionType string, status metav1.ConditionStatus, reason, message string) {
	e.template.Status.Conditions = slices.DeleteFunc(e.template.Status.Conditions, func(c metav1.Condition) bool { return c.Type == conditionType })
	e.template.Status.Conditions = append(e.template.Status.Conditions, metav1.Condition{
		Type: conditionType, Status: status, Reason: reason, Message: message, LastTransitionTime: created,
	})
}

func (e *fixture) setRehearsal(r fencing.Rehearsal) {
	r.Checksum = e.newest.Spec.Checksum
	e.retained.Annotations[convert.AnnotationRehearsal] = r.Encode()
}

// deployAt records an intent that has no checkpoint.
func (e *fixture) deployAt(at time.Time) {
	e.retained = convert.WithIntent(e.retained, fencing.Intent{
		UID: templateUID, Epoch: 3, Claim: "CLAIM", Holder: "controller-1", PlanID: "dab11d4e1e25f968", Checksum: "818464325855b5b6",
		History: fencing.History{{PlanID: "dab11d4e1e25f968", Checksum: "818464325855b5b6", First: at, Last: at, Epoch: 3}},
	})
}

// addStuckProxy adds a pod whose image cannot be pulled.
func (e *fixture) addStuckProxy(name string) {
	e.addProxy(name, corev1.ConditionFalse)
	e.others[len(e.others)-1].(*corev1.Pod).Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name: "haproxy", Image: "example.org/haproxy:typo", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff"}},
	}}
}

// checkScreen checks the size of the status screen, its commands and its text. A text that starts
// with "!" must be absent. Line breaks are ignored, except in a text that ends with one.
func checkScreen(t *testing.T, status *Status, want Recoverability, texts []string) {
	t.Helper()
	const screenHeight = 24
	var out strings.Builder
	if err := status.Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	t.Log("\n" + out.String()) // shown if the test fails
	if status.Overall() != want {
		t.Errorf("Overall() = %s, want %s", status.Overall(), want)
	}
	for _, text := range texts {
		text, absent := strings.CutPrefix(text, "!")
		shown := out.String()
		if !strings.HasSuffix(text, "\n") {
			shown = strings.Join(strings.Fields(shown), " ")
		}
		if strings.Contains(shown, text) == absent {
			t.Errorf("%q is on the screen: %t, want %t", text, absent, !absent)
		}
	}
	if lines := strings.Count(out.String(), "\n"); lines > screenHeight {
		t.Errorf("the screen has %d lines", lines)
	}
	for line := range strings.Lines(out.String()) {
		switch isCommand := strings.HasPrefix(line, "  run "); {
		case isCommand && !strings.Contains(line, " -n edge ") && !strings.Contains(line, " -A "):
			t.Errorf("a command has no namespace: %s", line)
		case !isCommand && strings.Contains(line, "kubectl"):
			t.Errorf("a command is part of a wrapped text: %s", line)
		case !isCommand && len([]rune(line)) > screenWidth+1:
			t.Errorf("a line is too long: %s", line)
		}
	}
}

func TestStatus_AnswersBothQuestions(t *testing.T) {
	const yes, no = metav1.ConditionTrue, metav1.ConditionFalse
	now := created.Add(time.Hour)
	blocked := func(e *fixture) { e.setCondition(v1alpha1.ConditionValidated, no, "RenderFailed", "a typo") }
	damage := func(e *fixture) {
		for _, m := range e.maps {
			m.Spec.Entries += "x"
		}
	}
	counted := fencing.Rehearsal{Answer: fencing.RehearsalTrue, Reason: "Recoverable", Epoch: 3, Frozen: fencing.FrozenEndpoints{Served: 40, Stale: 12}}
	overdue := fencing.Rehearsal{Answer: fencing.RehearsalFalse, Reason: "IntentOutranCheckpoint", Message: "no checkpoint holds it", Epoch: 3}
	tests := []struct {
		name  string
		edit  func(e *fixture)
		want  Recoverability
		texts []string
	}{
		{"healthy", func(e *fixture) { e.setRehearsal(counted) }, RecoverabilityYes,
			[]string{"configuration: YES\n", "start: YES, from a fresh render\n", "!FROZEN", "!not asked"}},
		{"the template is newer than its status", func(e *fixture) {
			e.template.Generation = 2
			e.template.Status.Conditions[0].ObservedGeneration = 1
		}, RecoverabilityYes, []string{"configuration: UNKNOWN"}},
		{"the previous template is used", func(e *fixture) {
			blocked(e)
			e.setCondition(v1alpha1.ConditionUsingLastKnownGood, yes, "UsingLastKnownGood", "Using template.")
		}, RecoverabilityYes, []string{"configuration: PARTLY", "start: YES, from last known good inputs\n", "!FROZEN"}},
		{"a new leader cannot render", func(e *fixture) { blocked(e); e.setRehearsal(counted) }, RecoverabilityYes,
			[]string{"configuration: NO", "start: YES, from the checkpoint\n", "12 of 40 served addresses are no longer endpoints"}},
		{"the controller cannot list a watched resource", func(e *fixture) {
			e.setCondition(v1alpha1.ConditionValidated, no, "InputUnavailable", `watched resource "services" (v1 services): services is forbidden`)
		}, RecoverabilityYes, []string{"configuration: NO", "grant the controller the RBAC verbs list and watch"}},
		{"an earlier leader counted the endpoints", func(e *fixture) {
			blocked(e)
			old := counted
			old.Epoch = 2
			e.setRehearsal(old)
		}, RecoverabilityYes, []string{"stale addresses is unknown"}},
		{"only the leader has an output", func(e *fixture) {
			blocked(e)
			damage(e)
			e.setCondition(v1alpha1.ConditionUsingLastKnownGood, no, "Current", "")
		}, RecoverabilityNo, []string{"configuration: NO", "start: ONLY from the leader's last output"}},
		{"the checkpoint is damaged", damage, RecoverabilityNo, []string{"configuration: YES\n", "start: ONLY from a fresh render", "Find out who modified"}},
		{"a proxy rejects the output", func(e *fixture) {
			e.ordinary.Status.DeployedToPods = []v1alpha1.PodDeploymentStatus{{PodName: "proxy-0", PodUID: "proxy-0-uid", LastError: "rejected"}}
		}, RecoverabilityYes, []string{"configuration: PARTLY", "proxy-0 cannot apply"}},
		{"independent causes", func(e *fixture) {
			blocked(e)
			damage(e)
			e.setCondition(v1alpha1.ConditionWatchesCurrent, no, "NotCurrent", "services are forbidden")
			e.setRehearsal(fencing.Rehearsal{Answer: fencing.RehearsalFalse, Reason: "QuotaExceeded", Message: "no more pods", Epoch: 3})
		}, RecoverabilityNo, []string{"start: NO\n", "a typo", "services are forbidden", "QuotaExceeded: no more pods", "NotVerified:"}},

		{"no proxy is Ready", func(e *fixture) {
			e.others = nil
			e.addProxy("proxy-0", corev1.ConditionFalse)
			e.addProxy("proxy-1", corev1.ConditionFalse)
		}, RecoverabilityUnknown,
			[]string{"configuration: NO, no proxy is Ready", "0 of 2 ready", "start: UNKNOWN\n", "!YES"}},
		{"no proxy exists", func(e *fixture) { e.template.Spec.PodSelector.MatchLabels["app"] = "other" }, RecoverabilityYes,
			[]string{"configuration: NO, no proxy is Ready", "start: YES, from a fresh render (no proxy is Ready)"}},
		{"one image cannot be pulled", func(e *fixture) { e.addStuckProxy("proxy-1") }, RecoverabilityYes,
			[]string{"(but a pod is stuck)", "ImagePullBackOff with image example.org/haproxy:typo", " kubectl describe pod -n edge proxy-1\n", "!node"}},
		{"no image can be pulled", func(e *fixture) {
			e.others = nil
			for i := range 200 {
				e.addStuckProxy(fmt.Sprint("proxy-", i))
			}
		}, RecoverabilityNo, []string{"start: NO\n", "and 197 more"}},
		{"the leader's advice lacks a namespace", func(e *fixture) {
			e.setRehearsal(fencing.Rehearsal{Answer: fencing.RehearsalFalse, Reason: "PodUnreachable", Epoch: 3,
				Message: "pod proxy-1 is silent. If its node is dead, delete the pod: kubectl delete pod -n edge proxy-1 --force --grace-period=0; otherwise check the agent's log"})
		}, RecoverabilityNo, []string{" kubectl delete pod -n edge proxy-1 --force --grace-period=0\n"}},
		{"the override is part of the message", func(e *fixture) {
			e.template.Status.Override = "0-abc"
			e.setCondition(v1alpha1.ConditionValidated, no, "WouldRemoveRoutes", "Deploy without them: "+v1alpha1.OverrideCommand(e.template, "0-abc"))
		}, RecoverabilityYes, []string{"override=0-abc\n"}},

		{"the checkpoint is being written", func(e *fixture) { e.deployAt(now.Add(-3 * time.Second)) }, RecoverabilityPending,
			[]string{"configuration: YES\n", "checkpoint PENDING", "!Fix"}},
		{"the publish interval is long", func(e *fixture) {
			e.deployAt(now.Add(-time.Minute))
			e.template.Spec.Dataplane.ConfigPublishInterval = &metav1.Duration{Duration: 2 * time.Minute}
		}, RecoverabilityPending, nil},
		{"checkpoints follow outputs that keep changing", func(e *fixture) {
			e.deployAt(now.Add(-time.Second))
			e.setRehearsal(overdue)
			e.newest.CreationTimestamp = metav1.NewTime(now.Add(-5 * time.Second))
		}, RecoverabilityPending, nil},
		{"no checkpoint follows outputs that keep changing", func(e *fixture) { e.deployAt(now.Add(-time.Second)); e.setRehearsal(overdue) }, RecoverabilityNo, []string{"!NotCheckpointed"}},
		{"the checkpoint is overdue", func(e *fixture) { e.deployAt(now.Add(-time.Minute)) }, RecoverabilityNo, nil},
		{"the checkpoint cannot be stored", func(e *fixture) {
			e.deployAt(now)
			e.setCondition(v1alpha1.ConditionRetained, no, "CheckpointNotStored", "denied")
		}, RecoverabilityNo, nil},
		{"the leader died before it wrote the checkpoint", func(e *fixture) { e.deployAt(now); e.leader.Spec.HolderIdentity = nil }, RecoverabilityNo,
			[]string{"configuration: NO, no controller leads", "NotCheckpointed:", "NoLeader:"}},

		{"1,500 objects are quarantined", func(e *fixture) {
			var names []string
			inputs := fencing.Inputs{MoreFallbacks: 1500 - fencing.MaxFallbacks}
			for i := range 50 {
				names = append(names, fmt.Sprintf("ingresses tenant-namespace-%d/storefront.example", i))
			}
			for _, name := range names[:fencing.MaxFallbacks] {
				inputs.Fallbacks = append(inputs.Fallbacks, fencing.Fallback{Input: name, Reason: "GateRefused", Since: now})
			}
			e.setCondition(v1alpha1.ConditionInputsAccepted, no, "Quarantined",
				"Quarantined: "+strings.Join(names, "; ")+"; 1450 more. "+names[0]+": unknown keyword"+strings.Repeat(" and so on", 200))
			e.setCondition(v1alpha1.ConditionUsingLastKnownGood, yes, "UsingLastKnownGood", inputs.DescribeFallbacks())
		}, RecoverabilityYes, []string{"configuration: PARTLY", "; 1498 more. ingresses", "unknown keyword", "Z); 1498 more.", " kubectl describe haproxytemplateconfig -n edge web\n"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := newFixture(t)
			e.addProxy("proxy-0", corev1.ConditionTrue)
			e.setCondition(v1alpha1.ConditionValidated, yes, "Accepted", "")
			tc.edit(e)
			checkScreen(t, statusFrom(t, e.yaml(t), now), tc.want, tc.texts)
		})
	}
}

// The files hold objects in the form that HAPTIC writes.
func TestStatus_ReadsHAPTICSignals(t *testing.T) {
	const rejected, refused = "haptic-change-rejected.json", "haptic-recovery-refused.json"
	tests := []struct {
		name, file string
		// replace holds pairs of old and new text.
		replace []string
		want    Recoverability
		texts   []string
	}{
		{"the leader continues with the previous template", rejected, nil, RecoverabilityYes,
			[]string{"configuration: PARTLY", "start: YES, from last known good inputs", "NOT IN USE", "!NOT RENDERING", "!FROZEN"}},
		{"no new controller can start", rejected, []string{"ConfigInvalid", "LoadGateFailed"}, RecoverabilityNo,
			[]string{"NO NEW CONTROLLER CAN START", "start: ONLY", "!NOT RENDERING"}},
		{"HAProxy rejects the output", rejected, []string{"ConfigInvalid", "HAProxyValidationFailed"}, RecoverabilityYes, []string{"configuration: NO"}},
		{"an unknown reason", rejected, []string{"ConfigInvalid", "Other"}, RecoverabilityYes, []string{"HAPTIC rejects the template", "!NOT RENDERING"}},
		{"a recovery was refused", refused, nil, RecoverabilityNo,
			[]string{"configuration: NO", "start: NO\n", "RetainedConfigUnavailable", "the HAProxy that runs now refuses the checkpoint", "!YES"}},
		{"no pod waits after a refusal", refused, []string{`"False"`, `"True"`}, RecoverabilityUnknown, []string{"!YES"}},
		{"a recovery is active", refused, []string{"RetainedConfigUnavailable", "RetainedConfigActive"}, RecoverabilityYes,
			[]string{"configuration: NO", "NOT RENDERING", "start: YES, from the checkpoint"}},
		{"a checkpoint was stored after the refusal", refused, []string{"2026-12-01T10:05:00Z", "2026-12-01T09:05:00Z"}, RecoverabilityYes,
			[]string{"configuration: YES, as far as HAPTIC reports", "(not rehearsed)", "!RetainedConfigUnavailable"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			raw, err := os.ReadFile("testdata/" + tc.file)
			if err != nil {
				t.Fatal(err)
			}
			status := statusFrom(t, []byte(strings.NewReplacer(tc.replace...).Replace(string(raw))), time.Time{})
			checkScreen(t, status, tc.want, append(tc.texts, "Pods and HAProxy were not asked"))
		})
	}
}
