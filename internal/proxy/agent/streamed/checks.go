package streamed

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/portcheck"
)

// HAProxy hands a request to an HTTP/2 connection before that has connected, so it cannot retry the request on another
// pod. The Updater therefore checks the ports of such pods, and disables the servers that fail.
//
// HAProxy's own health checks would disable the last server too, and a running server cannot gain or lose one.
//
// Limitations:
//
//   - A pod that accepts connections and then closes them passes. See outliers.
//   - A new worker uses all servers until the Updater has corrected it, and a new agent until its first checks end.
const (
	// checkInterval and the duration of portcheck.Failing add up to less than two seconds.
	checkInterval = time.Second
	// maxChecked bounds the sockets and the CPU time of the checks. Namespaces share it fairly.
	maxChecked = 5000
)

// usesHTTP2 reports whether the servers of a reference send HTTP/2 without negotiating it first.
func usesHTTP2(r endpoints.Reference) bool { return strings.Contains(" "+r.Settings+" ", " proto h2 ") }

// runChecks checks the pods of the HTTP/2 backends until ctx ends.
func (u *Updater) runChecks(ctx context.Context) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	wasLimited := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		u.mu.Lock()
		addresses, omitted := u.worker.checkedAddresses()
		u.mu.Unlock()
		if omitted > 0 && !wasLimited {
			klog.FromContext(ctx).Info("Not checking some HTTP/2 pods because there are too many", "omitted", omitted, "limit", maxChecked)
		}

		wasLimited = omitted > 0
		if down := portcheck.Failing(ctx, addresses); ctx.Err() == nil {
			u.applyChecks(ctx, down)
		}
	}
}

// checkList is a result of addressesToCheck. It is never modified.
type checkList struct {
	addresses []netip.AddrPort
	omitted   int
}

// checkedAddresses calls addressesToCheck only if the HTTP/2 backends or their wanted servers have changed.
func (w *worker) checkedAddresses() (addresses []netip.AddrPort, omitted int) {
	if w.checked == nil {
		w.checked = &checkList{}
		w.checked.addresses, w.checked.omitted = addressesToCheck(w.http2, maxChecked)
	}
	return w.checked.addresses, w.checked.omitted
}

// addressesToCheck returns the addresses of the backends that have several. Beyond the limit, it omits some of those
// namespaces that have the most.
func addressesToCheck(backends []*backend, limit int) (addresses []netip.AddrPort, omitted int) {
	type use struct {
		namespace string
		address   netip.AddrPort
	}

	seen := sets.New[use]()
	byNamespace := map[string][]netip.AddrPort{}
	for _, b := range backends {
		if b.want.Len() < 2 || b.want.State == endpoints.Unknown {
			continue
		}

		namespace := b.reference.Namespace
		for _, at := range slices.Concat(b.want.Ready, b.want.Terminating) {
			if !seen.Has(use{namespace, at}) {
				seen.Insert(use{namespace, at})
				byNamespace[namespace] = append(byNamespace[namespace], at)
			}
		}
	}

	namespaces := slices.Sorted(maps.Keys(byNamespace))
	demands := make([]int, len(namespaces))
	for i, namespace := range namespaces {
		demands[i] = len(byNamespace[namespace])
	}

	for i, quota := range endpoints.Quotas(demands, limit) {
		addresses = append(addresses, byNamespace[namespaces[i]][:quota]...)
	}
	return addresses, len(seen) - len(addresses)
}

// applyChecks queues the backends whose disabled servers change.
func (u *Updater) applyChecks(ctx context.Context, down sets.Set[netip.AddrPort]) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, b := range u.worker.setDown(down) {
		if disabled := b.disabled(); len(disabled) > 0 {
			klog.FromContext(ctx).Info("Avoiding servers that accept no connections", "backend", b.name, "count", len(disabled),
				"server", endpoints.ServerName(disabled[0]))
		}

		u.worker.markChanged(b)
		u.wake.Raise()
	}
}

// setDown stores the addresses that have failed their last check, and returns the backends whose disabled servers change.
func (w *worker) setDown(down sets.Set[netip.AddrPort]) (changed []*backend) {
	w.down = down
	for _, b := range w.http2 {
		before := b.disabled()
		b.down = down
		if !slices.Equal(before, b.disabled()) {
			changed = append(changed, b)
		}
	}
	return changed
}

// disabled returns the backend's addresses that have failed their check. If no ready one has passed, it returns none,
// because the checks may be wrong, and the first pod to return must get requests at once.
func (b *backend) disabled() []netip.AddrPort {
	isUp := func(at netip.AddrPort) bool { return !b.down.Has(at) }
	if len(b.down) == 0 || !slices.ContainsFunc(b.want.Ready, isUp) {
		return nil
	}
	return slices.DeleteFunc(slices.Concat(b.want.Ready, b.want.Terminating), isUp)
}

// usable returns the wanted addresses without the disabled ones.
func (b *backend) usable() endpoints.Answer {
	answer := b.want
	if len(b.disabled()) > 0 {
		answer.Ready = slices.DeleteFunc(slices.Clone(answer.Ready), b.down.Has)
		answer.Terminating = slices.DeleteFunc(slices.Clone(answer.Terminating), b.down.Has)
	}
	return answer
}
