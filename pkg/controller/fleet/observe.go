package fleet

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// observeInterval is how often Observe discovers the pods.
const observeInterval = time.Second

// Observe replaces Run and Rehearse in a process that does not lead. It rehearses recovery until ctx is canceled,
// starting at once. It only reads from the agents and the Term, and announces no epoch.
func (f *Fleet) Observe(ctx context.Context) {
	f.observing = true
	f.syncMembers(ctx)
	var discovery sync.WaitGroup
	defer discovery.Wait()
	discovery.Go(func() { wait.Until(func() { f.syncMembers(ctx) }, observeInterval, ctx.Done()) })
	f.rehearseOnce(ctx)
	f.Rehearse(ctx)
}
