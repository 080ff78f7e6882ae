package echo

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"

	"golang.org/x/net/websocket"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Kind is a kind of traffic.
type Kind string

// The kinds of traffic.
const (
	// Request is one GET request per step.
	Request Kind = "request"
	// Upload is a POST request whose body grows with each step.
	Upload Kind = "upload"
	// Stream is a POST request whose body the application returns as it arrives.
	Stream Kind = "stream"
	// WebSocket uses an upgrade with HTTP/1.1, and an extended CONNECT (RFC 8441) with HTTP/2.
	WebSocket Kind = "websocket"
	// GRPCStream is a bidirectional gRPC stream. It needs HTTP/2.
	GRPCStream Kind = "grpc"
)

const message = "still there?"

// Session is an exchange with an application that lasts until it is finished.
type Session struct {
	conn         *Conn
	step, finish func() error
}

// Step sends data, and verifies the application's response if there is one.
func (s *Session) Step() error { return s.conn.withTimeout(s.step) }

// Finish ends the session in an orderly way, and verifies the result.
func (s *Session) Finish() error { return s.conn.withTimeout(s.finish) }

// Open starts a session and performs its first step. The session must not outlive ctx.
func (c *Conn) Open(ctx context.Context, kind Kind) (*Session, error) {
	s := &Session{conn: c, finish: func() error { return nil }}
	var err error
	switch {
	case kind == Upload:
		s.startUpload(ctx)
	case kind == Stream:
		s.startStream(ctx)
	case kind == WebSocket && c.client.HTTP2:
		s.startHTTP2WebSocket(ctx)
	case kind == WebSocket:
		err = c.withTimeout(s.startWebSocket)
	case kind == GRPCStream:
		err = s.startGRPC(ctx)
	default:
		s.step = func() error {
			_, err := c.Get(ctx)
			return err
		}
	}
	if err != nil {
		return nil, err
	}
	return s, s.Step()
}

// openRequest is a request whose body is still being written.
type openRequest struct {
	body     io.WriteCloser
	response func() (io.Reader, error)
}

func (s *Session) startRequest(ctx context.Context, method string, kind Kind, header http.Header) openRequest {
	reader, writer := io.Pipe()
	context.AfterFunc(ctx, func() { _ = writer.CloseWithError(ctx.Err()) })
	return openRequest{body: writer, response: s.conn.send(ctx, method, kind, header, reader)}
}

// exchange writes to the request and expects the next bytes of the response.
func (r openRequest) exchange(send, want string) error {
	_, writeErr := io.WriteString(r.body, send)
	response, err := r.response()
	if err := errors.Join(err, writeErr); err != nil {
		return err
	}
	return expect(io.LimitReader(response, int64(len(want))), want)
}

// end ends the request and expects the rest of the response.
func (r openRequest) end(want string) error {
	_ = r.body.Close() // closing a pipe cannot fail
	response, err := r.response()
	if err != nil {
		return err
	}
	return expect(response, want)
}

func expect(r io.Reader, want string) error {
	got, err := io.ReadAll(r)
	if err == nil && string(got) != want {
		return fmt.Errorf("received %q, want %q", got, want)
	}
	return err
}

func (s *Session) startUpload(ctx context.Context) {
	request := s.startRequest(ctx, http.MethodPost, Upload, http.Header{})
	sum := sha256.New()
	s.step = func() error {
		// This is more than the proxy's buffer and the default HTTP/2 window.
		_, err := io.MultiWriter(request.body, sum).Write(bytes.Repeat([]byte(message), 8<<10))
		if err != nil {
			_, cause := request.response()
			return errors.Join(cause, err)
		}
		return nil
	}
	s.finish = func() error { return request.end(fmt.Sprintf("%x", sum.Sum(nil))) }
}

func (s *Session) startStream(ctx context.Context) {
	request := s.startRequest(ctx, http.MethodPost, Stream, http.Header{})
	s.step = func() error { return request.exchange(message, message) }
	s.finish = func() error { return request.end("") }
}

func (s *Session) startWebSocket() error {
	config, err := websocket.NewConfig(s.conn.url(WebSocket), s.conn.url(""))
	if err != nil {
		return err
	}
	socket, err := websocket.NewClient(config, s.conn.socket)
	if err != nil {
		return err
	}
	s.step = func() error {
		if _, err := io.WriteString(socket, message); err != nil {
			return err
		}
		return expect(io.LimitReader(socket, int64(len(message))), message)
	}
	s.finish = func() error { return socket.WriteClose(1000) } // normal closure
	return nil
}

// startHTTP2WebSocket writes its own frames, because the WebSocket library supports only HTTP/1.1.
func (s *Session) startHTTP2WebSocket(ctx context.Context) {
	const finalText, masked, length = 0x81, 0x80, byte(len(message))
	request := s.startRequest(ctx, http.MethodConnect, WebSocket, http.Header{":protocol": {"websocket"}, "Sec-Websocket-Version": {"13"}})
	s.step = func() error {
		// A client must not send frames before the handshake is complete.
		if _, err := request.response(); err != nil {
			return err
		}
		return request.exchange(string([]byte{finalText, masked | length, 0, 0, 0, 0})+message, string([]byte{finalText, length})+message)
	}
	s.finish = request.body.Close
}

func (s *Session) startGRPC(ctx context.Context) error {
	stream, err := s.conn.newGRPCStream(ctx)
	if err != nil {
		return err
	}
	s.step = func() error {
		response := new(wrapperspb.StringValue)
		if err := errors.Join(stream.SendMsg(wrapperspb.String(message)), stream.RecvMsg(response)); err != nil {
			return err
		}
		return expect(bytes.NewBufferString(response.GetValue()), message)
	}
	s.finish = func() error {
		if err := stream.CloseSend(); err != nil {
			return err
		}
		// The status arrives in trailers, and io.EOF stands for OK.
		if err := stream.RecvMsg(new(wrapperspb.StringValue)); !errors.Is(err, io.EOF) {
			return errors.Join(errors.New("the stream did not end with the status OK"), err)
		}
		return nil
	}
	return nil
}
