package library

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// visit requests the site at a steady pace from a source address, until ctx ends.
func visit(ctx context.Context, address, source string, pause time.Duration) {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}
	client := &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext}}
	defer client.CloseIdleConnections()
	wait.NonSlidingUntilWithContext(ctx, func(ctx context.Context) {
		request, _ := http.NewRequestWithContext(ctx, http.MethodHead, "http://"+address, http.NoBody) // The arguments are valid.
		request.Host = "shop.example"
		if response, err := client.Do(request); err == nil {
			_ = response.Body.Close()
		}
	}, pause)
}

func TestCanary_BlocksAnAbuserButNotMostVisitors(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	const abuser = "127.0.1.1"
	site := podProtocol{name: "shop", annotation: "HTTP"}
	app, _ := site.serve(t, listenAt(t, "127.0.0.1:0"), http.HandlerFunc(respondOK))
	p := startStreamedPod(t, map[string]endpoints.Answer{site.name: readyPods(app)})
	p.settings = []string{"accessLog.enabled: false"}
	p.deploy(site.objects(80))

	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)
	clients.Go(func() { visit(t.Context(), p.address(), abuser, 10*time.Millisecond) })
	for i := range 10 {
		clients.Go(func() { visit(t.Context(), p.address(), fmt.Sprint("127.0.2.", i), time.Second) })
	}
	time.Sleep(50 * time.Second) // most of the minute that counts as usual

	deny := func(networks string) *api.Result {
		p.defaults = "annotations: {denylist-source-range: '" + networks + "'}"
		return p.Try(p.render(site.objects(80)), &api.Canary{Observe: true})
	}

	if got := deny("127.0.2.0/29"); got.OK || got.Error.Stage != api.StageTraffic {
		t.Errorf("denying 8 of 10 visitors: %+v after %+v, want a rejection by traffic", got.Error, got.Observation)
	}
	if got := deny(abuser); !got.OK {
		t.Errorf("denying the abuser: %+v after %+v", got.Error, got.Observation)
	}

	for source, want := range map[string]int{abuser: http.StatusForbidden, "127.0.2.1": http.StatusOK} {
		if got := getFrom(t, source, p.address(), "/").status; got != want {
			t.Errorf("%s gets %d, want %d", source, got, want)
		}
	}
}

func TestCanary_KnowsTheAddressesOfTLSConnections(t *testing.T) {
	effort.SkipIfShort(t)
	metered := newMeteredPod(t)
	metered.startAgent()
	objects := gatewayYAML(tlsListenerFor("*.x.org")) + startTLSApp(t, "shop/pod") +
		tlsRouteYAML(1, "shop/db", "db.x.org", toPod) + annotate(tlsRouteYAML(1, "shop/office", "office.x.org", toPod), fromOffice)
	p := &passthroughPod{authPod: &authPod{t: t}, httpsPort: freeport.Reserve(t)}
	metered.startWorker(renderEdited(t, withGatewayAPI(t, passthroughOn), objects), "0.0.0.0:8443,:::8443", fmt.Sprint("127.0.0.1:", p.httpsPort))

	p.expectPeers("127.0.0.1", map[string]string{"db.x.org": "pod", "office.x.org": dropped})
	polling.Fast.Eventually(t, "the lines", 20*time.Second, func() error {
		got := metered.metrics.History.Total()
		return polling.Expect(got.Forwarded == 1 && got.Refused == 1 && got.Addressed == 2, "total = %+v, want an address for each kind", got)
	})
}
