package library

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// webSocketPage opens a WebSocket to each host, and uses it before and after a reload. Chromium
// uses HTTP/2 for a WebSocket only if it already has a connection, so the page sends a request first.
const webSocketPage = `<script type="module">
const echo = socket => new Promise((resolve, reject) => {
  socket.onmessage = event => event.data == "hello" ? resolve() : reject(socket.url + " sent " + event.data);
  socket.onclose = () => reject(socket.url + " was closed");
  if (socket.readyState == WebSocket.CONNECTING) socket.onopen = () => socket.send("hello");
  else if (socket.readyState == WebSocket.OPEN) socket.send("hello");
  else socket.onclose();
});
let result = "ok";
try {
  const sockets = [];
  for (const secure of ["", "s"]) for (const route of ["plain", "settings"]) for (const app of ["http", "https", "h2c"]) {
    const address = secure + "://" + route + "-" + app + ".example";
    await fetch("http" + address, {mode: "no-cors", credentials: "include"});
    sockets.push(new WebSocket("ws" + address + "/websocket"));
    await echo(sockets.at(-1));
  }
  await fetch("/report?opened");
  for (const socket of sockets) await echo(socket);
} catch (error) {
  result = error;
}
await fetch("/report?" + result);
</script>`

func TestIngressLibrary_ChromiumOpensWebSockets(t *testing.T) {
	browser := os.Getenv("HOLDFAST_TEST_CHROMIUM")
	if browser == "" {
		t.Skip("run make test-haproxy")
	}
	// The added rule proves that the WebSockets with TLS use HTTP/2.
	const rule = "http-request add-header CDN-Loop"
	p := startProtocolPod(t, rule, "http-request deny if { ssl_fc } !{ fc_http_major 2 }\n    "+rule)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	reloaded, resume := context.WithCancel(ctx)
	defer resume()
	reports := make(chan string, 2)
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/report" {
			reports <- r.URL.RawQuery
			<-reloaded.Done()
		}
		_, _ = io.WriteString(w, webSocketPage)
	}))
	t.Cleanup(page.Close)
	command := exec.CommandContext(ctx, requires.Program(t, browser), "--headless", "--no-sandbox", "--disable-gpu", "--no-proxy-server",
		"--disable-background-networking", "--disable-dev-shm-usage", "--ignore-certificate-errors", "--user-data-dir="+t.TempDir(),
		fmt.Sprintf("--host-resolver-rules=MAP *.example:80 127.0.0.1:%d, MAP *.example:443 127.0.0.1:%d, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", p.httpPort, p.httpsPort), page.URL)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = command.Wait() }) // killed by cancel
	expect := func(want string) {
		select {
		case got := <-reports:
			if got != want {
				t.Fatalf("the page reports %q, want %q", got, want)
			}
		case <-ctx.Done():
			t.Fatalf("the page did not report %q", want)
		}
	}
	expect("opened")
	p.reload()
	resume()
	expect("ok")
}
