package routes

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

func TestOutcomes_UnlistedProblemsKeepTheirEffect(t *testing.T) {
	in := inputOf(t, "1 a/a "+numbered(model.MaxProblems+1, "x.example/%d", " "))
	for at, rule := range in.Ingresses[0].Spec.Rules {
		rule.HTTP.Paths[0].Backend.Service.Name = fmt.Sprint("absent", at)
	}
	for _, o := range decide(t, in, parse.Options{}).Fleet.Outcomes {
		if o.State != model.Closed {
			t.Errorf("%s has no Service, but is not reported as closed", o.From.Field)
		}
	}
}

func TestProblems_NameValuesButNoCredentials(t *testing.T) {
	for annotation, want := range map[string]string{
		"ssl-redirect=maybe":    "maybe",
		"backend-protocol=FCGI": "FCGI",
		"limit-rps=10r/s":       "10r/s",
		"proxy-body-size=1Gi":   "1Gi",
		"cors-max-age=1h":       "1h",

		"denylist-source-range=::1, 10.0.0.0/88":               "10.0.0.0/88",
		"cors-allow-origin=null, https://a.example/":           "https://a.example/",
		"auth-url=ftp://a.example/hunter2?hunter2":             "ftp://a.example/…",
		"auth-url=ftp://hunter2:1/hunter2@a.example/":          "",
		"auth-url=hunter2":                                     "",
		"auth-type=admin:hunter2@":                             "",
		"rewrite-target=/$uri?key=hunter2":                     "/$uri?…",
		"auth-request-redirect=$hunter2":                       "",
		"configuration-snippet=proxy_set_header Host hunter2;": "Host",
		"configuration-snippet=add_header X-Key $hunter2;":     "x-key",
		"configuration-snippet=more_set_headers 'A hunter2';":  "",
	} {
		in := inputOf(t, "1 a/a x.example/")
		in.Ingresses[0].Annotations = annotationsOf(annotation)
		p := decide(t, in, parse.Options{}).Problems[0]
		if strings.Contains(p.Text(), "hunter2") || want != "" && (!strings.Contains(p.Text(), `"`+want+`"`) || strings.Contains(p.Message+p.Fix, want)) {
			t.Errorf("%s: problem = %s, want the value %q apart from the message", annotation, p.Text(), want)
		}
	}
}

func TestProblems_NameRefusedDirectives(t *testing.T) {
	for annotation, want := range map[string]string{
		"auth-snippet=return 200;":                     "1 (return)",
		"server-snippet=add_header A b; location / {}": "2 (location)",
		"configuration-snippet=rewrite_by_lua_block{}": "1 (rewrite_by_lua_block)",
	} {
		in := inputOf(t, "1 a/a x.example/")
		in.Ingresses[0].Annotations = annotationsOf(annotation)
		if got := fmt.Sprint(decide(t, in, parse.Options{}).Problems); !strings.Contains(got, "directive "+want) {
			t.Errorf("%s: problems = %s, want directive %s", annotation, got, want)
		}
	}
}

func TestProblems_NameAllRefusedDirectivesTogether(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/")
	in.Ingresses[0].Annotations = annotationsOf(`server-snippet=return 201; server_tokens off; if ($a = "}") { set $b c; } hunter2;
		location /a { root /; if ($a) { break; } alias /; } internal; internal;`)
	const want = "(alias, directive 4, if, internal, return, root)"
	if got := decide(t, in, parse.Options{}).Problems; len(got) != 1 || !strings.Contains(got[0].Message, want) {
		t.Errorf("problems = %v, want one with %s", got, want)
	}
}
