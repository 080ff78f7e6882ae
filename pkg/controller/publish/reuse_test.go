package publish

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// fakeElection names the publisher that leads. If holder is empty, every publisher leads, and only
// claims and preconditions protect the objects.
type fakeElection struct {
	mu     sync.Mutex
	holder string
}

func (e *fakeElection) take(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.holder = name
}

func (e *fakeElection) term(name string) *fakeTerm { return &fakeTerm{fakeElection: e, name: name} }

type fakeTerm struct {
	*fakeElection
	name string
}

func (t *fakeTerm) Check(context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holder != "" && t.holder != t.name {
		return fencing.ErrFenced
	}
	return nil
}

func (t *fakeTerm) Intent(ctx context.Context) (fencing.Intent, error) {
	return fencing.Intent{}, t.Check(ctx)
}

func publisherOf(api *testServer, e *fakeElection, name string) *Publisher {
	return New(settingsOf(api.web), api.clients(name), e.term(name), &recordingSink{}, NewMetrics(noRegistry{}))
}

// publishNow publishes the ordinary output and the checkpoint, as a term does.
func (p *Publisher) publishNow(t testing.TB, o *checkpoint.Output) error {
	return errors.Join(p.outputNow(t, o), p.checkpointNow(t, o))
}

// Outputs A, B and C are published. The garbage collector pauses while it is removing A's objects,
// and another publisher publishes A again.
//
// Container registries have had the same race: distribution/distribution #462, quay/quay #6318.
func TestGC_ReusedObjectsSurvivePausedCollector(t *testing.T) {
	t.Parallel()
	points := map[string]func(r request, done bool, seen func(verb, kind string) int) bool{
		"after its list": func(r request, done bool, seen func(string, string) int) bool {
			return done && r.Verb == "list" && r.Kind == v1alpha1.KindSecret && seen("list", v1alpha1.KindSecret) == 2
		},
		"after reading references": func(r request, done bool, seen func(string, string) int) bool {
			return done && r.Verb == "list" && r.Kind == v1alpha1.KindCfg && seen("list", v1alpha1.KindCfg) == 2
		},
		"just before it deletes the checkpoint": func(r request, done bool, _ func(string, string) int) bool {
			return !done && r.Verb == "delete" && r.Kind == v1alpha1.KindCfg
		},
		"just before it deletes the file": func(r request, done bool, _ func(string, string) int) bool {
			return !done && r.Verb == "delete" && r.Kind == v1alpha1.KindMapFile
		},
		"between its delete and the retry": func(r request, done bool, seen func(string, string) int) bool {
			return !done && r.Verb == "get" && r.Kind == v1alpha1.KindMapFile && seen("delete", v1alpha1.KindMapFile) == 1
		},
	}
	for name, at := range points {
		for _, fenced := range []bool{false, true} {
			if sampleOnly() && !fenced {
				continue
			}
			whose := map[bool]string{false: ", both leading", true: ", collector fenced"}[fenced]
			t.Run(name+whose, func(t *testing.T) {
				api := newAPI(t)
				e := &fakeElection{}
				collector := publisherOf(api, e, "collector")
				for _, version := range []string{"a", "b"} {
					must(t, collector.publishNow(t, sampleOutput(t, version)))
				}
				must(t, collector.outputNow(t, sampleOutput(t, "c")))
				if fenced {
					e.take("collector")
				}
				mapOfA := sharedMapOf(api, "a")
				var mu sync.Mutex
				counts := map[string]int{}
				seen := func(verb, kind string) int { return counts[verb+kind] }
				stopped := false
				note := func(r request, done bool) error {
					if r.Client != "collector" {
						return nil
					}
					mu.Lock()
					if done {
						counts[r.Verb+r.Kind]++
					}
					stop := !stopped && at(r, done, seen)
					stopped = stopped || stop
					mu.Unlock()
					if stop {
						if fenced {
							e.take("other")
						}
						if err := publisherOf(api, e, "other").publishNow(t, sampleOutput(t, "a")); err != nil {
							t.Errorf("publication of a: %v", err)
						}
						verifiedPointers(t, api)
					}
					return nil
				}
				var touched atomic.Bool
				api.setHooks(func(r request) error {
					if r.Client == "collector" && r.Verb == "delete" && r.Name == mapOfA.name &&
						name == "between its delete and the retry" && touched.CompareAndSwap(false, true) {
						// A status update makes the first delete conflict without changing the
						// claim.
						edit(api, mapOfA, func(o *v1alpha1.HAProxyMapFile) {
							o.Status.DeployedToPods = []v1alpha1.PodDeploymentStatus{{PodName: "pod-1"}}
						})
						mu.Lock()
						counts["delete"+v1alpha1.KindMapFile]++
						mu.Unlock()
					}
					return note(r, false)
				}, func(r request) error {
					if r.writes() {
						verifiedPointers(t, api)
					}
					return note(r, true)
				})
				if err := collector.checkpointNow(t, sampleOutput(t, "c")); err != nil && !errors.Is(err, fencing.ErrFenced) && !apierrors.IsConflict(err) {
					t.Errorf("the collector: %v", err)
				}
				api.setHooks(nil, nil)
				if !stopped {
					t.Fatal("the collector never reached the pause point")
				}
				// In either order, every pointer names a complete checkpoint. Publishing output
				// "a" again moves its pointer to the front.
				verifiedPointers(t, api)
				must(t, publisherOf(api, e, "other").publishNow(t, sampleOutput(t, "a")))
				if got := verifiedPointers(t, api); got[0] != sampleOutput(t, "a").Checksum() {
					t.Errorf("pointers %v, want output a first", got)
				}
			})
		}
	}
}

// sharedMapOf returns the key of the shared map of the given version.
func sharedMapOf(api *testServer, version string) objectKey {
	for _, name := range api.names(v1alpha1.KindMapFile) {
		o := read[v1alpha1.HAProxyMapFile](api, objectKey{v1alpha1.KindMapFile, name})
		if o.Labels[v1alpha1.LabelRetainedFor] != "" && o.Spec.Entries == "host-"+version+" backend\n" {
			return objectKey{v1alpha1.KindMapFile, name}
		}
	}
	api.t.Fatalf("no shared map of %s", version)
	return objectKey{}
}

// requestScheduler blocks requests and releases them one at a time, in a seeded random order.
type requestScheduler struct {
	t      *testing.T
	api    *testServer
	random *rand.Rand
	mu     sync.Mutex
	parked []chan struct{}
	// changed is true if an object was written since the pointers were last verified.
	changed atomic.Bool
}

func (s *requestScheduler) park(ctx context.Context, _ fakeapi.Call) error {
	released := make(chan struct{})
	s.mu.Lock()
	s.parked = append(s.parked, released)
	s.mu.Unlock()
	select {
	case <-released:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// next releases one request, and verifies the pointers if anything changed.
func (s *requestScheduler) next() (released bool) {
	synctest.Wait()
	s.mu.Lock()
	if n := len(s.parked); n > 0 {
		i := s.random.IntN(n)
		close(s.parked[i])
		s.parked = slices.Delete(s.parked, i, i+1)
		released = true
	}
	s.mu.Unlock()
	if !released {
		time.Sleep(10 * time.Millisecond) // A publisher is backing off.
	}
	synctest.Wait()
	if s.changed.Swap(false) {
		verifiedPointers(s.t, s.api)
	}
	return released
}

func TestGC_RandomInterleavingKeepsCheckpointsComplete(t *testing.T) {
	t.Parallel()
	steps := 2000
	if sampleOnly() {
		steps = 500
	}
	randomHistory(t, steps, 16)
}

func randomHistory(t *testing.T, steps int, seed uint64) {
	versions := []*checkpoint.Output{sampleOutput(t, "a"), sampleOutput(t, "b"), sampleOutput(t, "c")}
	synctest.Test(t, func(t *testing.T) {
		api := newAPI(t)
		e := &fakeElection{holder: "one"}
		s := &requestScheduler{t: t, api: api, random: rand.New(rand.NewPCG(seed, seed))}
		api.Observe(func(fakeapi.Change) { s.changed.Store(true) })
		lose := rand.New(rand.NewPCG(seed, 0))
		var loseMu sync.Mutex
		api.Hooks(fakeapi.Hooks{Before: s.park, After: func(_ context.Context, c fakeapi.Call, _ int) error {
			loseMu.Lock()
			defer loseMu.Unlock()
			if c.Writes() && lose.IntN(30) == 0 {
				return errDown // The write succeeded, but its response is lost.
			}
			return nil
		}})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		var published, fenced atomic.Int64
		for i, name := range []string{"one", "two"} {
			random := rand.New(rand.NewPCG(seed, uint64(i)+1))
			running.Go(func() {
				for ctx.Err() == nil {
					if e.term(name).Check(ctx) != nil {
						time.Sleep(time.Second)
						continue
					}
					p := publisherOf(api, e, name) // A new term starts with no state.
					for ctx.Err() == nil {
						err := p.publishNow(t, versions[random.IntN(len(versions))])
						if err == nil {
							published.Add(1)
						}
						if errors.Is(err, fencing.ErrFenced) {
							fenced.Add(1)
							break
						}
					}
				}
			})
		}
		for step := 0; step < steps; {
			if s.random.IntN(60) == 0 {
				e.take([]string{"one", "two"}[s.random.IntN(2)])
			}
			if s.next() {
				step++
			}
			if t.Failed() {
				t.Logf("seed %d, step %d", seed, step)
				break
			}
		}
		cancel()
		api.setHooks(nil, nil)
		for s.next() {
		}
		running.Wait()
		if published.Load() < int64(steps/200) || fenced.Load() < 1 {
			t.Errorf("only %d publications and %d fenced terms, too few for a meaningful test", published.Load(), fenced.Load())
		}
		t.Logf("%d publications, %d terms that were fenced", published.Load(), fenced.Load())
		e.take("last")
		last := publisherOf(api, e, "last")
		must(t, last.publishNow(t, versions[0]))
		if got := verifiedPointers(t, api); got[0] != versions[0].Checksum() {
			t.Errorf("pointers %v, want output a first", got)
		}
		if outputs, maps := len(api.names(v1alpha1.KindCfg)), len(api.names(v1alpha1.KindMapFile)); outputs != 3 || maps != 3 {
			t.Errorf("%d outputs and %d maps are left, want 3 and 3", outputs, maps)
		}
	})
}
