package controllertest

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/prometheus/client_golang/prometheus/testutil"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// Refusal checks the reason of the Validated condition, and returns the value of the override that it offers.
func (s *Tenants) Refusal(reason string) string {
	s.T.Helper()
	s.ExpectCondition(v1alpha1.ConditionValidated, "False "+reason)
	match := overrideCommand.FindStringSubmatch(strings.Join(s.Condition(v1alpha1.ConditionValidated), " "))
	if match == nil {
		s.T.Errorf("the refusal offers no override%s", s.Conditions())
		return ""
	}
	return match[1]
}

func (s *Scenario) ExpectWarning(reason, part string) {
	s.T.Helper()
	if got := s.Warnings(reason); !slices.ContainsFunc(got, func(message string) bool { return strings.Contains(message, part) }) {
		s.T.Errorf("%s events = %q, want one with %q", reason, got, part)
	}
}

func (in *Installation) Template() *v1alpha1.HAProxyTemplateConfig {
	in.T.Helper()
	template, err := in.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).Get(in.T.Context(), TemplateName, metav1.GetOptions{})
	in.Must(err)
	return template
}

// Problem returns the /healthz error of a component.
func (p *Process) Problem(component string) string {
	response := httptest.NewRecorder()
	p.Health.Handler(p.Registry).ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/healthz", nil))
	var body struct {
		Components map[string]struct{ Error string }
	}
	if err := json.Unmarshal(response.Body.Bytes(), &body); err != nil {
		panic(err)
	}
	return body.Components[component].Error
}

// Warnings returns the messages of the events with a reason, repeated by their count.
func (in *Installation) Warnings(reason string) (notes []string) {
	for _, event := range in.Server.Objects("events") {
		if reported := Decode[corev1.Event](in.T, event); reported.Reason == reason && reported.InvolvedObject.APIVersion != views.SchemeGroupVersion.String() {
			notes = append(notes, slices.Repeat([]string{reported.Message}, int(reported.Count))...)
		}
	}
	return notes
}

func (s *Tenants) ExpectNoRender(during func()) {
	s.T.Helper()
	renders := s.Leader.Metrics.Renders.WithLabelValues("accepted")
	before := testutil.ToFloat64(renders)
	during()
	Pass(70 * time.Second) // includes a resync
	if got := testutil.ToFloat64(renders) - before; got > 0 {
		s.T.Errorf("got %v renders, want none", got)
	}
}

func (s *Tenants) ExpectWeakenings(want ...string) {
	s.T.Helper()
	Pass(15 * time.Second)
	var got []string
	for _, entry := range s.Intent().Weakenings {
		for _, w := range entry.Objects {
			got = append(got, fmt.Sprintf("%s/%s: %s (%s)", entry.Namespace, w.Name, w.Reason, w.FieldManager))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.T.Errorf("weakenings (-want +got):\n%s", diff)
	}
}

// ExpectHosts lets a change take effect, and checks its hosts.
func (s *Tenants) ExpectHosts(want ...string) {
	s.T.Helper()
	Pass(time.Minute)
	c := s.Intent().History[0].Change
	if diff := cmp.Diff(want, c.Hosts); diff != "" || len(c.BackendNames) > 0 {
		s.T.Errorf("the change has the backends %q, and these hosts (-want +got):\n%s", c.BackendNames, diff)
	}
}

func (s *Tenants) ExpectChange(want fencing.ChangeCause, column string) {
	s.T.Helper()
	Pass(time.Minute)
	ignore := cmpopts.IgnoreFields(fencing.ChangeCause{}, "ResourceVersion")
	if diff := cmp.Diff([]fencing.ChangeCause{want}, s.Intent().History[0].Change.Causes, ignore); diff != "" {
		s.T.Errorf("causes (-want +got):\n%s", diff)
	}

	ordinary, err := s.Haptic.HapticV1alpha1().HAProxyCfgs(Namespace).Get(s.T.Context(), checkpoint.OrdinaryName(TemplateName), metav1.GetOptions{})
	s.Must(err)
	if got := ordinary.Status.RetainedConfigs[0].Change; got != column {
		s.T.Errorf("the newest checkpoint has the change %q, want %q", got, column)
	}
}

// Condition returns the status, reason and message of a template condition, or nil.
func (in *Installation) Condition(kind string) []string {
	in.T.Helper()
	template, err := in.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).Get(in.T.Context(), TemplateName, metav1.GetOptions{})
	in.Must(err)
	found := meta.FindStatusCondition(template.Status.Conditions, kind)
	if found == nil {
		return nil
	}
	return []string{string(found.Status), found.Reason, found.Message}
}

// Refusal waits for a process to exit, verifies that it wrote nothing, and returns its error.
func (in *Installation) Refusal(p *Process) *controller.RefusalError {
	in.T.Helper()
	Pass(2 * time.Minute)
	select {
	case <-p.Done:
	default:
		in.T.Fatal("the controller still runs")
	}
	var refused *controller.RefusalError
	if !errors.As(p.Err, &refused) {
		in.T.Fatalf("the controller ended with %v", p.Err)
	}
	for _, r := range in.Server.Requests() {
		if r.Client == p.Name && r.Writes() {
			in.T.Errorf("the controller that refused wrote: %s", DescribeRequest(r))
		}
	}
	return refused
}

// Leading reports whether the named process holds the Lease.
func (in *Installation) Leading(name string) bool {
	in.T.Helper()
	lease, err := in.Core.CoordinationV1().Leases(Namespace).Get(in.T.Context(), "web-leader", metav1.GetOptions{})
	return err == nil && lease.Spec.HolderIdentity != nil && strings.HasPrefix(*lease.Spec.HolderIdentity, name+"_")
}

// Renders returns the number of renders that the leader has accepted.
func (s *Scenario) Renders() int {
	return int(testutil.ToFloat64(s.Leader.Metrics.Renders.WithLabelValues("accepted")))
}

// DescribeRequest returns a text such as "update leases web-leader".
func DescribeRequest(r fakeapi.Request) string {
	return strings.TrimRight(strings.Join([]string{r.Verb, r.Resource, r.Name, r.Subresource}, " "), " ")
}

// ExpectCauses checks the causes of the newest change.
func (s *Tenants) ExpectCauses(want ...string) {
	s.T.Helper()
	var got []string
	for _, c := range s.Intent().History[0].Change.Causes {
		text := c.Kind + " " + c.Namespace + "/" + c.Name
		if c.Deleted {
			text += " deleted"
		}
		got = append(got, text)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.T.Errorf("causes (-want +got):\n%s", diff)
	}
}

var ReportName = checkpoint.ReportLeaseName(TemplateName)

// Report returns the leader's stored report.
func (in *Installation) Report() *fleetstatus.LeaderReport {
	in.T.Helper()
	return fleetstatus.ReportOf(in.Lease(ReportName))
}

// ExpectEarlierRevisions checks the inputs of which an earlier revision is used. Each has the form "INPUT (REASON)".
func (s *Scenario) ExpectEarlierRevisions(want ...string) {
	s.T.Helper()
	Pass(status.MinVerdictInterval)
	var got []string
	for _, held := range s.Report().Held {
		if held.EarlierRevision {
			got = append(got, fmt.Sprintf("%s (%s)", held.Input, held.Reason))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.T.Errorf("held changes (-want +got):\n%s", diff)
	}
}

// AddControllerPod adds a pod of the controllers' Deployment.
func (s *Scenario) AddControllerPod(name, revision string) {
	_, err := s.Core.CoreV1().Pods(Namespace).Create(s.T.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name: name, Labels: map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: revision},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: "controller-" + revision, UID: "u", Controller: new(true)}},
		},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "controller", Image: "controller"}}},
	}, metav1.CreateOptions{})
	s.Must(err)
}
