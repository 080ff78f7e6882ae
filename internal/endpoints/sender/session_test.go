package sender

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
)

// relistingAgent asks for a new list in every request, and measures the longest time between updates.
type relistingAgent struct {
	requests   uint64
	lastUpdate time.Time
	longestGap time.Duration
}

func (a *relistingAgent) Receive(context.Context) (stream.Request, error) {
	a.requests++
	return stream.Request{Subscription: &stream.Subscription{Relist: a.requests, Topics: stream.Topics{{Resend: true}}}}, nil
}

func (a *relistingAgent) Send(context.Context, stream.Update) error {
	a.longestGap = max(a.longestGap, time.Since(a.lastUpdate))
	a.lastUpdate = time.Now()
	return nil
}

func (a *relistingAgent) Close() {}

func TestSession_RelistLimitDelaysNoHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		limits := agentLimits{requests: rate.NewLimiter(20, 1), relists: rate.NewLimiter(rate.Every(10*time.Second), 1)}
		agent := &relistingAgent{lastUpdate: time.Now()}
		_ = newSession("a", &catalog{sessions: sets.New[*session]()}, limits).run(ctx, agent, func(endpoints.Status) {})
		if agent.longestGap != stream.HeartbeatInterval {
			t.Errorf("updates were up to %s apart, want %s", agent.longestGap, stream.HeartbeatInterval)
		}
	})
}
