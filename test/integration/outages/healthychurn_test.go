//go:build integration

package outages

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

var healthyFor = flag.Duration("healthy-for", 5*time.Minute, "duration of the test for false alarms")

// healthyChurnRate is in endpoint changes per second. The backend's ports last for longer than churnGrace.
const healthyChurnRate = 4

// TestServing_NeverFalseInHealthyFleet checks that routine operations cause no false alarm.
func TestServing_NeverFalseInHealthyFleet(t *testing.T) {
	requireMode(t, "healthy-churn")
	if *kubeContext == "" {
		applyManifests(t, shippedManifests(t))
	}
	newSuite(t).run(t, "HealthyChurn", func(s *scenario) (repair func()) {
		s.churn.setRate(healthyChurnRate)
		stop := inBackground(s.t, s.watchServing)
		steps := []func(){
			func() {
				kubectl(s.t, "", "-n", fleetNamespace, "rollout", "restart", "deployment", proxyDeployment)
				kubectl(s.t, "", "-n", fleetNamespace, "rollout", "status", "deployment", proxyDeployment)
			},
			func() {
				leader, _ := s.leaderOf(controllerWorkload, leaderLease)
				must(s.t, s.core.Pods(fleetNamespace).Delete(s.t.Context(), leader.Name, metav1.DeleteOptions{}))
				s.leaderOf(controllerWorkload, leaderLease)
			},
			func() {
				s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) { addMarker(spec, "healthy") })
				s.awaitMarker("healthy")
			},
		}
		for i, step := range steps {
			end := time.Now().Add(*healthyFor / time.Duration(len(steps)))
			step()
			s.serve(s.newHTTPSSite(bystander, fmt.Sprint("site-", i)))
			s.awaitVerdict(fleetReady)
			time.Sleep(time.Until(end))
		}
		stop()
		return s.restoreTemplate
	})
}

// watchServing fails the test if any revision of the view has Serving=False, until ctx is done.
func (s *scenario) watchServing(ctx context.Context) {
	intents := s.views.DeploymentIntents(fleetNamespace)
	list, err := intents.List(ctx, metav1.ListOptions{})
	if err != nil {
		s.t.Error(err)
		return
	}
	watcher, err := watchtools.NewRetryWatcherWithContext(ctx, list.ResourceVersion, &cache.ListWatch{WatchFuncWithContext: intents.Watch})
	if err != nil {
		s.t.Error(err)
		return
	}
	defer watcher.Stop()
	changes := s.churn.count()
	seen := map[string]int{}
	for event := range watcher.ResultChan() {
		intent, ok := event.Object.(*views.DeploymentIntent)
		if !ok {
			s.t.Errorf("the watch returned %v", event.Object)
			return
		}
		for _, c := range intent.Status.Conditions {
			if c.Type == views.ConditionServing || c.Type == views.ConditionReady {
				seen[fmt.Sprintf("%s=%s/%s", c.Type, c.Status, c.Reason)]++
			}
		}
		if c := meta.FindStatusCondition(intent.Status.Conditions, views.ConditionServing); c == nil || c.Status == metav1.ConditionFalse {
			s.t.Errorf("%s: Serving is %v", time.Now().Format(time.TimeOnly), c)
		}
	}
	if ctx.Err() == nil || len(seen) == 0 {
		s.t.Error("the watch ended early, or returned nothing")
	}
	s.report("revisions of the view during %d endpoint changes: %v", s.churn.count()-changes, seen)
}
