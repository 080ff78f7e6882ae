// Package sender relays the endpoints of Services to the agents of a fleet.
//
// Every controller process runs a sender. It needs no leadership, because it only repeats the state of Kubernetes, and
// it depends on nothing that can block rendering.
package sender

import (
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

// reconnectBackoff is short, because a new pod cannot start without a stream.
var reconnectBackoff = backoff.Exponential{Initial: 100 * time.Millisecond, Max: time.Second}

// Pod identifies a proxy pod. Address is the host:port of its agent.
type Pod struct{ Name, UID, Address string }

// Config configures a Sender.
type Config struct {
	// Name is the name of the sender's own pod.
	Name string
	// Client needs permission to list and watch Services and EndpointSlices in Namespaces. No namespaces means all.
	Client     kubernetes.Interface
	Namespaces []string
	// Pods returns the pods to serve, and the ports that must not become servers. Run calls it after each PodsChanged.
	Pods func() ([]Pod, addresses.Reserved)
	// Dial opens a stream to a pod.
	Dial func(context.Context, Pod) (stream.SenderEnd, error)
}

// Sender watches Services and EndpointSlices, and keeps a stream open to each proxy pod. It is safe for concurrent use.
type Sender struct {
	config      Config
	catalog     *catalog
	podsChanged wakeup.Signal

	mu sync.Mutex
	// reports is keyed by pod UID.
	reports map[string]report
}

// report is the last status that a pod has sent.
type report struct {
	status endpoints.Status
	at     time.Time
}

// New returns a Sender. It sends no requests until Run.
func New(config Config) *Sender {
	return &Sender{
		config: config, catalog: newCatalog(config.Client, config.Namespaces),
		podsChanged: wakeup.New(), reports: map[string]report{},
	}
}

// Run serves the pods until ctx ends, and returns when all of its goroutines have stopped.
func (s *Sender) Run(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	for _, w := range s.catalog.watchers {
		background.Go(func() { w.run(ctx) })
	}

	served := map[Pod]context.CancelFunc{}
	for ctx.Err() == nil {
		pods, reserved := s.config.Pods()
		s.catalog.setReserved(reserved)
		gone := served // the loop below removes the pods that still exist
		served = make(map[Pod]context.CancelFunc, len(pods))
		for _, pod := range pods {
			served[pod] = gone[pod]
			delete(gone, pod)
			if served[pod] == nil {
				podCtx, stop := context.WithCancel(ctx)
				served[pod] = stop
				background.Go(func() { s.serve(podCtx, pod) })
			}
		}

		for _, stop := range gone {
			stop()
		}

		select {
		case <-ctx.Done():
		case <-s.podsChanged:
		}
	}
}

// PodsChanged makes Run call Config.Pods again. It does not block.
func (s *Sender) PodsChanged() { s.podsChanged.Raise() }

// Lookup returns the current servers for a key, without applying its namespace's endpoint limit.
func (s *Sender) Lookup(key endpoints.Key) endpoints.Answer { return s.catalog.lookup(key) }

// Changes returns a counter that increases after every change of what Lookup returns.
func (s *Sender) Changes() uint64 { return s.catalog.changes.Load() }

// Problem returns an error if the watches have failed in all of the sender's namespaces.
func (s *Sender) Problem() error { return s.catalog.problem() }

// PodStatus returns the last status of the pod with a UID. fresh is false if none has arrived within stream.Timeout.
func (s *Sender) PodStatus(uid string) (status endpoints.Status, fresh bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.reports[uid]
	return r.status, time.Since(r.at) <= stream.Timeout
}

func (s *Sender) recordStatus(pod Pod, status endpoints.Status) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reports[pod.UID] = report{status: status, at: time.Now()}
}

func (s *Sender) forgetStatus(pod Pod) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.reports, pod.UID)
}

// serve keeps a stream open to one pod until ctx ends.
func (s *Sender) serve(ctx context.Context, pod Pod) {
	defer s.forgetStatus(pod)

	// The limits outlive a stream, so that an agent cannot escape them by reconnecting.
	limits := agentLimits{requests: rate.NewLimiter(20, 20), relists: rate.NewLimiter(rate.Every(5*time.Second), 3)}
	for failures := 1; ctx.Err() == nil; failures++ {
		began := time.Now()
		conn, err := s.config.Dial(ctx, pod)
		if err == nil {
			err = newSession(s.config.Name, s.catalog, limits).run(ctx, conn, func(status endpoints.Status) { s.recordStatus(pod, status) })
		}

		wasStable := time.Since(began) > 2*stream.Timeout // it outlasted the timeouts of the dial and of the first message
		if wasStable {
			failures = 1
		}
		if failures%logEvery == 0 {
			klog.FromContext(ctx).Error(err, "Cannot send endpoints to a pod, will retry", "pod", pod.Name)
		}

		_ = backoff.Sleep(ctx, reconnectBackoff.Delay(failures)) // The loop checks ctx.
	}
}

// logEvery is the number of consecutive failures for each log entry. A few are normal while a pod starts or stops.
const logEvery = 30
