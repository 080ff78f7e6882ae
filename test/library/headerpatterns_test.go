package library

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func headerPatternRule(path, expression string) string {
	return fmt.Sprintf("matches: [{path: {value: %s}, headers: [{type: RegularExpression, name: X-Track, value: '%s'}]}], ", path, expression)
}

// toCanary marks the requests of a rule, so that the application's response says which rule has sent them.
const toCanary = "filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Authorization, value: canary}]}}], " + toWeb

// expectRule checks that a request for a.test gets "stable", "canary" or a status.
func (f *livingFleet) expectRule(want, path string, headers ...string) {
	f.t.Helper()
	response := f.request("GET", "a.test", path, headers...)
	got := "stable"
	if response.status != 200 {
		got = fmt.Sprint(response.status)
	} else if strings.HasSuffix(response.body, "canary") {
		got = "canary"
	}
	if got != want {
		f.t.Errorf("%s with %.80q: got %s, want %s", path, headers, got, want)
	}
}

func TestHeaderPattern_MatchesWholeValueAsGoDoes(t *testing.T) {
	expressions := []string{"^beta.*", "beta", ".*beta.*", "(?i)BETA-[0-9]+$", "alpha|beta", "b[^x]*z", `^(a|b)\S+`, ".*", "a$|^beta"}
	rules := []string{toWeb}
	for at, expression := range expressions {
		rules = append(rules, headerPatternRule(fmt.Sprint("/", at), expression)+toCanary)
	}

	f := startLivingFleet(t, withGatewayAPI(t))
	f.apply(httpRouteYAML(1, "t/site", "a.test", rules...))
	for at, expression := range expressions {
		path := fmt.Sprint("/", at)
		f.expectRule("stable", path)
		for _, value := range []string{"beta", "beta-12", "no beta", "Beta", "alpha", "alphabeta", "b z", "a"} {
			matches := regexp.MustCompile("^(?:" + expression + ")$").MatchString(value)
			f.expectRule(map[bool]string{true: "canary", false: "stable"}[matches], path, "X-Track: "+value, "Next: z")
		}
	}
}

func TestHeaderPattern_KeepsPrecedenceAndLimits(t *testing.T) {
	f := startLivingFleet(t, withGatewayAPI(t))
	out := f.apply(httpRouteYAML(1, "t/site", "a.test", toWeb, forPath("/longer")+toWeb, headerPatternRule("/", "^beta.*")+toCanary))
	f.expectRule("canary", "/x", "X-Track: beta")
	f.expectRule("stable", "/longer/x", "X-Track: beta")
	f.expectRule("stable", "/x", "X-Track: other", "X-Track: beta")
	f.expectRule("canary", "/x", "X-Track: beta"+strings.Repeat("a", 508))
	f.expectRule("stable", "/x", "X-Track: beta"+strings.Repeat("a", 509))

	view := settledView(t, out, "t/httproute:site")
	if text := fmt.Sprintf("%+v", view); fmt.Sprint(view.State) != "Served" || !strings.Contains(text, "[header x-track]") || strings.Contains(text, "beta") {
		t.Errorf("the view is %s, want a served match that names only the header", text)
	}

	const query = "matches: [{queryParams: [{type: RegularExpression, name: track, value: b.*}]}], "
	f.apply(httpRouteYAML(1, "t/site", "a.test", toWeb, headerPatternRule("/app", "(a+)+")+toCanary, query+toCanary))
	f.expectRule("stable", "/app?other=track")
	f.expectRule("stable", "/x", "X-Track: a")
	f.expectRule("500", "/app", "X-Track: a")
	f.expectRule("500", "/x?a=b&track=c")
}

func TestHeaderPattern_ProtectedMatchIsNeverSkipped(t *testing.T) {
	f := startLivingFleet(t, withGatewayAPI(t))
	staff := annotate(httpRouteYAML(2, "t/staff", "a.test", headerPatternRule("/", "admin.*")+toCanary), "allowlist-source-range: 192.0.2.1")
	out := f.apply(httpRouteYAML(1, "t/site", "a.test", toWeb) + staff)
	f.expectRule("stable", "/")
	f.expectRule("stable", "/", "X-Track: user")
	f.expectRule("403", "/", "X-Track: admin")
	f.expectRule("403", "/", "X-Track: user", "X-Track: admin")
	f.expectRule("403", "/", "X_Track: admin")
	f.expectRule("414", "/", "X-Track: admin"+strings.Repeat("a", 600))

	for id, want := range map[string]string{"t/httproute:staff": "Restricted", "t/httproute:site": "Public"} {
		if got := fmt.Sprint(settledView(t, out, id).Access); got != want {
			t.Errorf("%s is %s, want %s", id, got, want)
		}
	}
}
