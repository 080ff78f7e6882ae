package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"
)

// HAProxy 3.2 crashes on a later "show servers state" if a client disconnects while the worker is
// still writing that response; see hack/haproxy-crash. With 3,000 backends, the response does not
// fit into the socket buffers.
func TestCLIClient_WorkerSurvivesAbandonedServerDump(t *testing.T) {
	t.Parallel()
	const rounds = 10
	tests := []struct {
		name    string
		abandon func(ctx context.Context, c *runtimeClient) error
	}{
		{"at the first difference", func(ctx context.Context, c *runtimeClient) error {
			err := c.compareServers(ctx)
			if _, ok := errors.AsType[*driftError](err); !ok {
				return fmt.Errorf("compareServers() = %w, want a difference", err)
			}
			return nil
		}},
		{"on a timeout", func(ctx context.Context, c *runtimeClient) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			err := c.cli.Stream(ctx, c.socket, c.prefix+"show servers state", func(response io.Reader) error {
				for {
					if _, err := response.Read(make([]byte, 1)); err != nil {
						return err
					}
					cancel()
				}
			})
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				return fmt.Errorf("stream() = %w, want a timeout", err)
			}
			return nil
		}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			p := newPod(t)
			p.mustLoad(p.largeOutput("large", 3000))
			p.runCLI("set server b0/s1 weight 5")
			var c *runtimeClient
			p.locked(func(a *agent) {
				var err error
				c, err = a.newRuntimeClient(a.current, a.haproxy.MasterSocket, fmt.Sprintf("@!%d ", a.observed.Info.PID))
				must(t, err)
			})
			defer c.close()

			for round := range rounds {
				ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
				err := tc.abandon(ctx, c)
				if err == nil {
					_, err = c.cli.Query(ctx, c.socket, c.prefix+"show servers state")
				}
				cancel()
				if err != nil {
					t.Fatalf("round %d: %v\nHAProxy log:\n%s", round, err, p.log)
				}
			}
			if got := p.served(); got != "large" {
				t.Errorf("frontend responded %q, want %q\nHAProxy log:\n%s", got, "large", p.log)
			}
		})
	}
}
