package active

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	applydiscoveryv1 "k8s.io/client-go/applyconfigurations/discovery/v1"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
)

// The default error handlers rate-limit by comparing timestamps and sleeping for the difference.
// Across synctest bubbles, that would block a caller for decades.
func init() {
	utilruntime.ErrorHandlers = nil
	klog.SetLogger(logr.Discard())
}

// fakeCluster stores the Lease and the EndpointSlice, and enforces UID and resource version
// preconditions.
type fakeCluster struct {
	mu        sync.Mutex
	version   int
	lease     *coordinationv1.Lease
	slice     *discoveryv1.EndpointSlice
	endpoints *legacyEndpoints
	// serviceUID is empty while the Service does not exist.
	serviceUID types.UID
	// saved is a backup of the Lease.
	saved  *coordinationv1.Lease
	writes int
	// nextLeaseError fails the next write of the Lease.
	nextLeaseError error
	// addresses lists the addresses written to the EndpointSlice, in order.
	addresses []string
}

func newCluster() *fakeCluster {
	return &fakeCluster{
		lease: &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: "system", Name: "lease", ResourceVersion: "1", UID: "1"}},
		slice: &discoveryv1.EndpointSlice{
			ObjectMeta:  metav1.ObjectMeta{Namespace: "system", Name: "slice", ResourceVersion: "1", UID: "1"},
			AddressType: discoveryv1.AddressTypeIPv4,
		},
	}
}

// next checks a write's preconditions and returns the new resource version.
func (c *fakeCluster) next(stored, given metav1.Object) (string, error) {
	if stored.GetUID() != given.GetUID() || stored.GetResourceVersion() != given.GetResourceVersion() {
		return "", apierrors.NewConflict(schema.GroupResource{Resource: "objects"}, stored.GetName(), errors.New("the object was changed"))
	}
	c.writes++
	c.version++
	return strconv.Itoa(100 + c.version), nil
}

// activeAddress returns the address in the EndpointSlice, or an empty string.
func (c *fakeCluster) activeAddress() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slice == nil || len(c.slice.Endpoints) == 0 {
		return ""
	}
	return c.slice.Endpoints[0].Addresses[0]
}

// delete deletes the Lease, the EndpointSlice or both.
func (c *fakeCluster) delete(lease, slice bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if lease {
		c.lease = nil
	}
	if slice {
		c.slice = nil
	}
}

// restore backs up the current Lease and replaces it with the previous backup, if there is one.
func (c *fakeCluster) restore() {
	c.mu.Lock()
	defer c.mu.Unlock()
	earlier := c.saved
	c.saved = c.lease.DeepCopy()
	if earlier != nil {
		c.lease = earlier
	}
}

// state is a snapshot of the cluster that is safe to read while replicas are running.
type state struct {
	lease     *coordinationv1.Lease
	writes    int
	addresses []string
}

func (c *fakeCluster) state() state {
	c.mu.Lock()
	defer c.mu.Unlock()
	return state{lease: c.lease.DeepCopy(), writes: c.writes, addresses: slices.Clone(c.addresses)}
}

// link is one replica's network connection to the cluster.
type link struct {
	cluster *fakeCluster
	mu      sync.Mutex
	// If fails is set, requests fail without effect. If lost is set, they take effect but return
	// an error.
	fails, lost bool
	// leaseDelay is how long a write of the Lease takes, as with a slow webhook. It must be set before the replica starts.
	leaseDelay time.Duration
	// beforeSliceWrite is called once, before the next EndpointSlice update.
	beforeSliceWrite func()
}

var errLink = errors.New("network failure")

func (l *link) cut(fails bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fails = fails
}

func (l *link) loseReplies(lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lost = lost
}

// call runs a request against the cluster and injects the configured failures.
func (l *link) call(ctx context.Context, do func(c *fakeCluster) error) error {
	l.mu.Lock()
	fails := l.fails
	lost := l.lost
	l.mu.Unlock()
	if fails || ctx.Err() != nil {
		return errLink
	}
	l.cluster.mu.Lock()
	defer l.cluster.mu.Unlock()
	if err := do(l.cluster); err != nil || !lost {
		return err
	}
	return errLink
}

type leaseLink struct{ *link }

func (l leaseLink) Get(ctx context.Context, _ string, _ metav1.GetOptions) (found *coordinationv1.Lease, err error) {
	err = l.call(ctx, func(c *fakeCluster) error {
		if c.lease == nil {
			return apierrors.NewNotFound(schema.GroupResource{Resource: "leases"}, "lease")
		}
		found = c.lease.DeepCopy()
		return nil
	})
	return found, err
}

func (l leaseLink) Update(ctx context.Context, given *coordinationv1.Lease, _ metav1.UpdateOptions) (stored *coordinationv1.Lease, err error) {
	if l.leaseDelay > 0 {
		limited, cancel := context.WithTimeout(ctx, RenewDeadline) // the client's timeout
		defer cancel()
		select {
		case <-time.After(l.leaseDelay + time.Millisecond):
		case <-limited.Done():
			return nil, limited.Err()
		}
	}
	err = l.call(ctx, func(c *fakeCluster) error {
		if err := c.nextLeaseError; err != nil {
			c.nextLeaseError = nil
			return err
		}
		before := c.lease
		if before == nil { // like kube-apiserver, create a missing Lease on update
			before = &coordinationv1.Lease{}
		} else if given.ResourceVersion == "" {
			missing := field.Invalid(field.NewPath("metadata", "resourceVersion"), 0, "must be specified for an update")
			return apierrors.NewInvalid(schema.GroupKind{Kind: "Lease"}, given.Name, field.ErrorList{missing})
		}
		version, err := c.next(before, given)
		if err != nil {
			return err
		}
		c.lease = given.DeepCopy()
		if c.lease.UID == "" {
			c.lease.UID = types.UID("created-" + version)
		}
		c.lease.ResourceVersion = version
		stored = c.lease.DeepCopy()
		return nil
	})
	return stored, err
}

type serviceLink struct{ *link }

func (l serviceLink) Get(ctx context.Context, name string, _ metav1.GetOptions) (found *corev1.Service, err error) {
	err = l.call(ctx, func(c *fakeCluster) error {
		if c.serviceUID == "" {
			return apierrors.NewNotFound(corev1.Resource("services"), name)
		}
		found = &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name, UID: c.serviceUID}}
		return nil
	})
	return found, err
}

type sliceLink struct{ *link }

func (l sliceLink) Get(ctx context.Context, _ string, _ metav1.GetOptions) (found *discoveryv1.EndpointSlice, err error) {
	err = l.call(ctx, func(c *fakeCluster) error {
		if c.slice == nil {
			return apierrors.NewNotFound(schema.GroupResource{Resource: "endpointslices"}, "slice")
		}
		found = c.slice.DeepCopy()
		return nil
	})
	return found, err
}

func (l sliceLink) Apply(ctx context.Context, given *applydiscoveryv1.EndpointSliceApplyConfiguration, _ metav1.ApplyOptions) (stored *discoveryv1.EndpointSlice, err error) {
	err = l.call(ctx, func(c *fakeCluster) error {
		if c.slice == nil {
			c.version++
			version := strconv.Itoa(100 + c.version)
			c.slice = &discoveryv1.EndpointSlice{
				ObjectMeta:  metav1.ObjectMeta{Namespace: *given.Namespace, Name: *given.Name, ResourceVersion: version, UID: types.UID("created-" + version)},
				AddressType: *given.AddressType,
			}
		}
		stored = c.slice.DeepCopy()
		return nil
	})
	return stored, err
}

func (l sliceLink) Update(ctx context.Context, given *discoveryv1.EndpointSlice, _ metav1.UpdateOptions) (stored *discoveryv1.EndpointSlice, err error) {
	l.mu.Lock()
	before := l.beforeSliceWrite
	l.beforeSliceWrite = nil
	l.mu.Unlock()
	if before != nil {
		before()
	}
	err = l.call(ctx, func(c *fakeCluster) error {
		if c.slice == nil {
			return apierrors.NewNotFound(schema.GroupResource{Resource: "endpointslices"}, "slice")
		}
		if given.AddressType != c.slice.AddressType {
			return apierrors.NewBadRequest("addressType is immutable")
		}
		version, err := c.next(c.slice, given)
		if err != nil {
			return err
		}
		c.slice = given.DeepCopy()
		c.slice.ResourceVersion = version
		stored = c.slice.DeepCopy()
		address := ""
		if len(given.Endpoints) > 0 {
			address = given.Endpoints[0].Addresses[0]
		}
		c.addresses = append(c.addresses, address)
		return nil
	})
	return stored, err
}

func (l sliceLink) Delete(ctx context.Context, _ string, opts metav1.DeleteOptions) error {
	return l.call(ctx, func(c *fakeCluster) error {
		if c.slice == nil {
			return apierrors.NewNotFound(schema.GroupResource{Resource: "endpointslices"}, "slice")
		}
		_, err := c.next(c.slice, &metav1.ObjectMeta{UID: *opts.Preconditions.UID, ResourceVersion: *opts.Preconditions.ResourceVersion})
		if err == nil {
			c.slice = nil
		}
		return err
	})
}

// fakeViews records the counters that are passed to Restart.
type fakeViews struct {
	mu    sync.Mutex
	given []*viewcache.Versions
}

func (n *fakeViews) Restart(versions *viewcache.Versions) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.given = append(n.given, versions)
}

// stamps returns the version timestamp of each counter, which is zero for a standby counter.
func (n *fakeViews) stamps() []int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	var found []int64
	for _, v := range n.given {
		found = append(found, v.Latest().UnixMilli())
	}
	return found
}

// process is a running replica.
type process struct {
	*Replica
	link  *link
	views *fakeViews
	kill  func()
}

const lag = 3 * time.Second

func configFor(cluster *fakeCluster, address string, views Views) (Config, *link) {
	settings := NewSettings()
	settings.Lease = "lease"
	settings.Service = "slice"
	settings.Namespace = "system"
	settings.Address = address
	settings.Port = 10250
	to := &link{cluster: cluster}
	return Config{
		Settings: settings, HostName: fmt.Sprintf("pod-%s", address),
		Leases: leaseLink{to}, Slices: sliceLink{to}, Endpoints: endpointsLink{to}, Services: serviceLink{to}, Views: views,
		Ready: func() error { return nil }, Verified: func() error { return nil }, Lag: lag, Metrics: prometheus.NewRegistry(),
	}, to
}

func start(t *testing.T, cluster *fakeCluster, address string) *process {
	t.Helper()
	views := &fakeViews{}
	config, to := configFor(cluster, address, views)
	p := startWith(t, config, to)
	p.views = views
	return p
}

// startWith runs a replica with the results of configFor.
func startWith(t *testing.T, config Config, to *link) *process {
	t.Helper()
	replica, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	go replica.Run(ctx)
	kill := func() {
		to.cut(true) // a killed process must not write anything while it stops
		cancel()
		<-replica.stopped
	}
	t.Cleanup(kill)
	return &process{Replica: replica, link: to, kill: kill}
}
