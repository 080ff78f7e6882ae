package endpoints

import (
	"net/netip"
	"slices"
	"testing"
)

func TestQuotas(t *testing.T) {
	for _, tc := range []struct {
		name          string
		limit         int
		demands, want []int
	}{
		{"no limit", 0, []int{9, 9}, []int{9, 9}},
		{"at the limit", 5, []int{4, 1}, []int{4, 1}},
		{"the largest lose first", 9, []int{9, 2, 9}, []int{4, 2, 3}},
		{"every backend keeps one", 2, []int{3, 0, 3, 3}, []int{1, 0, 1, 1}},
	} {
		if got := Quotas(tc.demands, tc.limit); !slices.Equal(got, tc.want) {
			t.Errorf("%s: Quotas() = %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestTruncate_OmitsTerminatingAddressesFirst(t *testing.T) {
	two := make([]netip.AddrPort, 2)
	got := Answer{Ready: two, Terminating: two, Omitted: 1}.Truncate(3)
	if want := (Answer{Ready: two, Terminating: two[:1], Omitted: 2}); !got.Equal(want) {
		t.Errorf("Truncate(3) = %v, want %v", got, want)
	}
}
