package traffic

import (
	"context"
	"io/fs"
	"strings"
	"time"

	"k8s.io/klog/v2"
)

// pruneInterval is at least the usual scrape interval.
const pruneInterval = time.Minute

// routingMaps match the maps of the Ingress library whose values are routes.
var routingMaps = []string{"maps/hosts.map", "maps/exact.map", "maps/prefix.map", "maps/regex*.map"}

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

// readOwners returns the owners under which the routes in the maps can be counted.
func readOwners(files fs.FS) (map[owner]bool, error) {
	routed := map[owner]bool{{other, other, other}: true}
	for _, pattern := range routingMaps {
		names, _ := fs.Glob(files, pattern) // The patterns are well-formed.
		for _, name := range names {
			content, err := fs.ReadFile(files, name)
			if err != nil {
				return nil, err
			}
			for row := range strings.SplitSeq(string(content), "\n") {
				_, route, _ := strings.Cut(row, " ")
				o := parseOwner(route)
				routed[o] = true
				routed[owner{o.namespace, other, other}] = true
			}
		}
	}
	return routed, nil
}
