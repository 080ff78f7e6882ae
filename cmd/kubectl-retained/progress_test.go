package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/cli-runtime/pkg/genericiooptions"
)

func TestProgress_NeedsTwoTerminals(t *testing.T) {
	for name, tc := range map[string]struct {
		out, errOut io.Writer
		term        string
		want        bool
	}{
		"terminal":            {terminal(t), terminal(t), "xterm", true},
		"output to a pipe":    {io.Discard, terminal(t), "xterm", false},
		"messages to a pipe":  {terminal(t), io.Discard, "xterm", false},
		"no escape sequences": {terminal(t), terminal(t), "dumb", false},
	} {
		t.Setenv("TERM", tc.term)
		streams, p := withProgress(genericiooptions.IOStreams{Out: tc.out, ErrOut: tc.errOut})
		if got := p.terminal != nil; got != tc.want {
			t.Errorf("%s: shows progress: %t, want %t", name, got, tc.want)
		}
		if isTerminal(streams.Out) != isTerminal(tc.out) {
			t.Errorf("%s: the output no longer counts as what it is", name)
		}
	}
}

type instantTransport struct{}

func (instantTransport) RoundTrip(*http.Request) (*http.Response, error) { return nil, io.EOF }

func TestProgress_FillsOnlySilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen strings.Builder
		p := &progress{terminal: &screen, started: time.Now()}
		out := erasingWriter{&screen, p}
		request := func() { _, _ = requestCounter{instantTransport{}, p}.RoundTrip(nil) }
		const pause = 1400 * time.Millisecond

		time.Sleep(2 * time.Second) // a credential plugin asks for a password
		request()
		request()
		time.Sleep(pause)
		fmt.Fprintln(out, "result")
		time.Sleep(pause) // status --watch waits
		fmt.Fprint(out, "Pause? ")
		request()
		time.Sleep(pause)
		fmt.Fprintln(out, "yes")
		request()
		time.Sleep(pause)
		p.stop()
		time.Sleep(pause)

		want := "|Working: 3s, 2 requests|result\nPause? yes\n|Working: 7s, 4 requests|"
		if got := strings.ReplaceAll(screen.String(), eraseLine, "|"); got != want {
			t.Errorf("screen %q, want %q", got, want)
		}
	})
}
