// Package viewcache serves get, list and watch requests for computed views from memory. It keeps
// the current views and a bounded history of changes.
//
// The cache guarantees the following:
//
//   - A watch that starts at a list's resource version misses no change and repeats none.
//   - The pages of a list are consistent: each shows the views at the first page's resource version.
//   - Resource versions increase strictly, also across process restarts.
//   - A watch gets 410 Expired if its resource version came from another process or a standby
//     replica, or is no longer in the history.
//   - After Restart, the cache looks like a new process to clients, but serves without
//     interruption.
//   - A slow watcher does not delay other watchers and is closed after a timeout.
//
// Returned objects are shallow copies. Callers may modify top-level fields only. The object of a
// watch event may instead be a runtime.CacheableObject, which is encoded once for all watchers.
//
// The cache expects one writer at a time and persists nothing. It does not deal with HTTP,
// authorization or the computation of views.
//
// The history of each resource holds at most 4,096 changes and about 16 MiB. Beyond the newest 100, a change leaves it
// after 75 seconds. Versions stay below 2^53, because some dashboards compare them as JavaScript numbers.
package viewcache
