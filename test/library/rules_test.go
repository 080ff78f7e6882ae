package library

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// Ordinary paths skip normalization. No path may be routed or forwarded differently because of that.
func TestIngressLibrary_SkipsNormalizationOnlyWhereItHasNoEffect(t *testing.T) {
	out := renderEdited(t, withSetting(`accessLog.enabled: false`), startApp(t, respondOK))
	// The backend responds with the path that was routed and the target that it would forward.
	shipped := strings.Replace(string(out.Configuration), "backend shop_web_80\n",
		"backend shop_web_80\n    http-request return status 200 content-type text/plain lf-string \"%[var(txn.path)] %[url]\"\n", 1)
	unconditional := regexp.MustCompile(`(?m)(set-var\(txn.pathq\) pathq|normalize-uri .*) if .*$`).ReplaceAllString(shipped, "$1")
	if unconditional == shipped {
		t.Fatal("the configuration has no conditions for normalization")
	}
	skipping := dial(t, startProxy(t, out.Output, shipped).web)
	always := dial(t, startProxy(t, out.Output, unconditional).web)
	defer func() {
		_ = skipping.Close()
		_ = always.Close()
	}()

	pieces := []string{"", "/", ".", "..", ";", "?", "%2e", "%2f"}
	targets := []string{"http://shop.example", "http://shop.example?/../a", "http://shop.example/a/../b", "http://shop.example/a"}
	for _, a := range pieces {
		for _, b := range pieces {
			targets = append(targets, "/"+a+b+"/y")
			for _, c := range pieces {
				targets = append(targets, "/x"+a+b+c)
			}
		}
	}
	for c := '!'; c <= '~'; c++ {
		if c != '#' { // HAProxy rejects it and closes the connection
			targets = append(targets, fmt.Sprintf("/%c/a%c", c, c))
		}
	}
	slices.Sort(targets)
	for _, target := range slices.Compact(targets) {
		request := []string{"GET " + target + " HTTP/1.1", "Host: shop.example"}
		got := exchange(t, skipping, request...)
		want := exchange(t, always, request...)
		if got.status != want.status || got.body != want.body {
			t.Errorf("%s: response = %d %q, want %d %q", target, got.status, got.body, want.status, want.body)
		}
	}
}

// spoofableHeaders returns header names from which applications learn about the client.
func spoofableHeaders() []string {
	names := strings.Fields(`Forwarded Forwarded-For X-Forwarded X-Forwarded-Prefix X_Forwarded_For X_forwarded-Proto X-Original
		X-Original-Uri X-Original-Method X-Original-Host X-Original-Proto X-Original-For X_Scheme X_Original_URL X.Original.Host X_Real_IP
		X-Original-Url X-Amzn-Client-Ip X-Url-Scheme X-Host X-Rewrite-Url Front-End-Https Cf-Pseudo-Ipv4 X-Envoy-Internal Ssl-Client-Verify X-Ssl-Client-Dn`)
	for _, subject := range strings.Fields("Client Real Remote User Proxyuser Socket Connecting Originating") {
		for _, form := range strings.Fields("%sip X-%s-Ip Cf-%s-Ipv6 X_Azure_%s_Addr X-%sADDR") {
			names = append(names, fmt.Sprintf(form, subject))
		}
	}
	return names
}

var uuidPattern = regexp.MustCompile(`^[0-9a-f-]{36}$`)

func TestIngressLibrary_ForwardingHeaders(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		for name, values := range r.Header {
			_, _ = fmt.Fprintf(w, "%s: %s\n", strings.ToLower(name), strings.Join(values, "|"))
		}
	})
	// received returns the application's view of a request. Repeated headers are joined with "|".
	received := func(t *testing.T, source, address string, headers ...string) map[string]string {
		t.Helper()
		response := getFrom(t, source, address, "/", headers...)
		if response.status != http.StatusOK {
			t.Fatalf("%q: status = %d, want 200", headers, response.status)
		}
		got := map[string]string{}
		for line := range strings.Lines(response.body) {
			name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
			got[name] = uuidPattern.ReplaceAllString(value, "generated")
		}
		return got
	}
	// Each case lists how the received headers differ from those of a request without headers.
	type changes map[string]string
	const chain, absent = "x-original-forwarded-for", "(absent)"
	type testCase struct {
		send               []string
		untrusted, trusted changes
	}
	forAll := func(want changes, send ...string) testCase { return testCase{send, want, want} }
	tests := []testCase{
		forAll(nil),
		{send: []string{"X-Forwarded-Proto: https"}, trusted: changes{"x-forwarded-port": "443", "x-forwarded-proto": "https"}},
		{send: []string{"X-Forwarded-Proto: a", "x-forwarded-proto: b"}, trusted: changes{"x-forwarded-port": "443", "x-forwarded-proto": "a|b"}},
		{send: []string{"X-Forwarded-Host: a, b"}, trusted: changes{"x-forwarded-host": "a, b"}},
		{send: []string{"X-Forwarded-Proto:", "X-Forwarded-Host:"}, trusted: changes{"x-forwarded-port": "443", "x-forwarded-proto": "", "x-forwarded-host": ""}},
		{send: []string{"X-Forwarded-For: 192.0.2.1"}, trusted: changes{"x-forwarded-for": "192.0.2.1", "x-real-ip": "192.0.2.1", chain: "192.0.2.1"}},
		{
			send:    []string{"X-Forwarded-For: 127.0.0.1, 198.51.100.7", "X-Original-Forwarded-For: forged"},
			trusted: changes{"x-forwarded-for": "198.51.100.7", "x-real-ip": "198.51.100.7", chain: "127.0.0.1, 198.51.100.7"},
		},
		{send: []string{"X-Forwarded-For: 127.0.0.1, unknown"}, trusted: changes{"x-forwarded-for": absent, "x-real-ip": absent, chain: "127.0.0.1, unknown"}},
		{send: []string{`X-Forwarded-For: ", 192.0.2.1`}, trusted: changes{"x-forwarded-for": "192.0.2.1", "x-real-ip": "192.0.2.1", chain: `", 192.0.2.1`}},
		{
			send:    []string{"X-Forwarded-Scheme: a", "X-Scheme: a", "X-Scheme: b", "X-Original-Forwarded-Host:"},
			trusted: changes{"x-forwarded-scheme": "http", "x-scheme": "http", "x-original-forwarded-host": "shop.example"},
		},
		forAll(nil, "Proxy: a", "X-Original-Forwarded-For: a", "X_Original.Forwarded-For: a"),
		{
			send:    []string{"X-Forwarded-For: 192.0.2.6, 2001:db8::1", "X-Forwarded-For: 127.0.0.2", "X-Real-IP: 192.0.2.6"},
			trusted: changes{"x-forwarded-for": "2001:db8::1", chain: "192.0.2.6, 2001:db8::1, 127.0.0.2", "x-real-ip": "2001:db8::1"},
		},
		{send: []string{"X-Forwarded-Port: 81"}, trusted: changes{"x-forwarded-port": "81"}},
		forAll(nil, "X-Real-IP: 192.0.2.1"),
		forAll(changes{"x-request-id": "trace-1"}, "X-Request-ID: trace-1", "X-Request-ID: a b"),
		forAll(nil, `X-Request-ID: a" b`, "X-Request-ID: valid"),
		forAll(nil, "X-Request-ID: "+strings.Repeat("a", 129)),
		forAll(nil, "X-Request-ID:"),
		forAll(nil, "Connection: X-Forwarded-For", "Connection: X-Forwarded-Proto"),
		forAll(nil, "Connection: Upgrade", "Upgrade: h2c"),
		forAll(nil, "Connection: Upgrade", "Upgrade: other, tls/1.3"),
		forAll(nil, "Connection: Upgrade", "Upgrade: other, H2C-14", "Upgrade: another"),
		forAll(changes{"connection": "upgrade", "upgrade": "other"}, "Connection: X-Forwarded-For, Upgrade", "Connection: X-Forwarded-Host", "Upgrade: other"),
	}
	for _, name := range spoofableHeaders() {
		if name == "X-Real-Ip" || name == "X-Rewrite-Url" || strings.ContainsAny(name, "_.") {
			tests = append(tests, forAll(nil, name+": a"))
			continue
		}
		tests = append(tests, testCase{send: []string{name + ": a", name + ": b"}, trusted: changes{strings.ToLower(name): "a|b"}})
	}
	for _, name := range strings.Fields(`X-Zip X-Ip X-Client-Id X-Unreal-Ip X-Client-Ip-Country X-Proxy X-Hostname X-Originally X-Original-Filename X-Original-Format X_Original_Size X-Email-Addr
		X-Amz-Meta-Client-Ip X-Amz-Meta-remote_addr X-Amz-User-Ip X-Goog-Meta-Client-Ip X-Ms-Meta-ClientIp`) {
		tests = append(tests, forAll(changes{strings.ToLower(name): "a"}, name+": a"))
	}
	for _, peer := range []struct {
		name, trustedProxies string
		trusted              bool
	}{
		{"no trusted proxies", `[]`, false}, {"untrusted peer", `["127.0.0.3"]`, false}, {"trusted peer", `["127.0.0.2"]`, true},
	} {
		t.Run(peer.name, func(t *testing.T) {
			address := serveOnTCP(t, objects, withSetting(`listeners.trustedProxies: `+peer.trustedProxies))
			for _, tc := range tests {
				want := map[string]string{
					"cdn-loop": "holdfast", "x-forwarded-for": "127.0.0.2", "x-forwarded-host": "shop.example", "x-forwarded-proto": "http",
					"x-forwarded-port": "80", "x-real-ip": "127.0.0.2", "x-request-id": "generated",
				}
				if peer.trusted {
					maps.Copy(want, tc.trusted)
				} else {
					maps.Copy(want, tc.untrusted)
				}
				maps.DeleteFunc(want, func(_, value string) bool { return value == absent })
				if diff := cmp.Diff(want, received(t, "127.0.0.2", address, tc.send...)); diff != "" {
					t.Errorf("%q: received headers (-want +got):\n%s", tc.send, diff)
				}
			}
		})
	}
}
