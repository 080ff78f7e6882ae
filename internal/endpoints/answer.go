package endpoints

import (
	"net/netip"
	"slices"
	"sort"
	"strconv"
	"strings"
)

// State says what is known about a Service port.
type State string

const (
	// Unknown means that the Service or its EndpointSlices cannot be read.
	Unknown State = ""
	// Absent means that the Service or its port does not exist.
	Absent State = "absent"
	// Known means that the answer lists the port's addresses. There may be none.
	Known State = "known"
)

// MaxAddresses limits one answer, even in a namespace without a limit. It keeps every answer within one message.
const MaxAddresses = 10_000

// Answer holds the servers for a Key. Its slices are sorted and shared, and must not be modified.
type Answer struct {
	State State `json:"state,omitempty"`
	// Ready addresses get new sessions.
	Ready []netip.AddrPort `json:"ready,omitempty"`
	// Terminating addresses still serve. They keep their sessions and get no new ones.
	Terminating []netip.AddrPort `json:"terminating,omitempty"`
	// NoneReady means that the addresses in Ready are terminating, and get new sessions only because no pod is ready.
	NoneReady bool `json:"none_ready,omitempty"`
	// Omitted counts the addresses that are left out because of a limit.
	Omitted int `json:"omitted,omitempty"`
}

// Len returns the number of addresses, without the omitted ones.
func (a Answer) Len() int { return len(a.Ready) + len(a.Terminating) }

// Equal reports whether two answers are the same.
func (a Answer) Equal(b Answer) bool {
	if a.State != b.State || a.NoneReady != b.NoneReady || a.Omitted != b.Omitted {
		return false
	}
	return slices.Equal(a.Ready, b.Ready) && slices.Equal(a.Terminating, b.Terminating)
}

// Truncate returns the answer with at most count addresses. It omits terminating addresses first.
func (a Answer) Truncate(count int) Answer {
	if a.Len() <= count {
		return a
	}
	ready := min(count, len(a.Ready))
	return Answer{
		State: a.State, NoneReady: a.NoneReady, Omitted: a.Omitted + a.Len() - count,
		Ready: slices.Clone(a.Ready[:ready]), Terminating: slices.Clone(a.Terminating[:count-ready]),
	}
}

// NoneReadyServer names a server that a backend has while its answer is NoneReady. HAProxy's rules can test for it, and
// prefer another backend. It has the weight 0, so it gets no requests.
const NoneReadyServer = "srv-none-ready"

// NoneReadyAddress is the address of NoneReadyServer. No endpoint has it, because the API server rejects loopback addresses.
var NoneReadyAddress = netip.MustParseAddrPort("127.0.0.1:1")

// dashes makes an IP address usable in a server name. Names stay unique because they always end with the port.
var dashes = strings.NewReplacer(".", "-", ":", "-")

// ServerName returns the name of the HAProxy server for an address.
func ServerName(at netip.AddrPort) string {
	return "srv-" + dashes.Replace(at.Addr().String()) + "-" + strconv.Itoa(int(at.Port()))
}

// Limit truncates the answers for the backends of one namespace to their Quotas.
func Limit(answers []Answer, limit int) []Answer {
	demands := make([]int, len(answers))
	for i, a := range answers {
		demands[i] = a.Len()
	}
	limited := make([]Answer, len(answers))
	for i, quota := range Quotas(demands, limit) {
		limited[i] = answers[i].Truncate(quota)
	}
	return limited
}

// Quotas divides a namespace's limit among its backends, and reduces the largest demands first (max-min fairness).
// Every backend keeps one server, even if that exceeds the limit. A limit of zero means no limit.
// For example, the demands [2 10 10] with a limit of 11 get [2 5 4].
func Quotas(demands []int, limit int) []int {
	// sumUpTo returns the total if no backend gets more than level servers.
	sumUpTo := func(level int) (sum int) {
		for _, demand := range demands {
			sum += min(demand, level)
		}
		return sum
	}
	if limit == 0 || sumUpTo(MaxAddresses) <= limit {
		return demands
	}

	// Find the highest level that fits. The remainder goes to the first backends that want more, one server each.
	level := max(1, sort.Search(limit, func(level int) bool { return sumUpTo(level+1) > limit }))
	spare := limit - sumUpTo(level)
	quotas := make([]int, len(demands))
	for i, demand := range demands {
		quotas[i] = min(demand, level)
		if demand > level && spare > 0 {
			quotas[i]++
			spare--
		}
	}
	return quotas
}
