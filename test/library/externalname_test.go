package library

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// startDNS answers queries from records, which maps fully qualified names to addresses.
func startDNS(t *testing.T, records *sync.Map) (address string) {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	t.Cleanup(func() { _ = conn.Close() })
	serving.Go(func() {
		buffer := make([]byte, 1500)
		for {
			var query dnsmessage.Message
			n, peer, err := conn.ReadFrom(buffer)
			if err != nil || query.Unpack(buffer[:n]) != nil {
				return
			}
			question := query.Questions[0]
			answer := dnsmessage.Message{Header: dnsmessage.Header{ID: query.ID, Response: true}, Questions: query.Questions}
			header := dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class}
			record, _ := records.Load(question.Name.String())
			switch ip, err := netip.ParseAddr(fmt.Sprint(record)); {
			case err != nil:
				answer.RCode = dnsmessage.RCodeNameError
			case ip.Is4() && question.Type == dnsmessage.TypeA:
				answer.Answers = []dnsmessage.Resource{{Header: header, Body: &dnsmessage.AResource{A: ip.As4()}}}
			case ip.Is6() && question.Type == dnsmessage.TypeAAAA:
				answer.Answers = []dnsmessage.Resource{{Header: header, Body: &dnsmessage.AAAAResource{AAAA: ip.As16()}}}
			}
			packed, _ := answer.Pack() // the message is well-formed
			_, _ = conn.WriteTo(packed, peer)
		}
	})
	return conn.LocalAddr().String()
}

// externalYAML routes the path /service of shop.example to an ExternalName Service.
func externalYAML(service, externalName string, port int) string {
	return ingressYAML(1, "shop", service, "shop.example", strings.Replace(pathToWeb("/"+service), "name: web", "name: "+service, 1)+"}") +
		fmt.Sprintf("---\n{apiVersion: v1, kind: Service, metadata: {namespace: shop, name: %s}, spec: {type: ExternalName, externalName: %q, ports: [{port: 80, targetPort: %d}]}}\n",
			service, externalName, port)
}

func TestIngressLibrary_ExternalNameChecksEveryAddress(t *testing.T) {
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Header.Get("Destination")) }))
	defer app.Close()
	const never = "127.0.0.1 127.9.9.9 0.0.0.0 169.254.169.254 100.100.100.200 224.0.0.1 ::1 :: ::ffff:127.0.0.1 ::ffff:169.254.169.254 ::127.0.0.1 " +
		"64:ff9b::a9fe:a9fe 2002:7f00:1:: fe80::1 fd00:ec2::254 "
	for name, tc := range effort.Cases(map[string]struct{ options, allowed, denied string }{
		"public": {`"namespaces":["shop"],"deniedNetworks":["203.0.113.0/24"]`, "192.0.2.1 2001:db8::1", never + "10.96.0.1 ::ffff:10.96.0.1 fd12::1 203.0.113.9 absent"},
		"listed": {`"namespaces":["*"],"allowedNetworks":["0.0.0.0/1","169.254.169.254","::1","fc00::/7"]`, "10.96.0.1 fd12::1", never + "192.0.2.1 2001:db8::1"},
		"others": {`"namespaces":["blog"]`, "", "192.0.2.1"},
		"off":    {"", "", "192.0.2.1"},
	}) {
		t.Run(name, func(t *testing.T) {
			var records sync.Map
			var objects string
			want := map[string]string{}
			add := func(externalName, destination string) {
				service := fmt.Sprint("s", len(want))
				objects += externalYAML(service, externalName, portOf(t, app))
				want["/"+service] = destination
			}
			for i, ip := range strings.Fields(tc.allowed + " " + tc.denied) {
				host := fmt.Sprintf("host-%d.example.", i)
				records.Store(host, ip)
				destination := ""
				if i < len(strings.Fields(tc.allowed)) {
					destination = ip
				}
				add(host, destination)
				if !strings.Contains(ip, ":") {
					add(ip, destination)
				}
			}
			for _, hostile := range []string{"localhost", "127.1", "0177.0.0.1", "host-0.example:80", "host-0.example\nx y", strings.Repeat("a", 64) + ".example"} {
				add(hostile, "")
			}
			out := renderEdited(t, func(template *v1alpha1.HAProxyTemplateConfig) {
				rendertest.SetSettings(template, `tenants.externalNames: {`+tc.options+`}`)
			}, objects)
			// Report the destination, and then replace it, so that no connection leaves this machine.
			address := startOnTCP(t, out.Output, strings.NewReplacer("parse-resolv-conf", "nameserver test "+startDNS(t, &records),
				"set-dst var(txn.address)", "set-dst var(txn.address)\n    http-request set-header Destination %[dst]\n    http-request set-dst ipv4(127.0.0.1)",
			).Replace(string(out.Configuration)), "127.0.0.1")
			for path, destination := range want {
				got := getFrom(t, "127.0.0.1", address, path)
				if destination == "" && got.status != http.StatusServiceUnavailable || destination != "" && got.body != destination {
					t.Errorf("%s: response = %d %q, want the destination %q, or 503 if that is empty", path, got.status, got.body, destination)
				}
			}
			records.Store("host-0.example.", "127.0.0.1")
			if got := getFrom(t, "127.0.0.1", address, "/s0"); got.body == "127.0.0.1" {
				t.Error("a name that was allowed before reached a loopback address")
			}
		})
	}
}

func TestIngressLibrary_ExternalNameWithoutDNSFailsAlone(t *testing.T) {
	effort.SkipIfShort(t)
	out := renderEdited(t, func(template *v1alpha1.HAProxyTemplateConfig) {
		rendertest.SetSettings(template, `tenants.externalNames: {"namespaces":["*"]}`)
	}, startApp(t, respondOK)+externalYAML("external", "host.example", 80))
	address := startOnTCP(t, out.Output, strings.Replace(string(out.Configuration), "parse-resolv-conf", "nameserver test 127.0.0.1:1", 1), "127.0.0.1")
	for path, want := range map[string]int{"/": http.StatusOK, "/external": http.StatusServiceUnavailable} {
		if got := getFrom(t, "127.0.0.1", address, path).status; got != want {
			t.Errorf("%s: status = %d, want %d", path, got, want)
		}
	}
}

func TestIngressLibrary_ExternalNameAndHashEditsNeedNoReload(t *testing.T) {
	effort.SkipIfShort(t)
	// Allow the loopback address, so that the requests can arrive.
	p := startProtocolPod(t, "{{ trim . }}", `{{ trim . | replace "127.0.0.0/8" "127.1.0.0/16" }}`, "parse-resolv-conf", "nameserver test 127.0.0.1:1")
	p.settings = []string{`tenants.externalNames: {"namespaces":["*"]}`}
	p.deploy()
	for i, annotation := range []string{"", "", "upstream-hash-by: $uri", "limit-rps: '5'", ""} {
		app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, i) }))
		defer app.Close()
		p.objects = externalYAML("web", "127.0.0.1", portOf(t, app))
		if annotation != "" {
			p.objects = servingYAML(portOf(t, app), "{addresses: [127.0.0.1]}") + annotatedYAML("/web", annotation)
		}
		if p.deploy() {
			t.Errorf("edit %d reloaded HAProxy", i)
		}
		if got := getFrom(t, "127.0.0.1", fmt.Sprint("127.0.0.1:", p.httpPort), "/web"); got.body != fmt.Sprint(i) {
			t.Errorf("edit %d: response = %v", i, got)
		}
	}
}
