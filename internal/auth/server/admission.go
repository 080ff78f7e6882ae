package server

import "sync"

// These limits bound the requests that wait for one method of authentication, and with them the memory.
const (
	maxWaitingPerNamespace = 256
	// Once maxWaiting requests wait, only namespaces with fewer than reservedPerNamespace are admitted.
	maxWaiting           = 768
	reservedPerNamespace = 16
)

// admission keeps the requests of one namespace from displacing those of another. The zero value is ready for use.
type admission struct {
	mu      sync.Mutex
	waiting int
	tenants map[string]*tenant
}

// tenant is a namespace that has waiting requests.
type tenant struct {
	waiting int
	// turn is a semaphore for work of which a namespace may do only one piece at a time.
	turn chan struct{}
}

// enter admits a request, and returns the semaphore of its namespace. If ok is true, the caller must call leave.
func (a *admission) enter(namespace string) (turn chan struct{}, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.tenants == nil {
		a.tenants = map[string]*tenant{}
	}
	t := a.tenants[namespace]
	if t == nil {
		t = &tenant{turn: make(chan struct{}, 1)}
		a.tenants[namespace] = t
	}
	if t.waiting >= maxWaitingPerNamespace || a.waiting >= maxWaiting && t.waiting >= reservedPerNamespace {
		return nil, false
	}
	t.waiting++
	a.waiting++
	return t.turn, true
}

func (a *admission) leave(namespace string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting--
	t := a.tenants[namespace]
	t.waiting--
	if t.waiting == 0 {
		delete(a.tenants, namespace)
	}
}
