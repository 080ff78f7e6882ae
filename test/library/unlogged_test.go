package library

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

const logOff = "enable-access-log: 'false'"

// linesBefore returns the lines of a log up to the first that contains marker.
func linesBefore(next func() string, marker string) (lines []string) {
	for line := next(); !strings.Contains(line, marker); line = next() {
		lines = append(lines, line)
	}
	return lines
}

func TestUnloggedRoutes_EqualNginx(t *testing.T) {
	effort.SkipIfShort(t)
	const location = "location = /quiet { access_log off; return 200; } location = /loud { return 200; }"
	port := startLogin(t, respondOK)
	objects := servingYAML(port, "{addresses: [127.0.0.1]}") + annotatedYAML("/unlogged", logOff) + annotatedYAML("/invalid", "enable-access-log: 'no'") +
		annotatedYAML("/snippet", "configuration-snippet: 'access_log off;'") + annotatedYAML("/logged", "enable-access-log: 'true'", "server-snippet: '"+location+"'")

	nginxLog := filepath.Join(t.TempDir(), "access.log")
	server := fmt.Sprintf("access_log %s; %s location / { PASS } location /unlogged { access_log off; PASS } location /snippet { access_log off; PASS }", nginxLog, location)
	socket, next := listenForLog(t)
	out := renderEdited(t, withSetting(`accessLog.format: "%HU"`), objects)
	both := nginxComparison{
		nginxPort:  startNginx(t, strings.ReplaceAll(server, "PASS", fmt.Sprintf("proxy_pass http://127.0.0.1:%d;", port))),
		haproxy:    startOnTCP(t, out.Output, strings.NewReplacer("log stdout len", "log "+socket+" len", "hard-stop-after", "nbthread 1\n hard-stop-after").Replace(string(out.Configuration)), "127.0.0.1"),
		ignoreBody: true,
	}
	for _, path := range strings.Fields("/ /unlogged?token=1 /invalid /snippet /logged /quiet /loud /last") {
		both.same(t, "GET", "shop.example", path)
	}

	got := append(linesBefore(next, "/last"), "/last")
	polling.Fast.Eventually(t, "equal logs", 10*time.Second, func() error {
		text, err := os.ReadFile(nginxLog)
		var want []string
		for line := range strings.Lines(string(text)) {
			_, request, _ := strings.Cut(line, `"GET `)
			path, _, _ := strings.Cut(request, " ")
			want = append(want, path)
		}
		diff := cmp.Diff(want, got)
		return polling.Expect(diff == "", "(-nginx +Holdfast), %v:\n%s", err, diff)
	})
}

func TestUnloggedRoutes_AreCountedButNeverLeakTheirURI(t *testing.T) {
	effort.SkipIfShort(t)
	for format, withoutResponse := range map[string]string{"text": `uri="-"`, "%{+Q}o %r %[capture.req.uri] %[var(txn.path)]": "{}"} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			arrived := make(chan struct{}, 2)
			app := startLogin(t, func(w http.ResponseWriter, r *http.Request) {
				switch r.URL.Query().Get("do") {
				case "fail":
					w.WriteHeader(http.StatusEarlyHints)
					w.WriteHeader(http.StatusInternalServerError)
				case "crash":
					panic(http.ErrAbortHandler)
				case "break":
					w.(http.Flusher).Flush()
					panic(http.ErrAbortHandler)
				case "hang":
					arrived <- struct{}{}
					<-t.Context().Done()
				}
			})
			ingress := func(name, annotations string) string {
				return accessYAML(name, name+".example", "/", logOff+";"+annotations)
			}
			objects := podsYAML("web", app) + podsYAML("dead", freeport.Reserve(t)) + ingressToYAML("dead", logOff) +
				ingress("app", "proxy-read-timeout: '1';from-to-www-redirect: 'true'") + ingress("denied", onlyOthers) +
				ingress("closed", "allowlist-source-range: invalid") + ingress("secure", "force-ssl-redirect: 'true'") +
				strings.Replace(annotatedYAML("/secret", "configuration-snippet: 'access_log off; sub_filter a b;'"), "shop.example", "unusable.example", 1) +
				accessYAML("loud", "loud.example", "/", unprotected)

			socket, next := listenForLog(t)
			pod := newMeteredPod(t)
			pod.startAgent()
			p := pod.startWorker(renderEdited(t, withSetting(fmt.Sprintf("accessLog.format: %q", format)), objects), "log stdout len", "log "+socket+" len")
			request := func(method, host, action string) string {
				return fmt.Sprintf("%s /secret?token=secret&do=%s HTTP/1.1\r\nHost: %s.example\r\n", method, action, host)
			}
			send := func(text string) string {
				connection := dial(t, p.web)
				defer connection.Close()
				_, _ = io.WriteString(connection, text+"Connection: close\r\n\r\n")
				response, _ := io.ReadAll(connection)
				return string(response)
			}

			for _, tc := range []struct{ method, host, action, want string }{
				{"GET", "app", "", " 200 "}, {"GET", "app", "fail", " 500 "}, {"GET", "app", "break", " 200 "}, {"GET", "app", "hang", " 504 "},
				{"TRACE", "app", "", " 405 "}, {"GET", "www.app", "", " 308 "}, {"GET", "secure", "", " 308 "},
				{"GET", "denied", "", " 403 "}, {"GET", "closed", "", " 403 "}, {"GET", "unusable", "", " 403 "}, {"GET", "dead", "", " 503 "},
			} {
				if got := send(request(tc.method, tc.host, tc.action)); !strings.Contains(got, tc.want) {
					t.Errorf("%+v: response = %q", tc, got)
				}
			}

			p.get(t, "http://loud.example/first")
			if lines := linesBefore(next, "/first"); len(lines) > 0 {
				t.Errorf("requests with a response were logged: %q", lines)
			}

			// The pod closes a reused connection, and a client leaves before its response.
			reused := dial(t, p.web)
			exchange(t, reused, "GET /secret HTTP/1.1", "Host: app.example")
			_, _ = io.WriteString(reused, request("GET", "app", "crash")+"\r\n")
			if response, _ := io.ReadAll(reused); len(response) > 0 {
				t.Errorf("response = %q, want none", response)
			}

			<-arrived
			leaving := dial(t, p.web)
			_, _ = io.WriteString(leaving, request("GET", "app", "hang")+"\r\n")
			<-arrived
			_ = leaving.Close()

			pod.awaitCounts(map[string]int{
				"app,shop,web,2xx": 3, "app,shop,web,4xx": 1, "app,shop,web,5xx": 3, "app,shop,web,aborted": 1, "app,shop,,3xx": 1, "secure,shop,web,3xx": 1,
				"denied,shop,web,4xx": 1, "closed,shop,,4xx": 1, "secret,shop,,4xx": 1, "dead,shop,dead,5xx": 1, "loud,shop,web,2xx": 1,
			})
			p.get(t, "http://loud.example/last")
			lines := linesBefore(next, "/last")
			for _, line := range lines {
				if strings.Contains(line, "secret") || !strings.Contains(line, withoutResponse) {
					t.Errorf("line = %.400q, want %s and no URI", line, withoutResponse)
				}
			}
			if len(lines) == 0 {
				t.Error("the crash has no line")
			}
		})
	}
}

func TestUnloggedRoutes_KeepAFormatThatEncodesTheWholeLine(t *testing.T) {
	effort.SkipIfShort(t)
	p, next := startLogging(t, `%{+json}o %(status)ST %(uri)HU`)
	p.get(t, "http://shop.example/a")
	if got, want := next(), `{"status": 200, "uri": "/a"}`; got != want {
		t.Errorf("line = %q, want %q", got, want)
	}
}

func TestResponseSettings_AreShownToAuditors(t *testing.T) {
	effort.SkipIfShort(t)
	render := func(annotations ...string) (*contents.Table, map[string]string) {
		out := renderObjects(t, podsYAML("web", 8000)+annotatedYAML("/app", append(annotations, "upstream-vhost: web")...))
		shown := map[string]string{}
		for name, value := range rows.Maps(out.Plan.Maps).Describe().Routes[0].Settings {
			shown[name] = value.Shown
		}
		delete(shown, "upstream-vhost")
		return contents.Of(out.Output, nil), shown
	}

	before, _ := render()
	after, _ := render(logOff)
	if changed := contents.Diff(before, after).Routes.Changed; len(changed) != 1 {
		t.Errorf("changed routes = %v, want one", changed)
	}

	_, got := render(logOff, "proxy-redirect-from: 'http://user:hunter2@web/'", "proxy-redirect-to: '/?token=hunter2'", "proxy-cookie-domain: web shop.example",
		"configuration-snippet: 'proxy_cookie_path / /app/; proxy_cookie_flags id nosecure; proxy_cookie_flags ~ secure samesite=lax;'")
	want := map[string]string{
		"enable-access-log": "false", "proxy-redirect-from and -to": rows.Hidden + " /", "proxy-cookie-domain": "web shop.example",
		"proxy-cookie-path": "/ /app/", "proxy_cookie_flags": "id nosecure, ~ secure samesite=lax",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("settings (-want +got):\n%s", diff)
	}
}
