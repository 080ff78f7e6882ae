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

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

// call describes one HTTP request to an agent.
type call struct {
	target Target
	method string
	route  string
	query  url.Values
	// body is a list of buffers, so that file contents shared by all pods are never copied per
	// pod.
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
	request.Header.Set(api.HeaderTemplateName, c.target.TemplateName)
	request.Header.Set(api.HeaderTerm, c.target.Term)
	if c.body != nil {
		request.Header.Set("Content-Type", c.contentType)
		for _, piece := range c.body {
			request.ContentLength += int64(len(piece))
		}

		// With GetBody set, net/http retries a POST only if none of it was sent, which happens
		// when an idle connection turns out to be closed.
		request.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(new(slices.Clone(c.body))), nil }
		request.Body, err = request.GetBody()
	}
	return request, err
}

// retryBackoff sets the number of attempts for a request and the delays between them.
var retryBackoff = wait.Backoff{Duration: 100 * time.Millisecond, Factor: 2, Steps: 3}

// do sends a request and decodes the response into result, or into the error type for its status.
// It retries only when that is safe: after a busy response, or after a lost connection unless the
// request is an apply (a POST).
func (c *Client) do(ctx context.Context, call call, result any) error {
	var lastErr error
	waitErr := wait.ExponentialBackoffWithContext(ctx, retryBackoff, func(ctx context.Context) (bool, error) {
		lost, err := c.attempt(ctx, call, result)
		lastErr = err
		safeToRepeat := lost && call.method != http.MethodPost
		again := safeToRepeat || isBusy(err)
		return !again, nil
	})
	return cmp.Or(lastErr, waitErr)
}

// isBusy reports whether the agent rejected a request without processing it.
func isBusy(err error) bool {
	var statusErr *StatusError
	return errors.As(err, &statusErr) && statusErr.Status == http.StatusServiceUnavailable && statusErr.Detail.Stage == api.StageBusy
}

// attempt sends the request once. lost is true if the connection broke after it was established,
// so the agent may or may not have processed the request.
func (c *Client) attempt(ctx context.Context, call call, result any) (lost bool, err error) {
	// Once there is a connection, assume that the request may have reached the agent.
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
		return sent && !errors.Is(err, errRedirect), call.transportError(sent, err)
	}

	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, api.MaxResponseBytes+1))
	if err != nil {
		return true, call.transportError(true, err)
	}
	if len(body) > api.MaxResponseBytes {
		return false, call.transportError(true, fmt.Errorf("response exceeds %d bytes", api.MaxResponseBytes))
	}
	if response.StatusCode != http.StatusOK {
		return false, call.decodeError(response.StatusCode, body)
	}
	if err := json.Unmarshal(body, result); err != nil {
		return false, call.transportError(true, fmt.Errorf("decoding response: %w", err))
	}
	return false, nil
}

func (c call) transportError(sent bool, err error) error {
	if sent && c.method == http.MethodPost {
		return &NoResponseError{Pod: c.target.PodName, Err: err}
	}
	return fmt.Errorf("%s %s to pod %s at %s: %w", c.method, c.route, c.target.PodName, c.target.Address, err)
}

func (c call) decodeError(status int, body []byte) error {
	if status == http.StatusConflict {
		var either struct {
			api.Conflict
			api.Missing
		}
		if err := json.Unmarshal(body, &either); err == nil {
			switch {
			case len(either.Missing.Missing) > 0:
				return &MissingError{Pod: c.target.PodName, Paths: either.Missing.Missing}
			case either.Reason != "":
				return &ConflictError{Pod: c.target.PodName, Conflict: either.Conflict}
			}
		}
	}

	statusErr := &StatusError{Pod: c.target.PodName, Status: status}
	if err := json.Unmarshal(body, &statusErr.Detail); err != nil {
		statusErr.Detail.Message = http.StatusText(status)
	}
	return statusErr
}

// ConflictError means that the pod's state does not match the request's preconditions. Conflict
// holds the reason and the pod's actual state.
type ConflictError struct {
	Pod      string
	Conflict api.Conflict
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf("agent of pod %s: conflict %v", e.Pod, &e.Conflict)
}

// MissingError means that the agent needs files whose contents were not passed to Apply. Paths is
// never empty.
type MissingError struct {
	Pod   string
	Paths []string
}

func (e *MissingError) Error() string {
	return fmt.Sprintf("agent of pod %s: %d files are missing, including %q", e.Pod, len(e.Paths), e.Paths[0])
}

// StatusError is any other error response: the request was invalid or unauthorized, or the agent
// was not ready or could not write to disk.
type StatusError struct {
	Pod    string
	Status int
	Detail api.ErrorDetail
}

func (e *StatusError) Error() string {
	return fmt.Sprintf("agent of pod %s: status %d, stage %q: %s", e.Pod, e.Status, e.Detail.Stage, e.Detail.Message)
}

// NoResponseError means that an apply was sent but no valid response arrived. The apply may have
// succeeded; read the pod's state to find out.
type NoResponseError struct {
	Pod string
	Err error
}

func (e *NoResponseError) Error() string {
	return fmt.Sprintf("agent of pod %s: no response to apply request: %v", e.Pod, e.Err)
}

func (e *NoResponseError) Unwrap() error { return e.Err }
