package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/holdfast-project/holdfast/internal/cli/manifests"
)

const (
	progressInterval = time.Second
	eraseLine        = "\r\x1b[K"
)

// progress shows a line such as "Working: 3s, 1204 requests" while a command prints nothing. Any other output erases
// the line, and it stays hidden until the command reads again.
type progress struct {
	// terminal is nil if no progress is shown.
	terminal io.Writer
	started  time.Time

	mu       sync.Mutex
	requests int
	// timer is nil while the line is hidden and not due.
	timer   *time.Timer
	isShown bool
	// isMidLine means that the last output did not end its line, as a question does not.
	isMidLine bool
}

// withProgress returns streams that erase the progress before they write. It shows none unless both are terminals,
// because a pager at the end of a pipe uses the same screen.
func withProgress(streams genericiooptions.IOStreams) (genericiooptions.IOStreams, *progress) {
	p := &progress{started: time.Now()}
	if isTerminal(streams.Out) && isTerminal(streams.ErrOut) && os.Getenv("TERM") != "dumb" {
		p.terminal = streams.ErrOut
		streams.Out = erasingWriter{streams.Out, p}
		streams.ErrOut = erasingWriter{streams.ErrOut, p}
	}
	return streams, p
}

// showingProgress returns a command's function that erases the progress when it ends. A command that reads files
// starts the progress at once, unless the user may be typing them.
func (o *options) showingProgress(run func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		defer o.progress.stop()
		if o.fromFiles() && !slices.Contains(o.files, manifests.StandardInput) {
			o.progress.start()
		}
		return run(cmd, args)
	}
}

// start makes the line appear after progressInterval.
func (p *progress) start() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.terminal != nil && p.timer == nil && !p.isMidLine {
		p.timer = time.AfterFunc(progressInterval, p.show)
	}
}

func (p *progress) show() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.timer == nil {
		return
	}

	text := fmt.Sprint("Working: ", time.Since(p.started).Round(time.Second))
	if p.requests > 1 {
		text += fmt.Sprintf(", %d requests", p.requests)
	}

	fmt.Fprint(p.terminal, eraseLine+text)
	p.isShown = true
	p.timer.Reset(progressInterval)
}

func (p *progress) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopLocked()
}

func (p *progress) stopLocked() {
	if p.timer != nil {
		p.timer.Stop()
	}
	if p.isShown {
		fmt.Fprint(p.terminal, eraseLine)
	}

	p.timer = nil
	p.isShown = false
}

// erasingWriter is a terminal that also shows the progress.
type erasingWriter struct {
	io.Writer
	progress *progress
}

func (w erasingWriter) Write(text []byte) (int, error) {
	w.progress.mu.Lock()
	defer w.progress.mu.Unlock()
	if len(text) > 0 {
		w.progress.stopLocked()
		w.progress.isMidLine = !bytes.HasSuffix(text, []byte("\n"))
	}
	return w.Writer.Write(text)
}

// requestCounter starts the progress only after a response, because a credential plugin may ask for a password before.
type requestCounter struct {
	next     http.RoundTripper
	progress *progress
}

func (c requestCounter) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := c.next.RoundTrip(request)

	c.progress.mu.Lock()
	c.progress.requests++
	c.progress.mu.Unlock()

	c.progress.start()
	return response, err
}
