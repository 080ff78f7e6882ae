package rows

import "testing"

func TestDescribe_OmitsDefaultStatusOfClosedRoute(t *testing.T) {
	for status, want := range map[string]string{"403": "closed", "404": "closed with 404"} {
		route := &DescribedRoute{Settings: Values{}}
		new(describer).addRoute(route, ClosedBackend+"|a|b|||,"+status+",")
		if route.Target != want || len(route.Settings) > 0 {
			t.Errorf("status %s: got %q with the settings %v, want only %q", status, route.Target, route.Settings, want)
		}
	}
}
