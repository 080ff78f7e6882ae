package library

import (
	"path/filepath"
	"strconv"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/server"
	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// The memory guard relies on two side effects that HAProxy does not promise.
func TestWorker_ReturnsFreeMemory(t *testing.T) {
	effort.SkipIfShort(t)
	for name, cause := range map[string]func(*overloadPod, *haproxy.Client, int64){
		"on reload":     func(p *overloadPod, _ *haproxy.Client, _ int64) { p.reload() },
		"on TrimMemory": func(p *overloadPod, client *haproxy.Client, worker int64) { p.must(client.TrimMemory(p.load, worker)) },
	} {
		t.Run(name, func(t *testing.T) {
			p := startOverloadPod(t, func(c *server.Config) { c.HAProxyMemoryLimit = 0 })
			client := &haproxy.Client{MasterSocket: filepath.Join(p.RunDir(), "master.sock")}
			worker := func() haproxy.WorkerInfo {
				seen, err := client.Observe(t.Context())
				p.must(err)
				return seen.Info
			}
			pid := worker().PID
			resident := func() int64 { return residentBytesOf(strconv.FormatInt(pid, 10)) }
			idle := resident()

			endUploads := p.startStalledUploads(200, "s0")
			p.await("the uploads to fill their buffers", func() bool { return worker().PoolBytes > 100<<20 })
			check := p.openSessions(10, echo.WebSocket, "bystander")
			endUploads()
			p.await("the uploads to end", func() bool { return worker().PoolBytes < 20<<20 })
			t.Logf("the worker keeps %d MiB", (resident()-idle)>>20)

			cause(p, client, pid)
			p.await("the worker to return its memory", func() bool { return resident() < idle+30<<20 })
			check()
		})
	}
}
