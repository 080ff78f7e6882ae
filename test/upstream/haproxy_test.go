package upstream

import (
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

var reproduce = flag.Bool("reproduce", false, "run the reproductions of HAProxy's limits")

// proxy is a running HAProxy. Its addresses are those of PORT and OTHER_PORT in its configuration.
type proxy struct{ address, otherAddress string }

// startProxy runs a configuration from testdata, in which APP is the address of app.
func startProxy(t *testing.T, name string, app http.HandlerFunc, stdout io.Writer) proxy {
	t.Helper()
	if !*reproduce {
		t.Skip("run make test-upstream")
	}

	server := httptest.NewServer(app)
	t.Cleanup(server.Close)

	dir := t.TempDir()
	certificate, key := certificates.NewAuthority(t, "authority").Issue("shop.example", nil)
	if err := os.WriteFile(filepath.Join(dir, "site.pem"), append(certificate, key...), 0o600); err != nil {
		t.Fatal(err)
	}
	configuration, err := filepath.Abs(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}

	port := fmt.Sprint(freeport.Reserve(t))
	otherPort := fmt.Sprint(freeport.Reserve(t))
	command := exec.Command(requires.HAProxy(t), "-db", "-f", configuration)
	command.Dir = dir
	command.Env = append(os.Environ(), "PORT="+port, "OTHER_PORT="+otherPort, "APP="+server.Listener.Addr().String())
	command.Stdout = stdout
	command.Stderr = t.Output()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = command.Process.Kill()
		_ = command.Wait()
	})
	return proxy{address: "127.0.0.1:" + port, otherAddress: "127.0.0.1:" + otherPort}
}

// dial connects to an address as soon as HAProxy listens on it.
func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	var connection net.Conn
	polling.Fast.Eventually(t, "connecting to HAProxy", 10*time.Second, func() (err error) {
		connection, err = net.Dial("tcp", address)
		return err
	})
	t.Cleanup(func() { _ = connection.Close() })
	_ = connection.SetDeadline(time.Now().Add(time.Minute))
	return connection
}
