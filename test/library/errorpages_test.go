package library

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

const applicationBody = "from the application"

// errorPage returns exactly 16 KiB, with text that means something in templates and in HAProxy's configuration.
func errorPage(status int) string {
	text := fmt.Sprint(" \n", status) + ` %[src] 100% "a" 'b' \n ${HOME} # {{ fail "x" }} <no value> ü` + "\r\n\r\nlua-load /etc/passwd\n"
	return text + strings.Repeat(".", 16<<10-len(text))
}

// withErrorPages sets pages, and takes the arguments of withDefaults. 418 is a status that HAProxy has no message for.
func withErrorPages(t *testing.T, defaults string, settings ...string) func(*v1alpha1.HAProxyTemplateConfig) {
	t.Helper()
	pages := map[int]string{}
	for _, status := range []int{400, 401, 403, 404, 405, 407, 410, 413, 414, 418, 421, 502, 503, 504, 508} {
		pages[status] = errorPage(status)
	}
	raw, err := json.Marshal(pages)
	if err != nil {
		t.Fatal(err)
	}
	return withDefaults(t, defaults, append(settings, `traffic.errorPages: `+string(raw))...)
}

// respondAsQueried sends the query's parameters as headers, and its parameter "status" as the status.
func respondAsQueried(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // otherwise the server does not notice a closed connection
	query := r.URL.Query()
	if query.Has("hang") {
		<-r.Context().Done()
	}
	status, err := strconv.Atoi(query.Get("status"))
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	for name := range query {
		w.Header().Set(name, query.Get(name))
	}
	w.WriteHeader(status)
	_, _ = io.WriteString(w, applicationBody)
}

// statusAndSource returns the status, followed by "page", "application" or the start of any other body.
func statusAndSource(r reply) string {
	switch {
	case r.body == errorPage(r.status) && r.header.Get("Content-Type") == "text/html; charset=utf-8":
		return fmt.Sprint(r.status, " page")
	case r.body == applicationBody:
		return fmt.Sprint(r.status, " application")
	}
	return fmt.Sprintf("%d %.60q", r.status, r.body)
}

func TestErrorPages_ReplaceOwnAndListedResponses(t *testing.T) {
	const listed = "custom-http-errors: '302,401,404, 407,418,500,503'"
	objects := startApp(t, respondAsQueried) + annotatedYAML("/listed", listed) +
		annotatedYAML("/sticky", listed, "affinity: cookie") + annotatedYAML("/hashed", listed, "upstream-hash-by: $uri") +
		annotatedYAML("/invalid", "custom-http-errors: '404,%[src]'") + annotatedYAML("/slow", "proxy-read-timeout: '1'") +
		annotatedYAML("/closed", "allowlist-source-range: invalid") + annotatedYAML("/small", "proxy-body-size: '1'") +
		ingressYAML(1, "blog", "posts", "blog.example", rootToWeb+"}")
	for name, setting := range effort.Cases(map[string][]string{
		"default buffers":  nil,
		"smallest buffers": {`limits.maxHeaderBytes: 8192`},
		"compression":      {`traffic.compressedTypes: ["text/"]`},
	}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := serveBothSchemes(t, objects, withErrorPages(t, "", setting...))
			for _, tc := range []struct{ target, contentType, want string }{
				// This case is first, because HAProxy sends no 502 if the connection to the pod was used before.
				{target: "shop.example/crash", want: "502 page"},
				{target: "blog.example/", want: "503 page"},
				{target: "shop.example/slow?hang", want: "504 page"},
				{target: "unknown.example/", want: "404 page"},
				{target: "shop.example/closed", want: "403 page"},
				{target: "shop.example/small", want: "413 page"},
				{target: "shop.example/?status=404", want: "404 application"},
				{target: "shop.example/invalid?status=404", want: "404 application"},
				{target: "shop.example/listed?status=404&Content-Encoding=gzip", want: "404 page"},
				{target: "shop.example/listed?status=418", want: "418 page"},
				{target: "shop.example/sticky?status=503", want: "503 page"},
				{target: "shop.example/hashed?status=503", want: "503 page"},
				{target: "shop.example/listed?status=200", want: "200 application"},
				{target: "shop.example/listed?status=302", want: "302 application"},
				{target: "shop.example/listed?status=401", want: "401 application"},
				{target: "shop.example/listed?status=403", want: "403 application"},
				{target: "shop.example/listed?status=407", want: "407 application"},
				{target: "shop.example/listed?status=500", want: "500 application"},
				{target: "shop.example/listed?status=404&Set-Cookie=a", want: "404 application"},
				{target: "shop.example/listed?status=503&Content-Type=application/grpc", want: "503 application"},
				{target: "shop.example/listed?status=503", contentType: "application/grpc+proto", want: "503 application"},
			} {
				for _, scheme := range []string{"http://", "https://"} {
					if got := statusAndSource(p.roundTrip(t, http.MethodPost, scheme+tc.target, "body", "Content-Type: "+tc.contentType)); got != tc.want {
						t.Errorf("%s: response = %s, want %s", scheme+tc.target, got, tc.want)
					}
				}
			}
			for _, target := range []string{"blog.example/", "unknown.example/", "shop.example/listed?status=404"} {
				if got := p.roundTrip(t, http.MethodHead, "https://"+target, ""); got.body != "" || got.header.Get("Content-Length") != "16384" {
					t.Errorf("HEAD %s over HTTP/2: response = %s with %v, want only the page's headers", target, statusAndSource(got), got.header)
				}
				host, path, _ := strings.Cut(target, "/")
				connection := dial(t, p.web)
				_, _ = fmt.Fprintf(connection, "HEAD /%s HTTP/1.0\r\nHost: %s\r\n\r\n", path, host)
				raw, _ := io.ReadAll(connection)
				_ = connection.Close()
				if headers, body, _ := strings.Cut(string(raw), "\r\n\r\n"); body != "" || !strings.Contains(headers, "16384") {
					t.Errorf("HEAD %s: response = %.300q, want only the page's headers", target, raw)
				}
			}
		})
	}
}

func TestErrorPages_KeepHeaders(t *testing.T) {
	effort.SkipIfShort(t)
	const cors, listed = "enable-cors: 'true'", "custom-http-errors: '503'"
	p := startAuthPod(t)
	p.edit = withErrorPages(t, "responseHeaders: {X-Frame-Options: DENY}", `limits.maxHeaderBytes: 8192`,
		`tls.hsts: "max-age=60"`, `listeners.trustedProxies: ["127.0.0.1"]`)
	p.deploy(startApp(t, respondAsQueried) + loginYAML("shop", startLogin(t, fakeLogin)) + annotatedYAML("/listed", cors, listed) +
		annotatedYAML("/private", cors, listed, "auth-url: 'http://login/'", "auth-always-set-cookie: 'true'"))
	for _, tc := range []struct{ path, verdict, want, wantHeaders string }{
		{"/listed/crash", "", "502 page", ""},
		{"/listed?status=503&Retry-After=Fri,+1+Jan&Allow=GET,PUT&ETag=a", "", "503 page", "Retry-After=Fri,+1+Jan&Allow=GET,PUT"},
		{"/listed?status=503&Strict-Transport-Security=0&WWW-Authenticate=Bearer", "", "503 page", "Strict-Transport-Security=0&WWW-Authenticate=Bearer"},
		{"/private", "401", "401 page", "WWW-Authenticate=Bearer&Set-Cookie=first=1&Set-Cookie=second=2"},
		{"/private?status=503", "200", "503 page", "Set-Cookie=first=1&Set-Cookie=second=2"},
	} {
		got := exchange(t, p.connect("127.0.0.1"), "GET "+tc.path+" HTTP/1.1", "Host: shop.example", "X-Forwarded-Proto: https", "Origin: https://a.example", "Verdict: "+tc.verdict)
		if statusAndSource(got) != tc.want {
			t.Errorf("%s: response = %s, want %s", tc.path, statusAndSource(got), tc.want)
		}
		want := url.Values{
			"Access-Control-Allow-Origin": {"*"}, "Strict-Transport-Security": {"max-age=60"}, "X-Frame-Options": {"DENY"}, "Cache-Control": {"no-cache"},
			"Retry-After": nil, "ETag": nil,
		}
		more, _ := url.ParseQuery(tc.wantHeaders)
		maps.Copy(want, more)
		for name, values := range want {
			if diff := cmp.Diff(values, got.header.Values(name)); diff != "" {
				t.Errorf("%s: %s (-want +got):\n%s", tc.path, name, diff)
			}
		}
	}
}

func TestErrorPages_TenantEditsNeedNoReload(t *testing.T) {
	effort.SkipIfShort(t)
	const byDefault = "annotations: {custom-http-errors: 404}"
	for defaults, edits := range map[string][]struct{ annotation, want string }{
		"": {
			{"custom-http-errors: '404'", "404 page"}, {"custom-http-errors: '503'", "404 application"}, {"custom-http-errors: ''", "404 application"},
			{"custom-http-errors: '404,503'", "404 page"}, {"allowlist-source-range: invalid", "403 page"}, {"allowlist-source-range: 192.0.2.1", "403 page"},
		},
		byDefault: {
			{"enable-cors: 'false'", "404 page"}, {"custom-http-errors: ''", "404 application"}, {"custom-http-errors: '404,503'", "404 page"},
			{"disable-proxy-intercept-errors: 'true'", "404 application"},
		},
		byDefault + ", locked: [custom-http-errors]": {{"custom-http-errors: ''", "404 page"}, {"disable-proxy-intercept-errors: 'true'", "404 page"}},
	} {
		p := startAuthPod(t)
		p.edit = withErrorPages(t, defaults)
		app := startApp(t, respondAsQueried)
		p.deploy(app)
		for _, edit := range edits {
			reloaded := p.deploy(app + annotatedYAML("/app", edit.annotation))
			got := statusAndSource(exchange(t, p.connect("127.0.0.1"), "GET /app?status=404 HTTP/1.1", "Host: shop.example"))
			if reloaded || got != edit.want {
				t.Errorf("%s with the defaults {%s}: response = %s and reloaded = %t, want %s without a reload", edit.annotation, defaults, got, reloaded, edit.want)
			}
		}
	}
}

// Recovery and rollbacks deploy an unpacked output, and have no settings to read pages from.
func TestErrorPages_AreRestoredFromStoredOutput(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	p.edit = withErrorPages(t, "")
	first := p.render("").Output
	if verdict, found := check.FindUnsafe(first); found {
		t.Fatal(verdict.Message)
	}
	packed, err := pack.Pack(first, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	restored, err := pack.Unpack(packed.Packed)
	if err != nil {
		t.Fatal(err)
	}

	get := func() reply { return exchange(t, p.connect("127.0.0.1"), "GET / HTTP/1.1", "Host: unknown.example") }
	for _, page := range []string{"second", "third"} {
		p.edit = withSetting(`traffic.errorPages: {"404":"` + page + `"}`)
		p.deploy("")
		if got := get().body; got != page {
			t.Errorf("after an edit: page = %q, want %q", got, page)
		}
	}
	p.Deploy(restored)
	if got := statusAndSource(get()); got != "404 page" {
		t.Errorf("after the rollback: response = %s, want the first page", got)
	}
}

func TestErrorPages_MetricsAndLogKeepStatus(t *testing.T) {
	effort.SkipIfShort(t)
	pod := newMeteredPod(t)
	pod.startAgent()
	socket, next := listenForLog(t)
	objects := startApp(t, respondAsQueried) + annotatedYAML("/listed", "custom-http-errors: '404,503'")
	p := pod.startWorker(renderEdited(t, withErrorPages(t, ""), objects), "log stdout len", "log "+socket+" len")
	for _, tc := range []struct{ query, status string }{{"crash", "502"}, {"status=404", "404"}, {"status=503", "503"}} {
		p.get(t, "http://shop.example/listed?"+tc.query)
		if line := next(); !strings.Contains(line, " status="+tc.status+" ") || !strings.Contains(line, `ingress="listed"`) {
			t.Errorf("log = %s, want the status %s and the Ingress", line, tc.status)
		}
	}
	pod.awaitCounts(map[string]int{"listed,shop,web,4xx": 1, "listed,shop,web,5xx": 2})
}

func TestErrorPages_CoverAllRulesOfTheLibrary(t *testing.T) {
	template := loadTemplate(t, ingressTemplate)
	withErrorPages(t, "")(template)
	out := mustRenderOnce(t, template, ingressSnapshot(t, template))
	rendertest.CheckWithHAProxy(t, out)
	for _, rule := range regexp.MustCompile(`return status [45].*text/plain.*`).FindAllString(string(out.Configuration), -1) {
		sendsTextOfSnippet := strings.Contains(rule, "if { var(txn.text) -m found }")
		if !strings.Contains(rule, "health_check") && !sendsTextOfSnippet {
			t.Errorf("this rule must use the snippet errorBody: %s", rule)
		}
	}
}

func TestErrorPages_YieldToTheTextOfASnippet(t *testing.T) {
	effort.SkipIfShort(t)
	var s regexSite
	s.add("shop/text text/", inLocation(maintenance))
	s.add("shop/bare bare/", inLocation("return 503;"))
	address := serveOnTCP(t, servingYAML(80, "")+s.objects, withErrorPages(t, "", "accessLog.enabled: false"))

	for host, want := range map[string]string{"text": "Back at 18:00", "bare": errorPage(http.StatusServiceUnavailable)} {
		if status, body := (rawRequest{host: host, target: "/"}).send(t, address); status != http.StatusServiceUnavailable || body != want {
			t.Errorf("%s: got %d %.40q, want 503 %.40q", host, status, body, want)
		}
	}
}

func TestErrorPages_FleetWithoutPagesHasNoRules(t *testing.T) {
	app := servingYAML(80, "")
	out := renderObjects(t, app+annotatedYAML("/app", "custom-http-errors: '404'"))
	plain := renderObjects(t, app+annotatedYAML("/app", "enable-cors: 'false'"))
	if diff := cmp.Diff(plain.Plan.Maps, out.Plan.Maps); diff != "" {
		t.Errorf("maps (-without the annotation +with it):\n%s", diff)
	}
	if found := regexp.MustCompile(`.*(error-page|txn.replaced).*`).FindString(strings.ReplaceAll(string(out.Configuration), "client-error-page", "")); found != "" {
		t.Errorf("unexpected rule: %s", found)
	}
	if !strings.Contains(fmt.Sprint(out.Problems), "404, for which the fleet has no page") {
		t.Errorf("problems = %v, want one about the missing page", out.Problems)
	}
}

func TestErrorPages_InvalidPageRejectsTemplate(t *testing.T) {
	tooMany := `"400":"x"`
	for i := range 32 {
		tooMany += fmt.Sprintf(`,"%d":"x"`, 500+i)
	}
	for pages, want := range map[string]string{
		`"200":"x"`: "from 400 to 599", `"../404":"x"`: "from 400 to 599", `"404":""`: "404: the page has 0 bytes", tooMany: "at most 32 pages",
		`"404":"x` + strings.Repeat("ü", 8<<10) + `"`: "404: the page has 16385 bytes",
	} {
		template := loadTemplate(t, ingressTemplate)
		rendertest.SetSettings(template, `traffic.errorPages: {`+pages+`}`)
		if _, err := renderOnce(t, template, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20s: error = %v, want %q", pages, err, want)
		}
	}
}
