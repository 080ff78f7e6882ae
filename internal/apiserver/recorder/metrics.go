package recorder

import (
	"context"
	"errors"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"
)

type metrics struct {
	failing, problems prometheus.Gauge

	mu sync.Mutex
	// failed holds the tasks whose last attempt failed.
	failed sets.Set[string]
}

func newMetrics(reg prometheus.Registerer) *metrics {
	auto := promauto.With(reg)
	return &metrics{
		failed: sets.New[string](),
		failing: auto.NewGauge(prometheus.GaugeOpts{
			Namespace: "holdfast", Subsystem: "apiserver", Name: "change_log_failing",
			Help: "1 while the active replica cannot read, write or prune the change log, otherwise 0.",
		}),
		problems: auto.NewGauge(prometheus.GaugeOpts{
			Namespace: "holdfast", Subsystem: "apiserver", Name: "change_log_problems",
			Help: "Number of problems that the verification of the stored change log has found. 0 on a standby.",
		}),
	}
}

// setFailure notes the result of a task. It logs only the first failure of a series.
func (m *metrics) setFailure(ctx context.Context, task string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.failed.Delete(task)
	} else if !m.failed.Has(task) && !errors.Is(err, context.Canceled) {
		m.failed.Insert(task)
		klog.FromContext(ctx).Error(err, "Updating the change log failed, will retry")
	}
	if len(m.failed) > 0 {
		m.failing.Set(1)
	} else {
		m.failing.Set(0)
	}
}

// reset clears the gauges at the end of an activePeriod.
func (m *metrics) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.failed)
	m.failing.Set(0)
	m.problems.Set(0)
}
