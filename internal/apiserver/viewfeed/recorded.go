package viewfeed

import "time"

// FailingSince returns since when changes in a namespace may have been missed, or zero if all its watches work.
func (f *Feed) FailingSince(namespace string) (since time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, src := range f.sourcesOf(namespace) {
		if !src.failingSince.IsZero() && (since.IsZero() || src.failingSince.Before(since)) {
			since = src.failingSince
		}
	}

	// No watch fails, but changes can also be missed until the initial lists have completed.
	if since.IsZero() && (!f.started || !f.isSynced(namespace)) {
		return time.Now()
	}
	return since
}
