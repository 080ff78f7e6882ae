package registry

import (
	"context"
	"sync"

	"k8s.io/apiserver/pkg/endpoints/request"
)

// Budget limits what concurrent responses hold, such as bytes of memory. One user may hold half of it, so that a slow
// reader cannot block other users. It is safe for concurrent use.
type Budget struct {
	perUser int64

	mu   sync.Mutex
	free int64
	held map[string]int64 // by user name
}

// NewBudget returns a budget with the given limit for all users together.
func NewBudget(limit int64) *Budget {
	return &Budget{perUser: (limit + 1) / 2, free: limit, held: map[string]int64{}}
}

// TryAcquire reserves n for the user of a request, and reports whether there was room. A user's only response may take
// more than half of the budget, because it could otherwise never be sent.
func (b *Budget) TryAcquire(ctx context.Context, n int64) bool {
	name := userName(ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	exceedsShare := b.held[name] > 0 && b.held[name]+n > b.perUser
	if exceedsShare || n > b.free {
		return false
	}
	b.held[name] += n
	b.free -= n
	return true
}

// Release returns all or part of what the request has acquired. ctx may have ended.
func (b *Budget) Release(ctx context.Context, n int64) {
	name := userName(ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.free += n
	b.held[name] -= n
	if b.held[name] == 0 {
		delete(b.held, name)
	}
}

func userName(ctx context.Context) string {
	if user, ok := request.UserFrom(ctx); ok {
		return user.GetName()
	}
	return ""
}
