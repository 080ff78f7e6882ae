package fleetstatus

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

var start = time.Date(2026, 5, 4, 3, 2, 1, 0, time.UTC)

func healthyReport() *LeaderReport {
	r := &LeaderReport{
		TemplateUID: "t", Rendering: True("Rendering", ""), InUse: True("Ready", ""), Routing: &Routing{Routes: 1},
		Held:      []HeldChange{{Input: "sites a/b", Reason: "CheckFailed"}},
		Rehearsal: &fencing.Rehearsal{Answer: fencing.RehearsalTrue, Reason: "Recoverable", Since: start},
	}
	r.SetPods([]Pod{{Name: "a", Ready: true}})
	return r
}

func TestPodOf_RebootIsNoAuthRestart(t *testing.T) {
	for reason, want := range map[string]bool{"Error": true, "OOMKilled": true, "Unknown": false, "ContainerStatusUnknown": false} {
		auth := corev1.ContainerStatus{Name: authContainer}
		auth.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{Reason: reason, FinishedAt: metav1.NewTime(start)}
		pod, _ := PodOf(&corev1.Pod{Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{auth}}})
		if got := !pod.AuthRestarted.IsZero(); got != want {
			t.Errorf("the reason %s counts as a restart: %t, want %t", reason, got, want)
		}
	}
}

func TestFollow_ForgetsOldAuthRestarts(t *testing.T) {
	for age, want := range map[time.Duration]bool{restartMemory: true, restartMemory + time.Second: false} {
		r := healthyReport()
		r.Pods[0].AuthRestarted = start
		r.Follow(nil, start.Add(age))
		if got := r.AuthRestarts(); (got != "") != want {
			t.Errorf("AuthRestarts() = %q after %s, want a message: %t", got, age, want)
		}
	}
}

func TestFollow_DatesOnlyTransitions(t *testing.T) {
	later := start.Add(time.Hour)
	stored := healthyReport()
	stored.Follow(nil, start)
	next := healthyReport()
	next.SetPods(nil)
	next.Rehearsal.Since = later
	next.Follow(stored, later)
	got := []time.Time{next.Serving.Since, next.Rendering.Since, next.Held[0].Since, next.Rehearsal.Since}
	if diff := cmp.Diff([]time.Time{later, start, start, start}, got); diff != "" {
		t.Errorf("times (-want +got):\n%s", diff)
	}

	stored.Expire()
	next.Follow(stored, later)
	if !next.Rendering.Since.Equal(later) {
		t.Errorf("after an expired report, Rendering is True since %s, want %s", next.Rendering.Since, later)
	}
}

func TestFollow_BoundsListsAndKeepsFailingPods(t *testing.T) {
	long := strings.Repeat("é", 5000)
	r := healthyReport()
	var pods []Pod
	for i := range 500 {
		pods = append(pods, Pod{Name: fmt.Sprint("p", i), Ready: true, Progress: Progress{Error: long}})
		r.Held = append(r.Held, HeldChange{Input: long, Reason: "CheckFailed"})
	}
	r.SetPods(append(pods, Pod{Name: "z", Ready: true, Progress: Progress{State: PodOverdue}}))
	r.Follow(nil, start)
	got := Decode(r.Encode())
	if got == nil || got.Pods[0].Name != "z" || got.OmittedPods != 501-MaxListed || got.OmittedHeld != 501-MaxListed || got.ReadyPods != 501 {
		t.Errorf("decoded report = %.500v", got)
	}
}

func TestDecode_RejectsMalformedReports(t *testing.T) {
	valid := healthyReport().Encode()
	if diff := cmp.Diff(healthyReport(), Decode(strings.Replace(valid, "{", `{"later":1,`, 1))); diff != "" {
		t.Errorf("report with an unknown field (-want +got):\n%s", diff)
	}
	for name, text := range map[string]string{
		"empty":          "",
		"null":           "null",
		"invalid JSON":   "nonsense",
		"invalid status": strings.Replace(valid, `"True"`, `"Maybe"`, 1),
		"invalid answer": strings.Replace(valid, `"answer":"True"`, `"answer":"Maybe"`, 1),
		"invalid reason": strings.Replace(valid, `"Recoverable"`, `"\u001b[2J"`, 1),
		"too large":      valid + strings.Repeat(" ", maxReportBytes),
	} {
		if got := Decode(text); got != nil {
			t.Errorf("%s: Decode() = %+v, want nil", name, got)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(healthyReport().Encode())
	f.Fuzz(func(t *testing.T, text string) {
		stored := Decode(text)
		next := healthyReport()
		next.Routing = nil
		next.Rehearsal = nil
		next.Follow(stored, start)
		if Decode(next.Encode()) == nil {
			t.Errorf("a leader cannot write a valid report after %q", text)
		}
	})
}

func TestStartFailure_NeedsStuckPodThatNoOtherDisproves(t *testing.T) {
	later := start.Add(time.Minute)
	old := Pod{Ready: true, Revision: "1", Created: start}
	for name, tc := range map[string]struct {
		pods []Pod
		want bool
	}{
		"starting":                    {[]Pod{{}}, false},
		"the only pod is stuck":       {[]Pod{{StartError: "x"}}, true},
		"the new revision is stuck":   {[]Pod{old, {StartError: "x", Revision: "2", Created: later}}, true},
		"the image has been deleted":  {[]Pod{old, {StartError: "x", Revision: "1", Created: later}}, true},
		"an old pod was replaced":     {[]Pod{old, {StartError: "x", Revision: "2", Created: later}, {Ready: true, Revision: "1", Created: later.Add(time.Hour)}}, true},
		"rolled back":                 {[]Pod{old, {StartError: "x", Revision: "2", Created: later, Terminating: true}}, false},
		"no node for one more":        {[]Pod{old, {StartError: "x", DependsOnNode: true, Revision: "1", Created: later}}, false},
		"a newer pod has started":     {[]Pod{{StartError: "x", Created: start}, {Ready: true, Created: later}}, false},
		"its sibling has started too": {[]Pod{old, {StartError: "x", Revision: "1", Created: start}}, false},
	} {
		if _, got := StartFailure(tc.pods); got != tc.want {
			t.Errorf("%s: found = %t, want %t", name, got, tc.want)
		}
	}
}

func TestLeaderReport_SupersedesAnErrorThatHasEnded(t *testing.T) {
	withError := func(text string) *LeaderReport {
		return &LeaderReport{Pods: []Pod{{UID: "healthy"}, {UID: "other", Progress: Progress{Error: text}}}}
	}
	for name, tc := range map[string]struct {
		stored, next string
		want         bool
	}{
		"the error ends":    {stored: "refused", want: true},
		"the error changes": {stored: "refused", next: "timeout"},
		"an error begins":   {next: "refused"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := withError(tc.next).Supersedes(withError(tc.stored)); got != tc.want {
				t.Errorf("Supersedes() = %t, want %t", got, tc.want)
			}
		})
	}
}
