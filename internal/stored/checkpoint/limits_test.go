package checkpoint

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// A compressed map of a few KiB can expand to tens of millions of entries. Summarizing it must not
// allocate much more than its content.
func TestSummarizeChild_MapWithShortLinesBoundsAllocation(t *testing.T) {
	effort.SkipIfShort(t)
	content := strings.Repeat("a\n", MaxValueBytes/2)
	stored := StoredChild{Family: Map, Path: "maps/a.map", Text: pack([]byte(content)), Compressed: true}
	stored.Name = "a"
	stored.Kind = KindMapFile
	if len(stored.Text) > 64<<10 {
		t.Fatalf("compressed map has %d bytes, want at most 64 KiB", len(stored.Text))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	summary := SummarizeChild(&stored)
	runtime.ReadMemStats(&after)
	if summary.Sum == nil || summary.Sum.Size != MaxValueBytes {
		t.Fatalf("the map was not decoded: %+v", summary)
	}
	if used := after.TotalAlloc - before.TotalAlloc; used > MaxValueBytes*5/4 {
		t.Errorf("allocated %d bytes for %d bytes of content", used, MaxValueBytes)
	}
}

// The digest of a map file's entries must equal the digest of the entries in the plan, for any
// file content.
func TestEntriesDigest_FileMatchesPlan(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"a", "bc", " ", "\t", "\n", "\n\n", "#", "\r\n", "\u00a0", "ä"}
	for range 2000 {
		var content strings.Builder
		for range random.IntN(20) {
			content.WriteString(pieces[random.IntN(len(pieces))])
		}
		text := content.String()
		if entriesDigest(plan.MapLines(text)) != entriesDigest(slices.Values(plan.MapEntries([]byte(text)))) {
			t.Errorf("MapLines and MapEntries disagree on %q", text)
		}
	}
	if entriesDigest(plan.MapLines("a b\n")) == entriesDigest(plan.MapLines("ab\n")) {
		t.Error("different entries have the same digest")
	}
}

// Long repetitive strings compress to almost nothing, so a small object could otherwise pin a lot
// of memory in its summary.
func TestInspectCheckpoint_DoesNotRetainLongStrings(t *testing.T) {
	const kept = 64 << 10
	long := strings.Repeat("x", 1<<20)
	for what, rewrite := range map[string]func(outer string) string{
		"path":          replaceIn(`"Path":"`, `"Path":"`+long),
		"name":          replaceIn(`"Name":"`, `"Name":"`+long),
		"runtime path":  replaceIn(`"RuntimePath":"`, `"RuntimePath":"`+long),
		"evidence":      replaceIn(`"evidence":"`, `"evidence":"`+long),
		"unknown field": replaceIn(`{"plan"`, `{"`+long+`":1,"plan"`),
	} {
		t.Run(what, func(t *testing.T) {
			f := newFixture(t, fixtureOptions{})
			repack(rewrite)(t, f)
			summary := make([]*CheckpointSummary, 8)
			if used := heapPerCall(len(summary), func(i int) { summary[i] = summaryOf(f.checkpoint) }); int64(used) > kept {
				t.Errorf("summary retains %d bytes, want at most %d", used, kept)
			}
			if v, _ := f.verify(); what != "unknown field" && v.Findings[0].Cause != CauseTooLarge {
				t.Errorf("findings %v, want %s first", v.Findings, CauseTooLarge)
			}
			runtime.KeepAlive(summary)
			runtime.KeepAlive(f)
		})
	}
	for what, p := range map[string]*plan.Plan{
		"ID": {ID: long}, "path of a file": {Files: []plan.File{{Path: long}}}, "digest of a file": {Files: []plan.File{{Digest: long}}},
	} {
		if checkStringLengths(p) == nil {
			t.Errorf("checkStringLengths accepted an overlong %s", what)
		}
	}
}
