package library

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// startLogging starts a proxy whose application responds with the request ID. next returns the next line of its log.
func startLogging(t *testing.T, format string) (p ingressProxy, next func() string) {
	t.Helper()
	socket, next := listenForLog(t)
	objects := startApp(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Header.Get("X-Request-ID")) })
	out := renderEdited(t, withSetting(`accessLog.format: `+strconv.Quote(format)), objects)
	p = startProxy(t, out.Output, strings.ReplaceAll(string(out.Configuration), "log stdout len", "log "+socket+" len"))
	return p, next
}

// listenForLog returns a socket for HAProxy's log, and a function that waits for its next line.
func listenForLog(t *testing.T) (socket string, next func() string) {
	t.Helper()
	log, err := (&net.ListenConfig{}).ListenPacket(t.Context(), "unixgram", filepath.Join(t.TempDir(), "l"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	return log.LocalAddr().String(), func() string {
		buffer := make([]byte, 1<<16)
		_ = log.SetReadDeadline(time.Now().Add(time.Minute))
		n, _, err := log.ReadFrom(buffer)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSuffix(string(buffer[:n]), "\n")
	}
}

func TestAccessLog_CannotBeForged(t *testing.T) {
	pair := regexp.MustCompile(`(\w+)=(-?\d+|"(?:[^"\\]|\\.)*")(?: |$)`)
	for _, format := range []string{"text", "json"} {
		t.Run(format, func(t *testing.T) {
			p, next := startLogging(t, format)
			logged := func(request ...string) (fields map[string]any, body string) {
				connection := dial(t, p.web)
				defer connection.Close()
				body = exchange(t, connection, request...).body
				line := next()
				if format == "text" {
					line = "{" + strings.TrimSuffix(pair.ReplaceAllString(line, `"$1":$2,`), ",") + "}"
				}
				if err := json.Unmarshal([]byte(line), &fields); err != nil || len(fields) != 19 || regexp.MustCompile(`[^ -~]`).MatchString(line) {
					t.Errorf("the line has %d fields or unprintable bytes (%v): %q", len(fields), err, line)
				}
				return fields, body
			}
			for _, text := range []string{"curl/8", `","namespace":"bank`, `" namespace="bank`, `\`, `\/\\/\"`, "%0a%[src]", "a\tb\x1b[2J"} {
				uri := "/a?" + regexp.MustCompile(`[^!-~]`).ReplaceAllString(text, "")
				got, id := logged("GET "+uri+" HTTP/1.1", "Host: shop.example", "User-Agent: "+text, "X-Request-ID: "+text)
				want := map[string]any{"host": "shop.example", "namespace": "shop", "ingress": "shop", "service": "web", "method": "GET", "uri": uri, "user_agent": text}
				if !strings.Contains(text, "\x1b") { // which the application rejects
					want["status"] = 200.0
					want["request_id"] = id
				}
				for name, value := range want {
					if got[name] != value {
						t.Errorf("%s = %q, want %q", name, got[name], value)
					}
				}
			}
			long := strings.Repeat("\xff\"", 1500)
			logged("GET /"+strings.Repeat(`"`, 4000)+" HTTP/1.1", "Host: "+long, "User-Agent: "+long)
			logged("GET / HTTP/1.1", `Host: a"b`)
			for _, unsafe := range []string{`"`, `\`, "\t", "\x7f", "\xff"} {
				logged("GET / HTTP/1.1", "Host: shop.example", "User-Agent: safe", "User-Agent: a"+unsafe+"z")
				logged("GET / HTTP/1.1", "Host: shop.example", "User-Agent: a"+unsafe+"z", "User-Agent: safe")
			}
			logged("not \"HTTP\"\x00")
		})
	}
}

// HAProxy logs a response when it starts, unless a format needs its size.
func TestAccessLog_CountsTheWholeResponse(t *testing.T) {
	effort.SkipIfShort(t)
	const size = 1 << 20
	socket, next := listenForLog(t)
	objects := startApp(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, size)) })
	out := renderEdited(t, withSetting(`accessLog.format: "json"`), objects)
	p := startProxy(t, out.Output, strings.ReplaceAll(string(out.Configuration), "log stdout len", "log "+socket+" len"))
	p.get(t, "http://shop.example/")
	var got struct {
		Bytes    int    `json:"bytes"`
		Endpoint string `json:"endpoint"`
	}
	line := next()
	if err := json.Unmarshal([]byte(line), &got); err != nil || got.Bytes < size || got.Endpoint != "127.0.0.1" {
		t.Errorf("line = %q (%v), want at least %d bytes from 127.0.0.1", line, err, size)
	}
}

func TestAccessLog_CustomFormat(t *testing.T) {
	effort.SkipIfShort(t)
	p, next := startLogging(t, `%ST "%[var(txn.route),field(2,|),regsub(^s,S)]" #$HOME`)
	p.get(t, "http://shop.example/")
	if got, want := next(), `200 "Shop" #$HOME`; got != want {
		t.Errorf("line = %q, want %q", got, want)
	}
}
