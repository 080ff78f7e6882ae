// Package fakesender streams endpoints to a real agent, in place of a controller.
package fakesender

import (
	"context"
	"sync"
	"testing"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
)

// Sender streams answers to one agent. A Service without an answer is unknown.
type Sender struct {
	// Ended is closed when the stream ends.
	Ended chan struct{}
	conn  stream.SenderEnd
	keyOf func(service string) endpoints.Key

	mu      sync.Mutex
	serial  uint64
	answers map[string]endpoints.Answer
}

// Start serves conn until the test ends. answers is keyed by the name of a Service, and keyOf returns that Service's only port.
func Start(t testing.TB, conn stream.SenderEnd, keyOf func(service string) endpoints.Key, answers map[string]endpoints.Answer) *Sender {
	s := &Sender{conn: conn, keyOf: keyOf, answers: answers, Ended: make(chan struct{})}
	s.send()
	go func() {
		defer close(s.Ended)
		for {
			request, err := conn.Receive(context.Background())
			if err != nil {
				return
			}
			s.respond(request.Subscription)
		}
	}()
	t.Cleanup(s.Disconnect)
	return s
}

// Disconnect ends the stream.
func (s *Sender) Disconnect() {
	s.conn.Close()
	<-s.Ended
}

func (s *Sender) respond(subscription *stream.Subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var keys []endpoints.Key
	if subscription != nil {
		s.serial = subscription.Serial
		for _, topic := range subscription.Topics {
			if topic.Resend {
				keys = append(keys, topic.Key)
			}
		}
	}
	s.send(keys...)
}

// Set changes the endpoints of a Service.
func (s *Sender) Set(service string, answer endpoints.Answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers[service] = answer
	s.send(s.keyOf(service))
}

func (s *Sender) send(keys ...endpoints.Key) {
	update := stream.Update{Sender: "controller-0", Serial: s.serial, Progress: stream.Progress{"": {}}, Answers: map[endpoints.Key]endpoints.Answer{}}
	for _, key := range keys {
		update.Answers[key] = s.answers[key.Service]
	}
	_ = s.conn.Send(context.Background(), update) // A failure ends the stream.
}
