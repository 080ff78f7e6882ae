package v1alpha1

import (
	"fmt"
	"math"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// Timings returns the durations of the election, with defaults applied.
func (s LeaderElectionSettings) Timings() (leaseDuration, renewDeadline, retryPeriod time.Duration) {
	leaseDuration = ptr.Deref(s.LeaseDuration, metav1.Duration{Duration: 15 * time.Second}).Duration
	renewDeadline = ptr.Deref(s.RenewDeadline, metav1.Duration{Duration: 10 * time.Second}).Duration
	retryPeriod = ptr.Deref(s.RetryPeriod, metav1.Duration{Duration: 2 * time.Second}).Duration
	return leaseDuration, renewDeadline, retryPeriod
}

// resetUnusableTimings reports and unsets the durations that the CRD would refuse, so that their defaults apply.
// Holding the template is not enough, because the controllers take their timings from the newest spec.
func (p fieldProblems) resetUnusableTimings(spec *HAProxyTemplateConfigSpec) {
	const year = 365 * 24 * time.Hour
	for name, resource := range spec.HTTPResources {
		path := "spec.httpResources." + name
		p.resetUnlessBetween(path+".interval", &resource.Interval, time.Second, 720*time.Hour)
		p.resetUnlessBetween(path+".timeout", &resource.Timeout, 100*time.Millisecond, time.Minute)
		p.resetUnlessBetween(path+".acceptAfter", &resource.AcceptAfter, 0, year)
		spec.HTTPResources[name] = resource
	}

	dataplane := &spec.Dataplane
	p.resetUnlessBetween("spec.dataplane.minDeploymentInterval", &dataplane.MinDeploymentInterval, 100*time.Millisecond, 30*time.Second)
	p.resetUnlessBetween("spec.dataplane.driftPreventionInterval", &dataplane.DriftPreventionInterval, 5*time.Second, 10*time.Minute)
	p.resetUnlessBetween("spec.dataplane.deploymentTimeout", &dataplane.DeploymentTimeout, 10*time.Second, 2*time.Minute)
	p.resetUnlessBetween("spec.dataplane.configPublishInterval", &dataplane.ConfigPublishInterval, 0, 5*time.Minute)

	const agePath = "spec.controller.configPublishing.earlierCheckpointsMaxAge"
	publishing := &spec.Controller.ConfigPublishing
	p.resetUnlessBetween(agePath, &publishing.EarlierCheckpointsMaxAge, 0, year)
	if p[agePath] != "" {
		// The default would delete six days of the checkpoints that "7d" was meant to keep.
		publishing.EarlierCheckpointsMaxAge = &metav1.Duration{Duration: math.MaxInt64}
	}

	const electionPath = "spec.controller.leaderElection"
	election := &spec.Controller.LeaderElection
	p.resetUnlessBetween(electionPath+".leaseDuration", &election.LeaseDuration, 5*time.Second, 5*time.Minute)
	p.resetUnlessBetween(electionPath+".renewDeadline", &election.RenewDeadline, 4*time.Second, 4*time.Minute)
	p.resetUnlessBetween(electionPath+".retryPeriod", &election.RetryPeriod, 500*time.Millisecond, time.Minute)
	leaseDuration, renewDeadline, retryPeriod := election.Timings()

	// A Lease rounds its duration down to whole seconds.
	if leaseDuration < renewDeadline+time.Second || renewDeadline < 2*retryPeriod {
		p[electionPath] = fmt.Sprintf("leaseDuration (%s) must be at least 1s longer than renewDeadline (%s), which must be at least twice retryPeriod (%s)",
			leaseDuration, renewDeadline, retryPeriod)
		*election = LeaderElectionSettings{Enabled: election.Enabled}
	}
}

func (p fieldProblems) resetUnlessBetween(path string, field **metav1.Duration, least, most time.Duration) {
	value := *field
	outOfBounds := value != nil && (value.Duration < least || value.Duration > most)
	if outOfBounds || p[path] == malformed {
		p[path] = fmt.Sprintf("must be between %s and %s, with the unit ms, s, m or h", least, most)
		*field = nil
	}
}
