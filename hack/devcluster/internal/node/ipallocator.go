package node

import (
	"errors"
	"net/netip"
	"sync"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/netns"
)

// firstPodOffset reserves the start of the pod range for the node's own addresses.
const firstPodOffset = 10

// errNoAddress is returned when all pod IPs are in use.
var errNoAddress = errors.New("no pod address is free")

// ipAllocator allocates pod IPs round-robin. Delaying reuse keeps a client with a stale address
// from reaching a replacement pod.
type ipAllocator struct {
	mu     sync.Mutex
	prefix netip.Prefix
	next   netip.Addr
	taken  map[netip.Addr]bool
}

func newIPAllocator() *ipAllocator {
	prefix := netip.MustParsePrefix(netns.PodCIDR)
	a := &ipAllocator{prefix: prefix, taken: map[netip.Addr]bool{}}
	a.next = a.first()
	return a
}

func (a *ipAllocator) first() netip.Addr {
	address := a.prefix.Addr()
	for range firstPodOffset {
		address = address.Next()
	}
	return address
}

func (a *ipAllocator) allocate() (netip.Addr, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for range 1 << (a.prefix.Addr().BitLen() - a.prefix.Bits()) {
		address := a.next
		a.next = address.Next()
		// The last address of the range is its broadcast address.
		if !a.prefix.Contains(a.next) {
			a.next = a.first()
			continue
		}
		if !a.taken[address] {
			a.taken[address] = true
			return address, nil
		}
	}
	return netip.Addr{}, errNoAddress
}

func (a *ipAllocator) release(address netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.taken, address)
}
