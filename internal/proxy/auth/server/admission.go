package server

import (
	"net/netip"
	"strings"
	"sync"
)

// These limits bound the requests that wait for one method of authentication, and with them the memory.
const (
	maxWaitingPerNamespace = 256
	// Once maxWaiting requests wait, only namespaces with fewer than reservedPerNamespace are admitted.
	maxWaiting           = 768
	reservedPerNamespace = 16
	// A request whose client or site has fewer than maxQuiet waiting requests may exceed both maximums by
	// reservedForQuiet, so that a flood does not lock it out.
	maxQuiet         = 8
	reservedForQuiet = 256

	// ipv6ClientBits is the size of the network that one client usually controls.
	ipv6ClientBits = 64
)

// admission keeps the requests of one namespace, site or client from displacing those of another. The zero value is
// ready for use.
//
// A request belongs to five groups, one for each scope. (A site is the host or wildcard of the matching rule.)
// The groups serve two purposes:
//
//   - Limits: enter refuses a request if too many requests of its groups are waiting.
//   - Fairness: before it hashes a password, a request acquires each group's semaphore, from the narrowest to the widest.
//     A client with 100 waiting requests thus has only one in the queue that it shares with other clients.
//     External authentication runs in parallel, and uses only the limits.
type admission struct {
	mu      sync.Mutex
	waiting map[group]int
	// turns has a semaphore for each group with waiting requests.
	turns map[group]chan struct{}
}

// group identifies a set of requests.
type group struct {
	scope                   scope
	namespace, site, client string
}

// scope says what the requests of a group have in common. A request waits for its turns in this order.
type scope int

const (
	sameClientAndSite scope = iota
	sameClient
	sameSite
	sameNamespace
	allRequests
)

// groupsOf returns the groups of a request, indexed by scope.
// namespace is empty for the fleet's default policy, and the namespace of the request's Ingress then applies.
func groupsOf(namespace string, r *request) []group {
	if namespace == "" {
		namespace, _, _ = strings.Cut(r.ingress, "/")
	}

	client := r.Client
	if address, err := netip.ParseAddr(client); err == nil && address.Unmap().Is6() {
		client = netip.PrefixFrom(address, ipv6ClientBits).Masked().String()
	}
	return []group{
		{sameClientAndSite, namespace, r.site, client},
		{sameClient, namespace, "", client},
		{sameSite, namespace, r.site, ""},
		{sameNamespace, namespace, "", ""},
		{allRequests, "", "", ""},
	}
}

// enter admits a request, and returns the semaphores of its groups. A channel serves its waiting senders in order, so
// the groups take turns if each request acquires them in order. If ok is true, the caller must call leave.
func (a *admission) enter(groups []group) (turns []chan struct{}, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting == nil {
		a.waiting = map[group]int{}
		a.turns = map[group]chan struct{}{}
	}
	if !a.hasRoom(groups) {
		return nil, false
	}

	for _, g := range groups {
		if a.waiting[g] == 0 {
			a.turns[g] = make(chan struct{}, 1)
		}

		a.waiting[g]++
		turns = append(turns, a.turns[g])
	}
	return turns, true
}

func (a *admission) hasRoom(groups []group) bool {
	waiting := func(s scope) int { return a.waiting[groups[s]] }
	if waiting(sameNamespace) < reservedPerNamespace {
		return true
	}
	extra := 0
	if min(waiting(sameClient), waiting(sameSite)) < maxQuiet {
		extra = reservedForQuiet
	}
	return waiting(sameNamespace) < maxWaitingPerNamespace+extra && waiting(allRequests) < maxWaiting+extra
}

func (a *admission) leave(groups []group) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, g := range groups {
		a.waiting[g]--
		if a.waiting[g] == 0 {
			delete(a.waiting, g)
			delete(a.turns, g)
		}
	}
}
