package active

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

var (
	rounds   = flag.Int("active.rounds", 1000, "number of random simulations to run")
	oneRound = flag.Uint64("active.round", 0, "run only the simulation with this number")
)

type intents = viewcache.Cache[views.DeploymentIntent, *views.DeploymentIntent]

// server is one pod, with a running replica and its own view cache.
type server struct {
	address string
	*process

	cache atomic.Pointer[intents]
}

// simulation has three pods with the same data, and clients that follow the EndpointSlice. Some
// requests go to a random pod instead, as happens during a handover.
type simulation struct {
	t       *testing.T
	rand    *rand.Rand
	cluster *fakeCluster
	want    map[string]string
	servers []*server
	// misroutedPercent is the percentage of requests that go to a random pod.
	misroutedPercent atomic.Int32
}

// Informers may list from one replica and watch another. They must converge despite takeovers,
// handovers, network failures and clock skew.
func TestSimulation_InformersConvergeAcrossReplicas(t *testing.T) {
	if *oneRound != 0 {
		runSimulation(t, *oneRound)
		return
	}
	for round := range uint64(effort.Choose(*rounds, 50)) {
		runSimulation(t, round+1)
		if t.Failed() {
			t.Fatalf("failed in round %d; replay with -active.round=%d", round+1, round+1)
		}
	}
}

func runSimulation(t *testing.T, round uint64) {
	synctest.Test(t, func(t *testing.T) {
		l := &simulation{t: t, rand: rand.New(rand.NewPCG(round, 2)), cluster: newCluster(), want: map[string]string{}}
		l.misroutedPercent.Store([]int32{0, 10, 100}[round%3])
		for i := range 3 {
			s := &server{address: fmt.Sprintf("10.0.0.%d", i+1)}
			l.servers = append(l.servers, s)
			l.boot(s)
		}
		ctx, cancel := context.WithCancel(t.Context())
		stores := []cache.Store{l.informer(ctx, true), l.informer(ctx, false)}
		for range 15 + l.rand.IntN(15) {
			l.step()
			time.Sleep(time.Duration(l.rand.IntN(3000)) * time.Millisecond)
		}
		l.misroutedPercent.Store(0)
		waitUntil(t, "a running replica is active", func() bool { return l.activeServer() != nil && !l.activeServer().isInactive() })
		began := time.Now()
		for _, store := range stores {
			// A reflector backs off for up to 30s, and jitter can double that.
			err := polling.Pace{Delay: 100 * time.Millisecond}.Until(ctx, "store", 2*waitTimeout-time.Since(began), func(context.Context) error {
				diff := cmp.Diff(l.want, stored(store))
				return polling.Expect(diff == "", "(-want +got):\n%s", diff)
			})
			if err != nil {
				t.Errorf("round %d: %v", round, err)
			}
		}
		cancel()
		for _, s := range l.servers {
			s.kill()
			s.cache.Load().Close()
		}
	})
}

func stored(store cache.Store) map[string]string {
	got := map[string]string{}
	for _, item := range store.List() {
		intent := item.(*views.DeploymentIntent)
		got[intent.Name] = intent.Status.Template.Name
	}
	return got
}

// boot kills the pod's process, if there is one, and starts a new one.
func (l *simulation) boot(s *server) {
	if s.process != nil {
		s.kill()
		s.cache.Load().Close()
	}
	started := viewcache.New[views.DeploymentIntent](viewcache.Options[views.DeploymentIntent]{
		Versions: viewcache.NewStandbyVersions(), HistoryLimit: 4, OnSlowWatcher: func() {},
		Fields: func(*views.DeploymentIntent) fields.Set { return fields.Set{} },
	})
	for name, value := range l.want {
		started.Set(newIntent(name, value))
	}
	s.cache.Store(started)
	config, to := configFor(l.cluster, s.address, started)
	s.process = startWith(l.t, config, to)
}

func (l *simulation) step() {
	s := l.servers[l.rand.IntN(len(l.servers))]
	switch n := l.rand.IntN(22); {
	case n < 12:
		l.change()
	case n < 14:
		l.boot(s)
	case n < 16:
		s.HandOver(l.t.Context())
		l.boot(s)
	case n < 18:
		s.link.cut(true)
		time.Sleep(time.Duration(l.rand.Int64N(int64(2 * leaseDuration))))
		s.link.cut(false)
	case n < 20:
		// Simulate clock skew: the next leader finds a version timestamp in its future.
		l.cluster.mu.Lock()
		defer l.cluster.mu.Unlock()
		if l.cluster.lease != nil {
			setStamp(l.cluster.lease, time.Now().Add(time.Duration(l.rand.IntN(1000))*time.Hour).UnixMilli())
			l.cluster.lease.ResourceVersion += "0"
		}
	case n < 21:
		l.cluster.delete(true, false)
	default:
		l.cluster.restore()
	}
}

func (l *simulation) change() {
	name := fmt.Sprintf("x%d", l.rand.IntN(4))
	value := strconv.Itoa(l.rand.IntN(5))
	if l.rand.IntN(4) == 0 {
		delete(l.want, name)
		for _, s := range l.servers {
			s.cache.Load().Delete("edge", name)
		}
		return
	}
	l.want[name] = value
	for _, s := range l.servers {
		s.cache.Load().Set(newIntent(name, value))
	}
}

func newIntent(name, value string) *views.DeploymentIntent {
	intent := &views.DeploymentIntent{ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: name}}
	intent.Status.Template.Name = value
	return intent
}

// activeServer returns the server that the EndpointSlice points to, or nil.
func (l *simulation) activeServer() *server {
	for _, s := range l.servers {
		if s.address == l.cluster.activeAddress() {
			return s
		}
	}
	return nil
}

// route returns the cache that serves the next request.
func (l *simulation) route() *intents {
	s := l.activeServer()
	if s == nil || rand.IntN(100) < int(l.misroutedPercent.Load()) {
		s = l.servers[rand.IntN(len(l.servers))]
	}
	return s.cache.Load()
}

// informer starts a reflector and returns its store. If streams is false, it does not use
// streaming lists.
func (l *simulation) informer(ctx context.Context, streams bool) cache.Store {
	store := cache.NewStore(cache.MetaNamespaceKeyFunc)
	lw := listWatch{sim: l, old: !streams}
	go cache.NewReflectorWithOptions(lw, &views.DeploymentIntent{}, store, cache.ReflectorOptions{}).Run(ctx.Done())
	return store
}

// listWatch routes each request separately.
type listWatch struct {
	sim *simulation
	old bool
}

// IsWatchListSemanticsUnSupported makes the reflector use list and watch instead of a streaming
// list.
func (w listWatch) IsWatchListSemanticsUnSupported() bool { return w.old }

func (w listWatch) List(opts metav1.ListOptions) (runtime.Object, error) {
	items, list, err := w.sim.route().List("", internal(opts))
	if err != nil {
		return nil, err
	}
	return &views.DeploymentIntentList{ListMeta: list, Items: items}, nil
}

// Watch unwraps shared objects, as encoding and decoding them would.
func (w listWatch) Watch(opts metav1.ListOptions) (watch.Interface, error) {
	events := make(chan watch.Event)
	decoded := watch.NewProxyWatcher(events)
	served, err := w.sim.route().Watch(wait.ContextForChannel(decoded.StopChan()), "", internal(opts), nil)
	if err != nil {
		return nil, err
	}
	go func() {
		defer close(events)
		for e := range served.ResultChan() {
			if shared, ok := e.Object.(runtime.CacheableObject); ok {
				e.Object = shared.GetObject()
			}
			select {
			case events <- e:
			case <-decoded.StopChan():
				return
			}
		}
	}()
	return decoded, nil
}

func internal(opts metav1.ListOptions) *metainternalversion.ListOptions {
	return &metainternalversion.ListOptions{
		ResourceVersion: opts.ResourceVersion, ResourceVersionMatch: opts.ResourceVersionMatch,
		AllowWatchBookmarks: opts.AllowWatchBookmarks, SendInitialEvents: opts.SendInitialEvents,
	}
}
