package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// call is one request to one agent.
type call struct {
	target Target
	method string
	route  string
	query  url.Values
	// body is in pieces that are sent one after another, so that file contents shared
	// by a whole fleet are never copied per pod.
	body        net.Buffers
	contentType string
}

func (c call) request(ctx context.Context) (*http.Request, error) {
	address := url.URL{Scheme: "https", Host: c.target.Address, Path: c.route, RawQuery: c.query.Encode()}
	request, err := http.NewRequestWithContext(ctx, c.method, address.String(), nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set(api.HeaderPodUID, c.target.PodUID)
	request.Header.Set(api.HeaderTemplateUID, c.target.TemplateUID)
	request.Header.Set(api.HeaderTerm, c.target.Term)
	if c.body != nil {
		request.Header.Set("Content-Type", c.contentType)
		for _, piece := range c.body {
			request.ContentLength += int64(len(piece))
		}
		// With it, net/http sends a POST again only if no byte of it went out,
		// on a kept connection that turned out to be closed.
		request.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(new(slices.Clone(c.body))), nil }
		request.Body, err = request.GetBody()
	}
	return request, err
}

// tries bounds how often one request is sent, and says how long to wait between.
var tries = wait.Backoff{Duration: 100 * time.Millisecond, Factor: 2, Steps: 3}

// do sends one request and decodes its answer into result, or into the error
// type that the status asks for. It sends again what is safe to send again.
func (c *Client) do(ctx context.Context, call call, result any) error {
	var last error
	ended := wait.ExponentialBackoffWithContext(ctx, tries, func(ctx context.Context) (bool, error) {
		lost, err := c.once(ctx, call, result)
		last = err
		again := lost && call.method != http.MethodPost || isBusy(err)
		return !again, nil
	})
	return cmp.Or(last, ended)
}

// isBusy reports that an agent dropped a request unread.
func isBusy(err error) bool {
	var refused *RefusedError
	return errors.As(err, &refused) && refused.Status == http.StatusServiceUnavailable && refused.Detail.Stage == api.StageBusy
}

// once is one try. It reports that the connection was lost on the way, with
// which anything may have happened at the other end.
func (c *Client) once(ctx context.Context, call call, result any) (lost bool, err error) {
	sent := false
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { sent = true },
	})
	request, err := call.request(traced)
	if err != nil {
		return false, fmt.Errorf("building request for pod %s: %w", call.target.PodName, err)
	}
	response, err := c.http.Do(request)
	if err != nil {
		return sent && !errors.Is(err, errRedirect), call.unanswered(sent, err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, api.MaxAnswerBytes+1))
	if err != nil {
		return true, call.unanswered(true, err)
	}
	if len(answer) > api.MaxAnswerBytes {
		return false, call.unanswered(true, fmt.Errorf("answer exceeds %d bytes", api.MaxAnswerBytes))
	}
	if response.StatusCode != http.StatusOK {
		return false, call.refusal(response.StatusCode, answer)
	}
	if err := json.Unmarshal(answer, result); err != nil {
		return false, call.unanswered(true, fmt.Errorf("decoding answer: %w", err))
	}
	return false, nil
}

func (c call) unanswered(sent bool, err error) error {
	if sent && c.method == http.MethodPost {
		return &UnansweredError{Pod: c.target.PodName, Err: err}
	}
	return fmt.Errorf("%s %s of pod %s at %s: %w", c.method, c.route, c.target.PodName, c.target.Address, err)
}

func (c call) refusal(status int, answer []byte) error {
	if status == http.StatusConflict {
		var either struct {
			api.Conflict
			api.Missing
		}
		if err := json.Unmarshal(answer, &either); err == nil {
			switch {
			case len(either.Missing.Missing) > 0:
				return &MissingError{Pod: c.target.PodName, Paths: either.Missing.Missing}
			case either.Reason != "":
				return &ConflictError{Pod: c.target.PodName, Conflict: either.Conflict}
			}
		}
	}
	refused := &RefusedError{Pod: c.target.PodName, Status: status}
	if err := json.Unmarshal(answer, &refused.Detail); err != nil {
		refused.Detail.Message = http.StatusText(status)
	}
	return refused
}

// ConflictError says that the pod is not where the request expected it. The
// body tells where it is.
type ConflictError struct {
	Pod      string
	Conflict api.Conflict
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf("agent of pod %s: conflict %v", e.Pod, &e.Conflict)
}

// MissingError says that the agent needs files that Apply was not given.
type MissingError struct {
	Pod   string
	Paths []string
}

func (e *MissingError) Error() string {
	return fmt.Sprintf("agent of pod %s: %d files are missing, %q first", e.Pod, len(e.Paths), e.Paths[0])
}

// RefusedError is every other refusal: a bad request, no right to ask, an agent
// that is not ready or could not write.
type RefusedError struct {
	Pod    string
	Status int
	Detail api.ErrorDetail
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("agent of pod %s: status %d, stage %q: %s", e.Pod, e.Status, e.Detail.Stage, e.Detail.Message)
}

// UnansweredError says that an apply may have been carried out. Nothing is
// known until the state has been read.
type UnansweredError struct {
	Pod string
	Err error
}

func (e *UnansweredError) Error() string {
	return fmt.Sprintf("agent of pod %s: no answer to an apply: %v", e.Pod, e.Err)
}

func (e *UnansweredError) Unwrap() error { return e.Err }
