package streamed

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/podcheck"
)

// maxSuspects bounds the backends whose pods are checked at the same time. Each takes one socket.
const maxSuspects = 64

// checkSuspects checks the pods of the backends whose requests get no valid response, until ctx ends. The results only
// describe the backends, and change no server.
func (u *Updater) checkSuspects(ctx context.Context) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		var checks sync.WaitGroup
		for _, name := range u.config.Failures.Suspects(maxSuspects) {
			pods, protocol := u.podsToCheck(name)
			checks.Go(func() { u.config.Failures.NoteCheck(name, podcheck.Check(ctx, pods, protocol)) })
		}
		checks.Wait()
	}
}

// podsToCheck returns the ready endpoints of a backend, and the protocol that HAProxy uses for them.
func (u *Updater) podsToCheck(name string) ([]netip.AddrPort, podcheck.Protocol) {
	u.mu.Lock()
	defer u.mu.Unlock()
	b := u.worker.byName[name]
	if b == nil {
		return nil, podcheck.Protocol{}
	}

	usesTLS := slices.Contains(strings.Fields(b.reference.Settings), "ssl")
	return u.worker.readyPods(name), podcheck.Protocol{TLS: usesTLS, HTTP2: usesHTTP2(b.reference)}
}
