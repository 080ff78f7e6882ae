package library

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The view lists only the first paths, which must not limit its hosts.
func TestView_RouteWithoutHostnamesHasHostsOfItsListeners(t *testing.T) {
	var want, listeners []string
	for i := range 30 {
		want = append(want, fmt.Sprintf("s%02d.test", i))
		listeners = append(listeners, fmt.Sprintf("{name: l%d, hostname: %s, protocol: HTTP, port: 80}", i, want[i]))
	}

	out := renderEdited(t, withGatewayAPI(t), gatewayYAML(listeners...)+httpRouteYAML(1, "edge/all", "", toWeb, forPath("/a")+toWeb))
	entry := loadView(t, out).Entries(liveAfter(out, out))[0]
	if diff := cmp.Diff(want, entry.Hosts); diff != "" || entry.Status.OmittedRoutes == 0 {
		t.Errorf("the view omits %d paths, and has these hosts (-want +got):\n%s", entry.Status.OmittedRoutes, diff)
	}
}
