package fakeapi

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"k8s.io/client-go/rest"
)

// Step is one request of the contract script. In Path and Body, {ns} is replaced with the
// namespace. {NAME.uid} and {NAME.rv} are replaced with the UID and resourceVersion that an
// earlier step saved as NAME.
type Step struct {
	// Name describes the behavior that the step tests.
	Name         string
	Method, Path string
	// Type is the media type of the body. It defaults to application/json.
	Type string
	Body string
	// Agent is the user agent, which determines the field manager. It defaults to "script".
	Agent string
	// Save, if set, is the name under which the returned object's UID and resourceVersion are
	// saved.
	Save string
	// Events is the number of watch events to read.
	Events int
	// Until, if set, repeats the request until it returns this status code. It is for asynchronous
	// effects such as garbage collection.
	Until int
	// Drop lists the fields to exclude from the comparison, at any depth. It is for large content
	// and for the differences listed in the package comment.
	Drop []string
	// OnlyStatus compares only the status code and the reason.
	OnlyStatus bool
}

// Result is the response to a step, with UIDs, resourceVersions and timestamps normalized.
type Result struct {
	Step   string `json:"step"`
	Code   int    `json:"code"`
	Reason string `json:"reason,omitempty"`
	// Body holds a JSON response. Text holds any other response.
	Body any    `json:"body,omitempty"`
	Text string `json:"text,omitempty"`
}

// stepTimeout limits one step, including its repetitions.
const stepTimeout = 30 * time.Second

// RunScript sends the requests of Script to the server and returns the responses. The namespace
// must exist and be empty. On error, it returns the responses so far.
func RunScript(ctx context.Context, config *rest.Config, namespace string) ([]Result, error) {
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, err
	}
	defer client.CloseIdleConnections()
	r := &runner{client: client, base: config.Host, namespace: namespace, saved: map[string]string{}, uids: map[string]string{}, versions: map[string]string{}}
	var results []Result
	for _, step := range Script() {
		result, err := r.run(ctx, step)
		if err != nil {
			return results, fmt.Errorf("step %q: %w", step.Name, err)
		}
		results = append(results, result)
	}
	return results, nil
}

type runner struct {
	client          *http.Client
	base, namespace string
	saved           map[string]string
	// uids and versions map the values seen so far to their aliases.
	uids, versions map[string]string
}

var placeholder = regexp.MustCompile(`\{[a-z0-9]+(\.(uid|rv))?\}`)

func (r *runner) fill(text string) (string, error) {
	var missing error
	filled := placeholder.ReplaceAllStringFunc(text, func(found string) string {
		name := strings.Trim(found, "{}")
		if name == "ns" {
			return r.namespace
		}
		value, ok := r.saved[name]
		if !ok {
			missing = fmt.Errorf("no earlier step saved %s", name)
		}
		return value
	})
	return filled, missing
}

func (r *runner) run(ctx context.Context, step Step) (Result, error) {
	path, err := r.fill(step.Path)
	if err != nil {
		return Result{}, err
	}
	body, err := r.fill(step.Body)
	if err != nil {
		return Result{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for {
		code, responseBody, err := r.send(ctx, step, path, body)
		if err != nil {
			return Result{}, err
		}
		if step.Until == 0 || code == step.Until {
			return r.result(step, code, responseBody), nil
		}
		timer := time.NewTimer(50 * time.Millisecond)
		select {
		case <-ctx.Done():
			timer.Stop()
			return Result{}, fmt.Errorf("got status %d, want %d: %w", code, step.Until, ctx.Err())
		case <-timer.C:
		}
	}
}

func (r *runner) send(ctx context.Context, step Step, path, body string) (int, []byte, error) {
	target, err := url.Parse(r.base + path)
	if err != nil {
		return 0, nil, err
	}
	target.RawQuery = target.Query().Encode()
	req, err := http.NewRequestWithContext(ctx, step.Method, target.String(), strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	agent := step.Agent
	mediaType := step.Type
	if agent == "" {
		agent = "script"
	}
	if mediaType == "" {
		mediaType = jsonType
	}
	req.Header.Set("User-Agent", agent+"/v1")
	req.Header.Set("Accept", jsonType)
	if body != "" {
		req.Header.Set("Content-Type", mediaType)
	}
	resp, err := r.client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	if step.Events > 0 && resp.StatusCode == http.StatusOK {
		lines, err := readLines(resp.Body, step.Events)
		return resp.StatusCode, lines, err
	}
	responseBody, err := io.ReadAll(resp.Body)
	return resp.StatusCode, responseBody, err
}

// readLines reads the first events of a watch and returns them as a JSON array.
func readLines(body io.Reader, events int) ([]byte, error) {
	reader := bufio.NewReader(body)
	var lines [][]byte
	for range events {
		line, err := reader.ReadBytes('\n')
		if err != nil {
			return nil, fmt.Errorf("reading event %d of %d: %w", len(lines)+1, events, err)
		}
		lines = append(lines, bytes.TrimSpace(line))
	}
	return fmt.Appendf(nil, "[%s]", bytes.Join(lines, []byte(","))), nil
}
