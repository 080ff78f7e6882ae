// Package registry provides generic, read-only REST storage on top of a view cache.
// Each resource has a subpackage with its names, table columns and subresources.
//
// The storage has no state of its own, so a list and the watch that follows it are always served
// from the same history.
package registry
