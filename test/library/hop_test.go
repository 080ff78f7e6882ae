package library

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// With passthrough, each HTTPS connection takes a second hop within HAProxy. This file tests that hop.

var throughHop = flag.Bool("through-hop", false, "turn passthrough on in each test of the built-in template; golden files then differ")

func addHopIfAsked(t testing.TB, template *v1alpha1.HAProxyTemplateConfig) {
	if *throughHop {
		withGatewayAPI(t, passthroughOn)(template)
	}
}

// runThroughHop runs other tests as with the flag -through-hop.
func runThroughHop(t *testing.T, tests map[string]func(*testing.T)) {
	effort.SkipIfShort(t)
	previous := *throughHop
	t.Cleanup(func() { *throughHop = previous })

	*throughHop = true
	for name, test := range tests {
		t.Run(name, test)
	}
}

// editStreams replaces pairs of old and new text in the sections that passthrough adds.
func editStreams(template *v1alpha1.HAProxyTemplateConfig, edits ...string) {
	if snippet, found := template.Spec.TemplateSnippets["holdfast.streams"]; found {
		snippet.Template = strings.NewReplacer(edits...).Replace(snippet.Template)
		template.Spec.TemplateSnippets["holdfast.streams"] = snippet
	}
}

func TestHop_ChangesNothingForDecryptedHosts(t *testing.T) {
	runThroughHop(t, map[string]func(*testing.T){
		"Routing":                    TestIngressLibrary_Routing,
		"UnusableDefaultCertificate": TestIngressLibrary_UnusableDefaultCertificateAffectsOnlyItsUsers,
		"FallbackCertificate":        TestIngressLibrary_HostWithoutCertificateGetsFallback,
		"TLSHostsWithoutReload":      TestIngressLibrary_TLSHostsChangeWithoutReload,
		"ClientCertificates":         TestIngressLibrary_ClientCertificates,
		"ClientCAChanges":            TestIngressLibrary_ClientCAChangesEndEarlierAccess,
		"Protocols":                  TestIngressLibrary_ProtocolsWorkInEveryCombination,
		"QuietStreams":               TestIngressLibrary_ReadTimeoutKeepsQuietStreams,
		"StreamsAreNotDelayed":       TestIngressLibrary_StreamsAreNotDelayed,
		"IdleConnections":            TestIngressLibrary_IdleConnectionsOfOldWorkerUseCurrentConfiguration,
		"ClientAddress":              TestClientAddress_VisitorCannotChangeOrHideIt,
		"ClientAddressInRules":       TestClientAddress_InRules,
	})
}

func (p *passthroughPod) sessions() []haproxy.Session {
	client := haproxy.Client{WorkerSocket: filepath.Join(p.RunDir(), "worker.sock")}
	sessions, err := client.SessionsWithVersions(p.t.Context())
	if err != nil {
		p.t.Fatal(err)
	}
	return sessions
}

func (p *passthroughPod) awaitSessions(what string, done func([]haproxy.Session) bool) {
	p.t.Helper()
	polling.Fast.Eventually(p.t, "waiting until "+what, 30*time.Second, func() error {
		sessions := p.sessions()
		return polling.Expect(done(sessions), "%+v", sessions)
	})
}

// The frontend web gives up on these clients, which does not end the outer connection.
func TestHop_EndsAbandonedConnections(t *testing.T) {
	effort.SkipIfShort(t)
	for name, bytes := range map[string]int{"client never closes": 1, "client never reads": 64 << 20} {
		t.Run(name, func(t *testing.T) {
			p := startPassthroughPod(t)
			p.edits = []string{"client-fin 60s", "client-fin 1s", "tcp-ut 5m", "tcp-ut 2s", "timeout client 60s", "timeout client 1s"}
			p.base = startApp(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, bytes)) })
			p.deploy("")

			_, connection := p.reach("", "shop.example")
			_, _ = io.WriteString(connection, "GET / HTTP/1.1\r\nHost: shop.example\r\nConnection: close\r\n\r\n")
			p.awaitSessions("the connection has ended", func(all []haproxy.Session) bool { return len(all) == 0 })
		})
	}
}

// A decrypted connection counts twice against HAProxy's global limit.
func TestHop_KeepsConnectionLimit(t *testing.T) {
	effort.SkipIfShort(t)
	const clients = 300
	p := startPassthroughPod(t, "limits.probeConnections: 10", fmt.Sprint("limits.maxConnections: ", clients+20))
	p.edits = []string{"http-request 10s", "http-request 1h", "timeout client 60s", "timeout client 1h"} // no idle client makes room
	p.deploy("")
	for i := range clients {
		if peer, _ := p.reach("", "shop.example"); peer != decrypted {
			t.Fatalf("connection %d was %s", i, peer)
		}
	}
}

// As a last resort, the memory guard ends all sessions of a server with blocked uploads. For the hop's only server, those
// are all HTTPS connections.
func TestHop_StalledUploadBlocksOnlyItsOwnServer(t *testing.T) {
	p := startPassthroughPod(t)
	p.base = startApp(t, func(http.ResponseWriter, *http.Request) { <-t.Context().Done() })
	p.deploy("")

	_, connection := p.reach("", "shop.example")
	_, err := io.WriteString(connection, "PUT / HTTP/1.1\r\nHost: shop.example\r\nContent-Length: 9000000000\r\n\r\n")
	for chunk := make([]byte, 1<<20); err == nil; {
		_ = connection.SetWriteDeadline(time.Now().Add(time.Second))
		_, err = connection.Write(chunk)
	}

	isBlocked := func(s haproxy.Session) bool { return s.Blocked }
	p.awaitSessions("the upload stalls", func(all []haproxy.Session) bool { return slices.ContainsFunc(all, isBlocked) })
	for _, s := range p.sessions() {
		if s.Blocked && s.Backend != "shop_web_80" {
			t.Errorf("the memory guard could choose the server of %+v", s)
		}
	}
}

// Before some updates, the agent waits for each session that is being routed.
func TestHop_SilentClientDelaysNoUpdate(t *testing.T) {
	p := startPassthroughPod(t)
	p.deploy("")
	p.dial("")
	p.awaitSessions("HAProxy has accepted the client", func(all []haproxy.Session) bool { return len(all) > 0 })
	if all := p.sessions(); slices.ContainsFunc(all, func(s haproxy.Session) bool { return s.Routing }) {
		t.Errorf("the agent would wait for the client: %+v", all)
	}
}

func TestPassthrough_OneHostCannotTakeAllConnections(t *testing.T) {
	effort.SkipIfShort(t)
	const clients = 300
	p := startPassthroughPod(t, "limits.probeConnections: 10", fmt.Sprint("limits.maxConnections: ", clients+20))
	p.deploy(gatewayYAML(tlsListenerFor("*.x.org")) + startTLSApp(t, "blog/other") +
		tlsRouteYAML(1, "shop/db", "db.x.org", toPod) + tlsRouteYAML(1, "blog/db", "other.x.org", "backendRefs: [{name: other, port: 80}]"))

	held := 0
	for range clients {
		if peer, _ := p.reach("", "db.x.org"); peer != dropped {
			held++
		}
	}
	if held < clients/2 || held > clients*3/4 {
		t.Errorf("one host holds %d of %d connections, want between a half and three quarters", held, clients)
	}

	p.expectPeers("", map[string]string{"other.x.org": "other"})
	_, connection := p.reach("", "shop.example")
	if got := getOver(t, connection, "shop.example"); got.status != http.StatusOK {
		t.Errorf("a decrypted host got %d", got.status)
	}
}
