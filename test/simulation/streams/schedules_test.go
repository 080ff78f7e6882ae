package streams

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

var (
	schedules = flag.Uint64("schedules", 50, "number of schedules to run")
	firstSeed = flag.Uint64("seed", 1, "seed of the first schedule")
)

const (
	step = 200 * time.Millisecond
	// The limits for the age of a pod's endpoints.
	withSameSender = 2 * time.Second
	withNewSender  = 15 * time.Second
	unlimited      = time.Hour
)

var (
	senderNames  = []string{"a", "b", "c"}
	podNames     = []string{"p1", "p2"}
	senderFaults = []fault{disconnected, frozen, refused, cutOff, stalled, forbidden}
)

func TestSchedules(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*schedules; seed++ {
		simulate(t, func(_ *testing.T, w *world) {
			(&schedule{world: w, seed: seed, rng: rand.New(rand.NewPCG(seed, 0))}).run()
		})
	}
}

type schedule struct {
	*world
	seed       uint64
	rng        *rand.Rand
	references []endpoints.Reference
	services   []*service
	// moves numbers the addresses.
	moves   int
	backup  *fakeapi.Snapshot
	history string
}

// service holds the single address that Kubernetes has listed for a Service at each time.
type service struct {
	endpoints.Reference
	listed   []int
	since    []time.Time
	inBackup int
	// reached is keyed by pod. It is the earliest index of listed that explains the pod's addresses so far.
	reached map[string]int
}

func (s *service) list(number int) {
	s.listed = append(s.listed, number)
	s.since = append(s.since, time.Now())
}

func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }

func (s *schedule) run() {
	// 1. Start without faults.
	if s.rng.IntN(2) == 0 {
		s.namespaces = []string{"n0", "n1"}
	}
	for _, namespace := range []string{"n0", "n1"} {
		added := &service{Reference: s.addService(namespace, "app", 0), reached: map[string]int{}}
		added.list(0)
		s.services = append(s.services, added)
		s.references = append(s.references, added.Reference)
	}
	for _, name := range senderNames {
		s.startSender(name)
	}
	for _, name := range podNames {
		s.must(s.startPod(name, s.references...).Await(s.ctx, s.references))
	}
	s.churn(4*time.Second, withSameSender)

	// 2. Combine faults, and repair them.
	for range 14 {
		s.injectAny()
		s.churn(time.Duration(s.rng.IntN(25))*step, unlimited)
	}
	for _, name := range slices.Concat(senderNames, podNames) {
		s.inject(name, healthy)
	}
	s.churn(withNewSender, unlimited)
	s.churn(4*time.Second, withSameSender)

	// 3. Break the sender that a pod follows.
	s.inject(s.pods["p1"].Status().Sender, pick(s.rng, senderFaults))
	s.churn(25*time.Second, withNewSender)
}

func (s *schedule) note(what ...any) {
	s.history += time.Now().Format("04:05.0 ") + fmt.Sprintln(what...)
}

func (s *schedule) inject(name string, f fault) {
	s.note(name, "has the fault", f)
	s.setFault(name, f)
}

func (s *schedule) injectAny() {
	sender := pick(s.rng, senderNames)
	pod := pick(s.rng, podNames)
	switch s.rng.IntN(10) {
	case 0:
		s.note("restart", sender)
		s.startSender(sender)
	case 1:
		s.note("restart", pod)
		s.startPod(pod, s.references...)
	case 2:
		s.inject(pod, pick(s.rng, []fault{healthy, disconnected}))
	case 3, 4:
		s.backUpOrRestore()
	case 5:
		s.inject(sender, healthy)
	default:
		s.inject(sender, pick(s.rng, senderFaults))
	}
}

func (s *schedule) backUpOrRestore() {
	if s.backup == nil {
		s.backup = s.server.Snapshot()
		for _, service := range s.services {
			service.inBackup = service.listed[len(service.listed)-1]
		}
		return
	}
	s.note("restore etcd")
	s.server.Restore(s.backup)
	s.backup = nil
	for _, service := range s.services {
		service.list(service.inBackup)
	}
}

// churn moves applications for a while, and checks the invariants.
func (s *schedule) churn(duration, maxAge time.Duration) {
	for range duration / step {
		if s.rng.IntN(10) == 0 {
			s.moves++
			moved := pick(s.rng, s.services)
			s.note(moved.Key, "moves to", s.moves)
			moved.list(s.moves)
			s.move(moved.Reference, s.moves)
		}
		advance(step)
		for _, name := range podNames {
			for _, service := range s.services {
				if problem := service.check(name, s.pods[name].numbers(service.Reference), maxAge); problem != "" {
					s.note(name, "follows", s.pods[name].Status().Sender)
					s.t.Fatalf("seed %d: pod %s, %s: %s\n%s", s.seed, name, service.Key, problem, s.history)
				}
			}
		}
	}
}

func (s *service) check(pod string, has []int, maxAge time.Duration) (problem string) {
	if len(has) != 1 {
		return fmt.Sprintf("has %v, which Kubernetes never listed", has)
	}
	ahead := slices.Index(s.listed[s.reached[pod]:], has[0])
	if ahead < 0 {
		return fmt.Sprintf("returned from %d to %d", s.listed[s.reached[pod]], has[0])
	}
	s.reached[pod] += ahead
	for i := len(s.listed) - 1; s.listed[i] != has[0]; i-- {
		if age := time.Since(s.since[i]); age > maxAge {
			return fmt.Sprintf("still has %d after %s", has[0], age)
		}
	}
	return ""
}
