package library

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// With hostNetwork, every process on the node shares the pod's abstract sockets and loopback
// addresses. The handover socket trusts the client address that it is told, so it must be neither.
func TestIngressLibrary_HandoverSocketIsOnlyInPrivateDirectory(t *testing.T) {
	out := renderObjects(t, ingressYAML(1, "shop", "site", "shop.example", rootToWeb+"}"))
	p := startIngress(t, out.Output)
	dir := filepath.Dir(p.web)
	// startIngress has replaced each port, and the agent's directory, with a socket in dir.
	want := []string{dir + "/8080.sock", dir + "/8404.sock", dir + "/8405.sock", dir + "/h"}
	if diff := cmp.Diff(want, unixListeners(t, p.process.Pid)); diff != "" {
		t.Errorf("listening Unix sockets (-want +got):\n%s", diff)
	}
	connection := dial(t, dir+"/h")
	defer func() { _ = connection.Close() }()
	if _, err := fmt.Fprint(connection, "PROXY TCP4 192.0.2.7 192.0.2.1 50000 8080\r\n"); err != nil {
		t.Fatal(err)
	}
	if got := exchange(t, connection, "GET / HTTP/1.1", "Host: shop.example").body; got != "shop_web_80" {
		t.Errorf("response on the handover socket = %q, want shop_web_80", got)
	}
}

// unixListeners returns the sorted addresses of a process's listening Unix sockets. Abstract ones
// start with "@".
func unixListeners(t *testing.T, pid int) (addresses []string) {
	t.Helper()
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is well-formed
	var open []string
	for _, descriptor := range descriptors {
		target, _ := os.Readlink(descriptor) // a connection may have closed
		open = append(open, target)
	}
	table := rendertest.ReadFile(t, "/proc/net/unix")
	const listening = "00010000"
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > 7 && f[3] == listening && slices.Contains(open, "socket:["+f[6]+"]") {
			// HAProxy binds a temporary name, and then renames the file.
			addresses = append(addresses, strings.TrimSuffix(f[7], fmt.Sprintf(".%d.tmp", pid)))
		}
	}
	slices.Sort(addresses)
	return addresses
}

func TestIngressLibrary_ListenersFollowSettings(t *testing.T) {
	effort.SkipIfShort(t)
	certificate, key := rendertest.KeyPair(t, "shop.example")
	out := renderEdited(t, func(template *v1alpha1.HAProxyTemplateConfig) {
		rendertest.SetSettings(template, `listeners.addresses: ["0.0.0.0"]`)
		rendertest.SetSettings(template, `listeners.statusAddresses: ["${POD_IP}"]`)
		rendertest.SetSettings(template, `listeners.metricsAddresses: ["127.0.0.1"]`)
		rendertest.SetSettings(template, `listeners.httpPort: 80`)
		rendertest.SetSettings(template, `listeners.httpsPort: 443`)
		rendertest.SetSettings(template, `listeners.proxyProtocol: true`)
	}, tlsIngressYAML("shop", "shop.example", "tls"), rendertest.TLSSecret("shop", "tls", certificate, key))
	var got []string
	for line := range strings.Lines(string(out.Configuration)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "bind" {
			got = append(got, strings.Trim(f[1], `"`))
		}
		if strings.Contains(line, "8080") || strings.Contains(line, "8443") {
			t.Errorf("a line still has a default port: %s", line)
		}
	}
	want := []string{"${POD_IP}:8404", "127.0.0.1:8405", "0.0.0.0:80", "0.0.0.0:443", handoverSocket}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("listeners (-want +got):\n%s", diff)
	}
}
