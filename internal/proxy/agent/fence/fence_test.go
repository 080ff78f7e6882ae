package fence

import (
	"math/rand/v2"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// A term raises its epoch (fencing.Reclaim) when a pod reports a higher floor. All other pods must
// accept the raised epoch, including pods still at an earlier term's epoch and pods that have seen
// none.
func TestAnnounce_AcceptsReclaimedEpoch(t *testing.T) {
	seed := rand.Uint64()
	random := rand.New(rand.NewPCG(seed, 0))
	for range 10_000 {
		first := 1 + random.Uint64N(3*api.MaxEpochJump)
		term := fencing.TermIdentity{Holder: "pod-1_a", LeaseUID: "l-uid", FirstEpoch: first, Epoch: first}
		missed := random.Uint64N(api.MaxEpochJump / 2)
		pods := []Fence{{}, {Token: api.Token{LeaderEpoch: first}}, {Token: api.Token{LeaderEpoch: first - min(missed, first-1)}}}
		for range 3 {
			l := fencing.ElectionLease{Exists: true, UID: "l-uid", Holder: "pod-1_a", Epoch: term.Epoch, EpochPresent: true}
			lifted, err := fencing.Reclaim(l, term, first+random.Uint64()>>(43+random.IntN(20)))
			if err != nil {
				continue
			}
			term.Epoch = lifted
			for _, pod := range pods {
				if _, c := pod.Announce(lifted, "claim"); c != nil {
					t.Fatalf("seed %d: a term that started at epoch %d was raised to %d, but a pod with floor %d rejects it: %v",
						seed, first, lifted, pod.Floor(), c)
				}
			}
		}
	}
}
