package rows

import "testing"

func TestIsClosedByFault_IgnoresTheFlagForTheLog(t *testing.T) {
	for flags, want := range map[string]bool{",no-log,": true, ",404,no-log,": false} {
		if got := ReadRoute("closed_route|a|a|||" + flags).IsClosedByFault(); got != want {
			t.Errorf("%s: IsClosedByFault() = %t, want %t", flags, got, want)
		}
	}
}
