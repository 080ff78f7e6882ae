package traffic

import (
	"context"
	"io/fs"
	"strings"
	"time"
	"unicode/utf8"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// pruneInterval is at least the usual scrape interval, so that Prometheus sees the final values of a deleted route.
const pruneInterval = time.Minute

// WatchRoutes calls SyncRoutes periodically until ctx ends. files has HAProxy's current files.
func (m *Metrics) WatchRoutes(ctx context.Context, files fs.FS) {
	ticker := time.NewTicker(pruneInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		if err := m.SyncRoutes(files); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to read the routes for the traffic metrics, will retry")
		}
	}
}

// SyncRoutes reads HAProxy's maps, exports the closed Ingresses, and deletes the series of deleted routes and traffic splits.
func (m *Metrics) SyncRoutes(files fs.FS) error {
	closedOwners := map[owner]bool{}

	// Routes beyond the limits on series are counted under the "_other" labels.
	routedOwners := map[owner]bool{{other, other, other}: true}
	names, _ := fs.Glob(files, "maps/*") // The pattern is well-formed.
	for _, name := range names {
		if !runtimeops.IsRouteMap(name) && name != rows.SettingsMap {
			continue
		}

		content, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}

		for row := range strings.SplitSeq(string(content), "\n") {
			key, value, _ := strings.Cut(row, " ")
			if _, isSplit := rows.ReadSplit(key, value); name == rows.SettingsMap && !isSplit {
				continue // of the settings, only traffic splits contain routes
			}

			for choice := range rows.Choices(value) {
				route := rows.ReadRoute(choice.Route)
				o := ownerOf(route)
				routedOwners[o] = true
				routedOwners[owner{o.namespace, other, other}] = true

				isClosed := route.IsClosedByFault() && !choice.IsIdle() && !choice.IsCopy
				if !isClosed || o.ingress == "" {
					continue
				}
				if utf8.ValidString(value) { // Prometheus rejects labels that are not UTF-8
					// Clone the names, because they would otherwise keep the whole map file in memory.
					closedOwners[owner{namespace: strings.Clone(o.namespace), ingress: strings.Clone(o.ingress)}] = true
				}
			}
		}
	}

	m.setClosed(closedOwners)
	m.prune(routedOwners)
	return nil
}
