package inventory

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func validReport() *fleetstatus.LeaderReport {
	r := &fleetstatus.LeaderReport{
		TemplateUID: templateUID, Holder: "h1", Source: fleetstatus.SourceFreshRender, Routing: &fleetstatus.Routing{Routes: 4, Backends: 4},
		Rendering: conditionTrue(fleetstatus.ReasonAsExpected, "", recorded), InUse: conditionTrue(fleetstatus.ReasonReady, "", recorded),
	}
	r.SetPods([]fleetstatus.Pod{{Name: "p1", UID: "pu", Ready: true, Progress: fleetstatus.Progress{State: fleetstatus.PodCurrent, Checksum: checksum}}})
	return r
}

// testFleet is a healthy fleet with one pod, which a test case modifies.
type testFleet struct {
	*checkpointInput
	report     *fleetstatus.LeaderReport
	pod        *storedPod
	podAbsence checkpoint.Presence
	now        time.Time
}

func newTestFleet() *testFleet {
	f := &testFleet{checkpointInput: validInput()}
	f.report = f.Leases.Report
	f.Template.PodSelector = map[string]string{"app": "proxy"}
	f.pod = &storedPod{Pod: fleetstatus.Pod{Name: "p1", UID: "pu", Ready: true}, labels: f.Template.PodSelector}
	return f
}

func (f *testFleet) status() views.DeploymentIntentStatus {
	n := New("edge", func(string, string, *checkpoint.Meta) checkpoint.Presence { return f.podAbsence })
	n.setPod("p1", f.pod)
	n.setPod("other", &storedPod{Pod: fleetstatus.Pod{Ready: true}})
	f.Proxies = n.proxiesOf(&f.leadership, f.Output)
	return (&intentInput{leadership: f.leadership, Checkpoints: []*views.RetainedCheckpoint{f.view()}, Now: f.now}).view().Status
}

func TestIntentView_Verdicts(t *testing.T) {
	type change = func(*testFleet)
	const quoted = "text from the configuration"
	var (
		blocked   = func(f *testFleet) { f.report.Rendering = fleetstatus.False("InputUnavailable", "") }
		rejected  = func(f *testFleet) { f.report.InUse = fleetstatus.False("CheckFailed", "") }
		edited    = func(f *testFleet) { f.Template.Generation++ }
		stale     = func(f *testFleet) { f.Leases.ReportExpired = recorded }
		rehearsed = func(f *testFleet) {
			f.report.Rehearsal = &fencing.Rehearsal{Answer: fencing.RehearsalTrue, Checksum: checksum, Epoch: 7}
		}
		leaderless  = func(f *testFleet) { f.Leases.Expired = recorded }
		noPod       = func(f *testFleet) { f.pod = nil }
		stuck       = func(f *testFleet) { f.pod.Pod = fleetstatus.Pod{Name: "p2", StartError: "ErrImagePull"} }
		notReady    = func(f *testFleet) { f.pod.Ready = false }
		noVolume    = func(f *testFleet) { f.report.Pods[0].StartError = "waiting for its volumes" }
		overdue     = func(f *testFleet) { f.report.Pods[0].State = fleetstatus.PodOverdue }
		unreadable  = func(f *testFleet) { f.report.UnknownNamespaces = []string{"shop"} }
		limited     = func(f *testFleet) { f.report.LimitedNamespaces = []string{"shop"} }
		forbidden   = func(f *testFleet) { f.podAbsence = checkpoint.Forbidden }
		unlabeled   = func(f *testFleet) { f.report.UnlabeledPods = true }
		empty       = func(f *testFleet) { f.report.Routing.BackendsWithoutEndpoints = 3 }
		newOutput   = func(f *testFleet) { f.Intent.Value.PlanID = "new" }
		applyFailed = func(f *testFleet) { f.Output.Pods = []checkpoint.PodEntry{{PodUID: "pu", LastError: quoted}} }
		refused     = func(f *testFleet) { f.RecoveryEvent = &recoveryEvent{reason: selection.EventUnavailable} }
		recovering  = func(f *testFleet) { f.RecoveryEvent = &recoveryEvent{reason: selection.EventActive} }
	)
	held := func(f *testFleet) {
		f.Template.Conditions = []metav1.Condition{{Type: "InputsAccepted", Status: metav1.ConditionFalse, Reason: "ChangesHeld"}}
	}
	endpoints := func(s fleetstatus.EndpointState) change { return func(f *testFleet) { f.report.Pods[0].Endpoints = s } }
	after := func(d time.Duration) change { return func(f *testFleet) { f.now = recorded.Add(d) } }
	haptic := func(status metav1.ConditionStatus, reason string) change {
		return func(f *testFleet) {
			f.Leases.Report = nil
			f.Template.Conditions = []metav1.Condition{{Type: "Validated", Status: status, Reason: reason, Message: quoted}}
		}
	}
	healthyHAPTIC := haptic("True", "ValidationSucceeded")
	for name, tc := range map[string]struct {
		changes []change
		// want has the statuses of Ready, Rendering and Serving, the state and the reason.
		want string
	}{
		"healthy":                      {nil, "True True True Recoverable"},
		"an object is held":            {[]change{held}, "True True True Recoverable ChangesHeld"},
		"blocked beside a held change": {[]change{blocked, held}, "False False True Recoverable InputUnavailable"},
		"the template is rejected":     {[]change{rejected}, "False True True Recoverable CheckFailed"},
		"the template was just fixed":  {[]change{rejected, edited}, "Unknown True True Recoverable Progressing"},
		"the report is old":            {[]change{rehearsed, stale}, "Unknown Unknown Unknown Unknown ReportMissing"},
		"no leader":                    {[]change{stale, leaderless}, "False False Unknown Unrecoverable NoLeader"},
		"scaled to zero":               {[]change{noPod}, "False True False Recoverable NoReadyProxy"},
		"no pod and no leader":         {[]change{noPod, stale, leaderless}, "False False False Unrecoverable NoReadyProxy"},
		"pods cannot start":            {[]change{stuck}, "False True False Unrecoverable NoReadyProxy"},
		"a volume is missing":          {[]change{notReady, noVolume}, "False True False Unrecoverable NoReadyProxy"},
		"a pod is overdue":             {[]change{overdue}, "False True False Recoverable ProxiesOverdue"},
		"endpoints are current":        {[]change{endpoints(fleetstatus.EndpointsCurrent)}, "True True True Recoverable"},
		"endpoints are unconfirmed":    {[]change{endpoints(fleetstatus.EndpointsUnconfirmed), overdue}, "False True False Recoverable EndpointsStale"},
		"endpoints are unapplied":      {[]change{endpoints(fleetstatus.EndpointsUnapplied)}, "False True False Recoverable EndpointsStale"},
		"endpoints are unreported":     {[]change{endpoints(fleetstatus.EndpointsUnverified)}, "Unknown True Unknown Recoverable ProxiesUnverified"},
		"a namespace is unreadable":    {[]change{unreadable, limited}, "True True True Recoverable EndpointsUnavailable"},
		"a namespace is limited":       {[]change{limited}, "True True True Recoverable EndpointsLimited"},
		"pods are forbidden":           {[]change{noPod, forbidden}, "True True True Recoverable"},
		"pods are not labeled":         {[]change{noPod, unlabeled}, "True True True Recoverable"},
		"most backends are empty":      {[]change{empty, held}, "True True True Recoverable MostBackendsEmpty"},
		"the checkpoint is not due":    {[]change{newOutput, after(time.Second)}, "True True True Pending"},
		"the checkpoint is late":       {[]change{newOutput, after(time.Minute)}, "True True True Unrecoverable NoCheckpoint"},
		"HAPTIC":                       {[]change{healthyHAPTIC}, "Unknown Unknown Unknown Recoverable NotReported"},
		"HAPTIC's pods are not found":  {[]change{healthyHAPTIC, noPod}, "Unknown Unknown Unknown Recoverable NotReported"},
		"HAPTIC cannot apply":          {[]change{healthyHAPTIC, applyFailed}, "False Unknown False Recoverable ProxiesOverdue"},
		"HAPTIC cannot start":          {[]change{haptic("False", "LoadGateFailed")}, "False Unknown Unknown Unrecoverable LoadGateFailed"},
		"HAPTIC rejects the template":  {[]change{haptic("False", "ConfigInvalid")}, "False Unknown Unknown Recoverable ConfigInvalid"},
		"HAPTIC's output is invalid":   {[]change{haptic("False", "HAProxyValidationFailed")}, "False False Unknown Recoverable HAProxyValidationFailed"},
		"HAPTIC recovers":              {[]change{healthyHAPTIC, recovering}, "False False Unknown Recovering RetainedConfigActive"},
		"HAPTIC refused a past pod":    {[]change{healthyHAPTIC, refused}, "False False Unknown Unknown RetainedConfigUnavailable"},
		"HAPTIC refuses a waiting pod": {[]change{healthyHAPTIC, refused, notReady}, "False False False Unrecoverable NoReadyProxy"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTestFleet()
			for _, change := range tc.changes {
				change(f)
			}
			s := f.status()
			got := fmt.Sprintln(statusOf(s.Conditions, "Ready"), statusOf(s.Conditions, "Rendering"), statusOf(s.Conditions, "Serving"), s.Recovery, s.Reason)
			if strings.TrimSpace(got) != tc.want {
				t.Errorf("got %swant %s", got, tc.want)
			}
			if strings.Contains(fmt.Sprint(s, s.Proxies), quoted) {
				t.Errorf("the view quotes HAPTIC's error: %+v", s)
			}
		})
	}
}

func TestIntentView_ShowsFactsAsFields(t *testing.T) {
	f := newTestFleet()
	f.report.Held = []fleetstatus.HeldChange{{Input: "template", Reason: "CheckFailed", Since: modified, EarlierRevision: true}}
	f.report.OmittedHeld = 2
	s := f.status()
	want := []any{
		&views.Proxies{Ready: 1, Total: 1, Pods: []views.Proxy{{Name: "p1", Ready: true, State: "Current", Checksum: checksum}}},
		&views.Routing{Routes: 4, Backends: 4},
		[]views.HeldChange{{Input: views.InputReference{Type: views.InputTemplate}, Reason: "CheckFailed", Since: metav1.NewTime(modified), EarlierRevision: true}},
		int32(2), views.ControllerHoldfast, "h1", views.SourceFreshRender,
	}
	if diff := cmp.Diff(want, []any{s.Proxies, s.Routing, s.Held, s.OmittedHeld, s.Controller, s.Leader, s.StartFrom}); diff != "" {
		t.Errorf("fields (-want +got):\n%s", diff)
	}
}

func TestTransitionTime_ChangesOnlyWithStatusAndNeverGoesBack(t *testing.T) {
	now := recorded.Add(time.Hour)
	before := []metav1.Condition{newCondition("A", conditionTrue("Fine", "", modified))}
	for name, tc := range map[string]struct {
		derived   fleetstatus.Verdict
		now, want time.Time
	}{
		"another reason":            {conditionTrue("Other", "", now), now, modified},
		"a recent write":            {conditionFalse("Bad", "", now.Add(-time.Second)), now, now.Add(-time.Second)},
		"a cause without timestamp": {conditionFalse("Bad", "", created), now, now},
		"a time in the future":      {conditionFalse("Bad", "", now.Add(time.Hour)), now, now},
		"the clock went back":       {conditionFalse("Bad", "", created), created, modified},
	} {
		got := []metav1.Condition{newCondition("A", tc.derived)}
		keepTransitionTimes(got, slices.Clone(before), tc.now)
		if !got[0].LastTransitionTime.Time.Equal(tc.want) {
			t.Errorf("%s: time = %s, want %s", name, got[0].LastTransitionTime, tc.want)
		}
	}
}

func TestIntentView_Pin(t *testing.T) {
	applied := fleetstatus.Pin{Value: "current", State: fleetstatus.PinApplied, Checksum: checksum}
	for name, tc := range map[string]struct {
		leader, recovery fleetstatus.Pin
		leaderless       bool
		want             fleetstatus.PinState
	}{
		"not reported":                 {want: fleetstatus.PinPending},
		"applied":                      {leader: applied, want: fleetstatus.PinApplied},
		"result of another pin":        {leader: fleetstatus.Pin{Value: "typo", State: fleetstatus.PinUnusable}, want: fleetstatus.PinPending},
		"result of an earlier pause":   {leader: fleetstatus.Pin{Value: "current", State: fleetstatus.PinApplied, Checksum: "old"}, want: fleetstatus.PinPending},
		"only the recovery controller": {recovery: applied, leaderless: true, want: fleetstatus.PinApplied},
		"the leader is gone":           {leader: applied, leaderless: true, want: fleetstatus.PinPending},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTestFleet()
			f.Template.Pin = "current"
			f.report.Pin = tc.leader
			f.Leases.RecoveryPin = tc.recovery
			if tc.leaderless {
				f.Leases.Expired = recorded
			}
			if got := f.status().Pin; got.State != views.PinState(tc.want) {
				t.Errorf("got %+v, want the state %s", got, tc.want)
			}
		})
	}
}

func TestIntentView_ApplyError(t *testing.T) {
	const refused = "connection refused"
	for name, tc := range map[string]struct {
		wasReady, isReady bool
		state             fleetstatus.PodState
		want              string
	}{
		"the pod is starting":                  {want: refused},
		"the pod has started since the report": {isReady: true},
		"a Ready pod fails":                    {wasReady: true, isReady: true, state: fleetstatus.PodCurrent, want: refused},
		"an overdue pod is Ready again":        {isReady: true, state: fleetstatus.PodUnverified, want: refused},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTestFleet()
			f.report.Pods[0].Ready = tc.wasReady
			f.report.Pods[0].Progress = fleetstatus.Progress{State: tc.state, Error: refused}
			f.pod.Ready = tc.isReady
			if got := f.status().Proxies.Pods[0].ApplyError; got != tc.want {
				t.Errorf("applyError = %q, want %q", got, tc.want)
			}
		})
	}
}
