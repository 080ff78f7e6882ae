package viewfeed

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

var (
	propertySeeds = flag.Int("viewfeed.seeds", 200, "number of random simulations to run")
	propertySeed  = flag.Uint64("viewfeed.seed", 0, "run only the simulation with this seed and print its steps")
)

const (
	replicaCount = 2
	stepsMin     = 40
	stepsMore    = 120
	// maxViolations limits the length of a failure report.
	maxViolations = 5
)

// counts records what the simulations did, to check that they cover the interesting cases.
type counts struct {
	steps, changes, lists, watches, events, expired, restarts, reads int
}

func (c *counts) add(o counts) {
	c.steps += o.steps
	c.changes += o.changes
	c.lists += o.lists
	c.watches += o.watches
	c.events += o.events
	c.expired += o.expired
	c.restarts += o.restarts
	c.reads += o.reads
}

// simulation is one random run. It has a model of the cluster, replicas that receive its changes
// through independent streams, and clients that move between replicas.
type simulation struct {
	t        *testing.T
	rand     *rand.Rand
	metrics  *Metrics
	model    *clusterModel
	starts   time.Time
	replicas []*replica
	clients  []*client

	counts     counts
	history    []string
	violations []string
	busy       bool
}

// The simulation randomly interleaves stream events, live reads, permission errors, restarts and
// client requests. In the end, all replicas and clients must agree with the cluster.
func TestSimulation_ReplicasAndClientsConverge(t *testing.T) {
	c := newCatalog(t)
	metrics := NewMetrics(prometheus.NewRegistry())
	began := time.Now()
	first := uint64(1)
	last := uint64(effort.Choose(*propertySeeds, 20))
	if *propertySeed != 0 {
		first = *propertySeed
		last = *propertySeed
	}
	var mu sync.Mutex
	var sum counts
	var next atomic.Uint64
	next.Store(first)
	t.Run("seeds", func(t *testing.T) {
		for worker := range min(runtime.GOMAXPROCS(0), int(last-first)+1) {
			t.Run(fmt.Sprintf("worker %d", worker+1), func(t *testing.T) {
				t.Parallel()
				for seed := next.Add(1) - 1; seed <= last && !t.Failed(); seed = next.Add(1) - 1 {
					made := runSimulation(t, seed, c, metrics)
					mu.Lock()
					sum.add(made)
					mu.Unlock()
					if tenth := max(last/10, 5000); seed%tenth == 0 {
						fmt.Printf("viewfeed: %d of %d simulations, %.0f s\n", seed, last, time.Since(began).Seconds())
					}
				}
			})
		}
	})
	fmt.Printf("viewfeed: %d simulations in %.1f s: %+v, failed: %v\n", last-first+1, time.Since(began).Seconds(), sum, t.Failed())
	if *propertySeed == 0 && !t.Failed() && (sum.expired == 0 || sum.restarts == 0 || sum.reads == 0) {
		t.Error("the simulations did not cover expired watches, restarts and live reads")
	}
}

func runSimulation(t *testing.T, seed uint64, c *catalog, metrics *Metrics) counts {
	w := &simulation{rand: rand.New(rand.NewPCG(seed, 1)), metrics: metrics, model: newClusterModel(c)}
	synctest.Test(t, func(t *testing.T) {
		w.t = t
		w.starts = time.Now()
		w.run()
		for _, r := range w.replicas {
			r.close()
		}
		if len(w.violations) > 0 {
			t.Errorf("seed %d; replay with -viewfeed.seed=%d\n%s\nhistory:\n%s", seed, seed,
				strings.Join(w.violations, "\n"), strings.Join(w.history, "\n"))
		} else if *propertySeed != 0 {
			t.Logf("history:\n%s", strings.Join(w.history, "\n"))
		}
	})
	return w.counts
}

func (w *simulation) violation(format string, args ...any) {
	if len(w.violations) < maxViolations {
		text := fmt.Sprintf("step %d: ", len(w.history)) + fmt.Sprintf(format, args...)
		w.violations = append(w.violations, text)
	}
}

func (w *simulation) logStep(format string, args ...any) {
	w.history = append(w.history, fmt.Sprintf("%4d  ", len(w.history)+1)+fmt.Sprintf(format, args...))
}

func (w *simulation) run() {
	full := w.rand.IntN(4) > 0
	for i := range w.model.catalog.entities {
		if full || w.rand.IntN(2) == 0 {
			w.model.put(&w.model.catalog.entities[i], 0)
		}
	}
	for i := range replicaCount {
		w.replicas = append(w.replicas, w.start())
		if w.rand.IntN(4) > 0 {
			w.replicas[i].converge()
		}
	}
	for i, selector := range []string{"", "status.verified=True", "status.recoverable=True"} {
		w.clients = append(w.clients, w.newClient(i+1, checkpoints, selector))
	}
	w.clients = append(w.clients, w.newClient(4, intents, ""))
	for range stepsMin + w.rand.IntN(stepsMore) {
		if len(w.violations) > 0 {
			break
		}
		w.step()
		w.counts.steps++
	}
	w.verifyFinalState()
	for _, client := range w.clients {
		client.disconnect()
	}
}

// start creates a replica whose resource versions are higher than those of all earlier replicas.
func (w *simulation) start() *replica {
	w.starts = w.starts.Add(time.Second)
	return w.newReplica(viewcache.NewVersions(w.starts))
}

func (w *simulation) step() {
	c := w.clients[w.rand.IntN(len(w.clients))]
	at := w.rand.IntN(len(w.replicas))
	r := w.replicas[at]
	switch n := w.rand.IntN(100); {
	case n < 57:
		w.feedStep(r, n)
	case n < 59:
		w.logStep("replica %d restarts", at+1)
		w.counts.restarts++
		r.close()
		w.replicas[at] = w.start()
		w.replicas[at].converge()
	case n < 60:
		w.logStep("two minutes pass")
		time.Sleep(2 * time.Minute)
	case n < 66:
		w.logStep("client %d disconnects", c.number)
		c.disconnect()
	case n < 68:
		w.logStep("client %d lists from replica %d", c.number, at+1)
		c.relist(r)
	case n < 82:
		w.logStep("client %d opens a watch at %q of replica %d", c.number, c.version, at+1)
		c.open(r)
	default:
		count := 1 + w.rand.IntN(6)
		w.logStep("client %d reads %d events", c.number, count)
		c.read(count)
	}
}

// feedStep performs a random step that involves no client.
func (w *simulation) feedStep(r *replica, n int) {
	s := r.streams[w.rand.IntN(len(r.streams))]
	switch {
	case n < 20:
		w.logStep("%s", w.model.change(w.rand))
		w.counts.changes++
	case n < 46 && r.pending() != nil:
		s = r.pending()
		w.logStep("the stream of %s delivers", s.source.Kind)
		r.deliver(s)
	case n < 54 && len(r.tasks) > 0:
		i := w.rand.IntN(len(r.tasks))
		w.logStep("live read of %v", r.tasks[i])
		w.counts.reads++
		r.read(i)
	case n < 56:
		w.logStep("the stream of %s relists", s.source.Kind)
		s.synced = false
	case n < 57:
		w.logStep("%s is forbidden until its stream relists", s.source.Kind)
		r.forbid(s)
	}
}

// pending returns a random stream that has undelivered events, or nil.
func (r *replica) pending() *stream {
	first := r.sim.rand.IntN(len(r.streams))
	for i := range r.streams {
		s := r.streams[(first+i)%len(r.streams)]
		if !s.synced || s.at < len(r.sim.model.streams[s.source.Kind]) {
			return s
		}
	}
	return nil
}

// interleave performs a random step between the response to a live read and its processing.
func (w *simulation) interleave(r *replica) {
	if w.busy {
		return
	}
	w.busy = true
	defer func() { w.busy = false }()
	if s := r.pending(); s != nil && w.rand.IntN(2) == 0 {
		w.logStep("  meanwhile the stream of %s delivers", s.source.Kind)
		r.deliver(s)
		return
	}
	w.logStep("  meanwhile %s", w.model.change(w.rand))
}

// verifyFinalState lets everything converge and then makes three comparisons: each replica with a
// freshly started one, the verdicts with the model, and each client's store with its replica.
func (w *simulation) verifyFinalState() {
	w.logStep("everything converges")
	w.busy = true // no more changes to the cluster
	fresh := w.start()
	fresh.converge()
	defer fresh.close()
	for i, r := range w.replicas {
		r.converge()
		if want, got := fresh.viewsWithoutVersions(), r.viewsWithoutVersions(); !equality.Semantic.DeepEqual(want, got) {
			w.violation("replica %d (-fresh replica +got):\n%s", i+1, cmp.Diff(want, got))
		}
	}
	got := map[string]bool{}
	reasons := ""
	for name, obj := range fresh.present[checkpoints] {
		verdict := meta.FindStatusCondition(obj.(*views.RetainedCheckpoint).Status.Conditions, views.ConditionVerified)
		got[obj.(*views.RetainedCheckpoint).Status.StoredName] = verdict.Status == metav1.ConditionTrue
		reasons += fmt.Sprintf("%s: %s: %s\n", name, verdict.Reason, verdict.Message)
	}
	if want := w.model.verified(); !maps.Equal(want, got) {
		w.violation("verified checkpoints (-want +got):\n%s\n%s", cmp.Diff(want, got), reasons)
	}
	for _, c := range w.clients {
		c.converge(w.replicas[w.rand.IntN(len(w.replicas))])
	}
}
