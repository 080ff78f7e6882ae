package server

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

// The tests in test/library send requests through HAProxy.

func writeFile(t *testing.T, dir, name, content string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func newRequest(p policy.Policy, credentials string) *request {
	header := textproto.MIMEHeader{"Host": {"shop.example"}, "Authorization": {"Basic " + base64.StdEncoding.EncodeToString([]byte(credentials))}}
	return &request{policy: p.Encode(), Request: policy.Request{Method: "GET", URI: "/", Header: header}}
}

func TestMatchesHash_SupportsCommonSchemes(t *testing.T) {
	for _, hash := range []string{
		"$apr1$abcdefgh$h9FWgUz3n9YxylKLlR5SQ/",
		"$1$abcdefgh$cHJi5PXp/ki/ktXzqlk6I1",
		"$2y$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW",
		"$5$salt$kpa26zwgX83BPSR8d7w93OIXbFt/d3UOTZaAu5vsTM6",
		"$6$rounds=1000$salt$HNxBeBnDfSfUrTj6KiLnmd7tGCvHEmcExh8kl/S0cZ5WrCciNZgfhbpkeFQ4JfkHX.8vPq45lY0iINnCx1Lkm.",
		"{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=",
		"{SSHA}gVK8WC9YyFT1gMsQHTGCgT3sSv5zYWx0",
	} {
		if !matchesHash(hash, "secret") || matchesHash(hash, "Secret") || matchesHash(hash, hash) {
			t.Errorf("%s must match only its password", hash)
		}
	}
	for _, hash := range []string{"", "secret", "{PLAIN}secret", "$2y$13$" + strings.Repeat("a", 53), "$5$rounds=100001$salt$" + strings.Repeat("a", 43)} {
		if policy.IsSupportedHash(hash) || matchesHash(hash, "secret") {
			t.Errorf("%q is supported", hash)
		}
	}
}

func TestBasicAuth_FloodDelaysOtherNamespacesByOneHash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		writeFile(t, dir, "users", "#comment:right\nann:right\n")
		s := New(dir)
		s.basic.matches = func(hash, password string) bool {
			time.Sleep(time.Second)
			return hash == password
		}
		try := func(namespace, credentials string) string {
			began := time.Now()
			v := s.authenticate(t.Context(), newRequest(policy.Policy{Namespace: namespace, Basic: &policy.Basic{File: "users"}}, credentials))
			return fmt.Sprint(v.status, " after ", time.Since(began))
		}
		var flood sync.WaitGroup
		for range 2 * maxWaitingPerNamespace {
			flood.Go(func() { try("flooded", "ann:wrong") })
		}
		synctest.Wait()
		got := []string{try("flooded", "ann:wrong"), try("other", "ann:right"), try("flooded", "ann:right")}
		flood.Wait()
		got = append(got, try("other", "#comment:right"))
		writeFile(t, dir, "users", "ann:changed\n")
		got = append(got, try("other", "ann:right"))
		if diff := cmp.Diff([]string{"503 after 0s", "200 after 2s", "200 after 0s", "401 after 1s", "401 after 1s"}, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

func TestBasicAuth_ClientsAndHostsTakeTurns(t *testing.T) {
	// The flood replaces # with a number. The sign-in is for the host b.
	for _, tc := range []struct{ name, floodClient, floodSite, client string }{
		{"another client and host", "192.0.2.1", "a", "192.0.2.200"},
		{"the same host", "192.0.2.1", "b", "192.0.2.200"},
		{"the same address", "192.0.2.1", "a", "192.0.2.1"},
		{"a flood of many hosts", "192.0.2.1", "a#", "192.0.2.200"},
		{"a flood from many addresses", "192.0.2.#", "a", "192.0.2.200"},
		{"a flood from an IPv6 network", "2001:db8::#", "b", "2001:db8:1::1"},
		{"mapped addresses", "::ffff:192.0.2.1", "b", "::ffff:192.0.2.200"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				writeFile(t, dir, "users", "ann:right\n")
				s := New(dir)
				s.basic.matches = func(hash, password string) bool {
					time.Sleep(time.Second)
					return hash == password
				}
				try := func(client, site, credentials string) int {
					r := newRequest(policy.Policy{Namespace: "shop", Basic: &policy.Basic{File: "users"}}, credentials)
					r.Client = client
					r.site = site
					return s.authenticate(t.Context(), r).status
				}
				var flood sync.WaitGroup
				defer flood.Wait()
				for i := range 600 {
					numbered := strings.NewReplacer("#", fmt.Sprint(i%30)).Replace
					flood.Go(func() { try(numbered(tc.floodClient), numbered(tc.floodSite), "ann:wrong") })
					synctest.Wait()
				}
				began := time.Now()
				if status := try(tc.client, "b", "ann:right"); status != http.StatusOK || time.Since(began) != 2*time.Second {
					t.Errorf("status %d after %s, want 200 after two hashes", status, time.Since(began))
				}
			})
		})
	}
}

func TestAdmission_ReservesRoomForEveryNamespace(t *testing.T) {
	var a admission
	var got []int
	for _, namespace := range []string{"a", "b", "c", "d", "e"} {
		admitted := 0
		for range maxWaiting {
			if _, ok := a.enter(groupsOf(namespace, &request{})); ok {
				admitted++
			}
		}
		got = append(got, admitted)
	}
	if diff := cmp.Diff([]int{256, 256, 256, 16, 16}, got); diff != "" {
		t.Errorf("admitted requests (-want +got):\n%s", diff)
	}
}

func TestExternalAuth_Targets(t *testing.T) {
	secure := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer secure.Close()
	broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		connection, _, _ := http.NewResponseController(w).Hijack()
		fmt.Fprint(connection, "HTTP/1.1 200 OK\r\nSet-Cookie: token\x00\r\n\r\n")
		connection.Close()
	}))
	defer broken.Close()
	dir := t.TempDir()
	s := New(dir)
	defer s.external.close()
	pods := policy.Target{Backend: "b", TLS: true}
	live := "server c " + secure.Listener.Addr().String()
	for _, tc := range []struct {
		name, configuration string
		target              policy.Target
		want                int
	}{
		{"dead pods are skipped", "backend b from tls\nserver a 127.0.0.1:1\nserver b [::1]:1\n" + live, pods, 200},
		{"a removed pod is forgotten", "backend b\nbackend other\n" + live, pods, 500},
		{"an untrusted certificate", "", policy.Target{Address: secure.Listener.Addr().String(), TLS: true}, 500},
		{"a malformed response", "", policy.Target{Address: broken.Listener.Addr().String()}, 500},
		{"no target", "", policy.Target{}, 403},
	} {
		t.Run(tc.name, func(t *testing.T) {
			writeFile(t, dir, "haproxy.cfg", tc.configuration)
			p := policy.Policy{External: &policy.External{Path: "/", Query: "token", Targets: map[string]policy.Target{policy.AllHosts: tc.target}}}
			for range 5 {
				if v := s.authenticate(t.Context(), newRequest(p, "")); v.status != tc.want || strings.Contains(fmt.Sprint(v.err), "token") {
					t.Fatalf("status %d with error %v, want %d and no credentials", v.status, v.err, tc.want)
				}
			}
		})
	}
}

func TestAuthenticate_DeniesWithUnusablePolicy(t *testing.T) {
	for _, text := range []string{"", "{}", "null", `{"any":true}`, `{"basic":{"file":"missing"}}`, `{"basic":{"file":"../x"}}`, `{"basic":{},"new":1}`} {
		r := newRequest(policy.Policy{}, "ann:secret")
		r.policy = text
		if v := New(t.TempDir()).authenticate(t.Context(), r); v.status < http.StatusForbidden {
			t.Errorf("policy %q: status %d", text, v.status)
		}
	}
}

func FuzzServeConnection(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x16\x03\x00\x00\x00\x01\x01\x01\x01m\x01\x07headers\x09\x02\x00\x00"))
	f.Add([]byte("\x00\x00\x00\x08\x01\x00\x00\x00\x01\x00\x00\x7f"))
	s := New(f.TempDir())
	f.Fuzz(func(t *testing.T, data []byte) {
		decodeHeaders(data)
		_ = s.serveConnection(t.Context(), struct {
			io.Reader
			io.Writer
		}{bytes.NewReader(data), io.Discard})
	})
}
