package inspect

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// proxy adds a pod that the template selects.
func (e *export) proxy(name string, ready corev1.ConditionStatus) {
	m := e.meta(name, name+"-uid")
	m.Labels = map[string]string{"app": "proxy"}
	e.others = append(e.others, &corev1.Pod{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: KindPod}, ObjectMeta: m,
		Status: corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}}},
	})
}

func TestStatusSaysWhatMattersFirst(t *testing.T) {
	now := created.Add(time.Hour)
	tests := []struct {
		name   string
		edit   func(e *export)
		answer Answer
		says   []string
	}{
		{"a sound fleet", func(*export) {}, AnswerYes, []string{"replacement pods start: YES\n", "verified to the last byte", "proxies    1 of 2 ready; not ready: proxy-1"}},
		{"nothing renders", func(e *export) {
			e.template.Status.Conditions = []metav1.Condition{{
				Type: v1alpha1.ConditionValidated, Status: metav1.ConditionFalse, LastTransitionTime: metav1.NewTime(now.Add(-10 * time.Minute)), Message: "unexpected {{end}}",
			}}
		}, AnswerYes, []string{"NOT RENDERING for 10m, since 2026-03-01 12:50Z", "why        unexpected {{end}}", "do         Correct the template."}},
		{"an object is held back", func(e *export) {
			e.template.Status.Conditions = []metav1.Condition{{
				Type: v1alpha1.ConditionInputsAccepted, Status: metav1.ConditionFalse, LastTransitionTime: metav1.NewTime(now.Add(-10 * time.Minute)), Message: "ingresses a/1",
			}}
		}, AnswerYes, []string{"objects are held back for 10m, since", "why        ingresses a/1"}},
		{"the newest output cannot be stored", func(e *export) {
			e.template.Status.Conditions = []metav1.Condition{{
				Type: v1alpha1.ConditionRetained, Status: metav1.ConditionFalse, LastTransitionTime: metav1.NewTime(now.Add(-10 * time.Minute)), Message: "spec.retainedPlan is missing",
			}}
		}, AnswerYes, []string{"retained   what the proxies run is NOT STORED for 10m, since 2026-03-01 12:50Z", "why        spec.retainedPlan is missing"}},
		{"the intent outran the checkpoints", func(e *export) {
			e.retained.Annotations[v1alpha1.AnnotationDeploymentIntent] = `{"uid":"` + templateUID + `","epoch":3,"claim":"c","planID":"p","checksum":"s"}`
		}, AnswerNo, []string{"replacement pods start: NO\n  pods       NotCheckpointed"}},
		{"pods run another HAProxy than the controller", func(e *export) {
			e.retained.Annotations[record.AnnotationRehearsal] = (&fencing.Rehearsal{
				Answer: fencing.AnswerTrue, Reason: string(checkpoint.ReasonHAProxyDiffers), Message: "proxy-1 runs 3.0.11",
			}).Encode()
		}, AnswerYes, []string{"  haproxy    proxy-1 runs 3.0.11\n"}},
		{"no Leases were given", func(e *export) { e.leader, e.retained = nil, nil }, AnswerUnknown, []string{"UNKNOWN\n  pods       NotGiven"}},
		{"the leader is dead", func(e *export) {
			seconds := int32(15)
			e.leader.Spec.RenewTime, e.leader.Spec.LeaseDurationSeconds = &metav1.MicroTime{Time: now.Add(-time.Minute)}, &seconds
		}, AnswerNo, []string{"pods       NoLeader", "is GONE, last renewed 60 s ago"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := newExport(t)
			e.proxy("proxy-0", corev1.ConditionTrue)
			e.proxy("proxy-1", corev1.ConditionFalse)
			tc.edit(e)
			status := statusFrom(t, e.yaml(t), now)
			var out strings.Builder
			if err := status.Print(&out, "table"); err != nil {
				t.Fatal(err)
			}
			if status.Answer() != tc.answer {
				t.Errorf("answer %s, want %s", status.Answer(), tc.answer)
			}
			for _, want := range tc.says {
				if !strings.Contains(out.String(), want) {
					t.Errorf("%q is not on the screen:\n%s", want, out.String())
				}
			}
			for line := range strings.Lines(out.String()) {
				if len(line) > screenWidth+1 && len(strings.Fields(line)) > 2 {
					t.Errorf("a line has %d columns: %s", len(line)-1, line)
				}
			}
		})
	}
	if none := (&Status{}); none.Answer() != AnswerUnknown {
		t.Errorf("nothing at all is answered by %s", none.Answer())
	}
}

// TestP48StatusGoesByTheClockOfTheCluster: this machine's may be minutes off.
func TestP48StatusGoesByTheClockOfTheCluster(t *testing.T) {
	now := created.Add(time.Hour)
	for age, answer := range map[time.Duration]Answer{time.Second: AnswerYes, time.Minute: AnswerNo} {
		e, seconds := newExport(t), int32(15)
		e.leader.Spec.RenewTime, e.leader.Spec.LeaseDurationSeconds = &metav1.MicroTime{Time: now.Add(-age)}, &seconds
		if got := e.statusAt(t, now).Answer(); got != answer {
			t.Errorf("a leader that renewed %s ago: %s, want %s", age, got, answer)
		}
	}
}

// TestP47StatusAnswersInTheOutageItIsFor: proxies that recovery started are counted, and
// make nothing unknown.
func TestP47StatusAnswersInTheOutageItIsFor(t *testing.T) {
	e := newExport(t)
	e.proxy("proxy-0", corev1.ConditionTrue)
	e.proxy("proxy-started", corev1.ConditionTrue)
	e.ordinary.Status.DeployedToPods[0].PodUID = "proxy-0-uid"
	e.retained.Annotations[v1alpha1.AnnotationDeploymentIntent] = strings.Replace(
		e.retained.Annotations[v1alpha1.AnnotationDeploymentIntent], "{", `{"active":{"checksum":"`+e.newest.Spec.Checksum+`","since":"2026-03-01T12:30:00Z"},`, 1)
	status := statusFrom(t, e.yaml(t), time.Time{})
	var out strings.Builder
	if err := status.Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"start: YES, from the checkpoint", "2 of 2 ready, 1 of them started from the checkpoint"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not on the screen:\n%s", want, out.String())
		}
	}
}

// pageHeads are the checkpoints of the page, with their verdicts and counts of files.
func pageHeads(t *testing.T, s *Status) []string {
	t.Helper()
	var page strings.Builder
	if err := s.WriteHTML(&page, created.Time); err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(`<h4>.*</h4>|<summary>.*</summary>`).FindAllString(page.String(), -1)
}

// TestP53StatusAnswersAViewerFromTheViews: with the rights to read views alone the answer
// and its reason are those of an administrator.
func TestP53StatusAnswersAViewerFromTheViews(t *testing.T) {
	for name, edit := range map[string]func(e *export){
		"a sound fleet": func(*export) {},
		"the intent outran the checkpoints": func(e *export) {
			e.retained.Annotations[v1alpha1.AnnotationDeploymentIntent] = `{"uid":"` + templateUID + `","epoch":3,"claim":"c","planID":"p","checksum":"s"}`
		},
		"no controller leads": func(e *export) { e.leader.Spec.HolderIdentity = nil },
	} {
		t.Run(name, func(t *testing.T) {
			e := newExport(t)
			edit(e)
			s := e.withAPI(t)
			read := func() *Status {
				report, err := clusterOf(t, s, namespace).Status(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				return NewStatus(report)
			}
			full := read()
			s.refused = map[string]int{}
			for _, r := range resources {
				s.refused["list "+r.Resource], s.refused["get "+r.Resource] = http.StatusForbidden, http.StatusForbidden
			}
			viewer := read()
			if diff := cmp.Diff(pageHeads(t, full), pageHeads(t, viewer)); diff != "" {
				t.Errorf("the page (-administrator +viewer):\n%s", diff)
			}
			want, got := full.Templates[0], viewer.Templates[0]
			if got.Starts != want.Starts || got.Reason != want.Reason || got.Message != want.Message {
				t.Errorf("a viewer reads %s %s: %s\nan administrator %s %s: %s", got.Starts, got.Reason, got.Message, want.Starts, want.Reason, want.Message)
			}
			if got.Checkpoint == nil != (want.Checkpoint == nil) || got.Blocked != nil {
				t.Errorf("checkpoint %v, blocked %v", got.Checkpoint, got.Blocked)
			}
		})
	}
}

// TestAYesSaysWhatElseItDependsOn, as the condition Recoverable does.
func TestAYesSaysWhatElseItDependsOn(t *testing.T) {
	for file, want := range map[string]string{
		"16-blob-reference.yaml":       "but        only while a living pod or their source has 1 blobs",
		"h01-written-by-holdfast.json": "but        only a leader starts pods, and none held the Lease",
	} {
		var out strings.Builder
		status := NewStatus(verifyDirectory(t, "../record/testdata/exports/"+file))
		if err := status.Print(&out, "table"); err != nil || status.Answer() != AnswerYes || !strings.Contains(out.String(), want) {
			t.Errorf("%s: answer %s, %v, want %q in\n%s", file, status.Answer(), err, want, out.String())
		}
	}
}
