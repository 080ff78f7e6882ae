package stream

import (
	"context"
	"fmt"
	"net/http"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

// End is one end of a stream. One goroutine may send while another receives. Both calls fail after Timeout, and any
// error ends the stream.
type End[Out, In any] interface {
	Send(ctx context.Context, message Out) error
	Receive(ctx context.Context) (In, error)
	// Close ends the stream without waiting for the peer. It may be called more than once.
	Close()
}

type (
	// AgentEnd is the agent's end of a stream.
	AgentEnd = End[Request, Update]
	// SenderEnd is the sender's end of a stream.
	SenderEnd = End[Update, Request]
)

// Accept turns an authorized request into a stream. If it fails, it has written the response.
func Accept(w http.ResponseWriter, r *http.Request) (AgentEnd, error) {
	socket, err := websocket.Accept(w, r, nil)
	if err != nil {
		return nil, err
	}
	socket.SetReadLimit(MaxMessageBytes)
	return conn[Request, Update]{socket}, nil
}

// Dial opens a stream to the agent at an HTTP or HTTPS URL. ctx applies only to the handshake.
func Dial(ctx context.Context, client *http.Client, url string, header http.Header) (SenderEnd, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	socket, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{HTTPClient: client, HTTPHeader: header})
	if err != nil {
		return nil, err
	}
	socket.SetReadLimit(MaxMessageBytes)
	return conn[Update, Request]{socket}, nil
}

type conn[Out any, In interface{ Validate() error }] struct{ socket *websocket.Conn }

func (c conn[Out, In]) Send(ctx context.Context, message Out) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	return wsjson.Write(ctx, c.socket, message)
}

func (c conn[Out, In]) Receive(ctx context.Context) (message In, _ error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	if err := wsjson.Read(ctx, c.socket, &message); err != nil {
		// A decoding error can quote the whole message, so truncate it.
		return message, fmt.Errorf("receiving: %.200s", err)
	}
	return message, message.Validate()
}

func (c conn[Out, In]) Close() {
	_ = c.socket.CloseNow() // fails only if the stream has already ended
}
