package status

import (
	"sync"

	"github.com/holdfast-project/holdfast/internal/endpoints"
)

// maxAnswers bounds an AnswerCache while outputs change and endpoints do not. A larger fleet resolves its ports again.
const maxAnswers = 1 << 15

// EndpointSource resolves Service ports. A sender.Sender implements it.
type EndpointSource interface {
	Lookup(key endpoints.Key) endpoints.Answer
	// Changes returns a counter that increases after every change of what Lookup returns.
	Changes() uint64
}

// AnswerCache resolves each Service port once, until any endpoint changes. Both the Reporter and the FleetReporter need
// all ports of each new output. It is safe for concurrent use.
type AnswerCache struct {
	source EndpointSource

	mu sync.Mutex
	// answers were resolved after the source's counter had reached changes.
	changes uint64
	answers map[endpoints.Key]endpoints.Answer
}

// NewAnswerCache returns an empty cache.
func NewAnswerCache(source EndpointSource) *AnswerCache {
	return &AnswerCache{source: source, answers: map[endpoints.Key]endpoints.Answer{}}
}

// Lookup returns the answer of the source. Its slices are shared, and must not be modified.
func (c *AnswerCache) Lookup(key endpoints.Key) endpoints.Answer {
	c.mu.Lock()
	defer c.mu.Unlock()
	if changes := c.source.Changes(); changes != c.changes || len(c.answers) >= maxAnswers {
		c.changes = changes
		clear(c.answers)
	}

	answer, known := c.answers[key]
	if !known {
		answer = c.source.Lookup(key)
		c.answers[key] = answer
	}
	return answer
}
