package convert

import "testing"

func TestResourceVersionDecreased(t *testing.T) {
	for _, tc := range []struct {
		before, now string
		want        bool
	}{
		{before: "100", now: "99", want: true},
		{before: "99", now: "100"},
		{before: "100", now: "100"},
		{now: "100"},
		{before: "100"},
	} {
		if got := ResourceVersionDecreased(tc.before, tc.now); got != tc.want {
			t.Errorf("before %q, now %q: decreased = %t, want %t", tc.before, tc.now, got, tc.want)
		}
	}
}
