package viewfeed

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestMetrics_CountRecoverableTimeBetweenScrapes(t *testing.T) {
	const name = "holdfast_apiserver_intent_recoverable_seconds_total"
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		m := NewMetrics(registry)
		stay := func(status metav1.ConditionStatus, d time.Duration) {
			m.fleets.set("edge", "web", &views.DeploymentIntent{Status: views.DeploymentIntentStatus{Conditions: []metav1.Condition{{Type: views.ConditionRecoverable, Status: status}}}})
			time.Sleep(d)
		}
		stay(metav1.ConditionTrue, 10*time.Second)
		stay(metav1.ConditionFalse, 1500*time.Millisecond)
		stay(metav1.ConditionTrue, 5*time.Second)
		stay(metav1.ConditionTrue, 5*time.Second)
		want := "# HELP " + name + " Total seconds for which the Recoverable condition of a DeploymentIntent has had each status.\n# TYPE " + name + " counter\n" +
			name + `{status="False",template="web",template_namespace="edge"} 1.5` + "\n" +
			name + `{status="True",template="web",template_namespace="edge"} 20` + "\n" +
			name + `{status="Unknown",template="web",template_namespace="edge"} 0` + "\n"
		for range 2 { // a scrape must not count the same time again
			if err := testutil.GatherAndCompare(registry, strings.NewReader(want), name); err != nil {
				t.Error(err)
			}
		}
		m.fleets.set("edge", "web", nil)
		if left := testutil.CollectAndCount(m.fleets); left != 0 {
			t.Errorf("%d series remain after the template was deleted", left)
		}
	})
}
