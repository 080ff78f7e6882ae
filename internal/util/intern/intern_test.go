package intern

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"unsafe"
)

func TestString_SharedAcrossGarbageCollections(t *testing.T) {
	source := "a path of " + strings.Repeat("many ", 20)
	first := String(source[:60])
	if first != source[:60] {
		t.Errorf("got %q, want %q", first, source[:60])
	}
	if sameMemory(first, source) {
		t.Error("the result shares memory with the input")
	}
	for i := range 3 {
		runtime.GC()
		if !sameMemory(String(strings.Clone(first)), first) {
			t.Fatalf("got a new copy after %d garbage collections", i+1)
		}
	}
}

func TestString_DoesNotCacheEmptyOrLongStrings(t *testing.T) {
	before := cache.Len()
	for _, text := range []string{"", strings.Repeat("x", maxBytes+1)} {
		if got := String(text); got != text || cache.Len() != before {
			t.Errorf("input of %d bytes: got %d bytes, and the cache grew by %d entries, want 0", len(text), len(got), cache.Len()-before)
		}
	}
	long := strings.Repeat("x", maxBytes+1)
	if sameMemory(String(long), long) {
		t.Error("a long string was not copied")
	}
}

func TestString_EvictsLeastRecentlyUsed(t *testing.T) {
	often := String("often")
	for i := range 3 * cacheSize {
		String(fmt.Sprint(i))
		if !sameMemory(String(strings.Clone("often")), often) {
			t.Fatalf("a frequently used string was evicted after %d other strings", i)
		}
	}
	if cache.Len() > cacheSize {
		t.Errorf("the cache has %d entries, want at most %d", cache.Len(), cacheSize)
	}
}

func sameMemory(a, b string) bool { return unsafe.StringData(a) == unsafe.StringData(b) }
