package status

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/holdfast-project/holdfast/internal/endpoints"
)

// countingSource tells its answers apart by their field Omitted.
type countingSource struct {
	omitted map[endpoints.Key]int
	changes uint64
	lookups int
}

func (s *countingSource) Changes() uint64 { return s.changes }

func (s *countingSource) Lookup(key endpoints.Key) endpoints.Answer {
	s.lookups++
	return endpoints.Answer{Omitted: s.omitted[key]}
}

func TestAnswerCache_FollowsChangesAndResolvesOnce(t *testing.T) {
	source := &countingSource{omitted: map[endpoints.Key]int{}}
	cache := NewAnswerCache(source)
	r := rand.New(rand.NewPCG(1, 2))
	randomKey := func() endpoints.Key {
		return endpoints.Key{Service: fmt.Sprint("web-", r.IntN(2)), Port: fmt.Sprint(80 + r.IntN(2)), ClusterIP: r.IntN(2) == 0}
	}

	for step := range 1000 {
		if r.IntN(5) == 0 {
			source.omitted[randomKey()] = step
			source.changes++
		}

		key := randomKey()
		if got, want := cache.Lookup(key).Omitted, source.omitted[key]; got != want {
			t.Fatalf("step %d has the answer of step %d, want %d", step, got, want)
		}

		before := source.lookups
		cache.Lookup(key)
		if source.lookups != before {
			t.Fatalf("step %d resolves %v twice", step, key)
		}
	}
}

func TestAnswerCache_IsBounded(t *testing.T) {
	cache := NewAnswerCache(&countingSource{})
	for i := range maxAnswers + 10 {
		cache.Lookup(endpoints.Key{Service: fmt.Sprint("web-", i)})
	}

	if len(cache.answers) > maxAnswers {
		t.Errorf("the cache has %d answers, want at most %d", len(cache.answers), maxAnswers)
	}
}
