package status

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/record/util"
	"k8s.io/client-go/tools/reference"
	"k8s.io/klog/v2"
	"k8s.io/utils/lru"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned/scheme"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

const (
	// eventSource is the reporting component of all events.
	eventSource = "holdfast-controller"
	// For each object and reason, EventBurst events are written immediately, and then one per
	// eventInterval.
	EventBurst    = 25
	eventInterval = time.Minute
	// maxLimiters bounds the number of rate limiters. An evicted limiter starts again with a full
	// burst.
	maxLimiters = 4096
	// MaxWaitingEvents bounds the queued events about tenants' objects while the API server is failing.
	// Events about the template are queued even if the queue is full.
	MaxWaitingEvents = 1000
)

// eventBackoff paces the retries of one event.
var eventBackoff = backoff.Exponential{Initial: 2 * time.Second, Max: time.Minute}

// EventWriter creates events and retries each one until it is stored, because an important warning
// may be emitted only once, during an API server outage. Each object and reason has its own rate
// limiter, so frequent events cannot suppress such a warning.
//
// client-go's recorders do not guarantee that. They drop an event after one error response, such as
// a 503, and when their queue is full, whatever the event is about.
type EventWriter struct {
	client typedcorev1.EventsGetter
	wake   wakeup.Signal
	// dropLog keeps a flood of events from becoming a flood of log lines.
	dropLog rate.Sometimes

	mu       sync.Mutex
	limiters *lru.Cache
	waiting  []*waitingEvent
}

// limiterKey identifies a rate limiter.
type limiterKey struct {
	uid    types.UID
	reason string
}

type waitingEvent struct {
	*corev1.Event
	key limiterKey
	due time.Time
	// throttled means that the event waits for its rate limiter. A newer event with the same key
	// replaces it.
	throttled bool
	failures  int
}

// NewEventWriter returns a writer that only queues events until Run is called.
func NewEventWriter(client typedcorev1.EventsGetter) *EventWriter {
	return &EventWriter{client: client, wake: wakeup.New(), dropLog: rate.Sometimes{Interval: time.Minute}, limiters: lru.New(maxLimiters)}
}

// Event queues an event without blocking.
func (w *EventWriter) Event(object runtime.Object, eventType, reason, message string) {
	about, err := reference.GetReference(scheme.Scheme, object)
	if err != nil {
		utilruntime.HandleError(err) // the object's type is not registered
		return
	}

	now := metav1.Now()
	e := &waitingEvent{key: limiterKey{about.UID, reason}, Event: &corev1.Event{
		// A fixed name makes a retry after a lost response idempotent.
		ObjectMeta:     metav1.ObjectMeta{Name: util.GenerateEventName(about.Name, rand.Int64()), Namespace: about.Namespace},
		InvolvedObject: *about, Type: eventType, Reason: reason, Message: textutil.Truncate(message, fleet.MaxNoteBytes),
		FirstTimestamp: now, LastTimestamp: now, Count: 1,
		Source: corev1.EventSource{Component: eventSource}, ReportingController: eventSource,
	}}
	w.mu.Lock()
	defer w.mu.Unlock()
	if i := slices.IndexFunc(w.waiting, func(other *waitingEvent) bool { return other.throttled && other.key == e.key }); i >= 0 {
		w.waiting[i].Event = e.Event
		return
	}
	if len(w.waiting) >= MaxWaitingEvents && !e.hasPriority() {
		w.dropLog.Do(func() {
			klog.Background().Info("Dropping events because too many are waiting", "event", reason,
				"object", klog.KRef(about.Namespace, about.Name))
		})
		return
	}

	limiter, known := w.limiters.Get(e.key)
	if !known {
		limiter = rate.NewLimiter(rate.Every(eventInterval), EventBurst)
		w.limiters.Add(e.key, limiter)
	}

	delay := limiter.(*rate.Limiter).ReserveN(now.Time, 1).DelayFrom(now.Time)
	e.due = now.Add(delay)
	e.throttled = delay > 0
	w.waiting = append(w.waiting, e)
	w.wake.Raise()
}

// hasPriority is true for events about the template, which are written before those about tenants'
// objects.
func (e *waitingEvent) hasPriority() bool {
	return e.InvolvedObject.Kind == v1alpha1.KindTemplateConfig
}

// Run writes the queued events one at a time until ctx ends.
func (w *EventWriter) Run(ctx context.Context) {
	for ctx.Err() == nil {
		next, delay := w.next(time.Now())
		if next != nil {
			w.write(ctx, next)
			continue
		}
		wakeup.Sleep(ctx, delay, w.wake)
	}
}

// next dequeues an event that is due. If there is none, it returns the delay until the next one.
func (w *EventWriter) next(now time.Time) (next *waitingEvent, delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delay = time.Hour
	for _, e := range w.waiting {
		if left := e.due.Sub(now); left > 0 {
			delay = min(delay, left)
		} else if next == nil || (e.hasPriority() && !next.hasPriority()) {
			next = e
		}
	}

	w.waiting = slices.DeleteFunc(w.waiting, func(e *waitingEvent) bool { return e == next })
	return next, delay
}

func (w *EventWriter) write(ctx context.Context, e *waitingEvent) {
	callCtx, cancel := context.WithTimeout(ctx, WriteTimeout)
	defer cancel()
	_, err := w.client.Events(e.Namespace).Create(callCtx, e.Event, metav1.CreateOptions{})
	stored := err == nil || apierrors.IsAlreadyExists(err)
	if stored || ctx.Err() != nil {
		return
	}

	logger := klog.LoggerWithValues(klog.FromContext(ctx), "event", e.Reason, "object", klog.KRef(e.Namespace, e.InvolvedObject.Name))
	if apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsNotFound(err) {
		logger.Error(err, "Could not store an event, giving up")
		return
	}

	logger.V(2).Info("Could not store an event, will retry", "err", err)
	w.mu.Lock()
	defer w.mu.Unlock()
	e.due = time.Now().Add(eventBackoff.Delay(e.failures + 1))
	e.throttled = false
	e.failures++
	w.waiting = append(w.waiting, e)
}
