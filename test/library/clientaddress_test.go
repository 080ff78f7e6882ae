package library

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const reportSource = "http-request set-header Seen %[src]/%[var(txn.peer)]"

// serveClientReports starts a proxy behind a load balancer. The application responds with the addresses that it and the
// rule reportSource saw. /office admits only 192.0.2.7 and 2001:db8::7. nextClient returns the next logged address.
func serveClientReports(t *testing.T, rules string) (address string, nextClient func() string) {
	t.Helper()
	objects := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.Header["X-Forwarded-For"], r.Header["X-Real-Ip"], r.Header["Seen"])
	}) + annotatedYAML("/office", "allowlist-source-range: '192.0.2.7,2001:db8::7'")
	out := renderEdited(t, withRules(t, rules, behindBalancer), objects)

	socket, next := listenForLog(t)
	configuration := strings.ReplaceAll(string(out.Configuration), "log stdout len", "log "+socket+" len")
	return startOnTCP(t, out.Output, configuration, "127.0.0.1"), func() string {
		_, rest, _ := strings.Cut(next(), `client="`)
		client, _, _ := strings.Cut(rest, `"`)
		return client
	}
}

func TestClientAddress_VisitorCannotChangeOrHideIt(t *testing.T) {
	const newLine = "\r\nX-Forwarded-For: "
	for name, rules := range map[string]string{"plain": "", "rules": reportSource} {
		t.Run(name, func(t *testing.T) {
			address, nextClient := serveClientReports(t, rules)
			// A load balancer sends the requests of many visitors on one connection.
			connection := dialTCP(t, balancer, address)
			defer func() { _ = connection.Close() }()

			random := rand.New(rand.NewPCG(1, 1))
			oneOf := func(words ...string) string { return words[random.IntN(len(words))] }
			for range effort.Choose(5000, 300) {
				forged := ""
				for range random.IntN(12) {
					forged += oneOf(`"`, `"`, `\`, `\"`, "'", ",", ",", " ", "\t", ";", "[", "]", "]:1", ":", "%", `\1`, "%[src]", "\xff", "unknown",
						"192.0.2.7", "[2001:db8::7]:1", "203.0.113.9", balancer, newLine)
				}
				if random.IntN(50) == 0 {
					forged += strings.Repeat(oneOf(`",""`, ",,,,", "]:1,", "xxxx"), 5000)
				}
				visitor := oneOf("192.0.2.7", "2001:db8::7", "198.51.100.8", "2001:db8::8")
				header := "X-Forwarded-For: " + forged + oneOf(", ", ",", newLine) + oneOf(visitor, net.JoinHostPort(visitor, "50123")) + oneOf("", ", "+balancer)
				path := oneOf("/", "/office")

				got := exchange(t, connection, "GET "+path+" HTTP/1.1", "Host: shop.example", header)
				seen := ""
				if rules != "" {
					seen = visitor + "/" + balancer
				}
				want := fmt.Sprintf("200 [%s] [%s] [%s]", visitor, visitor, seen)
				if path == "/office" && !strings.HasSuffix(visitor, "7") {
					want = "403"
				}
				if response := fmt.Sprint(got.status, " ", got.body); !strings.HasPrefix(response, want) {
					t.Fatalf("%s with %q: response = %q, want %q", path, header, response, want)
				}
				if logged := nextClient(); logged != visitor {
					t.Fatalf("%q: the log has the client %s, want %s", header, logged, visitor)
				}
			}
		})
	}
}

func TestClientAddress_InRules(t *testing.T) {
	address, nextClient := serveClientReports(t, reportSource+`
		http-request set-header X-Forwarded-For %[req.fhdr(As-Header)] if { req.fhdr(As-Header) -m found }
		http-request set-src req.hdr_ip(As-Source)`)
	for _, tc := range []struct{ name, peer, path, forwarded, header, want, logged string }{
		{"unknown client", balancer, "/", "unknown", "A: b", "[] [] [0.0.0.0/127.0.0.2]", "0.0.0.0"},
		{"untrusted peer", "127.0.0.3", "/", "192.0.2.7", "As-Header: 192.0.2.7", "[127.0.0.3] [127.0.0.3] [127.0.0.3/127.0.0.3]", "127.0.0.3"},
		{"rule sets the header", balancer, "/office", "198.51.100.8", "As-Header: 192.0.2.7", "[192.0.2.7] [192.0.2.7] [198.51.100.8/127.0.0.2]", "192.0.2.7"},
		{"rule repairs the header", balancer, "/office", "unknown", "As-Header: 192.0.2.7", "[192.0.2.7] [192.0.2.7] [0.0.0.0/127.0.0.2]", "192.0.2.7"},
		{"rule sets the source", balancer, "/office", "198.51.100.8", "As-Source: 192.0.2.7", "[192.0.2.7] [192.0.2.7] [198.51.100.8/127.0.0.2]", "192.0.2.7"},
	} {
		got := getFrom(t, tc.peer, address, tc.path, "X-Forwarded-For: "+tc.forwarded, tc.header).body
		if logged := nextClient(); got != tc.want || logged != tc.logged {
			t.Errorf("%s: the pod got %q and the log %s, want %q and %s", tc.name, got, logged, tc.want, tc.logged)
		}
	}
}
