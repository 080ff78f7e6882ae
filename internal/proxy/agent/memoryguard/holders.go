package memoryguard

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

const (
	// stallTime is how long a server must read nothing of a stream for it to be stalled.
	stallTime = 5 * time.Second
	// fillTime is how long a new stream can seem to make progress, because it fills its server's socket buffer.
	fillTime = 3 * time.Second
)

// progress says whether a server reads an upload. Lower values are ended first.
type progress int

const (
	stalled progress = iota
	unproven
	progressing
)

func progressOf(b haproxy.Backlog) progress {
	switch {
	case b.Waiting >= stallTime:
		return stalled
	case b.Age-b.Waiting > fillTime:
		return progressing
	}
	return unproven
}

// holder is a stream or a server that the Guard can end to free memory.
type holder struct {
	// name is a session's ID in the given worker, or the name of a server with the given number of sessions.
	backend, name string
	worker        int64
	sessions      int

	bytes    int64
	progress progress
}

// tenant returns the namespace with which the built-in template begins a backend's name.
func (h holder) tenant() string {
	namespace, _, _ := strings.Cut(h.backend, "_")
	return namespace
}

func sumBytes(holders []holder) (total int64) {
	for _, h := range holders {
		total += h.bytes
	}
	return total
}

// rank returns holders in the order in which to end them, with those of tenants that hold little memory set apart.
// Stalled holders come first, and among equals, those of the tenant and the backend that still hold the most.
func rank(holders []holder, l limit) (ofLargeTenants, ofSmallTenants []holder) {
	sorted := slices.SortedFunc(slices.Values(holders), func(a, b holder) int { return cmp.Compare(b.bytes, a.bytes) })
	sortByShare(sorted, func(h holder) string { return h.backend })
	byTenant := sortByShare(sorted, holder.tenant)
	return sliceutil.Partition(sorted, func(h holder) bool { return byTenant[h.tenant()] > l.smallTenantBytes() })
}

// sortByShare sorts holders by progress, and then by how much their group holds once its earlier holders have ended. For
// example, if one group has 200 streams and another 180, the first 20 are of the larger group, and then the groups
// alternate. It returns the sum of each group.
func sortByShare(holders []holder, group func(holder) string) map[string]int64 {
	sums := map[string]int64{}
	held := map[holder]int64{}
	for _, h := range slices.Backward(holders) {
		sums[group(h)] += h.bytes
		held[h] = sums[group(h)]
	}
	slices.SortStableFunc(holders, func(a, b holder) int {
		return cmp.Or(cmp.Compare(a.progress, b.progress), cmp.Compare(held[b], held[a]))
	})
	return sums
}

// chooseStreams returns the streams to end.
func chooseStreams(backlogs []haproxy.Backlog, used int64, l limit) []holder {
	var streams []holder
	isWorking := map[string]bool{}
	for _, b := range backlogs {
		stream := holder{backend: b.Backend, name: b.ID, worker: b.Worker, bytes: b.Bytes, progress: progressOf(b)}
		streams = append(streams, stream)
		if stream.progress == progressing {
			isWorking[b.Backend] = true
		}
	}

	large, small := rank(streams, l)
	switch {
	case used > l.endAnyAbove():
		return firstToFree(slices.Concat(large, small), used-l.endAnyDownTo(), l)
	case used > l.endStalledAbove():
		// If an application reads some uploads, its other ones are waiting in its queue.
		maySucceed := func(h holder) bool { return h.progress != stalled || isWorking[h.backend] }
		return firstToFree(slices.DeleteFunc(large, maySucceed), used-l.endStalledDownTo(), l)
	}
	return nil
}

// firstToFree returns as many holders as free the given number of bytes, or none if they are not the cause of the usage.
func firstToFree(ranked []holder, bytes int64, l limit) []holder {
	total := sumBytes(ranked)
	if total < l.minBacklog() {
		return nil
	}

	// If other requests use most of the memory, ending the last holders would not free enough either.
	bytes = min(bytes, total-l.minBacklog()/2)
	for i, h := range ranked {
		if bytes <= 0 {
			return ranked[:i]
		}

		bytes -= h.bytes
	}
	return ranked
}
