package simulation

import (
	"fmt"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	// verdictLimit is how long a fleet may keep a change from its sites while it is Ready.
	verdictLimit = 90 * time.Second
	// healthyChurnShare is the number of schedules of which one runs testHealthyChurn, for healthyChurnTime.
	healthyChurnShare = 20
	healthyChurnTime  = 80 * time.Second
)

// verdictChecker compares the DeploymentIntent with what the pods run. It computes the view with the API server's
// package. Only the report expires here, so the verdict cannot rely on the leader-election Lease.
type verdictChecker struct {
	noopChecker
	w      *world
	stored *inventory.Namespace
	// unread holds the last change of each object that the inventory has not seen, by resource and name.
	unread map[string]fakeapi.Change
	// report is the stored report Lease until it expires, and reportedAt the time of its write.
	report     *inventory.Object
	reportedAt time.Time
	view       *views.DeploymentIntent

	// awaited holds the inputs that each Ready pod has lacked for the longest time.
	awaited map[string]awaitedInputs
	// healthy is true while no fault is injected and all inputs are valid.
	healthy bool
}

type awaitedInputs struct {
	template inputs
	endpoint int
	since    time.Time
}

func newVerdictChecker(w *world) *verdictChecker {
	absence := func(string, string, *checkpoint.Meta) checkpoint.Presence { return checkpoint.Missing }
	return &verdictChecker{w: w, stored: inventory.New(namespace, absence), unread: map[string]fakeapi.Change{}, awaited: map[string]awaitedInputs{}}
}

func (c *verdictChecker) onChange(change fakeapi.Change) {
	if slices.Contains([]string{"leases", "pods", "haproxytemplateconfigs"}, change.GVR.Resource) {
		c.unread[change.GVR.Resource+"/"+change.Name] = change
	}
	if change.Name == reportName {
		c.reportedAt = time.Now()
	}
}

// condition returns a condition of the current view.
func (c *verdictChecker) condition(conditionType string) metav1.Condition {
	for _, change := range c.unread {
		c.read(change)
	}
	clear(c.unread)
	if c.report != nil && time.Since(c.reportedAt) > c.report.Duration {
		c.stored.Put(c.report.Expired())
		c.report = nil
	}
	c.stored.Update(nil, func(_ string, v *views.DeploymentIntent) { c.view = v })
	return inventory.FindCondition(c.view.Status.Conditions, conditionType)
}

func (c *verdictChecker) read(change fakeapi.Change) {
	var decoded any
	switch change.GVR.Resource {
	case "leases":
		decoded = decode[coordinationv1.Lease](change.JSON)
	case "pods":
		decoded = decode[corev1.Pod](change.JSON)
	default:
		template := &unstructured.Unstructured{}
		c.w.must(template.UnmarshalJSON(change.JSON))
		decoded = template
	}
	o, err := inventory.Read(decoded)
	c.w.must(err)
	if change.Type == "DELETED" {
		c.stored.Remove(o.Kind, o.Name)
		return
	}
	c.stored.Put(o)
	if o.Name == reportName {
		c.report = o
	}
}

// check runs whenever virtual time is about to advance.
func (c *verdictChecker) check() {
	if c.w.restored {
		return // A restore takes the inputs back without a notification.
	}
	if problem := c.trafficProblem(); problem != "" {
		c.w.counter.Outages++
		if c.condition(views.ConditionReady).Status == metav1.ConditionTrue {
			c.w.violate(invariantVerdict, "Ready is True, but %s", problem)
		}
	}
	if !c.healthy {
		return
	}
	if serving := c.condition(views.ConditionServing); serving.Status == metav1.ConditionFalse {
		c.w.violate(invariantVerdict, "Serving is False in a healthy fleet: %s", serving.Message)
	}
}

// trafficProblem returns why the fleet must not be Ready, or "".
func (c *verdictChecker) trafficProblem() (problem string) {
	ready := 0
	for _, a := range c.w.proxies() {
		runs := c.w.output(a.runningPlan())
		if a.notReady.IsZero() {
			ready++
		}
		awaited, found := c.awaited[a.name]
		switch {
		case runs == nil || !a.notReady.IsZero() || c.w.pinInForce() != "":
			delete(c.awaited, a.name)
		case !found || awaited.isMetBy(runs) || awaited.template != c.w.inputs:
			c.awaited[a.name] = awaitedInputs{c.w.inputs, c.w.endpoint, time.Now()}
		case time.Since(awaited.since) > verdictLimit:
			problem = fmt.Sprintf("pod %s runs %v, and has lacked template %v or endpoint %d for %s", a.name, runs, awaited.template, awaited.endpoint, time.Since(awaited.since))
		}
	}
	if ready == 0 {
		return "no proxy is Ready"
	}
	return problem
}

func (a awaitedInputs) isMetBy(o *output) bool {
	hasEndpoint := a.endpoint == 0 || slices.ContainsFunc(o.servers, func(address string) bool { return endpointNumber(address) >= a.endpoint })
	return hasEndpoint && o.template == a.template
}

// readinessProblem returns why the view is not Ready, or "".
func (c *verdictChecker) readinessProblem() string {
	if ready := c.condition(views.ConditionReady); ready.Status != metav1.ConditionTrue {
		return fmt.Sprintf("Ready is %s (%s): %s", ready.Status, ready.Reason, ready.Message)
	}
	return ""
}

// testHealthyChurn replaces all proxies and the leader while the endpoint keeps changing. The fleet must be Ready before
// and after, and Serving must never be False. It returns false if any invariant was violated.
func (s *schedule) testHealthyChurn(duration time.Duration) bool {
	s.note("healthy churn")
	if !s.converge(s.verdicts.readinessProblem) {
		return false
	}
	s.verdicts.healthy = true
	s.churning = true
	for _, old := range s.proxies() {
		added := s.addPod()
		s.settle(takeoverLimit, func() bool { return added.runningPlan() != "" })
		s.removePod(old.name)
	}
	s.deliver(duration/2, never)
	s.crash(s.process(s.leases.claimant))
	s.resumeAll()
	s.deliver(duration/2, never)
	s.churning = false
	s.verdicts.healthy = false
	return s.converge(s.convergenceProblem) && s.converge(s.verdicts.readinessProblem)
}
