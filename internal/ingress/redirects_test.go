package ingress

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseLocation_SplitsAtVariables(t *testing.T) {
	// An empty result stands for an error.
	for value, want := range map[string]string{
		"https://a.example/b|c":                            "https://a.example/b%7Cc",
		"https://a.example$request_uri":                    "https://a.example||||+",
		"$scheme://${best_http_host}/x":                    "|+://||+/x",
		"https://a.example/$1":                             "",
		"https://a.example/$":                              "",
		"https://$hostname":                                "",
		"https://$host/$host":                              "",
		"https://a.example$uri?from=$host":                 "",
		"https://a.example/a b":                            "",
		"javascript:alert(1)":                              "",
		"/relative":                                        "",
		"https://" + strings.Repeat("a", maxLocationBytes): "",
	} {
		if got, err := parseLocation(value); got != want || (err != nil) != (want == "") {
			t.Errorf("parseLocation(%.50q) = %q, %v, want %q", value, got, err, want)
		}
	}
}

func TestDecide_RedirectNeedsNoService(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/")
	in.Ingresses[0].Annotations = annotationsOf("permanent-redirect=https://y.example")
	in.Services = nil
	if diff := cmp.Diff("x.example/ a_redirect", summary(decide(t, in, Options{}))); diff != "" {
		t.Errorf("result (-want +got):\n%s", diff)
	}
}

func TestDecider_NewRuleReplacesWWWRedirect(t *testing.T) {
	both := inputOf(t, "1 a/a x.example/; 2 b/b www.x.example/")
	both.Ingresses[0].Annotations = annotationsOf("from-to-www-redirect=true")
	first := *both
	first.Ingresses = both.Ingresses[:1]
	decider := Decider{Options: Options{Class: "holdfast"}}
	if got := summary(decider.Decide(&first)); !strings.Contains(got, "a_redirect") {
		t.Errorf("result = %s, want a redirect", got)
	}
	if diff := cmp.Diff("www.x.example/ b_web_80; x.example/ a_web_80; AnnotationNotApplied a/a", summary(decider.Decide(both))); diff != "" {
		t.Errorf("result (-want +got):\n%s", diff)
	}
}

func TestDecide_ReportsSkippedCORSAndBodySizeValues(t *testing.T) {
	for _, annotation := range []string{
		"enable-cors=yes", "cors-allow-origin=https://a.example/", "cors-allow-origin=" + strings.Repeat("null,", maxCORSOrigins+1),
		"cors-allow-headers=" + strings.Repeat("a", maxCORSValueBytes+1), "cors-allow-credentials=no", "cors-max-age=1h",
		"proxy-body-size=1Gi", "proxy-body-size=-1", "proxy-body-size=99999999999g",
	} {
		in := inputOf(t, "1 a/a x.example/")
		in.Ingresses[0].Annotations = annotationsOf(annotation)
		if diff := cmp.Diff("x.example/ a_web_80; AnnotationNotApplied a/a", summary(decide(t, in, Options{}))); diff != "" {
			t.Errorf("%.50s (-want +got):\n%s", annotation, diff)
		}
	}
}
