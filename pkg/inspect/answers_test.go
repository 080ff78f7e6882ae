package inspect

import (
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/record"
)

func TestP48StatusDoesNotBelieveTheLeadersClock(t *testing.T) {
	now := created.Add(time.Hour)
	for name, tc := range map[string]struct {
		clock, silent time.Duration
		want          Answer
	}{
		"a minute behind, alive": {-time.Minute, time.Second, AnswerYes},
		"an hour ahead, dead":    {time.Hour, 10 * time.Minute, AnswerNo},
	} {
		e, seconds := newExport(t), int32(15)
		wrote := metav1.NewTime(now.Add(-tc.silent))
		e.leader.Spec.RenewTime, e.leader.Spec.LeaseDurationSeconds = &metav1.MicroTime{Time: wrote.Add(tc.clock)}, &seconds
		e.leader.ManagedFields = []metav1.ManagedFieldsEntry{{
			Manager: "holdfast-controller", Operation: metav1.ManagedFieldsOperationUpdate, Time: &wrote, FieldsType: "FieldsV1",
			FieldsV1: metav1.NewFieldsV1(`{"f:spec":{"f:renewTime":{}}}`),
		}}
		if s := e.statusAt(t, now); s.Answer() != tc.want {
			t.Errorf("%s: %s %s, want %s", name, s.Answer(), s.Templates[0].Message, tc.want)
		}
	}
}

func TestP46AYesShowsWhatTheLeaderCouldNotFindOut(t *testing.T) {
	for _, message := range []string{
		"Replacement pods would be started from checkpoint c; but whether any can be created is not known without a pod",
		"Replacement pods would be started from checkpoint c; but not known is whether they can be created: forbidden",
	} {
		e := newExport(t)
		e.proxy("proxy-0", corev1.ConditionTrue)
		e.retained.Annotations[record.AnnotationRehearsal] = (&fencing.Rehearsal{Answer: fencing.AnswerTrue, Reason: "Recoverable", Message: message}).Encode()
		var out strings.Builder
		if err := statusFrom(t, e.yaml(t), time.Time{}).Print(&out, "table"); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(out.String(), "known") {
			t.Errorf("nothing is said of %q:\n%s", message, out.String())
		}
	}
}

// Operators' roles often let "view" read custom resources, and no Lease or Secret.
func TestP53WhoMayReadOnlySomeStoredObjectsGetsTheAnswerOfTheViews(t *testing.T) {
	for _, refused := range []string{"leases", "secrets"} {
		e := newExport(t)
		s := e.withAPI(t)
		s.refused = map[string]int{"list " + refused: http.StatusForbidden, "get " + refused: http.StatusForbidden}
		report, err := clusterOf(t, s, namespace).Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := NewStatus(report); got.Answer() != AnswerYes {
			t.Errorf("without %s: %s %s: %s", refused, got.Answer(), got.Templates[0].Reason, got.Templates[0].Message)
		}
	}
}

func TestP46eNoPodStartsWhereNoTermCanBegin(t *testing.T) {
	e := newExport(t)
	e.template.Status.Conditions = []metav1.Condition{{
		Type: v1alpha1.ConditionLeaderElected, Status: metav1.ConditionFalse, Reason: "TermRefused", Message: "No term can begin: lease is held by operator-1", LastTransitionTime: created,
	}}
	if s := statusFrom(t, e.yaml(t), time.Time{}); s.Answer() != AnswerYes {
		t.Errorf("while the holder of the Lease has a term: %s, want yes", s.Answer())
	}
	e.leader.Spec.HolderIdentity = new("operator-1")
	if s := statusFrom(t, e.yaml(t), time.Time{}); s.Answer() != AnswerNo || s.Templates[0].Reason != "TermRefused" {
		t.Errorf("with another holder: %s for %s, want no for TermRefused", s.Answer(), s.Templates[0].Reason)
	}
}
