package client

import (
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

// hangUp closes the connection without a response.
func hangUp(t *testing.T, w http.ResponseWriter) {
	t.Helper()
	conn, _, err := w.(http.Hijacker).Hijack()
	if err != nil {
		t.Error(err)
		return
	}
	conn.Close()
}

// Idempotent requests are retried after a broken connection. An apply is retried only if the agent
// reports that it did not process it.
func TestClient_RetriesOnlySafeRequests(t *testing.T) {
	busy := func(t *testing.T, w http.ResponseWriter) {
		respond(t, w, http.StatusServiceUnavailable, api.ErrorDetail{Stage: api.StageBusy})
	}
	startup := func(t *testing.T, w http.ResponseWriter) {
		respond(t, w, http.StatusServiceUnavailable, api.ErrorDetail{Stage: api.StageStartup})
	}
	get := func(c *Client, target Target) error {
		_, err := c.State(t.Context(), target, StateOptions{})
		return err
	}
	announce := func(c *Client, target Target) error {
		_, err := c.Announce(t.Context(), target, 3)
		return err
	}
	apply := func(c *Client, target Target) error {
		_, err := c.Apply(t.Context(), target, ApplyRequest{})
		return err
	}
	tests := []struct {
		name    string
		call    func(*Client, Target) error
		trouble func(*testing.T, http.ResponseWriter)
		times   int32
		sent    int32
		works   bool
	}{
		{"state, connection lost twice", get, hangUp, 2, 3, true},
		{"state, connection always lost", get, hangUp, 9, int32(retryBackoff.Steps), false},
		{"announcement, connection lost once", announce, hangUp, 1, 2, true},
		{"apply, connection lost once", apply, hangUp, 1, 1, false},
		{"apply, agent busy twice", apply, busy, 2, 3, true},
		{"apply, agent always busy", apply, busy, 9, int32(retryBackoff.Steps), false},
		{"apply, agent not ready", apply, startup, 1, 1, false},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			var sent atomic.Int32
			c, target := newFakeAgent(t, func(w http.ResponseWriter, _ *http.Request) {
				if sent.Add(1) <= tc.times {
					tc.trouble(t, w)
					return
				}
				respond(t, w, http.StatusOK, api.State{APIVersion: api.Version, PodUID: "uid"})
			})
			if err := tc.call(c, target); (err == nil) != tc.works || sent.Load() != tc.sent {
				t.Errorf("unexpected result after %d attempts: %v", sent.Load(), err)
			}
		})
	}
}
