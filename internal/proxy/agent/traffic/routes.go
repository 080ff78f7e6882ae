package traffic

import (
	"context"
	"io/fs"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// pruneInterval is at least the usual scrape interval, so that Prometheus sees the final values of a deleted route.
const pruneInterval = time.Minute

// PruneDeleted deletes the series of deleted routes until ctx ends. files has HAProxy's current files.
func (m *Metrics) PruneDeleted(ctx context.Context, files fs.FS) {
	ticker := time.NewTicker(pruneInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		routed, err := readOwners(files)
		if err != nil {
			klog.FromContext(ctx).Error(err, "Failed to read the routes for the traffic metrics, will retry")
			continue
		}
		m.prune(routed)
	}
}

// readOwners returns the metric labels (owners) of the routes and traffic splits in HAProxy's maps. It includes the
// "_other" labels, under which routes beyond the limits on series are counted.
func readOwners(files fs.FS) (map[owner]bool, error) {
	routed := map[owner]bool{{other, other, other}: true}
	names, _ := fs.Glob(files, "maps/*") // The pattern is well-formed.
	for _, name := range names {
		if !plan.IsRouteMap(name) && name != rows.SettingsMap {
			continue
		}
		content, err := fs.ReadFile(files, name)
		if err != nil {
			return nil, err
		}
		for row := range strings.SplitSeq(string(content), "\n") {
			key, value, _ := strings.Cut(row, " ")
			if _, isSplit := rows.ReadSplit(key, value); name == rows.SettingsMap && !isSplit {
				continue
			}
			o := ownerOf(rows.ReadRoute(value))
			routed[o] = true
			routed[owner{o.namespace, other, other}] = true
		}
	}
	return routed, nil
}
