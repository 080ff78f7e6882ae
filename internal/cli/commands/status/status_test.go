package status

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli/commands/export"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// fleetTime is the time at which the leader of newFleet last renewed its Leases.
var fleetTime = clitest.Created.Add(time.Hour)

// fleet is a fixture whose leader and proxies a test can change.
type fleet struct{ *clitest.Fixture }

// newFleet returns a fixture with one Ready proxy and a leader that reports no problem.
func newFleet(t *testing.T) *fleet {
	t.Helper()
	e := &fleet{clitest.New(t)}
	e.Template.Generation = 1
	e.setCondition(v1alpha1.ConditionValidated, metav1.ConditionTrue, "Accepted", "")
	e.addProxy("proxy-0", corev1.ConditionTrue)
	e.Leader.Spec.RenewTime = &metav1.MicroTime{Time: fleetTime}
	e.Leader.Spec.LeaseDurationSeconds = new(int32(15))
	e.Leader.Spec.AcquireTime.Time = clitest.Created.Time
	e.Reported = fleetTime
	e.LeaderReport = &fleetstatus.LeaderReport{
		TemplateUID: clitest.TemplateUID, Holder: "controller-1", Generation: 1, Source: fleetstatus.SourceFreshRender,
		Rendering: fleetstatus.True(fleetstatus.ReasonAsExpected, ""), InUse: fleetstatus.True(fleetstatus.ReasonReady, ""),
		Routing:   &fleetstatus.Routing{Routes: 8, Backends: 4},
		Rehearsal: &fencing.Rehearsal{Answer: fencing.RehearsalTrue, Reason: "Recoverable", Checksum: e.Newest.Spec.Checksum, Epoch: 3},
	}
	e.reportProxy(fleetstatus.Progress{State: fleetstatus.PodCurrent})
	return e
}

func (e *fleet) reportProxy(progress fleetstatus.Progress) {
	e.LeaderReport.SetPods([]fleetstatus.Pod{{Name: "proxy-0", UID: "proxy-0-uid", Ready: true, Created: clitest.Created.Time, Progress: progress}})
}

// freeze reports that nothing has been rendered for ten minutes.
func (e *fleet) freeze(message string) {
	e.LeaderReport.Rendering = fleetstatus.False("RenderFailed", "%s", message).At(fleetTime.Add(-10 * time.Minute))
	e.LeaderReport.Source = fleetstatus.SourceCheckpoint
}

func (e *fleet) refuseRecovery(reason, message string) {
	e.LeaderReport.Rehearsal.Answer = fencing.RehearsalFalse
	e.LeaderReport.Rehearsal.Reason = reason
	e.LeaderReport.Rehearsal.Message = message
}

func (e *fleet) hold(input string) {
	e.LeaderReport.Held = append(e.LeaderReport.Held, fleetstatus.HeldChange{Input: input, Reason: "CertificateInvalid", Since: clitest.Created.Time, EarlierRevision: true})
}

func (e *fleet) damageMaps() {
	for _, m := range e.Maps {
		m.Spec.Entries += "x"
	}
}

// addProxy adds a pod that matches the template's selector.
func (e *fleet) addProxy(name string, ready corev1.ConditionStatus) {
	m := e.Meta(name, name+"-uid")
	m.Labels = map[string]string{"app": "proxy", fleetstatus.ProxyLabel: fleetstatus.ProxyLabelValue}
	e.Others = append(e.Others, &corev1.Pod{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: inventory.KindPod}, ObjectMeta: m,
		Status: corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}}},
	})
}

// addStuckProxy adds a pod whose image cannot be pulled.
func (e *fleet) addStuckProxy(name string) {
	e.addProxy(name, corev1.ConditionFalse)
	pod := e.Others[len(e.Others)-1].(*corev1.Pod)
	pod.CreationTimestamp.Time = clitest.Created.Add(time.Minute)
	pod.Labels["pod-template-hash"] = "new"
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name: "haproxy", Image: "example.org/haproxy:typo", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull"}},
	}}
}

// setCondition adds a condition to the template.
func (e *fleet) setCondition(conditionType string, status metav1.ConditionStatus, reason, message string) {
	e.Template.Status.Conditions = slices.DeleteFunc(e.Template.Status.Conditions, func(c metav1.Condition) bool { return c.Type == conditionType })
	e.Template.Status.Conditions = append(e.Template.Status.Conditions, metav1.Condition{
		Type: conditionType, Status: status, Reason: reason, Message: message, LastTransitionTime: clitest.Created,
	})
}

// deployAt records an intent that has no checkpoint.
func (e *fleet) deployAt(at time.Time) {
	e.Retained = convert.WithIntent(e.Retained, fencing.Intent{
		UID: clitest.TemplateUID, Epoch: 3, Claim: "CLAIM", Holder: "controller-1", PlanID: "dab11d4e1e25f968", Checksum: "818464325855b5b6",
		History: fencing.History{{PlanID: "dab11d4e1e25f968", Checksum: "818464325855b5b6", First: at, Last: at, Epoch: 3}},
	})
}

const rejection = `Generation 2 was rejected by its canary on pod proxy-0: probe "ready" failed`

func (e *fleet) setCanary(c *fencing.CanaryRecord) {
	intent := convert.RetainedLease(e.Retained).Intent.Value
	intent.SetCanary(c)
	e.Retained = convert.WithIntent(e.Retained, intent)
}

// startCanary changes the template and starts its canary.
func (e *fleet) startCanary() {
	e.Template.Generation++
	e.setCanary(&fencing.CanaryRecord{Generation: e.Template.Generation, PodName: "proxy-0", Since: clitest.Created.Add(time.Minute)})
}

// rejectCanary changes the template and rejects it because of a probe.
func (e *fleet) rejectCanary() { e.rejectCanaryFor(fencing.CanaryProbeFailed, "ready", "status 503") }

// rejectCanaryFor changes the template and rejects it. detail is the agent's message.
func (e *fleet) rejectCanaryFor(reason fencing.CanaryReason, probe, detail string) {
	e.Template.Generation++
	c := &fencing.CanaryRecord{Generation: e.Template.Generation, PodName: "proxy-0", Since: clitest.Created.Add(-time.Second), Reason: reason, Probe: probe}
	e.setCanary(c)
	e.LeaderReport.Generation = e.Template.Generation
	e.LeaderReport.InUse = fleetstatus.False(fleetstatus.ReasonCanaryFailed, "%s (%s). Fix the template or its probes, or repeat the canary without probes: %s",
		c.Describe(), detail, v1alpha1.OverrideCommand(e.Template, "2-abc"))
	e.Template.Status.Override = "2-abc"
}

// statusAt returns the status of a fake cluster that serves the fixture and reports now as its
// time. It has no aggregated API.
func (e *fleet) statusAt(t *testing.T, now time.Time) *Status {
	t.Helper()
	server := e.WithoutAPI(t)
	status, err := Read(t.Context(), clitest.ClusterOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Date", now.UTC().Format(http.TimeFormat))
		server.ServeHTTP(w, r)
	}), clitest.Namespace))
	if err != nil {
		t.Fatal(err)
	}
	return status
}

// checkScreen checks the size of the status screen, its commands and its text. A text that starts
// with "!" must be absent. Line breaks are ignored, except in a text that ends with one.
func checkScreen(t *testing.T, status *Status, want Health, texts []string) {
	t.Helper()
	const screenHeight = 24
	var out strings.Builder
	if err := status.Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	t.Log("\n" + out.String()) // shown if the test fails
	if status.Health != want {
		t.Errorf("Health = %s, want %s", status.Health, want)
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
		case !isCommand && len([]rune(line)) > display.ScreenWidth+1:
			t.Errorf("a line is too long: %s", line)
		}
	}
}

// pageHeadings returns the checkpoint headings of the HTML report, which show the verdicts and
// file counts.
func pageHeadings(t *testing.T, s *Status) []string {
	t.Helper()
	var page strings.Builder
	if err := s.WriteHTML(&page, clitest.Created.Time); err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(`<h4>.*</h4>|<summary>.*</summary>`).FindAllString(page.String(), -1)
}

// exportedStatus exports the newest checkpoint of a report, and returns the status of the export.
func exportedStatus(t *testing.T, r *source.Report) *Status {
	t.Helper()
	x, err := export.New(r, export.Settings{Checkpoint: r.CheckpointsOf(r.Intents[0])[0].Name, Secrets: true})
	if err != nil {
		t.Fatal(err)
	}
	to := filepath.Join(t.TempDir(), "export")
	if err := x.Write(t.Context(), to); err != nil {
		t.Fatal(err)
	}
	return New(clitest.VerifyPath(t, to))
}

func wantSameVerdicts(t *testing.T, source string, want, got *Status) {
	t.Helper()
	verdicts := func(s *Status) []string {
		found := []string{string(s.Health)}
		for _, conditionType := range shownConditions {
			c := intentCondition(s.Intents[0], conditionType)
			found = append(found, fmt.Sprintf("%s %s %s", c.Type, c.Status, c.Reason))
		}
		return found
	}
	if diff := cmp.Diff(verdicts(want), verdicts(got)); diff != "" {
		t.Errorf("verdicts of %s (-want +got):\n%s", source, diff)
	}
}

func TestStatus_IsTheSameForEveryRoleAndSource(t *testing.T) {
	tests := []struct {
		name  string
		edit  func(e *fleet)
		want  Health
		texts []string
	}{
		{"healthy", func(*fleet) {}, Healthy, []string{
			"Ready True Rendering True Serving True Recoverable True", "start from a fresh render", "leader controller-1", "Z, verified",
			"routes: 1, backends: 4", "1 of 1 ready", "as of 2026-03-01 13:00Z", "!why", "!not asked",
		}},
		{"frozen while a Secret is held", func(e *fleet) {
			e.freeze("a typo")
			e.hold("certificates web/tls")
			e.reportProxy(fleetstatus.Progress{State: fleetstatus.PodCurrent, Recovered: true})
		}, Unhealthy, []string{
			"Ready False for 10m (RenderFailed) Rendering False", "Recoverable True why RenderFailed: a typo do Fix the template. held certificates web/tls for 60m",
			"1 of them started from the checkpoint",
		}},
		{"stale endpoints", func(e *fleet) {
			e.LeaderReport.UnknownNamespaces = []string{"shop", "blog", "shop"}
			e.reportProxy(fleetstatus.Progress{State: fleetstatus.PodCurrent, Endpoints: fleetstatus.EndpointsUnconfirmed})
		}, Unhealthy, []string{"Serving False", "why EndpointsStale: for more than 30s", "do Pause rollouts", "warning EndpointsUnavailable", "updated: blog, shop do Check"}},
		{"a long error ends with a suggestion", func(e *fleet) { e.freeze("line 3:" + strings.Repeat(" and so on", 200) + " Did you mean 'deny'?") }, Unhealthy,
			[]string{"line 3:", "Did you mean 'deny'?"}},
		{"changes wait", func(e *fleet) {
			e.LeaderReport.Waiting = []string{"secrets web/users (deleted)"}
			e.LeaderReport.OmittedWaiting = 7
		}, Healthy, []string{"waiting secrets web/users (deleted) has not taken effect waiting and 7 more"}},
		{"a held object is named once", func(e *fleet) {
			e.hold("certificates web/tls")
			e.setCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse, "ChangesHeld", "Held: certificates web/tls. certificates web/tls: wrong key")
		}, Healthy, []string{"held certificates web/tls", "an earlier revision is used: wrong key", "!ChangesHeld"}},
		{"1,500 objects are held", func(e *fleet) {
			for i := range 1500 {
				e.hold(fmt.Sprint("certificates web/tls-", i))
			}
		}, Healthy, []string{"held and 1497 more"}},
		{"the template is newer than the report", func(e *fleet) { e.Template.Generation++ }, HealthUnknown, []string{"Ready Unknown", "Progressing"}},
		{"traffic is ignored", func(e *fleet) { e.Template.Spec.Rollout.IgnoreTraffic = true }, Healthy, []string{"spec.rollout.ignoreTraffic is set"}},
		{"the canary failed", func(e *fleet) { e.rejectCanary() }, Unhealthy, []string{"Rendering True", rejection, "change its probe too", "override annotation to 2-abc"}},
		{"the canary's traffic stopped", func(e *fleet) {
			e.rejectCanaryFor(fencing.CanaryNoResult, "", "the first run refused most requests, and this one forwarded none")
		}, Unhealthy, []string{"may be stopping the pods or their traffic", "stopped receiving requests", "undo it"}},
		{"the report is stale", func(e *fleet) { e.Reported = fleetTime.Add(-time.Minute) }, HealthUnknown, []string{"Ready Unknown", "ReportMissing"}},
		{"the leader cannot renew its Lease", func(e *fleet) {
			e.Leader.Spec.RenewTime.Time = clitest.Created.Time
			e.Reported = clitest.Created.Time
			e.Ordinary.ManagedFields = []metav1.ManagedFieldsEntry{{Time: &metav1.Time{Time: fleetTime}}}
		}, Unhealthy, []string{"Rendering False", "NoLeader", "If etcd is full", "!Start a controller", "!new pods"}},
		{"the fleet is full", func(e *fleet) {
			e.setCondition(v1alpha1.ConditionCapacityAvailable, metav1.ConditionFalse, "AboveHighWaterMark", "98% used")
		}, Healthy, []string{"warning AboveHighWaterMark:", "98% used", "add a second fleet"}},
		{"the checkpoint is damaged", (*fleet).damageMaps, Unhealthy, []string{"Ready True", "Recoverable False", "Find out who modified"}},
		{"independent obstacles to a recovery", func(e *fleet) {
			e.damageMaps()
			e.refuseRecovery("PodsCannotStart", "no more pods")
		}, Unhealthy, []string{"no more pods", "NotVerified:"}},
		{"no proxy is reachable", func(e *fleet) {
			e.Others[len(e.Others)-1].(*corev1.Pod).Status.Conditions[0].Status = corev1.ConditionFalse
			e.LeaderReport.SetPods([]fleetstatus.Pod{{Name: "proxy-0", UID: "proxy-0-uid", Created: clitest.Created.Time}})
			e.refuseRecovery("PodUnreachable", "no proxy is reachable; pod proxy-0: x509: certificate has expired")
			e.LeaderReport.Rehearsal.Answer = fencing.RehearsalUnknown
		}, Unhealthy, []string{"Recoverable Unknown", "(PodUnreachable) why PodUnreachable:", "certificate has expired do If the error is about a certificate"}},
		{"a recovery has limitations", func(e *fleet) {
			e.LeaderReport.Rehearsal.Reason = string(fleetstatus.ReasonHAProxyDiffers)
			e.LeaderReport.Rehearsal.Message = "proxy-0 runs 3.0.11" + inventory.CaveatSeparator + "pod creation was not tested"
			e.LeaderReport.Rehearsal.Ignored = []string{"proxy-1 (unreachable)"}
		}, Healthy, []string{"haproxy proxy-0 runs 3.0.11", "but pod creation was not tested", "ignored proxy-1 (unreachable)"}},
		{"a proxy rejects the output", func(e *fleet) {
			e.reportProxy(fleetstatus.Progress{State: fleetstatus.PodOverdue, Error: "port in use"})
		}, Unhealthy,
			[]string{"Serving False", "failing proxy-0: port in use"}},
		{"one image cannot be pulled", func(e *fleet) { e.addStuckProxy("proxy-1") }, Unhealthy,
			[]string{"Serving True", "PodsCannotStart", "stuck proxy-1: container haproxy is in ErrImagePull with image example.org/haproxy:typo"}},
		{"no image can be pulled", func(e *fleet) {
			e.Others = nil
			for i := range 60 {
				e.addStuckProxy(fmt.Sprint("proxy-", i))
			}
		}, Unhealthy, []string{"Serving False", "0 of 60 ready", "and 57 more", "!new pods"}},
		{"the checkpoint is being written", func(e *fleet) { e.deployAt(fleetTime.Add(-3 * time.Second)) }, HealthUnknown, []string{"Ready True", "Recoverable Pending", "!why"}},
		{"the publish interval is long", func(e *fleet) {
			e.deployAt(fleetTime.Add(-time.Minute))
			e.Template.Spec.Dataplane.ConfigPublishInterval = &metav1.Duration{Duration: 2 * time.Minute}
		}, HealthUnknown, []string{"Recoverable Pending"}},
		{"only a rollback can start pods", func(e *fleet) {
			e.deployAt(fleetTime)
			e.freeze("no input")
		}, Unhealthy, []string{"can roll the fleet back"}},
		{"the fleet is pinned", func(e *fleet) {
			e.Template.Annotations = map[string]string{v1alpha1.AnnotationPin: "current"}
			r := e.LeaderReport
			r.Pin = fleetstatus.Pin{Value: "current", State: fleetstatus.PinApplied, Checksum: e.Newest.Spec.Checksum}
			r.Rendering, r.InUse = r.Pin.Verdicts()
		}, Healthy, []string{"Ready True", "pinned to web-7d35da28603faf62 (Applied)", "can resume", "!why", "!rollback"}},
		{"the fleet is rolled back", func(e *fleet) {
			name := e.Report(t).Intents[0].Status.Checkpoint
			e.Template.Annotations = map[string]string{v1alpha1.AnnotationPin: name}
			r := e.LeaderReport
			r.Pin = fleetstatus.Pin{Value: name, State: fleetstatus.PinApplied, Checksum: e.Newest.Spec.Checksum}
			r.Rendering, r.InUse = r.Pin.Verdicts()
		}, Healthy, []string{"pinned to web-7d35da28603faf62 (Applied)"}},
		{"the checkpoint is overdue", func(e *fleet) { e.deployAt(fleetTime.Add(-time.Minute)) }, Unhealthy, []string{"NoCheckpoint"}},
		{"no checkpoint follows outputs that keep changing", func(e *fleet) {
			e.deployAt(fleetTime)
			e.refuseRecovery("NoCheckpoint", "no checkpoint holds it")
		}, Unhealthy, []string{"Recoverable False"}},
		{"the checkpoint cannot be stored", func(e *fleet) {
			e.deployAt(fleetTime)
			e.setCondition(v1alpha1.ConditionRetained, metav1.ConditionFalse, "CheckpointNotStored", "denied")
		}, Unhealthy, []string{"denied"}},
	}
	for _, tc := range effort.Sample(tests) {
		t.Run(tc.name, func(t *testing.T) {
			e := newFleet(t)
			tc.edit(e)
			backup := New(e.Report(t))
			checkScreen(t, backup, tc.want, tc.texts)

			stored := e.statusAt(t, fleetTime)
			wantSameVerdicts(t, "the stored objects", backup, stored)
			wantSameVerdicts(t, "an export", backup, exportedStatus(t, stored.Report))
			s := e.WithAPI(t)
			for user, denied := range map[string][]string{"a viewer": clitest.DeniedToViewer, "an auditor": clitest.DeniedToAuditor, "an administrator": nil} {
				served, _ := statusOf(t, clitest.ClusterAs(t, s, clitest.Namespace, denied, nil))
				wantSameVerdicts(t, user, backup, served)
				if diff := cmp.Diff(pageHeadings(t, backup), pageHeadings(t, served)); diff != "" {
					t.Errorf("checkpoints on the page of %s (-want +got):\n%s", user, diff)
				}
			}
		})
	}
}

func TestStatus_PrintsServedViewsForAdministrator(t *testing.T) {
	s := newFleet(t).WithAPI(t)
	meta.SetStatusCondition(&s.Intents[0].Status.Conditions, metav1.Condition{Type: views.ConditionRecoverable, Status: metav1.ConditionUnknown, Reason: "Verifying"})
	status, err := Read(t.Context(), clitest.ClusterOf(t, s, clitest.Namespace))
	if err != nil {
		t.Fatal(err)
	}
	checkScreen(t, status, HealthUnknown, []string{"(Verifying)"})
	if s.Count("") > 0 {
		t.Errorf("requests for stored objects: %d", s.Count(""))
	}
}

func TestStatus_ReadsStoredObjectsIfViewsAreForbidden(t *testing.T) {
	s := newFleet(t).WithAPI(t)
	s.APICode = http.StatusForbidden
	if status, _ := statusOf(t, clitest.ClusterAs(t, s, clitest.Namespace, nil, nil)); len(status.Intents) != 1 || status.Report.APIError == nil {
		t.Errorf("%d intents and APIError %v, want one and an error", len(status.Intents), status.Report.APIError)
	}
}

func TestStatus_SuggestsOnlyPermittedCommands(t *testing.T) {
	commands := map[string]string{
		"get pods":                     "kubectl describe pod -n edge proxy-1",
		"get pods/log":                 "kubectl logs -n edge proxy-0",
		"delete pods":                  "kubectl delete pod -n edge proxy-2 --force --grace-period=0",
		"get daemonsets":               "kubectl describe daemonset -n edge proxy",
		"list events":                  "kubectl get events -A",
		"patch haproxytemplateconfigs": "kubectl -n edge annotate --overwrite haproxytemplateconfig web haproxy-haptic.org/override=2-abc",
	}
	e := newFleet(t)
	e.rejectCanary()
	e.hold("certificates web/tls")
	e.reportProxy(fleetstatus.Progress{State: fleetstatus.PodOverdue, Error: "port in use"})
	e.refuseRecovery("PodUnreachable", "Delete the pod: "+commands["delete pods"]+". Check its events: "+commands["get daemonsets"])
	s := e.WithAPI(t)
	proxies := s.Intents[0].Status.Proxies
	proxies.Pods = append(proxies.Pods, views.Proxy{Name: "proxy-1", StartError: "a"}, views.Proxy{Name: "x --server=evil.example", StartError: "b"})
	for granted, want := range commands {
		s.Granted = granted
		status, screen := statusOf(t, clitest.ClusterOf(t, s, clitest.Namespace))
		_, page := pageOf(t, status)
		for _, text := range []string{screen, strings.Replace(page, "kubectl retained report", "", 1)} {
			if !strings.Contains(text, want) || strings.Count(text, "kubectl ") != 1 || strings.Count(text, "An administrator can") != len(commands)-1 {
				t.Errorf("with permission to %s, want only the command %q:\n%s", granted, want, text)
			}
		}
	}
}

// Nothing is written after the leader's death, so only the export's manifest shows that time has passed.
func TestExport_KeepsVerdictAboutDeadLeader(t *testing.T) {
	live := newFleet(t).statusAt(t, fleetTime.Add(time.Hour))
	checkScreen(t, exportedStatus(t, live.Report), Unhealthy, []string{"NoLeader", "as of 2026-03-01 14:00Z"})
}

func TestExport_OmitsCredentialsOfPods(t *testing.T) {
	const password = "hunter2"
	e := newFleet(t)
	pod := e.Others[len(e.Others)-1].(*corev1.Pod)
	pod.Annotations = map[string]string{"a": password}
	pod.Spec.Containers = []corev1.Container{{Args: []string{password}}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Message: password}}}}
	exported := exportedStatus(t, e.Report(t)).Report.Input.Raw(source.ObjectKey{Kind: inventory.KindPod, Namespace: clitest.Namespace, Name: pod.Name})
	if exported == nil || strings.Contains(string(exported), password) {
		t.Error("the export has no pod, or has its password")
	}
}

func TestScreen_DoesNotRepeatRejectedLibrary(t *testing.T) {
	const (
		rejection = "the library is not accepted"
		advice    = ". An override deploys it anyway: override=4e61de13"
	)
	for warning, want := range map[string]bool{rejection + advice: false, "an edit is rejected too" + advice: true} {
		intent := &views.DeploymentIntent{Status: views.DeploymentIntentStatus{
			Conditions: []metav1.Condition{{Type: views.ConditionRendering, Status: metav1.ConditionFalse, Reason: "CanaryFailed", Message: rejection}},
			Warnings:   []views.Warning{{Reason: "CanaryFailed", Message: warning}},
			Override:   "4e61de13",
		}}
		s := newScreen(New(clitest.VerifyPath(t, "../../../stored/convert/testdata/exports/16-blob-reference.yaml")), intent)
		if got := strings.Contains(fmt.Sprint(s.Rows), warning); got != want {
			t.Errorf("the warning %q is shown: %t, want %t", warning, got, want)
		}
	}
}

func TestStatus_ShowsRecoverableCaveats(t *testing.T) {
	var out strings.Builder
	if err := New(clitest.VerifyPath(t, "../../../stored/convert/testdata/exports/16-blob-reference.yaml")).Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	clitest.WantText(t, strings.Join(strings.Fields(out.String()), " "), "Recoverable True", "but only while a running pod or the original source has the blobs")
}

// Lease expiry must not depend on the leader's clock. See kubernetes/client-go#448.
func TestStatus_IgnoresLeaderClockSkew(t *testing.T) {
	for name, tc := range map[string]struct {
		clock, silent time.Duration
		want          Health
	}{
		"leader is alive and its clock is a minute behind": {-time.Minute, time.Second, Healthy},
		"leader is dead and its clock is an hour ahead":    {time.Hour, 10 * time.Minute, Unhealthy},
	} {
		e := newFleet(t)
		seconds := int32(15)
		wrote := metav1.NewTime(fleetTime.Add(-tc.silent))
		e.Leader.Spec.RenewTime = &metav1.MicroTime{Time: wrote.Add(tc.clock)}
		e.Leader.Spec.LeaseDurationSeconds = &seconds
		e.Leader.ManagedFields = []metav1.ManagedFieldsEntry{{
			Manager: "holdfast-controller", Operation: metav1.ManagedFieldsOperationUpdate, Time: &wrote, FieldsType: "FieldsV1",
			FieldsV1: metav1.NewFieldsV1(`{"f:spec":{"f:renewTime":{}}}`),
		}}
		if s := e.statusAt(t, fleetTime); s.Health != tc.want {
			t.Errorf("%s: %s, want %s", name, s.Health, tc.want)
		}
	}
}

// The files hold objects in the form that HAPTIC writes.
func TestStatus_ReadsHAPTICSignals(t *testing.T) {
	const rejected, refused = "haptic-change-rejected.json", "haptic-recovery-refused.json"
	tests := []struct {
		name, file string
		// replace holds pairs of old and new text.
		replace []string
		want    Health
		texts   []string
	}{
		{"the leader continues with the previous template", rejected, nil, Unhealthy,
			[]string{"Ready False", "ConfigInvalid:", "Recoverable True", "!Rendering False", "start from the last known good inputs"}},
		{"no new controller can start", rejected, []string{"ConfigInvalid", "LoadGateFailed"}, Unhealthy, []string{"Recoverable False", "do not restart a running controller"}},
		{"HAProxy rejects the output", rejected, []string{"ConfigInvalid", "HAProxyValidationFailed"}, Unhealthy, []string{"Rendering False", "Recoverable True"}},
		{"an unknown reason", rejected, []string{"ConfigInvalid", "Other"}, Unhealthy, []string{"Ready False", "!Rendering False"}},
		{"a recovery was refused", refused, nil, Unhealthy,
			[]string{"Rendering False", "Recoverable False", "HAPTIC refused to start pods"}},
		{"no pod waits after a refusal", refused, []string{`"False"`, `"True"`}, Unhealthy, []string{"Recoverable Unknown"}},
		{"a recovery is active", refused, []string{"RetainedConfigUnavailable", "RetainedConfigActive"}, Unhealthy,
			[]string{"Rendering False", "Recoverable True", "start from the checkpoint"}},
		{"a checkpoint was stored after the refusal", refused, []string{"2026-12-01T10:05:00Z", "2026-12-01T09:05:00Z"}, Healthy,
			[]string{"Rendering Unknown (NotReported)", "Recoverable True", "!why"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			raw, err := os.ReadFile("testdata/" + tc.file)
			if err != nil {
				t.Fatal(err)
			}
			status := New(clitest.VerifyBytes(t, []byte(strings.NewReplacer(tc.replace...).Replace(string(raw)))))
			checkScreen(t, status, tc.want, append(tc.texts, "Pods and HAProxy were not asked"))
			wantSameVerdicts(t, "an export", status, exportedStatus(t, status.Report))
		})
	}
}

func TestStatus_IsNotHealthyIfNamespaceIsOmitted(t *testing.T) {
	s := newFleet(t).WithAPI(t)
	for warning, want := range map[string]Health{
		"holdfast-apiserver serves only these namespaces: edge":                            Healthy,
		"holdfast-apiserver cannot read these namespaces, so their objects are omitted: a": HealthUnknown,
	} {
		status, screen := statusOf(t, clitest.ClusterAs(t, s, "", clitest.DeniedToViewer, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Warning", fmt.Sprintf("299 - %q", warning))
			s.ServeHTTP(w, r)
		}))
		clitest.WantText(t, screen, warning)
		if status.Health != want {
			t.Errorf("Health = %s, want %s: %s", status.Health, want, screen)
		}
	}
}

func TestStatus_ShowsFirstCertificateExpiry(t *testing.T) {
	status := New(newFleet(t).Report(t))
	status.Intents[0].Status.Certificates = &views.Certificates{
		Count: 2, Unreadable: 1, ExpiringFirst: []views.Certificate{{Names: []string{"shop.example"}, NotAfter: clitest.Created}},
	}
	checkScreen(t, status, Healthy, []string{"tls certificates: 2, unreadable: 1, first expiry: 2026-03-01 12:00Z (shop.example)"})
}
