package check

import (
	"context"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/haproxy/inherit"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// defaultBatchSize is the number of crt-list lines that one run of checkInBatches loads. HAProxy needs about 30 KiB for each.
const defaultBatchSize = 500

// checkInBatches validates a whole output with less memory than a single run of HAProxy. The first run has all routes
// and the first batch of certificates. Each further run has another batch, and no routes.
//
// It returns false if one batch suffices, or if a run fails or adds a warning. Only a single run then gives the verdict.
func (c *Checker) checkInBatches(ctx context.Context, version string, lists *crtLists) (_ Validation, valid bool) {
	var entries []crtListEntry
	for _, list := range slices.Sorted(maps.Keys(lists.entries)) {
		entries = append(entries, lists.entries[list]...)
	}

	if len(entries) <= c.batchSize || c.AllowUnsafe {
		return Validation{}, false
	}

	// This holds for any configuration that is regular enough for its routes to be omitted.
	configuration := lists.output.Configuration
	if !inherit.Validation(&lists.remainingPlan, configuration, &lists.remainingPlan, configuration) {
		return Validation{}, false
	}

	batches := slices.Collect(slices.Chunk(entries, c.batchSize))
	first, err := c.runCached(ctx, version, lists.only(batches[0]))
	if err != nil || first.Outcome != Valid {
		return Validation{}, false
	}

	for _, batch := range batches[1:] {
		verdict, err := c.runCached(ctx, version, lists.withoutRoutes(lists.only(batch)))
		if err != nil || !verdict.isValidAsBefore(first) {
			return Validation{}, false
		}

		first.Cached = first.Cached && verdict.Cached
	}
	return first, true
}

// only returns a copy of the output with one batch of its crt-list lines, and with its unchanged configuration.
func (l *crtLists) only(batch []crtListEntry) *checkpoint.Output {
	kept := sets.New(batch...)
	reduced, _ := l.without(func(e crtListEntry) bool { return !kept.Has(e) })
	reduced.Configuration = l.output.Configuration // without skipSystemCAs, because HAProxy has accepted nothing yet
	return reduced
}
