package active

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/test/framework/polling"
)

const (
	first, second = "10.0.0.1", "10.0.0.2"
	// waitTimeout is longer than any delay in this package.
	waitTimeout = time.Minute
	// takeoverLimit leaves the aggregator three of the 20 seconds for which the API may be down after a crash.
	takeoverLimit = 17 * time.Second
)

// waitUntil advances virtual time until the condition is true, and returns the elapsed time.
func waitUntil(t *testing.T, what string, holds func() bool) time.Duration {
	t.Helper()
	synctest.Wait()
	return polling.Pace{Delay: 10 * time.Millisecond, Synctest: true}.True(t, "waiting until "+what, waitTimeout, holds)
}

func isActive(c *fakeCluster, address string) func() bool {
	return func() bool { return c.activeAddress() == address }
}

// startActive starts the first replica, and waits until it is active.
func startActive(t *testing.T, c *fakeCluster) *process {
	t.Helper()
	p := start(t, c, first)
	waitUntil(t, "the first replica is active", isActive(c, first))
	return p
}

// isInactive reports whether the replica knows that the EndpointSlice does not point to it.
func (r *Replica) isInactive() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.role == roleStandby || r.role == roleFormerLeader && !r.replacedAt.IsZero()
}

func runWithCluster(name string, t *testing.T, run func(t *testing.T, c *fakeCluster)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { run(t, newCluster()) })
	})
}

func TestReplica_Takeover(t *testing.T) {
	runWithCluster("a standby takes over soon after a crash", t, func(t *testing.T, c *fakeCluster) {
		a := start(t, c, first)
		b := start(t, c, second)
		waitUntil(t, "a replica is active", func() bool { return c.activeAddress() != "" })
		worst := time.Duration(0)
		for range 40 {
			dead := a
			next := second
			if c.activeAddress() == second {
				dead = b
				next = first
			}
			time.Sleep(7 * time.Second)
			dead.kill()
			took := waitUntil(t, "the other replica is active", isActive(c, next))
			worst = max(worst, took)
			if dead == a {
				a = start(t, c, first)
			} else {
				b = start(t, c, second)
			}
		}
		t.Logf("worst of 40 takeovers: %s", worst)
		if worst > takeoverLimit {
			t.Errorf("a takeover took %s, want at most %s", worst, takeoverLimit)
		}
	})

	runWithCluster("a replica does not join the election before it is ready", t, func(t *testing.T, c *fakeCluster) {
		var ready atomic.Bool
		config, to := configFor(c, first, &fakeViews{})
		config.Ready = func() error {
			if ready.Load() {
				return nil
			}
			return errors.New("verifying")
		}
		startWith(t, config, to)
		time.Sleep(waitTimeout)
		if writes := c.state().writes; writes != 0 || c.activeAddress() != "" {
			t.Errorf("got %d writes and active address %q, want none", writes, c.activeAddress())
		}
		ready.Store(true)
		waitUntil(t, "it is active", isActive(c, first))
	})

	runWithCluster("a term starts above the stored timestamp even if the clock is behind", t, func(t *testing.T, c *fakeCluster) {
		future := time.Now().Add(1000 * time.Hour)
		setStamp(c.lease, future.UnixMilli())
		p := startActive(t, c)
		if diff := cmp.Diff([]int64{0, future.UnixMilli() + 1000}, p.views.stamps()); diff != "" {
			t.Errorf("stamps (-want +got):\n%s", diff)
		}
		if stamp := stampOf(c.state().lease); stamp != future.UnixMilli()+1000 {
			t.Errorf("stored timestamp = %d, want one second above the previous timestamp", stamp)
		}
	})

	runWithCluster("a term does not start if the response to the Lease update is lost", t, func(t *testing.T, c *fakeCluster) {
		config, to := configFor(c, first, &fakeViews{})
		to.loseReplies(true)
		r := startWith(t, config, to)
		time.Sleep(waitTimeout)
		if !r.isInactive() || c.activeAddress() != "" {
			t.Errorf("isInactive = %t, active address %q, want true and none", r.isInactive(), c.activeAddress())
		}
		to.loseReplies(false)
		waitUntil(t, "it is active", isActive(c, first))
	})

	runWithCluster("a missing Lease and EndpointSlice are created", t, func(t *testing.T, c *fakeCluster) {
		c.delete(true, true)
		startActive(t, c)
	})

	runWithCluster("a cleared EndpointSlice is restored", t, func(t *testing.T, c *fakeCluster) {
		startActive(t, c)
		c.mu.Lock()
		c.slice.Endpoints = nil
		c.slice.ResourceVersion = "tampered"
		c.mu.Unlock()
		waitUntil(t, "it is active again", isActive(c, first))
	})
}

func TestReplica_SlowLeaseWrites(t *testing.T) {
	for _, delay := range []time.Duration{2 * time.Second, 5 * time.Second, 8 * time.Second} {
		runWithCluster(delay.String(), t, func(t *testing.T, c *fakeCluster) {
			startSlow := func(address string) *process {
				config, to := configFor(c, address, &fakeViews{})
				to.leaseDelay = delay
				return startWith(t, config, to)
			}

			a := startSlow(first)
			waitUntil(t, "the first is active", isActive(c, first))
			b := startSlow(second)
			time.Sleep(waitTimeout)

			a.HandOver(t.Context())
			startSlow(first)
			time.Sleep(waitTimeout)

			b.kill()
			waitUntil(t, "the first is active again", isActive(c, first))
			if diff := cmp.Diff([]string{first, second, first}, c.state().addresses); diff != "" {
				t.Errorf("addresses in the EndpointSlice (-want +got):\n%s", diff)
			}
		})
	}
}

func TestReplica_IdleReplicasWriteEveryTwoSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		startActive(t, c)
		start(t, c, second)
		before := c.state().writes

		time.Sleep(time.Minute)

		if writes := c.state().writes - before; writes < 25 || writes > 30 {
			t.Errorf("got %d writes in a minute, want 25 to 30", writes)
		}
	})
}

func TestReplica_LosesLease(t *testing.T) {
	runWithCluster("a replica that reacquires the Lease keeps its history", t, func(t *testing.T, c *fakeCluster) {
		p := startActive(t, c)
		before := p.views.stamps()
		p.link.cut(true)
		waitUntil(t, "it has lost the Lease", func() bool { return !p.IsActive() })
		p.link.cut(false)
		time.Sleep(waitTimeout)
		if diff := cmp.Diff(before, p.views.stamps()); diff != "" {
			t.Errorf("version counters changed (-before +after):\n%s", diff)
		}
		if p.isInactive() {
			t.Error("the active replica considers itself replaced")
		}
	})

	runWithCluster("a former leader becomes a standby only after the EndpointSlice points elsewhere", t, func(t *testing.T, c *fakeCluster) {
		a := startActive(t, c)
		b := start(t, c, second)
		a.link.cut(true)
		waitUntil(t, "it has lost the Lease", func() bool { return !a.IsActive() })
		a.link.cut(false)
		if a.isInactive() {
			t.Error("the replica considers itself replaced while the EndpointSlice still points to this replica")
		}
		a.link.cut(true)
		waitUntil(t, "the second is active", isActive(c, second))
		a.link.cut(false)
		waitUntil(t, "the first notices its successor", a.isInactive)
		if n := len(a.views.stamps()); n != 2 {
			t.Errorf("Restart was called %d times, want 2: the history must be kept for in-flight requests", n)
		}
		waitUntil(t, "the first is a standby", func() bool { return len(a.views.stamps()) == 3 })
		stamps := a.views.stamps()
		if stamps[2] != 0 || b.views.stamps()[1] <= stamps[1] {
			t.Errorf("version timestamps of the first: %v, of the second: %v", stamps, b.views.stamps())
		}
	})

	runWithCluster("a paused replica does not overwrite its successor's address", t, func(t *testing.T, c *fakeCluster) {
		config, to := configFor(c, first, &fakeViews{})
		resume := make(chan struct{})
		paused := make(chan struct{})
		to.beforeSliceWrite = func() {
			to.cut(true)
			close(paused)
			<-resume
			to.cut(false)
		}
		startWith(t, config, to)
		<-paused
		start(t, c, second)
		waitUntil(t, "the second is active", isActive(c, second))
		close(resume)
		time.Sleep(waitTimeout)
		if diff := cmp.Diff([]string{second}, c.state().addresses); diff != "" {
			t.Errorf("addresses in the EndpointSlice (-want +got):\n%s", diff)
		}
	})
}

func TestReplica_HandOver(t *testing.T) {
	runWithCluster("the successor is in the EndpointSlice before HandOver returns", t, func(t *testing.T, c *fakeCluster) {
		a := startActive(t, c)
		start(t, c, second)
		time.Sleep(waitTimeout)
		began := time.Now()
		var switched time.Duration
		done := make(chan struct{})
		go func() { a.HandOver(context.Background()); close(done) }()
		switched = waitUntil(t, "the second is active", isActive(c, second))
		<-done
		took := time.Since(began)
		t.Logf("switched after %s, returned after %s", switched, took)
		if switched > 1200*time.Millisecond || took < switched+lag || took > switched+lag+time.Second {
			t.Errorf("switched after %s, returned after %s", switched, took)
		}
		if diff := cmp.Diff([]string{first, second}, c.state().addresses); diff != "" {
			t.Errorf("addresses in the EndpointSlice (-want +got):\n%s", diff)
		}
		if len(a.views.stamps()) != 2 {
			t.Errorf("version timestamps %v, want the history to be kept", a.views.stamps())
		}
	})

	for _, tc := range []struct {
		name  string
		err   error
		limit time.Duration
	}{
		{"a failed release leaves no gap", errLink, takeoverLimit},
		{"a release is retried after a conflict", apierrors.NewConflict(coordinationv1.Resource("leases"), "lease", errLink), 2 * time.Second},
	} {
		runWithCluster(tc.name, t, func(t *testing.T, c *fakeCluster) {
			a := startActive(t, c)
			start(t, c, second)
			c.mu.Lock()
			c.nextLeaseError = tc.err
			c.mu.Unlock()

			began := time.Now()
			a.HandOver(t.Context())

			if took := time.Since(began) - lag; took > tc.limit {
				t.Errorf("the handover took %s, want at most %s", took, tc.limit)
			}
			if diff := cmp.Diff([]string{first, second}, c.state().addresses); diff != "" {
				t.Errorf("addresses in the EndpointSlice (-want +got):\n%s", diff)
			}
		})
	}

	runWithCluster("the last replica clears the EndpointSlice", t, func(t *testing.T, c *fakeCluster) {
		a := startActive(t, c)
		began := time.Now()
		a.HandOver(context.Background())
		if took := time.Since(began); c.activeAddress() != "" || took < a.HandOverLimit || took > a.HandOverLimit+time.Second {
			t.Errorf("active address is %q after %s, want none after HandOverLimit", c.activeAddress(), took)
		}
	})

	runWithCluster("a standby has nothing to hand over", t, func(t *testing.T, c *fakeCluster) {
		startActive(t, c)
		b := start(t, c, second)
		time.Sleep(waitTimeout)
		began := time.Now()
		b.HandOver(context.Background())
		if took := time.Since(began); took > 0 || c.activeAddress() != first {
			t.Errorf("HandOver took %s and the active address is %s, want no delay and no change", took, c.activeAddress())
		}
	})

	runWithCluster("a former leader does not release its successor's Lease", t, func(t *testing.T, c *fakeCluster) {
		a := startActive(t, c)
		b := start(t, c, second)
		a.link.cut(true)
		waitUntil(t, "the second is active", isActive(c, second))
		a.link.cut(false)
		a.HandOver(context.Background())
		if got := holder(c.state().lease); got != b.lock.identity {
			t.Errorf("the Lease is held by %q, want %q", got, b.lock.identity)
		}
	})
}

func TestReplica_RecreatesDeletedLeaseAndEndpointSlice(t *testing.T) {
	runWithCluster("the active replica recreates both objects and stays active", t, func(t *testing.T, c *fakeCluster) {
		a := startActive(t, c)
		b := start(t, c, second)
		before := a.views.stamps()
		for range 10 {
			time.Sleep(6 * time.Second)
			c.delete(true, true)
			if took := waitUntil(t, "the EndpointSlice is recreated", isActive(c, first)); took > 3*time.Second {
				t.Errorf("the EndpointSlice was missing or empty for %s", took)
			}
		}
		if got := holder(c.state().lease); got != a.lock.identity {
			t.Errorf("the Lease is held by %q, want %q", got, a.lock.identity)
		}
		if diff := cmp.Diff(before, a.views.stamps()); diff != "" || !b.isInactive() {
			t.Errorf("the version counter changed (-before +after), or the second replica is active:\n%s", diff)
		}
	})

	runWithCluster("a standby recreates the Lease and starts above the last timestamp it saw", t, func(t *testing.T, c *fakeCluster) {
		future := time.Now().Add(1000 * time.Hour)
		setStamp(c.lease, future.UnixMilli())
		a := startActive(t, c)
		b := start(t, c, second)
		time.Sleep(waitTimeout)
		a.link.cut(true)
		c.delete(true, false)
		if took := waitUntil(t, "the second is active", isActive(c, second)); took > takeoverLimit {
			t.Errorf("the takeover took %s", took)
		}
		if stamps := b.views.stamps(); stamps[1] <= a.views.stamps()[1] {
			t.Errorf("the new term started at %d, want more than %d", stamps[1], a.views.stamps()[1])
		}
	})
}

func TestReplica_RestoredLeaseDoesNotReuseVersions(t *testing.T) {
	runWithCluster("the replica that was active at backup time leads again", t, func(t *testing.T, c *fakeCluster) {
		a := startActive(t, c)
		b := start(t, c, second)
		time.Sleep(waitTimeout)
		a.link.cut(true)
		c.restore() // the first call only takes the backup
		waitUntil(t, "the second is active", isActive(c, second))
		a.link.cut(false)
		time.Sleep(waitTimeout)
		b.kill()
		c.restore()
		waitUntil(t, "the first is active again", isActive(c, first))
		stamps := a.views.stamps()
		if last := stamps[len(stamps)-1]; last <= b.views.stamps()[1] {
			t.Errorf("the new term started at %d, want more than %d", last, b.views.stamps()[1])
		}
	})
}

// startUnverified starts a replica that has views but no verdicts until finish is called.
func startUnverified(t *testing.T, c *fakeCluster, address string) (r *Replica, finish func()) {
	t.Helper()
	var verified atomic.Bool
	config, to := configFor(c, address, &fakeViews{})
	config.Verified = func() error {
		if verified.Load() {
			return nil
		}
		return errors.New("verifying")
	}
	return startWith(t, config, to).Replica, func() { verified.Store(true) }
}

func TestReplica_WithoutVerdicts(t *testing.T) {
	runWithCluster("it serves at once if no other replica does", t, func(t *testing.T, c *fakeCluster) {
		r, _ := startUnverified(t, c, first)
		if took := waitUntil(t, "it is active", isActive(c, first)); took > time.Second || r.CheckReady() != nil {
			t.Errorf("active after %s, CheckReady = %v", took, r.CheckReady())
		}
	})

	// withStandby runs a test with an active replica and an unverified standby.
	withStandby := func(name string, run func(t *testing.T, c *fakeCluster, active *process, standby *Replica, finish func())) {
		runWithCluster(name, t, func(t *testing.T, c *fakeCluster) {
			active := startActive(t, c)
			standby, finish := startUnverified(t, c, second)
			time.Sleep(waitTimeout)
			run(t, c, active, standby, finish)
		})
	}
	handOver := func(p *process) (wait func()) {
		done := make(chan struct{})
		go func() { p.HandOver(context.Background()); close(done) }()
		return func() { <-done }
	}
	withStandby("a standby is not ready", func(t *testing.T, _ *fakeCluster, _ *process, standby *Replica, finish func()) {
		before := standby.CheckReady()
		finish()
		if after := standby.CheckReady(); before == nil || after != nil {
			t.Errorf("CheckReady = %v without verdicts and %v with them", before, after)
		}
	})
	withStandby("it takes over after a crash", func(t *testing.T, c *fakeCluster, active *process, _ *Replica, _ func()) {
		active.kill()
		if took := waitUntil(t, "the standby is active", isActive(c, second)); took > takeoverLimit {
			t.Errorf("the takeover took %s, want at most %s", took, takeoverLimit)
		}
	})
	withStandby("a handover waits for the verdicts", func(t *testing.T, c *fakeCluster, active *process, _ *Replica, finish func()) {
		defer handOver(active)()
		time.Sleep(4 * time.Second)
		if got := c.activeAddress(); got != first {
			t.Errorf("the active address is %q before the verdicts are known", got)
		}
		finish()
		if took := waitUntil(t, "the standby is active", isActive(c, second)); took > time.Second {
			t.Errorf("the takeover took %s after the verdicts were known", took)
		}
	})
	withStandby("a handover leaves no gap if the verdicts are late", func(t *testing.T, c *fakeCluster, active *process, _ *Replica, _ func()) {
		handOver(active)()
		if diff := cmp.Diff([]string{first, second}, c.state().addresses); diff != "" {
			t.Errorf("addresses in the EndpointSlice (-want +got):\n%s", diff)
		}
	})
}

func TestReplica_SuccessorWritesItsPortAndIPFamily(t *testing.T) {
	for name, address := range map[string]string{"another pod": second, "the same node's network": first, "IPv6": "fd00::1"} {
		runWithCluster(name, t, func(t *testing.T, c *fakeCluster) {
			a := startActive(t, c)
			config, to := configFor(c, address, &fakeViews{})
			config.Port = 4443
			startWith(t, config, to)
			a.HandOver(t.Context())
			if diff := cmp.Diff([]string{first, address}, c.state().addresses); diff != "" {
				t.Errorf("addresses in the EndpointSlice (-want +got):\n%s", diff)
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			if len(c.slice.Ports) != 1 || *c.slice.Ports[0].Port != config.Port || c.slice.AddressType != addressType(address) {
				t.Errorf("the EndpointSlice has the type %s and the ports %v", c.slice.AddressType, c.slice.Ports)
			}
		})
	}
}

func TestReplica_ServiceOwnsLeaseAndEndpointSlice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		startActive(t, c)
		for _, step := range []struct {
			name          string
			service, want types.UID
			collected     bool
		}{
			{name: "existing objects are adopted", service: "a", want: "a"},
			{name: "the Service is deleted", collected: true, want: "a"},
			{name: "the Service is recreated", service: "b", collected: true, want: "b"},
		} {
			c.mu.Lock()
			c.serviceUID = step.service
			c.mu.Unlock()
			c.delete(step.collected, step.collected)
			time.Sleep(waitTimeout)
			want := []metav1.OwnerReference{{APIVersion: "v1", Kind: "Service", Name: "slice", UID: step.want}}
			c.mu.Lock()
			for _, object := range []metav1.Object{c.lease, c.slice} {
				if diff := cmp.Diff(want, object.GetOwnerReferences()); diff != "" {
					t.Errorf("%s: owners of %s (-want +got):\n%s", step.name, object.GetName(), diff)
				}
			}
			c.mu.Unlock()
		}
	})
}
