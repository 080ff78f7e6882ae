package library

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
)

// Suppose that an endpoint leads back to a proxy. Each round of a connection would take another slot.
func TestPassthrough_BreaksLoops(t *testing.T) {
	p := startPassthroughPod(t)
	relay, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer relay.Close()

	var rounds atomic.Int64
	go func() {
		for {
			from, err := relay.Accept()
			if err != nil {
				return
			}

			rounds.Add(1)
			go relayTo(from, p.httpsPort)
		}
	}()

	p.deploy(gatewayYAML(tlsListenerFor("*.x.org")) + loginYAML("blog", relay.Addr().(*net.TCPAddr).Port) +
		tlsRouteYAML(1, "blog/loop", "loop.x.org", "backendRefs: [{name: login, port: 80}]") + tlsRouteYAML(1, "shop/db", "db.x.org", toPod))
	p.expectPeers("", map[string]string{"loop.x.org": dropped})
	if got := rounds.Load(); got == 0 || got > 10 {
		t.Errorf("the connection passed through %d times, want 1 to 10", got)
	}

	// These connections stay open, and are no loop.
	for range 20 {
		if peer, _ := p.reach("", "db.x.org"); peer != "pod" {
			t.Fatalf("a connection to another host reached %q", peer)
		}
	}
}

// relayTo forwards a connection to a local port until that side closes it.
func relayTo(from net.Conn, port int) {
	defer from.Close()
	to, err := net.DialTCP("tcp", nil, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port})
	if err != nil {
		return
	}
	defer to.Close()

	go func() { _, _ = io.Copy(to, from) }()
	_, _ = io.Copy(from, to)
}

// A team that moves an Ingress to a TLSRoute often copies its annotations.
func TestPassthrough_AcceptsAnnotationsThatAskForIt(t *testing.T) {
	route := `---
{apiVersion: gateway.networking.k8s.io/v1, kind: TLSRoute, metadata: {namespace: shop, name: db,
 annotations: {nginx.ingress.kubernetes.io/ssl-passthrough: 'true', haproxy.org/ssl-passthrough: 'true'}},
 spec: {parentRefs: [{namespace: edge, name: public}], hostnames: [db.x.org], rules: [{` + toPod + `}]}}
`
	p := startPassthroughPod(t)
	out := p.render(gatewayYAML(tlsListenerFor("*.x.org")) + route)
	p.Deploy(out.Output)

	p.expectPeers("", map[string]string{"db.x.org": "pod"})
	if problems := fmt.Sprint(out.Problems); strings.Contains(problems, "TLSRoute") {
		t.Errorf("problems: %s", problems)
	}
}
