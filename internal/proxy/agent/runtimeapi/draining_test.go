package runtimeapi

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

func TestTryDelete_MissingConfirmation(t *testing.T) {
	const earlierMessages = "Server deleted.\nbackend 'other' has no server available!\n\n"
	for second, want := range map[string]bool{"No such backend.\n\n": true, earlierMessages: false} {
		c := Client{cli: &haproxy.CLI{}, socket: startFakeWorker(t, earlierMessages, second)}
		if deleted, err := c.tryDelete(t.Context(), "shop"); deleted != want || (err == nil) != want {
			t.Errorf("with the second response %q: tryDelete() = %t, %v, want success: %t", second, deleted, err, want)
		}
	}
}
