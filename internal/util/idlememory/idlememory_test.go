package idlememory

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestSchedule(t *testing.T) {
	tests := []struct {
		name string
		// work and want are in seconds since the start.
		work, want, wantCollections []int
	}{
		{name: "an idle program collects nothing"},
		{name: "memory is released once, ten seconds after the work", work: []int{2}, want: []int{12}},
		{name: "more work postpones the release", work: []int{2, 10, 18}, want: []int{28}, wantCollections: []int{12}},
		{name: "a collection waits for a pause", work: []int{2, 4, 6}, want: []int{16}, wantCollections: []int{8}},
		{name: "releases are a minute apart", work: []int{2, 20}, want: []int{12, 72}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			var s schedule
			var allocated uint64
			var got, collections []int
			for second := 0; second < 300; second += 2 {
				allocated += 100 << 10
				if slices.Contains(tc.work, second) {
					allocated += 50 << 20
				}
				collect, release := s.observe(time.Unix(int64(second), 0), allocated)
				if release {
					got = append(got, second)
				}
				if collect {
					collections = append(collections, second)
				}
			}

			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("releases (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tc.wantCollections, collections); diff != "" {
				t.Errorf("collections (-want +got):\n%s", diff)
			}
		})
	}
}
