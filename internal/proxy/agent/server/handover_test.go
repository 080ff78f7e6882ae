package server

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

func TestReload_TellsOnlyReplacedWorkerOfSuccessor(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	config := strings.NewReplacer(
		"global\n", "global\n    set-var "+haproxy.ReplacedVariable+" bool(false)\n", "mode http\n", "mode http\n    option idle-close-on-response\n",
		`string "x"`, `lf-string "%[var(`+haproxy.ReplacedVariable+`)]"`,
	).Replace(p.config("x"))
	p.mustLoad(output{api.ConfigPath: config})
	p.waitForHandover()
	idle, err := net.Dial("tcp", p.frontend())
	must(t, err)
	defer idle.Close()
	expect := func(want, when string) {
		t.Helper()
		_, err := io.WriteString(idle, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		must(t, err)
		response, err := http.ReadResponse(bufio.NewReader(idle), nil)
		must(t, err)
		defer response.Body.Close()
		if got, err := io.ReadAll(response.Body); string(got) != want {
			t.Fatalf("%s: %s = %q, %v; want %s", when, haproxy.ReplacedVariable, got, err, want)
		}
	}
	expect("0", "before a reload")
	if result := p.apply(output{api.ConfigPath: config + "    typo\n"}); result.OK {
		t.Fatal("HAProxy accepted an invalid configuration")
	}
	expect("0", "after a rejected reload")
	p.mustLoad(output{api.ConfigPath: config + "# next\n"})
	expect("1", "after a reload")
}
