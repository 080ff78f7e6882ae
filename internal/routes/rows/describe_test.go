package rows

import "testing"

func TestDescribe_OmitsDefaultStatusOfClosedRoute(t *testing.T) {
	for status, want := range map[string]bool{"403": false, "404": true} {
		route := &DescribedRoute{Settings: Values{}}
		new(describer).addRoute(route, ClosedBackend+"|a|b|||,"+status+",")
		if _, got := route.Settings[status]; got != want {
			t.Errorf("status %s: listed = %t, want %t", status, got, want)
		}
	}
}
