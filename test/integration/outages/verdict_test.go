//go:build integration

package outages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// This file compares what a viewer reads in the DeploymentIntent with what the proxies do.

const (
	// withheldLimit is how long a fleet may keep a change from its sites and still be shown as Ready.
	withheldLimit = 90 * time.Second
	// podWatchDelay is the time that the API server gets to see the last proxy become NotReady.
	podWatchDelay   = 5 * time.Second
	verdictInterval = time.Second
)

// verdict has the expected conditions of the DeploymentIntent by type, each as "Status" or
// "Status/Reason".
type verdict map[string]string

var (
	fleetReady = verdict{views.ConditionReady: "True", views.ConditionRendering: "True", views.ConditionServing: "True"}
	// templateRejected is a fleet that follows its objects with the last known good template.
	templateRejected = verdict{views.ConditionReady: "False", views.ConditionRendering: "True", views.ConditionServing: "True"}
	// fleetFrozen is a fleet whose proxies run the intent, but which does not deploy changes.
	fleetFrozen = verdict{views.ConditionReady: "False", views.ConditionRendering: "False", views.ConditionServing: "True"}
	// notRendering is like fleetFrozen, but says nothing about the proxies.
	notRendering  = verdict{views.ConditionReady: "False", views.ConditionRendering: "False"}
	noReadyProxy  = verdict{views.ConditionReady: "False/NoReadyProxy", views.ConditionRendering: "True", views.ConditionServing: "False/NoReadyProxy"}
	reportMissing = verdict{views.ConditionReady: "Unknown/ReportMissing", views.ConditionRendering: "Unknown", views.ConditionServing: "Unknown"}
	fleetPinned   = verdict{views.ConditionReady: "True/Pinned", views.ConditionRendering: "False/Pinned", views.ConditionServing: "True", views.ConditionRecoverable: "True"}
	pinUnusable   = verdict{views.ConditionReady: "False/PinUnusable", views.ConditionServing: "True", views.ConditionRecoverable: "True"}
	// noView means that there is no DeploymentIntent.
	noView verdict
)

func (v verdict) check(status *views.DeploymentIntentStatus) error {
	var problems []error
	for kind, want := range v {
		if wantStatus, reason, hasReason := strings.Cut(want, "/"); hasReason {
			problems = append(problems, owncluster.CheckReason(status.Conditions, kind, metav1.ConditionStatus(wantStatus), reason))
		} else {
			problems = append(problems, owncluster.CheckCondition(status.Conditions, kind, metav1.ConditionStatus(want)))
		}
	}
	return errors.Join(problems...)
}

// checkView passes the status of the DeploymentIntent to check.
func (c *cluster) checkView(ctx context.Context, check func(*views.DeploymentIntentStatus) error) error {
	intent, err := c.views.DeploymentIntents(fleetNamespace).Get(ctx, templateName, metav1.GetOptions{})
	if err != nil {
		return err
	}
	return check(&intent.Status)
}

func (s *scenario) awaitView(what string, check func(*views.DeploymentIntentStatus) error) {
	s.t.Helper()
	s.await(what, func(ctx context.Context) error { return s.checkView(ctx, check) })
}

// awaitVerdict waits for a verdict, and returns the Ready condition for the table of results.
func (s *scenario) awaitVerdict(want verdict) (shown string) {
	s.t.Helper()
	if want == nil {
		s.await("there is no DeploymentIntent", func(ctx context.Context) error {
			list, err := s.views.DeploymentIntents(fleetNamespace).List(ctx, metav1.ListOptions{})
			if err == nil && len(list.Items) > 0 {
				return errors.New("it still exists")
			}
			return err
		})
		return "not found"
	}
	s.awaitView(fmt.Sprint("the verdict is ", want), func(status *views.DeploymentIntentStatus) error {
		if ready := meta.FindStatusCondition(status.Conditions, views.ConditionReady); ready != nil {
			shown = string(ready.Status) + " " + status.Reason
		}
		return want.check(status)
	})
	return shown
}

// awaitEarlierRevision waits until the view lists an input whose earlier revision is in use, and whose
// name and reason together contain the given strings.
func (s *scenario) awaitEarlierRevision(contains ...string) {
	s.t.Helper()
	s.awaitView(contains[0]+" is held", func(status *views.DeploymentIntentStatus) error {
		if !slices.ContainsFunc(status.Held, func(held views.HeldChange) bool {
			return held.EarlierRevision && containsAll(held.Input.String()+" "+held.Reason, contains...)
		}) {
			return fmt.Errorf("held is %+v, want an earlier revision with %q", status.Held, contains)
		}
		return nil
	})
}

// checkReady returns an error unless the template and its view are Ready, and no input is held.
func (c *cluster) checkReady(ctx context.Context, template *v1alpha1.HAProxyTemplateConfig) error {
	ready, err := currentCondition(template, v1alpha1.ConditionReady)
	if err != nil {
		return err
	}
	if ready.Status != metav1.ConditionTrue {
		return fmt.Errorf("the template is not Ready: %s: %s", ready.Reason, ready.Message)
	}
	return c.checkView(ctx, func(status *views.DeploymentIntentStatus) error {
		if len(status.Held) > 0 {
			return fmt.Errorf("inputs are held: %+v", status.Held)
		}
		return fleetReady.check(status)
	})
}

// monitorVerdict fails the test if the view is Ready although no proxy is, or although requests show
// that a new route has been withheld for too long. It runs until ctx is done.
func (s *scenario) monitorVerdict(ctx context.Context) {
	var noProxySince time.Time
	err := wait.PollUntilContextCancel(ctx, verdictInterval, true, func(ctx context.Context) (bool, error) {
		// Read the view first. A fault that is still there afterwards was also there at that time.
		readAt := time.Now()
		intent, viewErr := s.views.DeploymentIntents(fleetNamespace).Get(ctx, templateName, metav1.GetOptions{})
		withheld, err := s.withheldFor(ctx, readAt)
		if !errors.Is(err, errNoProxy) {
			noProxySince = time.Time{}
		} else if noProxySince.IsZero() {
			noProxySince = time.Now()
		}
		var fault string
		if withheld > withheldLimit {
			fault = fmt.Sprintf("a new route has been withheld for %.0f s", withheld.Seconds())
		} else if !noProxySince.IsZero() && readAt.Sub(noProxySince) > podWatchDelay {
			fault = "no proxy is Ready"
		}
		if viewErr == nil && fault != "" {
			s.faultsCompared.Add(1)
			if meta.IsStatusConditionTrue(intent.Status.Conditions, views.ConditionReady) {
				return false, fmt.Errorf("the view is Ready although %s", fault)
			}
		}
		return false, nil
	})
	if !wait.Interrupted(err) {
		s.t.Error(err)
	}
}

// withheldSite is a site and the time at which its Ingress was created.
type withheldSite struct {
	*site
	created time.Time
}

// withheldFor returns the age of the withheld site at the given time, or zero if every Ready proxy has its route.
func (s *scenario) withheldFor(ctx context.Context, at time.Time) (age time.Duration, err error) {
	withheld := s.withheld.Load()
	err = s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
		if withheld != nil && s.client.check(ctx, proxy, withheld.site, 0) != nil {
			age = at.Sub(withheld.created)
		}
		return nil
	})
	return age, err
}

// awaitFaultCompared waits until monitorVerdict has seen a fault for itself, and read the view during it.
func (s *scenario) awaitFaultCompared() {
	s.t.Helper()
	s.await("the requests show the fault", func(context.Context) error {
		if s.faultsCompared.Load() == 0 {
			return errors.New("they do not")
		}
		return nil
	})
}
