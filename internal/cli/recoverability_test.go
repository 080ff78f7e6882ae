package cli

import (
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Lease expiry must not depend on the leader's clock. See kubernetes/client-go#448.
func TestStatus_IgnoresLeaderClockSkew(t *testing.T) {
	now := created.Add(time.Hour)
	for name, tc := range map[string]struct {
		clock, silent time.Duration
		want          Recoverability
	}{
		"leader is alive and its clock is a minute behind": {-time.Minute, time.Second, RecoverabilityYes},
		"leader is dead and its clock is an hour ahead":    {time.Hour, 10 * time.Minute, RecoverabilityNo},
	} {
		e := newFixture(t)
		seconds := int32(15)
		wrote := metav1.NewTime(now.Add(-tc.silent))
		e.leader.Spec.RenewTime = &metav1.MicroTime{Time: wrote.Add(tc.clock)}
		e.leader.Spec.LeaseDurationSeconds = &seconds
		e.leader.ManagedFields = []metav1.ManagedFieldsEntry{{
			Manager: "holdfast-controller", Operation: metav1.ManagedFieldsOperationUpdate, Time: &wrote, FieldsType: "FieldsV1",
			FieldsV1: metav1.NewFieldsV1(`{"f:spec":{"f:renewTime":{}}}`),
		}}
		if s := e.statusAt(t, now); s.Overall() != tc.want {
			t.Errorf("%s: %s %s, want %s", name, s.Overall(), s.Templates[0].Message, tc.want)
		}
	}
}

func TestStatus_ShowsRehearsalCaveats(t *testing.T) {
	for _, message := range []string{
		"Replacement pods would be started from checkpoint c; but whether any can be created is not known without a pod",
		"Replacement pods would be started from checkpoint c; but not known is whether they can be created: forbidden",
	} {
		e := newFixture(t)
		e.addProxy("proxy-0", corev1.ConditionTrue)
		e.retained.Annotations[convert.AnnotationRehearsal] = (&fencing.Rehearsal{Answer: fencing.RehearsalTrue, Reason: "Recoverable", Message: message, Checksum: e.newest.Spec.Checksum, Epoch: 3}).Encode()
		var out strings.Builder
		if err := statusFrom(t, e.yaml(t), time.Time{}).Print(&out, "table"); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(out.String(), "known") {
			t.Errorf("status omits the caveat in %q:\n%s", message, out.String())
		}
	}
}

// Operators often extend the view role to custom resources, but not to Leases or Secrets.
func TestStatus_PartialPermissionsFallBackToViews(t *testing.T) {
	for _, forbidden := range []string{"leases", "secrets"} {
		e := newFixture(t)
		s := e.withAPI(t)
		s.failures = map[string]int{"list " + forbidden: http.StatusForbidden, "get " + forbidden: http.StatusForbidden}
		report, err := clusterOf(t, s, namespace).Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := NewStatus(report); got.Overall() != RecoverabilityYes {
			t.Errorf("without %s: %s %s: %s", forbidden, got.Overall(), got.Templates[0].Reason, got.Templates[0].Message)
		}
	}
}

func TestStatus_UnknownWhileTheAPIServerIsVerifying(t *testing.T) {
	s := newFixture(t).withAPI(t)
	s.failures = map[string]int{"list secrets": http.StatusForbidden, "get secrets": http.StatusForbidden}
	meta.SetStatusCondition(&s.intents[0].Status.Conditions, metav1.Condition{Type: "Recoverable", Status: metav1.ConditionUnknown, Reason: "Verifying"})
	report, err := clusterOf(t, s, namespace).Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := NewStatus(report); got.Overall() != RecoverabilityUnknown || got.Templates[0].Reason != "Verifying" {
		t.Errorf("got %s (%s), want Unknown (Verifying)", got.Overall(), got.Templates[0].Reason)
	}
}

func TestStatus_NoWhenTermIsRefused(t *testing.T) {
	e := newFixture(t)
	e.template.Status.Conditions = []metav1.Condition{{
		Type: v1alpha1.ConditionLeaderElected, Status: metav1.ConditionFalse, Reason: "TermRefused", Message: "cannot start a term: Lease is held by operator-1", LastTransitionTime: created,
	}}
	if s := statusFrom(t, e.yaml(t), time.Time{}); s.Overall() != RecoverabilityYes {
		t.Errorf("Lease holder has a term: got %s, want Yes", s.Overall())
	}
	e.leader.Spec.HolderIdentity = new("operator-1")
	if s := statusFrom(t, e.yaml(t), time.Time{}); s.Overall() != RecoverabilityNo || s.Templates[0].Reason != "TermRefused" {
		t.Errorf("Lease has another holder: got %s (%s), want No (TermRefused)", s.Overall(), s.Templates[0].Reason)
	}
}

func TestStatus_ListsIgnoredPods(t *testing.T) {
	const ignored = "proxy-1 (unreachable and not Ready)"
	e := newFixture(t)
	e.addProxy("proxy-0", corev1.ConditionTrue)
	e.retained.Annotations[convert.AnnotationRehearsal] = (&fencing.Rehearsal{
		Answer: fencing.RehearsalTrue, Reason: "Recoverable", Ignored: []string{ignored}, Checksum: e.newest.Spec.Checksum, Epoch: 3,
	}).Encode()
	var out strings.Builder
	if err := statusFrom(t, e.yaml(t), time.Time{}).Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), ignored) {
		t.Errorf("status does not list %q:\n%s", ignored, out.String())
	}
}
