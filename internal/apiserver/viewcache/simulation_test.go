package viewcache

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/watch"
)

var (
	seeds    = flag.Int("viewcache.seeds", 3000, "number of random simulations to run")
	oneSeed  = flag.Uint64("viewcache.seed", 0, "run only the simulation with this seed")
	stepsMax = 150
)

// simulation is one random run. It has the expected state, a server that restarts, and clients
// that list, watch, disconnect and resume.
type simulation struct {
	t       *testing.T
	seed    uint64
	rand    *rand.Rand
	server  *testCache
	want    map[string]string
	starts  time.Time
	clients []*client
}

// client imitates an informer. It keeps a store and the resource version to resume from.
type client struct {
	sim      *simulation
	labels   labels.Selector
	selected func(name, value string) bool
	store    map[string]string
	version  string
	watch    watch.Interface
	// state collects the initial events of a streaming list until the end bookmark arrives.
	state map[string]string
}

func TestSimulation_ClientsConverge(t *testing.T) {
	if *oneSeed != 0 {
		runSimulation(t, *oneSeed)
		return
	}
	for seed := range uint64(*seeds) {
		runSimulation(t, seed+1)
		if t.Failed() {
			t.Fatalf("failed at seed %d; replay with -viewcache.seed=%d", seed+1, seed+1)
		}
	}
}

func runSimulation(t *testing.T, seed uint64) {
	synctest.Test(t, func(t *testing.T) {
		w := &simulation{t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 1)), want: map[string]string{}, starts: start2026}
		w.restart()
		for i := range 4 {
			w.clients = append(w.clients, w.newClient(i))
		}
		for range 20 + w.rand.IntN(stepsMax) {
			w.step()
		}
		for _, c := range w.clients {
			c.converge()
			if diff := cmp.Diff(c.expected(), c.store); diff != "" {
				t.Errorf("seed %d: client store (-want +got):\n%s", seed, diff)
			}
			c.disconnect()
		}
		w.server.Close()
	})
}

func (w *simulation) newClient(i int) *client {
	c := &client{sim: w, store: map[string]string{}, selected: func(string, string) bool { return true }}
	if i%2 == 1 {
		c.labels = selector(w.t, "value in (0,1)")
		c.selected = func(_, value string) bool { return value == "0" || value == "1" }
	}
	return c
}

// restart replaces the server with a new one that has the same objects. Clients still hold
// resource versions from the old server.
func (w *simulation) restart() {
	if w.server != nil {
		w.server.Close()
	}
	w.starts = w.starts.Add(time.Second)
	w.server = newTestCache(Options[testView]{Versions: NewVersions(w.starts), HistoryLimit: 5})
	for name, value := range w.want {
		w.server.Set(newTestView("a", name, value))
	}
}

func (w *simulation) step() {
	c := w.clients[w.rand.IntN(len(w.clients))]
	switch n := w.rand.IntN(100); {
	case n < 45:
		w.change()
	case n < 47:
		w.restart()
	case n < 55:
		c.disconnect()
	case n < 58:
		c.relist()
	case n < 75:
		c.open()
	default:
		c.read(1 + w.rand.IntN(5))
	}
}

func (w *simulation) change() {
	name := fmt.Sprintf("x%d", w.rand.IntN(4))
	if w.rand.IntN(4) == 0 {
		delete(w.want, name)
		w.server.Delete("a", name)
		return
	}
	value := strconv.Itoa(w.rand.IntN(4))
	w.want[name] = value
	w.server.Set(newTestView("a", name, value))
}

func (c *client) expected() map[string]string {
	want := map[string]string{}
	for name, value := range c.sim.want {
		if c.selected(name, value) {
			want[name] = value
		}
	}
	return want
}

func (c *client) disconnect() {
	if c.watch != nil {
		c.watch.Stop()
		for range c.watch.ResultChan() { // discard buffered events, like a broken connection
		}
	}
	c.watch = nil
	c.state = nil
}

func (c *client) relist() {
	c.disconnect()
	items, version, err := withVersion(c.sim.server.List("", &metainternalversion.ListOptions{LabelSelector: c.labels}))
	if err != nil {
		c.sim.t.Fatalf("seed %d: list: %v", c.sim.seed, err)
	}
	c.store = map[string]string{}
	c.version = version
	for i := range items {
		c.store[items[i].Name] = items[i].Labels["value"]
	}
}

// open resumes from the client's resource version, randomly with a plain watch or a streaming
// list.
func (c *client) open() {
	if c.watch != nil {
		return
	}
	opts := &metainternalversion.ListOptions{ResourceVersion: c.version, AllowWatchBookmarks: true}
	if c.version == "" || c.sim.rand.IntN(3) == 0 {
		opts = streamingList(c.version)
		c.state = map[string]string{}
	}
	opts.LabelSelector = c.labels
	w, err := c.sim.server.Watch(c.sim.t.Context(), "", opts, nil)
	if err != nil {
		c.sim.t.Fatalf("seed %d: watch: %v", c.sim.seed, err)
	}
	c.watch = w
}

// read handles up to n events and reports whether it received any.
func (c *client) read(n int) (received bool) {
	for range n {
		if c.watch == nil {
			return received
		}
		synctest.Wait()
		select {
		case e, ok := <-c.watch.ResultChan():
			received = true
			if !ok {
				c.disconnect()
				return received
			}
			c.handleEvent(e)
		default:
			return received
		}
	}
	return received
}

func (c *client) handleEvent(e watch.Event) {
	if e.Type == watch.Error {
		err := apierrors.FromObject(e.Object)
		if !apierrors.IsResourceExpired(err) && !apierrors.HasStatusCause(err, metav1.CauseTypeResourceVersionTooLarge) {
			c.sim.t.Errorf("seed %d: unexpected error %v", c.sim.seed, err)
		}
		c.disconnect()
		c.version = ""
		return
	}
	obj := objectOf(e).(*testView)
	if c.state != nil {
		c.handleInitialEvent(e, obj)
		return
	}
	before, had := c.store[obj.Name]
	switch value := obj.Labels["value"]; e.Type {
	case watch.Added, watch.Modified:
		if had != (e.Type == watch.Modified) {
			c.sim.t.Errorf("seed %d: unexpected %s event for %s (already in the store: %v)", c.sim.seed, e.Type, obj.Name, had)
		}
		c.store[obj.Name] = value
	case watch.Deleted:
		if !had || before != value {
			c.sim.t.Errorf("seed %d: deleted %s=%s, but the store has %q", c.sim.seed, obj.Name, value, before)
		}
		delete(c.store, obj.Name)
	}
	c.advanceVersion(obj.ResourceVersion)
}

func (c *client) handleInitialEvent(e watch.Event, obj *testView) {
	if e.Type == watch.Added {
		c.state[obj.Name] = obj.Labels["value"]
		return
	}
	if e.Type != watch.Bookmark || obj.Annotations[metav1.InitialEventsAnnotationKey] != "true" {
		c.sim.t.Errorf("seed %d: %s event before the initial-events-end bookmark", c.sim.seed, e.Type)
	}
	c.store = c.state
	c.state = nil
	c.version = obj.ResourceVersion
}

// advanceVersion checks that the version does not decrease. A bookmark may repeat the current
// version.
func (c *client) advanceVersion(version string) {
	was, _ := parseVersion(c.version)
	is, err := parseVersion(version)
	if err != nil || is < was {
		c.sim.t.Errorf("seed %d: version went from %s to %s (%v)", c.sim.seed, c.version, version, err)
	}
	c.version = version
}

// converge watches and reads until no more events arrive.
func (c *client) converge() {
	for range 1000 {
		c.open()
		if !c.read(1) && c.state == nil {
			return
		}
	}
	c.sim.t.Errorf("seed %d: a client did not converge", c.sim.seed)
}
