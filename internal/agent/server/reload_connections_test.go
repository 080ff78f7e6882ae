package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

// prober opens a new connection every 10ms and records failures.
type prober struct {
	mu      sync.Mutex
	opened  int
	failed  []string
	longest time.Duration // longest gap between successful responses
	stop    context.CancelFunc
	done    chan struct{}
}

func startProber(t *testing.T, address string) *prober {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	k := &prober{stop: cancel, done: make(chan struct{})}
	go func() {
		defer close(k.done)
		var asked sync.WaitGroup
		last := time.Now()
		defer func() {
			asked.Wait()
			k.longest = max(k.longest, time.Since(last))
		}()
		ticker := time.NewTicker(10 * time.Millisecond)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			asked.Go(func() {
				err := getOnce(address)
				k.mu.Lock()
				defer k.mu.Unlock()
				k.opened++
				if err != nil {
					k.failed = append(k.failed, err.Error())
					return
				}
				k.longest = max(k.longest, time.Since(last))
				last = time.Now()
			})
		}
	}()
	return k
}

// getOnce sends one request on a new connection and expects status 200.
func getOnce(address string) error {
	conn, err := net.DialTimeout("tcp", address, 10*time.Second)
	if err != nil {
		return err
	}
	client := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil }}}
	response, err := client.Get("http://" + address + "/")
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", response.StatusCode)
	}
	return nil
}

func (k *prober) end() (opened int, failed []string, longest time.Duration) {
	k.stop()
	<-k.done
	return k.opened, k.failed, k.longest
}

// Reloads must not refuse or reset any client connection.
func TestReload_DropsNoConnections(t *testing.T) {
	t.Parallel()
	reloads := iterations(100, 15)
	p := newPod(t)
	p.mustLoad(p.output("start"))
	k := startProber(t, p.frontend())
	for i := range reloads {
		p.mustLoad(p.output(fmt.Sprint("reload ", i)))
	}
	opened, failed, longest := k.end()
	t.Logf("%d reloads, %d connections, %d failed, longest gap %s", reloads, opened, len(failed), longest)
	if len(failed) > 0 {
		t.Errorf("%d of %d connections failed, first: %s", len(failed), opened, failed[0])
	}
}

// When a reload cannot bind a port, HAProxy pauses the old worker. The apply must not return until
// that worker serves again. See haproxy/haproxy #1883.
func TestReload_OldWorkerServesAfterBindFailure(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("before"))
	held, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer held.Close()
	// The agent does not test an address that starts with "ipv4@", so HAProxy tries to bind it.
	bad := output{api.ConfigPath: p.output("after")[api.ConfigPath] + fmt.Sprintf("    bind ipv4@%s\n", held.Addr())}
	k := startProber(t, p.frontend())
	for range iterations(3, 1) {
		if result := p.apply(bad); result.Mode != api.OutcomeRejected {
			t.Errorf("apply outcome %s", result.Mode)
		}
		if got := p.served(); got != "before" {
			t.Errorf("frontend serves %q right after the apply returned", got)
		}
	}
	opened, failed, longest := k.end()
	t.Logf("%d connections, %d failed, longest pause %s", opened, len(failed), longest)
}
