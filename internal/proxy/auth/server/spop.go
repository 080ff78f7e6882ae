package server

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/textproto"
	"runtime/debug"
	"strings"

	"github.com/dropmorepackets/haproxy-go/pkg/encoding"
	"github.com/dropmorepackets/haproxy-go/spop"
)

// This file implements SPOP, the protocol with which HAProxy's SPOE filter calls this server.
// After an exchange of hello frames, HAProxy sends a notify frame for each request, and gets an ack frame with the verdict.
// A frame consists of:
//
//	length (4 bytes) | type (1) | flags (4) | stream ID (varint) | frame ID (varint) | payload
//
// The SPOP library decodes messages and encodes responses. Its spop.Agent is not used, because it runs all handlers on one
// worker per CPU, which a few requests to a slow authentication server would occupy.

const (
	frameHello  = 1
	frameNotify = 3
	frameAck    = 103
	// flagFinal marks a frame that is not fragmented.
	flagFinal = 1
	// frameLengthBytes is the size of the length that precedes a frame.
	frameLengthBytes = 4
	// framePrefixBytes is the size of a frame's type and flags.
	framePrefixBytes = 5
	// maxFrameBytes bounds a request's headers and policy. HAProxy's tune.bufsize is usually lower.
	maxFrameBytes = 512 << 10
)

var errMalformed = errors.New("malformed SPOE frame")

type frame struct {
	kind       byte
	stream, id uint64
	payload    []byte
}

// encode returns the frame with its length. The library's encoder is limited to 64 KiB.
func (f *frame) encode() []byte {
	data := append(make([]byte, frameLengthBytes), f.kind, 0, 0, 0, flagFinal)
	data = appendVarint(data, f.stream)
	data = appendVarint(data, f.id)
	data = append(data, f.payload...)
	binary.BigEndian.PutUint32(data, uint32(len(data)-frameLengthBytes))
	return data
}

// serveConnection answers one frame at a time. The server does not offer pipelining, so HAProxy opens a connection for
// each concurrent request.
func (s *Server) serveConnection(ctx context.Context, connection io.ReadWriter) (err error) {
	defer func() {
		// The library panics on truncated input. The panic's value could quote a request, so report only the stack.
		if recover() != nil {
			err = fmt.Errorf("panic: %s", debug.Stack())
		}
	}()
	in := bufio.NewReader(connection)
	out := bufio.NewWriter(connection)
	frameLimit := 0
	for {
		f, err := readFrame(in)
		switch {
		case errors.Is(err, errMalformed):
			return err
		case err != nil:
			return nil // HAProxy has closed the connection.
		case f.kind == frameHello:
			frameLimit, err = answerHello(out, f)
		case f.kind == frameNotify:
			err = s.answerNotify(ctx, out, f, frameLimit)
		default:
			return nil // HAProxy announces that it closes the connection.
		}

		if err != nil || out.Flush() != nil {
			return err
		}
	}
}

func readFrame(in io.Reader) (*frame, error) {
	var size uint32
	if err := binary.Read(in, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size < framePrefixBytes || size > maxFrameBytes {
		return nil, errMalformed
	}

	data := make([]byte, size)
	if _, err := io.ReadFull(in, data); err != nil {
		return nil, err
	}

	f := &frame{kind: data[0], payload: data[framePrefixBytes:]}
	for _, field := range []*uint64{&f.stream, &f.id} {
		value, n, err := encoding.Varint(f.payload)
		if err != nil {
			return nil, errMalformed
		}

		*field = value
		f.payload = f.payload[n:]
	}
	return f, nil
}

// answerHello responds to a hello frame. It returns the size in bytes of the largest frame that HAProxy accepts.
func answerHello(out io.Writer, f *frame) (frameLimit int, err error) {
	var entry encoding.KVEntry
	for scanner := encoding.NewKVScanner(f.payload, -1); scanner.Next(&entry); {
		if entry.NameEquals("max-frame-size") {
			hello := spop.AgentHelloFrame{Version: "2.0", MaxFrameSize: uint32(min(entry.ValueInt(), maxFrameBytes))}
			_, err := hello.WriteTo(out)
			return int(hello.MaxFrameSize), err
		}
	}
	return 0, errMalformed
}

// answerNotify always sends a frame that HAProxy accepts. Otherwise the request would wait for "timeout processing".
func (s *Server) answerNotify(ctx context.Context, out io.Writer, f *frame, frameLimit int) error {
	ack := frame{kind: frameAck, stream: f.stream, id: f.id}
	r, err := decodeRequest(f.payload)
	if err != nil {
		// An empty ack sets no variables, so the request gets 503, even if an IP allow list would admit it.
		s.logError(ctx, err, "")
		_, err = out.Write(ack.encode())
		return err
	}

	v := s.authenticate(ctx, r)
	ack.payload = v.encode()
	data := ack.encode()
	if len(data) > frameLimit {
		// Keep the names of the client's headers that HAProxy must remove. They fit, because they were part of the request's frame.
		v = verdict{status: http.StatusInternalServerError, spoofed: v.spoofed, err: fmt.Errorf(
			"the sign-in URL, identity headers and cookies need %d bytes, but HAProxy accepts %d; raise spec.ingress.limits.authResponseBytes", len(data), frameLimit)}
		ack.payload = v.encode()
		data = ack.encode()
	}

	s.logError(ctx, v.err, r.ingress)
	_, err = out.Write(data)
	return err
}

// decodeRequest reads the arguments that the built-in template's file auth.spoe declares.
func decodeRequest(payload []byte) (*request, error) {
	var message encoding.Message
	if !encoding.NewMessageScanner(payload).Next(&message) {
		return nil, errMalformed
	}

	args := map[string][]byte{}
	var entry encoding.KVEntry
	for message.KV.Next(&entry) {
		args[string(entry.NameBytes())] = entry.ValueBytes()
	}

	header, ok := decodeHeaders(args["headers"])
	if !ok || message.KV.Error() != nil {
		return nil, errMalformed
	}

	r := &request{ingress: string(args["ingress"]), site: string(args["site"]), policy: string(args["policy"])}
	r.Header = header
	r.Method = string(args["method"])
	r.Host = string(args["host"])
	r.URI = string(args["uri"])
	r.Client = cmp.Or(string(args["client"]), string(args["peer"]))
	r.Scheme = "http"
	if strings.HasPrefix(header.Get("X-Forwarded-Proto"), "https") {
		r.Scheme = "https"
	}
	return r, nil
}

// decodeHeaders reads the format of req.hdrs_bin: names and values with their lengths, and then two empty strings.
func decodeHeaders(data []byte) (header textproto.MIMEHeader, ok bool) {
	header = textproto.MIMEHeader{}
	for {
		var pair [2]string
		for i := range pair {
			size, n, err := encoding.Varint(data)
			if err != nil || size > uint64(len(data)-n) {
				return nil, false
			}

			pair[i] = string(data[n : n+int(size)])
			data = data[n+int(size):]
		}

		if pair[0] == "" {
			return header, len(data) == 0
		}

		header.Add(pair[0], pair[1])
	}
}

func appendVarint(data []byte, value uint64) []byte {
	var encoded [binary.MaxVarintLen64]byte
	n, _ := encoding.PutVarint(encoded[:], value) // Every value fits.
	return append(data, encoded[:n]...)
}

func appendStrings(data []byte, texts ...string) []byte {
	for _, text := range texts {
		data = appendVarint(data, uint64(len(text)))
		data = append(data, text...)
	}
	return data
}

// encodeHeaders is the inverse of decodeHeaders. HAProxy does not validate the result, so the values must come from
// net/http's parser.
func encodeHeaders(header http.Header) (data []byte) {
	for name, values := range header {
		for _, value := range values {
			data = appendStrings(data, strings.ToLower(name), value)
		}
	}
	return appendStrings(data, "", "")
}

// encode returns the actions that set the variables txn.auth.*.
func (v *verdict) encode() []byte {
	const scope = encoding.VarScopeTransaction
	w := encoding.NewActionWriter(nil, 0)

	// The writer grows as needed, so it cannot fail.
	_ = errors.Join(
		w.SetString(scope, "location", v.location),
		w.SetString(scope, "challenge", v.challenge),
		w.SetBinary(scope, "spoofed", appendStrings(appendStrings(nil, v.spoofed...), "")),
		w.SetBinary(scope, "identity", encodeHeaders(v.identity)),
		w.SetBinary(scope, "cookies", encodeHeaders(http.Header{"Set-Cookie": v.cookies})),
		w.SetString(scope, "outcome", string(v.outcome)),
		w.SetInt64(scope, "status", int64(v.status)),
	)
	return w.Bytes()
}
