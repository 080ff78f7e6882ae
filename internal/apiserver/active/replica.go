package active

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	"github.com/holdfast-project/holdfast/internal/util/logging"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

const (
	// syncPeriod is how often a current or former leader checks the EndpointSlice.
	syncPeriod = time.Second
	// pollInterval is the delay for retries and for polling readiness and the handover.
	pollInterval = 200 * time.Millisecond
)

// Views is the set of view caches. Restart switches them to another resource version counter.
type Views interface {
	Restart(versions *viewcache.Versions)
}

// Config configures a Replica.
type Config struct {
	Settings
	// HostName is the human-readable part of the replica's Lease identity.
	HostName  string
	Leases    LeaseClient
	Slices    SliceClient
	Endpoints EndpointsClient
	Services  ServiceClient
	Views     Views
	// Ready returns nil once this replica can serve views. The replica does not join the election
	// before that.
	Ready func() error
	// Verified returns nil once the views also have their verdicts. Before that, the replica takes
	// over only if no other replica serves.
	Verified func() error
	// Lag is how long requests may still arrive after the EndpointSlice points to another replica.
	Lag     time.Duration
	Metrics prometheus.Registerer
}

// role is the current role of a replica.
type role int

const (
	// roleStandby means that the replica does not hold the Lease and should receive no requests.
	roleStandby role = iota
	// roleLeader means that the replica believes it holds the Lease.
	roleLeader
	// roleFormerLeader means that the replica has lost or released the Lease but may still receive
	// requests.
	roleFormerLeader
)

// Replica takes part in the election on behalf of one API server process.
type Replica struct {
	Config
	owner   owner
	lock    *lock
	elector *leaderelection.LeaderElector
	active  prometheus.Gauge

	// stopping is closed by HandOver. stopped is closed when Run returns.
	stopping, stopped chan struct{}
	// wake triggers an immediate reconciliation of the EndpointSlice.
	wake wakeup.Signal

	mu   sync.Mutex
	role role
	// lostAt is when the last term ended. replacedAt is when the replica first saw, after that,
	// that the EndpointSlice points elsewhere.
	lostAt, replacedAt time.Time
	// versions is the counter most recently passed to Views.Restart.
	versions *viewcache.Versions
}

// New returns a Replica in the standby role and switches the views to standby resource versions.
func New(config Config) (*Replica, error) {
	r := &Replica{
		Config: config, stopping: make(chan struct{}), stopped: make(chan struct{}), wake: wakeup.New(),
		active: promauto.With(config.Metrics).NewGauge(prometheus.GaugeOpts{
			Namespace: "holdfast", Subsystem: "apiserver", Name: "active",
			Help: "1 if this replica is the active one, otherwise 0.",
		}),
	}

	// The random suffix gives a restarted container a new identity.
	r.lock = &lock{Config: &r.Config, owner: &r.owner, identity: config.HostName + "_" + uuid.NewString(), onAcquired: r.startLeading}
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: r.lock, Name: config.Lease,
		LeaseDuration: leaseDuration, RenewDeadline: RenewDeadline, RetryPeriod: retryPeriod,
		// The elector's release can clear a successor's Lease. HandOver releases the Lease
		// instead.
		ReleaseOnCancel: false,
		Callbacks: leaderelection.LeaderCallbacks{
			// The lock calls startLeading synchronously. This callback would run too late.
			OnStartedLeading: func(context.Context) {},
			OnStoppedLeading: func() {},
		},
	})
	if err != nil {
		return nil, fmt.Errorf("creating the leader elector: %w", err)
	}

	r.elector = elector
	r.versions = viewcache.NewStandbyVersions()
	r.Views.Restart(r.versions)
	return r, nil
}

// Run takes part in the election and reconciles the EndpointSlice until ctx is done or HandOver is
// called. It must be called only once.
func (r *Replica) Run(ctx context.Context) {
	defer close(r.stopped)
	ctx, cancel := context.WithCancel(klog.NewContext(ctx, klog.FromContext(ctx).WithName("active")))
	defer cancel()
	defer context.AfterFunc(wait.ContextForChannel(r.stopping), cancel)()
	var running sync.WaitGroup
	running.Go(func() { r.owner.follow(ctx, r.Services, r.Service) })
	running.Go(func() { r.campaign(ctx) })
	running.Go(func() { r.runSliceSync(ctx) })
	running.Wait()
}

// CheckReady is the readiness check of the replica's pod. A standby is ready only once it has all
// verdicts, so a rolling update keeps the old replicas until then.
func (r *Replica) CheckReady() error {
	if r.currentRole() == roleStandby {
		return r.Verified()
	}
	return nil
}

// IsActive reports whether the replica believes that it holds the Lease.
func (r *Replica) IsActive() bool { return r.currentRole() == roleLeader }

func (r *Replica) currentRole() role {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.role
}

// campaign waits until the replica is ready and then runs the election in a loop.
func (r *Replica) campaign(ctx context.Context) {
	_ = wait.PollUntilContextCancel(ctx, pollInterval, true, func(context.Context) (bool, error) { return r.Ready() == nil, nil })
	for ctx.Err() == nil {
		r.elector.Run(logging.ForElector(ctx))
		r.stopLeading(ctx)
	}
}

// startLeading makes this replica the active one. It runs synchronously when the Lease is
// acquired, so the views have the new term's resource versions before the EndpointSlice points
// here.
func (r *Replica) startLeading(versions *viewcache.Versions) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.role = roleLeader
	if r.versions != versions {
		r.versions = versions
		r.Views.Restart(versions)
	}
	r.active.Set(1)
	r.wake.Raise()
}

func (r *Replica) stopLeading(ctx context.Context) {
	r.lock.leading = false
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.role != roleLeader {
		return
	}

	r.role = roleFormerLeader
	r.lostAt = time.Now()
	r.replacedAt = time.Time{}
	r.active.Set(0)
	klog.FromContext(ctx).Info("Stopped being the active replica")
	r.wake.Raise()
}

// becomeStandby records that the EndpointSlice points elsewhere. Once that has been the case for
// Lag, it turns a former leader into a standby and returns true.
func (r *Replica) becomeStandby() (becameStandby bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.role != roleFormerLeader {
		return false
	}
	if r.replacedAt.IsZero() {
		r.replacedAt = time.Now()
	}
	if time.Since(r.replacedAt) < r.Lag {
		return false
	}

	r.role = roleStandby
	r.versions = viewcache.NewStandbyVersions()
	r.Views.Restart(r.versions)
	return true
}
