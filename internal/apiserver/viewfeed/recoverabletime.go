package viewfeed

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

var recoverableSeconds = prometheus.NewDesc(prometheus.BuildFQName("holdfast", "apiserver", "intent_recoverable_seconds_total"),
	"Total seconds for which the Recoverable condition of a DeploymentIntent has had each status.",
	[]string{"template_namespace", "template", "status"}, nil)

// recoverableTime is a prometheus.Collector for the time that each template spends in each status
// of its Recoverable condition. A gauge would miss most of the windows between a deployment and
// its checkpoint, because they are shorter than a scrape interval.
type recoverableTime struct {
	mu        sync.Mutex
	templates map[types.NamespacedName]*statusTimer
}

// statusTimer adds up the time per status.
type statusTimer struct {
	status metav1.ConditionStatus
	since  time.Time
	totals map[metav1.ConditionStatus]time.Duration
}

// advance adds the time since the last call to the current status.
func (t *statusTimer) advance(now time.Time) {
	t.totals[t.status] += now.Sub(t.since)
	t.since = now
}

func newRecoverableTime() *recoverableTime {
	return &recoverableTime{templates: map[types.NamespacedName]*statusTimer{}}
}

// set records the current status of a template. An empty status removes its series.
func (r *recoverableTime) set(template types.NamespacedName, status metav1.ConditionStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch timer := r.templates[template]; {
	case status == "":
		delete(r.templates, template)
	case timer == nil:
		// All three series start at 0, so that a ratio exists even if one status never occurs.
		r.templates[template] = &statusTimer{status: status, since: time.Now(), totals: map[metav1.ConditionStatus]time.Duration{
			metav1.ConditionTrue: 0, metav1.ConditionFalse: 0, metav1.ConditionUnknown: 0,
		}}
	default:
		timer.advance(time.Now())
		timer.status = status
	}
}

// Describe implements prometheus.Collector.
func (r *recoverableTime) Describe(to chan<- *prometheus.Desc) { to <- recoverableSeconds }

// Collect implements prometheus.Collector.
func (r *recoverableTime) Collect(to chan<- prometheus.Metric) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for template, timer := range r.templates {
		timer.advance(time.Now())
		for status, total := range timer.totals {
			to <- prometheus.MustNewConstMetric(recoverableSeconds, prometheus.CounterValue, total.Seconds(), template.Namespace, template.Name, string(status))
		}
	}
}
