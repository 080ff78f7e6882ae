package fleet

import "sync"

// perBase computes a value once for all pods that start from the same plan. It belongs to one output, and so
// has about as many entries as the fleet had different plans.
type perBase[T any] struct{ values sync.Map }

// get returns the value for the plan with the given proof. It does not retain compute, which would keep
// every earlier output in memory.
func (p *perBase[T]) get(proof string, compute func() T) T {
	value, _ := p.values.LoadOrStore(proof, sync.OnceValue(compute))
	return value.(func() T)()
}
