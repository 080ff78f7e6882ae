package cli

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// addProxy adds a pod that matches the template's selector.
func (e *fixture) addProxy(name string, ready corev1.ConditionStatus) {
	m := e.meta(name, name+"-uid")
	m.Labels = map[string]string{"app": "proxy"}
	e.others = append(e.others, &corev1.Pod{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: KindPod}, ObjectMeta: m,
		Status: corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}}},
	})
}

func TestStatus_Print(t *testing.T) {
	now := created.Add(time.Hour)
	tests := []struct {
		name     string
		edit     func(e *fixture)
		want     Recoverability
		wantText []string
	}{
		{"healthy fleet", func(*fixture) {}, RecoverabilityYes, []string{"replacement pods start: YES\n", "fully verified", "proxies    1 of 2 ready; not ready: proxy-1"}},
		{"rendering fails", func(e *fixture) {
			e.template.Status.Conditions = []metav1.Condition{{
				Type: v1alpha1.ConditionValidated, Status: metav1.ConditionFalse, LastTransitionTime: metav1.NewTime(now.Add(-10 * time.Minute)), Message: "unexpected {{end}}",
			}}
		}, RecoverabilityYes, []string{"NOT RENDERING for 10m, since 2026-03-01 12:50Z", "why        unexpected {{end}}", "do         Fix the template."}},
		{"an object is quarantined", func(e *fixture) {
			e.template.Status.Conditions = []metav1.Condition{{
				Type: v1alpha1.ConditionInputsAccepted, Status: metav1.ConditionFalse, LastTransitionTime: metav1.NewTime(now.Add(-10 * time.Minute)), Message: "ingresses a/1",
			}}
		}, RecoverabilityYes, []string{"objects are quarantined for 10m, since", "why        ingresses a/1"}},
		{"the fleet has room", func(e *fixture) {
			e.setCondition(v1alpha1.ConditionCapacityAvailable, metav1.ConditionTrue, "BelowHighWaterMark", "3% used; routes: 2, certificates: 1")
		}, RecoverabilityYes, []string{"  capacity   3% used; routes: 2, certificates: 1\n"}},
		{"the fleet is full", func(e *fixture) {
			e.setCondition(v1alpha1.ConditionCapacityAvailable, metav1.ConditionFalse, "EndpointsLimited", "98% used")
		}, RecoverabilityYes, []string{"PARTLY, some endpoints do not fit", "capacity   FULL for 60m, since 2026-03-01 12:00Z: 98% used", "add a second fleet"}},
		{"the newest output cannot be stored", func(e *fixture) {
			e.template.Status.Conditions = []metav1.Condition{{
				Type: v1alpha1.ConditionRetained, Status: metav1.ConditionFalse, LastTransitionTime: metav1.NewTime(now.Add(-10 * time.Minute)), Message: "spec.retainedPlan is missing",
			}}
		}, RecoverabilityYes, []string{"retained   the running output is NOT STORED for 10m, since 2026-03-01 12:50Z", "why        spec.retainedPlan is missing"}},
		{"the intent has had no checkpoint for an hour", func(e *fixture) {
			e.leader.Spec.AcquireTime.Time = created.Time
			e.retained.Annotations[v1alpha1.AnnotationDeploymentIntent] = `{"uid":"` + templateUID + `","epoch":3,"claim":"c","planID":"p","checksum":"s"}`
		}, RecoverabilityNo, []string{"replacement pods start: NO\n  recovery   NotCheckpointed"}},
		{"pods run a different HAProxy version than the controller", func(e *fixture) {
			e.retained.Annotations[convert.AnnotationRehearsal] = (&fencing.Rehearsal{
				Answer: fencing.RehearsalTrue, Reason: string(checkpoint.ReasonHAProxyDiffers), Message: "proxy-1 runs 3.0.11",
				Checksum: e.newest.Spec.Checksum, Epoch: 3,
			}).Encode()
		}, RecoverabilityYes, []string{"  haproxy    proxy-1 runs 3.0.11\n"}},
		{"the input has no Leases", func(e *fixture) {
			e.leader = nil
			e.retained = nil
		}, RecoverabilityUnknown, []string{"UNKNOWN\n  recovery   NotGiven"}},
		{"the leader is dead", func(e *fixture) {
			seconds := int32(15)
			e.leader.Spec.RenewTime = &metav1.MicroTime{Time: now.Add(-time.Minute)}
			e.leader.Spec.LeaseDurationSeconds = &seconds
		}, RecoverabilityNo, []string{"recovery   NoLeader", "is GONE, last renewed 60 s ago"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := newFixture(t)
			e.addProxy("proxy-0", corev1.ConditionTrue)
			e.addProxy("proxy-1", corev1.ConditionFalse)
			tc.edit(e)
			status := statusFrom(t, e.yaml(t), now)
			var out strings.Builder
			if err := status.Print(&out, "table"); err != nil {
				t.Fatal(err)
			}
			if status.Overall() != tc.want {
				t.Errorf("Overall() = %s, want %s", status.Overall(), tc.want)
			}
			for _, want := range tc.wantText {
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
	if none := (&Status{}); none.Overall() != RecoverabilityUnknown {
		t.Errorf("Overall() without templates = %s, want Unknown", none.Overall())
	}
}

// The local clock can be off by minutes. See kubernetes/client-go#448.
func TestStatus_UsesAPIServerClock(t *testing.T) {
	now := created.Add(time.Hour)
	for age, answer := range map[time.Duration]Recoverability{time.Second: RecoverabilityYes, time.Minute: RecoverabilityNo} {
		e := newFixture(t)
		seconds := int32(15)
		e.leader.Spec.RenewTime = &metav1.MicroTime{Time: now.Add(-age)}
		e.leader.Spec.LeaseDurationSeconds = &seconds
		if got := e.statusAt(t, now).Overall(); got != answer {
			t.Errorf("Lease renewed %s ago: got %s, want %s", age, got, answer)
		}
	}
}

// Pods that were started by a recovery are counted, and do not make the result Unknown.
func TestStatus_DuringRecovery(t *testing.T) {
	e := newFixture(t)
	e.addProxy("proxy-0", corev1.ConditionTrue)
	e.addProxy("proxy-started", corev1.ConditionTrue)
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

// pageHeadings returns the checkpoint headings of the HTML report, which show the verdicts and
// file counts.
func pageHeadings(t *testing.T, s *Status) []string {
	t.Helper()
	var page strings.Builder
	if err := s.WriteHTML(&page, created.Time); err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(`<h4>.*</h4>|<summary>.*</summary>`).FindAllString(page.String(), -1)
}

// A user who can only read the views gets the same result and reason as an administrator.
func TestStatus_ViewerMatchesAdministrator(t *testing.T) {
	for name, edit := range map[string]func(e *fixture){
		"healthy fleet": func(*fixture) {},
		"the intent has no checkpoint yet": func(e *fixture) {
			e.retained.Annotations[v1alpha1.AnnotationDeploymentIntent] = `{"uid":"` + templateUID + `","epoch":3,"claim":"c","planID":"p","checksum":"s"}`
		},
		"no controller leads": func(e *fixture) { e.leader.Spec.HolderIdentity = nil },
	} {
		t.Run(name, func(t *testing.T) {
			e := newFixture(t)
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
			s.failures = map[string]int{}
			for _, r := range resources {
				s.failures["list "+r.Resource] = http.StatusForbidden
				s.failures["get "+r.Resource] = http.StatusForbidden
			}
			viewer := read()
			if diff := cmp.Diff(pageHeadings(t, full), pageHeadings(t, viewer)); diff != "" {
				t.Errorf("the page (-administrator +viewer):\n%s", diff)
			}
			want := full.Templates[0]
			got := viewer.Templates[0]
			if got.Starts != want.Starts || got.Reason != want.Reason || got.Message != want.Message {
				t.Errorf("viewer got %s %s: %s\nadministrator got %s %s: %s", got.Starts, got.Reason, got.Message, want.Starts, want.Reason, want.Message)
			}
			if got.Checkpoint == nil != (want.Checkpoint == nil) || got.Blocked != nil {
				t.Errorf("checkpoint %v, blocked %v", got.Checkpoint, got.Blocked)
			}
		})
	}
}

// A Yes shows the same caveats as the Recoverable condition.
func TestStatus_ShowsRecoverableCaveats(t *testing.T) {
	for file, want := range map[string]string{
		"16-blob-reference.yaml":       "but only while a running pod or the original source has the blobs that are not stored in Kubernetes (1 in total)",
		"h01-written-by-holdfast.json": "but only a leader can start pods, and no controller holds the Lease",
	} {
		var out strings.Builder
		status := NewStatus(verifyDirectory(t, "../convert/testdata/exports/"+file))
		if err := status.Print(&out, "table"); err != nil || status.Overall() != RecoverabilityYes || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("%s: Overall() = %s, %v, want Yes and %q in\n%s", file, status.Overall(), err, want, out.String())
		}
	}
}

func TestStatus_ShowsFallbackAndOverride(t *testing.T) {
	tests := map[string]struct {
		conditions []any
		want       []string
	}{
		"the previous template is rendered": {
			conditions: []any{
				map[string]any{"type": "Validated", "status": "False", "reason": "GateRefused"},
				map[string]any{"type": "UsingLastKnownGood", "status": "True", "reason": "UsingLastKnownGood", "message": "Using template."},
			},
			want: []string{"the newest template is NOT IN USE", "fallback   Using template.\n"},
		},
		"the previous template fails too": {
			conditions: []any{
				map[string]any{"type": "Validated", "status": "False", "reason": "GateRefused"},
				map[string]any{"type": "UsingLastKnownGood", "status": "True", "reason": "RenderingBlocked"},
			},
			want: []string{"NOT RENDERING"},
		},
		"routes would be removed": {
			conditions: []any{map[string]any{"type": "Validated", "status": "False", "reason": "WouldRemoveRoutes"}},
			want:       []string{"NOT RENDERING", " kubectl -n edge annotate --overwrite haproxytemplateconfig web haproxy-haptic.org/override=7-abc\n"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			template := &unstructured.Unstructured{Object: map[string]any{
				"metadata": map[string]any{"namespace": "edge", "name": "web", "generation": int64(7)},
				"status":   map[string]any{"conditions": tc.conditions, "override": "7-abc"},
			}}
			status := TemplateStatus{Namespace: "edge", Starts: RecoverabilityYes, Blocked: failedConditions(template)}
			status.readHoldfast(nil, template)
			var screen strings.Builder
			for _, r := range status.rows(time.Time{}) {
				wrap(&screen, r.Label, r.Text)
			}
			for _, want := range tc.want {
				if !strings.Contains(screen.String(), want) {
					t.Errorf("the screen lacks %q:\n%s", want, screen.String())
				}
			}
		})
	}
}
