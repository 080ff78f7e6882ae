package access

import (
	"math"
	"slices"
	"strings"
)

// networks is a set of addresses. Each element is an address family and the leading bits of a network, such as
// "4:00001010" for 10.0.0.0/8, so a network contains another if it is a string prefix of it. The list is sorted, and
// as short as possible.
type networks []string

var everyone = networks{"4:", "6:"}

// publicShare is the part of an address family above which a set counts as public. All global IPv6 addresses are in 2000::/3.
const publicShare = 1.0 / 16

// plus returns the union. Like intersection, it avoids a copy where it can, so that routes share the fleet's long lists.
func (n networks) plus(other networks) networks {
	if len(other) == 0 {
		return n
	}
	return union(n, other)
}

// union returns the addresses of all lists, sorted and merged as the type networks requires.
func union(lists ...[]string) (set networks) {
	for _, next := range slices.Sorted(slices.Values(slices.Concat(lists...))) {
		if len(set) > 0 && strings.HasPrefix(next, set[len(set)-1]) {
			continue
		}

		// Merge the two halves of a network: "4:10" and "4:11" become "4:1".
		for len(set) > 0 && strings.HasSuffix(next, "1") && set[len(set)-1] == next[:len(next)-1]+"0" {
			set = set[:len(set)-1]
			next = next[:len(next)-1]
		}

		set = append(set, strings.Clone(next)) // the set may outlive the text of its map
	}
	return set
}

func (n networks) contains(network string) bool {
	at, found := slices.BinarySearch(n, network)
	isInPrevious := at > 0 && strings.HasPrefix(network, n[at-1])
	return found || isInPrevious
}

func (n networks) containsAll(other networks) bool {
	return !slices.ContainsFunc(other, func(network string) bool { return !n.contains(network) })
}

// clients are the addresses in allow that are not in deny.
type clients struct{ allow, deny networks }

func (c clients) isEmpty() bool { return c.deny.containsAll(c.allow) }

// containsAll reports whether c admits every client of other: each of them is in c.allow, and none is in c.deny.
func (c clients) containsAll(other clients) bool {
	return union(c.allow, other.deny).containsAll(other.allow) && other.deny.containsAll(intersection(c.deny, other.allow))
}

func intersection(a, b networks) networks {
	if slices.Equal(a, everyone) {
		return b
	}
	within := func(inner, outer networks) []string {
		return slices.DeleteFunc(slices.Clone(inner), func(network string) bool { return !outer.contains(network) })
	}
	return union(within(a, b), within(b, a))
}

// arePublic reports whether a large part of the internet can pass as one of the clients. That includes the trusted
// proxies, because they can claim any address.
func (c clients) arePublic(proxies networks) bool {
	if c.isEmpty() {
		return false
	}

	denied := intersection(c.allow, c.deny)
	return slices.ContainsFunc(everyone, func(family string) bool {
		own := c.allow.share(family) - denied.share(family)
		// Decide the clear cases first, because the union below copies the fleet's long lists.
		if own > publicShare {
			return true
		}
		if own+proxies.share(family) <= publicShare {
			return false
		}

		// Count each address once. A proxy counts even if its own address is denied.
		return c.allow.plus(proxies).share(family)-denied.share(family)+intersection(denied, proxies).share(family) > publicShare
	})
}

// share returns the fraction of an address family that the set covers, from 0 to 1.
func (n networks) share(family string) (sum float64) {
	for _, network := range n {
		if bits, ok := strings.CutPrefix(network, family); ok {
			sum += math.Ldexp(1, -len(bits))
		}
	}
	return sum
}
