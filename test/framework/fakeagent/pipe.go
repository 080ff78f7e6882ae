package fakeagent

import (
	"context"
	"os"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
)

// pipeBuffer is the number of messages that can be in flight in each direction, as in a socket's buffer.
const pipeBuffer = 4

// Pipe returns the two ends of an in-memory endpoint stream with the timeouts of a real one. ended is done once either
// end is closed.
func Pipe() (_ stream.SenderEnd, _ stream.AgentEnd, ended context.Context) {
	ended, end := context.WithCancel(context.Background())
	updates := make(chan stream.Update, pipeBuffer)
	requests := make(chan stream.Request, pipeBuffer)
	return pipeEnd[stream.Update, stream.Request]{updates, requests, ended.Done(), end},
		pipeEnd[stream.Request, stream.Update]{requests, updates, ended.Done(), end}, ended
}

type pipeEnd[Out any, In interface{ Validate() error }] struct {
	out   chan<- Out
	in    <-chan In
	ended <-chan struct{}
	end   context.CancelFunc
}

func (p pipeEnd[Out, In]) Send(ctx context.Context, message Out) error {
	select {
	case p.out <- message:
		return nil
	case <-p.ended:
		return errReset
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(stream.Timeout):
		return os.ErrDeadlineExceeded
	}
}

func (p pipeEnd[Out, In]) Receive(ctx context.Context) (none In, _ error) {
	select {
	case message := <-p.in:
		return message, message.Validate()
	case <-p.ended:
		return none, errReset
	case <-ctx.Done():
		return none, ctx.Err()
	case <-time.After(stream.Timeout):
		return none, os.ErrDeadlineExceeded
	}
}

func (p pipeEnd[Out, In]) Close() { p.end() }
