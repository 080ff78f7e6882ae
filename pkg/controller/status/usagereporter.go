package status

import (
	"context"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// UsageInterval is the minimum time between two reports of the usage. Each may write the template's status.
const UsageInterval = 15 * time.Second

// UsageReporter reports how full the fleet is. It runs beside the leader's loop, because it has to encode the output.
type UsageReporter struct {
	builder build.Builder
	status  *TemplateWriter
	metrics *Metrics

	newest  atomic.Pointer[usageRequest]
	changed wakeup.Signal
}

type usageRequest struct {
	output     *build.BuiltOutput
	generation int64
}

// NewUsageReporter returns a reporter that measures outputs with builder. The caller runs it.
func NewUsageReporter(builder build.Builder, status *TemplateWriter, metrics *Metrics) *UsageReporter {
	return &UsageReporter{builder: builder, status: status, metrics: metrics, changed: wakeup.New()}
}

// Set names the newest output and the template's generation. It does not block, and ignores a nil output.
func (r *UsageReporter) Set(output *build.BuiltOutput, generation int64) {
	if output == nil {
		return
	}
	before := r.newest.Swap(&usageRequest{output: output, generation: generation})
	if before == nil || before.output != output || before.generation != generation {
		r.changed.Raise()
	}
}

// Run reports until ctx ends.
func (r *UsageReporter) Run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			return
		case <-r.changed:
			r.report(ctx, r.newest.Load())
			wakeup.Sleep(ctx, UsageInterval, nil)
		}
	}
}

func (r *UsageReporter) report(ctx context.Context, request *usageRequest) {
	usage, err := r.builder.Usage(request.output)
	if err != nil {
		klog.FromContext(ctx).Error(err, "Could not report the usage", "planID", request.output.ID.PlanID)
		return
	}

	r.metrics.CapacityUsed.Set(usage.Fraction)
	condition := NewCondition(v1alpha1.ConditionCapacityAvailable, true, ReasonAsExpected, usage.Message)
	if usage.NearlyFull {
		condition.Status = metav1.ConditionFalse
		condition.Reason = ReasonAboveHighWaterMark
	}

	condition.ObservedGeneration = request.generation
	r.status.Set(condition)
}
