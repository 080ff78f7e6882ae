package streamed

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

// backend is the state of one backend in one worker.
type backend struct {
	name      string
	reference endpoints.Reference
	// answer has all endpoints of the Service port, and want has those that fit into the namespace's limit.
	answer, want endpoints.Answer
	// exists is true once the worker has had the backend. It stays false for a backend that an ".if" block disables.
	exists bool
	// rejections counts the consecutive attempts whose commands had no effect.
	rejections int
	// draining holds the removed servers that still had requests, by name.
	draining  map[string]*drainingServer
	avoidance avoidance
	// down is worker.down if the backend uses HTTP/2, and otherwise nil.
	down sets.Set[netip.AddrPort]
}

// wantedServers returns the servers that the worker should have. Those that get new sessions come first.
func (b *backend) wantedServers() []server {
	list := servers(b.avoidance.apply(b.usable()))

	// With the weight 0, a server would still get the requests that a cookie binds to it.
	for _, s := range servers(endpoints.Answer{Ready: b.disabled()}) {
		s.state = haproxy.ServerMaintenance
		list = append(list, s)
	}
	return list
}

// commands returns the runtime commands that turn the worker's servers into the wanted ones. Replacing a server takes:
//
//	add server shop/srv-10-0-0-6-80 10.0.0.6:80 weight 1
//	set server shop/srv-10-0-0-6-80 state ready
//	set server shop/srv-10-0-0-5-80 state maint
//
// removed names the unwanted servers that are already in maintenance, and only remain to be deleted.
func (b *backend) commands(actual []haproxy.Server) (commands, removed []string) {
	if b.want.State == endpoints.Unknown && b.want.Len() > 0 {
		return nil, nil // These addresses are from an old file, and the worker's may be newer. See Updater.Inherit.
	}

	extra := make(map[string]haproxy.Server, len(actual))
	for _, s := range actual {
		extra[s.Name] = s
	}

	for _, want := range b.wantedServers() {
		name := b.name + "/" + want.name
		got, exists := extra[want.name]
		delete(extra, want.name)
		setState := "set server " + name + " state " + string(want.state)
		if !exists {
			commands = append(commands, "add server "+name+" "+want.arguments(b.reference.Settings), setState)
			continue
		}
		if got.Address != want.address {
			commands = append(commands, fmt.Sprintf("set server %s addr %s port %d", name, want.address.Addr(), want.address.Port()))
		}
		if got.Weight != want.weight {
			commands = append(commands, fmt.Sprintf("set server %s weight %d", name, want.weight))
		}
		if got.State != want.state {
			commands = append(commands, setState)
		}
	}

	var removals []string
	for _, s := range actual {
		if _, unwanted := extra[s.Name]; !unwanted || !IsServerName(s.Name) {
			continue
		}
		if s.State == haproxy.ServerMaintenance {
			removed = append(removed, s.Name)
		} else {
			removals = append(removals, "set server "+b.name+"/"+s.Name+" state maint")
		}
	}

	// Removals follow additions, so that capacity does not drop. But reconcile sends only maxCommands at a time, and endpoints
	// that keep changing must not postpone removals forever. At most maxReplacements additions therefore precede them.
	const commandsPerAddition = 2
	removalsAt := min(len(commands), commandsPerAddition*maxReplacements)
	return slices.Insert(commands, removalsAt, removals...), removed
}

// isDue reports whether the backend must be reconciled to retry a deletion or a rejected command.
func (b *backend) isDue(now time.Time) bool {
	for _, s := range b.draining {
		if !now.Before(s.nextAttempt) {
			return true
		}
	}
	return b.rejections > 0
}

// isQuiet reports whether nothing about the backend can become due, or must be reported.
func (b *backend) isQuiet() bool {
	return len(b.draining) == 0 && b.rejections == 0 && b.avoidance.len() == 0 && len(b.disabled()) == 0 && b.want.Omitted == 0
}

// index holds the backends of an output.
type index struct {
	byName      map[string]*backend
	byKey       map[endpoints.Key][]*backend
	byNamespace map[string][]*backend
	// http2 has the backends whose pods are checked. See runChecks.
	http2 []*backend
	// checked caches their addresses. It is nil after a change.
	checked *checkList
}

// newIndex reuses each of the previous backends whose reference is unchanged. The caller must then call divideLimit.
func newIndex(o *ParsedOutput, answers map[endpoints.Key]endpoints.Answer, previous map[string]*backend) index {
	count := len(o.Backends())
	x := index{
		byName: make(map[string]*backend, count), byKey: make(map[endpoints.Key][]*backend, count), byNamespace: map[string][]*backend{},
	}
	for _, name := range o.Backends() {
		r := o.references[name]
		b := previous[name]
		if b == nil || b.reference != r {
			b = &backend{name: name, reference: r, answer: answers[r.Key]}
		}

		x.byName[name] = b
		x.byKey[r.Key] = append(x.byKey[r.Key], b)
		x.byNamespace[r.Namespace] = append(x.byNamespace[r.Namespace], b)
		if usesHTTP2(r) {
			x.http2 = append(x.http2, b)
		}
	}
	return x
}

// divideLimit sets the wanted servers of one namespace's backends, and returns the backends for which they changed.
func divideLimit(backends []*backend) (changed []*backend) {
	demands := make([]int, len(backends))
	limit := backends[0].reference.Limit
	for i, b := range backends {
		demands[i] = b.answer.Len()
		limit = endpoints.HigherLimit(limit, b.reference.Limit)
	}

	for i, quota := range endpoints.Quotas(demands, limit) {
		b := backends[i]
		if want := b.answer.Truncate(quota); !want.Equal(b.want) {
			b.want = want
			changed = append(changed, b)
		}
	}
	return changed
}
