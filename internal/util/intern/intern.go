// Package intern deduplicates strings that thousands of objects have in common.
//
// The standard library's unique package drops a string at the next garbage collection unless the
// caller keeps its handle. Callers that keep only the string would get a new copy after every
// collection. This package keeps recently used strings in a fixed-size LRU cache instead.
package intern

import (
	"strings"

	"k8s.io/utils/lru"
)

const (
	// cacheSize is the number of cached strings. It is far more than the objects of one template
	// have in common, and typically takes about 200 KiB.
	cacheSize = 1024
	// maxBytes is the length of the longest cached string. It prevents a client from exhausting
	// memory by storing long strings.
	maxBytes = 1024
)

var cache = lru.New(cacheSize)

// String returns a copy of text that is shared between callers while it stays in the cache.
// Strings longer than 1 KiB are copied but not shared. Do not pass secrets, because the cache
// outlives its callers. It is safe for concurrent use.
func String(text string) string {
	if text == "" || len(text) > maxBytes {
		return strings.Clone(text)
	}
	if known, ok := cache.Get(text); ok {
		return known.(string)
	}
	text = strings.Clone(text)
	cache.Add(text, text)
	return text
}
