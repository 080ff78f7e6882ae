package library

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// These comments stand for Secrets in the objects of one step.
const (
	withUsers       = "# users\n"
	withClientCA    = "# client CA\n"
	withCertificate = "# certificate\n"
	withRenewal     = "# renewed certificate\n"
)

// stepRenderer returns a function that renders one output for each step.
func stepRenderer(t *testing.T, defaults string) func(steps ...string) []rows.Maps {
	ca, _ := certificates.NewAuthority(t, "ca").Issue("ca", nil)
	secrets := map[string]*unstructured.Unstructured{withUsers: passwordSecret("users", "auth", "ann:"+apr1Hash), withClientCA: caSecret("shop", "ca", ca, nil)}
	for _, marker := range []string{withCertificate, withRenewal} {
		certificate, key := rendertest.KeyPair(t, "app.example")
		secrets[marker] = rendertest.TLSSecret("shop", "tls", certificate, key)
	}
	edit := unchanged
	if defaults != "" {
		edit = withDefaults(t, defaults)
	}
	rendered := map[string]rows.Maps{}
	return func(steps ...string) (outputs []rows.Maps) {
		for _, objects := range steps {
			var present []*unstructured.Unstructured
			for marker, secret := range secrets {
				if strings.Contains(objects, marker) {
					present = append(present, secret)
				}
			}
			if rendered[objects] == nil {
				rendered[objects] = renderEdited(t, edit, namedServiceYAML("next")+objects, present...).Plan.Maps
			}
			outputs = append(outputs, rendered[objects])
		}
		return outputs
	}
}

func namedServiceYAML(name string) string {
	return strings.ReplaceAll(loginYAML("shop", 80), "login", name)
}

// weakeningsOf compares consecutive outputs. Without sameLeader, each comparison stands alone, as for diff -f.
//
// With sameLeader, it also compares them with a new leader for each output, and adds that result if it differs.
func weakeningsOf(outputs []rows.Maps, sameLeader bool) []string {
	if !sameLeader {
		return weakeningsWith(outputs, func(access.Memory) access.Memory { return access.Memory{} })
	}

	found := weakeningsWith(outputs, func(m access.Memory) access.Memory { return m })
	inherited := weakeningsWith(outputs, func(m access.Memory) access.Memory { return access.ReadMemory(m.Text) })
	if !slices.Equal(found, inherited) {
		found = append(found, fmt.Sprintf("but new leaders find %q", inherited))
	}
	return found
}

func weakeningsWith(outputs []rows.Maps, passOn func(access.Memory) access.Memory) (found []string) {
	var memory access.Memory
	for at := 1; at < len(outputs); at++ {
		d := access.Compare(outputs[at-1], outputs[at], memory.Removed)
		memory = passOn(memory.With(d.Removed))
		for _, w := range d.Weakened {
			found = append(found, fmt.Sprintf("step %d: %s %s", at, w.Subject().RowName(), w.Reason))
		}
		if d.Incomplete || len(d.Skipped) > 0 {
			found = append(found, fmt.Sprintf("step %d: not compared", at))
		}
	}
	return slices.Compact(found)
}

// routineWork returns the steps of everyday tasks for the Ingress app, which needs the object dependency.
func routineWork(app, dependency string) map[string][]string {
	web := namedServiceYAML("web")
	base := web + dependency
	running := base + app
	canary := func(weight string) string { return running + canaryOf(app, "canary-weight: '"+weight+"'") }
	// Flagger copies the annotations of the main Ingress, and keeps its canary between rollouts.
	flagger := func(weight string) string {
		const annotations = "annotations: {nginx.ingress.kubernetes.io/canary: 'true', nginx.ingress.kubernetes.io/canary-weight: '%s', "
		return running + strings.NewReplacer("name: app", "name: app-canary", "name: web", "name: next", "annotations: {", fmt.Sprintf(annotations, weight)).Replace(app)
	}
	work := map[string][]string{
		"Argo Rollouts":        {running, canary("0"), canary("20"), canary("100"), canary("0"), running},
		"Flagger":              {running, flagger("0"), flagger("50"), flagger("0")},
		"recreated dependency": {running, web + app, running},
		"reinstalled":          {running, "", app, running},
		"queued":               {base, base + heldMarker + app, running},
	}
	objects := []string{web, dependency, app}
	for _, order := range [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		steps := []string{""}
		present := make([]string, len(objects))
		for _, at := range order {
			present[at] = objects[at]
			steps = append(steps, strings.Join(present, ""))
		}
		work[fmt.Sprint("installation ", order)] = steps
	}
	for _, pathType := range []string{"Exact", "ImplementationSpecific"} {
		path := fmt.Sprintf("{path: %s, pathType: %s, backend: {service: {name: next, port: {number: 80}}}}", someChallenge, pathType)
		solver := withAnnotations(ingressYAML(3, "shop", "solver", "app.example", ", http: {paths: ["+path+"]}}]}"), "whitelist-source-range: '0.0.0.0/0,::/0'")
		for form, solving := range map[string]string{"separate": running + solver, "in-place": base + strings.Replace(app, "paths: [", "paths: ["+path+", ", 1)} {
			work[form+" solver, "+pathType] = []string{running, solving, running + withCertificate, solving + withCertificate, running + withRenewal}
		}
	}
	return work
}

func TestWeakenings_RoutineWorkHasNone(t *testing.T) {
	for name, tc := range effort.Cases(map[string]struct{ path, annotations, dependency, defaults string }{
		"allow list":            {path: "/", annotations: fromOffice},
		"password":              {path: "/", annotations: byPassword + ";app-root: /start;from-to-www-redirect: 'true'", dependency: withUsers},
		"authentication server": {path: "/", annotations: byLogin, dependency: namedServiceYAML("login")},
		"client certificates":   {path: "/", annotations: "auth-tls-secret: shop/ca", dependency: withClientCA},
		"rewrite":               {path: "/(.*)", annotations: byPassword + ";rewrite-target: /$1", dependency: withUsers},
		"snippet":               {path: "/", annotations: byPassword + ";" + hideSemicolons(inLocation("location ~ php$ { deny all; }")), dependency: withUsers},
		"limit_except":          {path: "/", annotations: byPassword + ";" + hideSemicolons(inLocation("limit_except GET { deny all; }")), dependency: withUsers},
		"fixed text":            {path: "/", annotations: byPassword + ";" + hideSemicolons(inServer("location /robots.txt { return 200 none; }")), dependency: withUsers},
		"default password":      {path: "/", annotations: unprotected, dependency: withUsers, defaults: "annotations: {auth-type: basic, auth-secret: shop/users}"},
	}) {
		t.Run(name, func(t *testing.T) {
			renderSteps := stepRenderer(t, tc.defaults)
			app := strings.Replace(accessYAML("app", "app.example", tc.path, tc.annotations), "rules:", "tls: [{hosts: [app.example], secretName: tls}], rules:", 1)
			for task, steps := range routineWork(app, tc.dependency) {
				outputs := renderSteps(steps...)
				if got := accessOf(access.New(outputs[len(outputs)-1]), "app.example", "/x"); got.Level == access.None || got.Level == access.Public {
					t.Errorf("%s ends with the access %s, want a protected route", task, got)
				}
				for _, sameLeader := range []bool{true, false} {
					if got := weakeningsOf(outputs, sameLeader); len(got) > 0 {
						t.Errorf("%s (same leader: %t): got %q, want none", task, sameLeader, got)
					}
				}
			}
		})
	}
}

func TestWeakenings_OpeningsCannotHide(t *testing.T) {
	effort.SkipIfShort(t)
	const both, directory = byPassword + ";" + fromOffice, "/.well-known/acme-challenge/"
	app := func(annotations string) string { return accessYAML("app", "app.example", "/", annotations) }
	moved := func(annotations string) string { return accessYAML("app", "new.example", "/", annotations) }
	beside := func(path string) string { return accessYAML("other", "app.example", path, unprotected) }
	second := func(annotations string) string { return accessYAML("other", "other.example", "/", annotations) }
	toNext := strings.NewReplacer("name: web", "name: next").Replace
	office := app(fromOffice)
	public := second(unprotected)
	refusal := ";" + hideSemicolons(inServer("location /x { deny all; }"))
	snippet := func(text string) string { return app(hideSemicolons(inLocation(text))) }
	readOnly := snippet("limit_except GET { deny all; }")
	toHTTPS := accessYAML("other", "app.example", "/other", hideSemicolons(inServer("if ($scheme = http) { return 301 https://$host; }")))
	everyone := app(byPassword + ";satisfy: any;allowlist-source-range: 0.0.0.0/0")

	renderSteps := stepRenderer(t, "")
	for name, tc := range map[string]struct {
		steps       []string
		want        string
		needsMemory bool
	}{
		"challenge directory":          {steps: []string{office, office + beside(directory)}, want: "step 1: app SourcesWidened"},
		"path below a challenge":       {steps: []string{office, office + beside(directory+"t/x")}, want: "step 1: app SourcesWidened"},
		"expression as a challenge":    {steps: []string{office, office + beside(directory+"t(.*)")}, want: "step 1: app SourcesWidened"},
		"challenge as a decoy":         {steps: []string{office + beside(someChallenge), office + public}, want: "step 1: app ServiceExposed"},
		"redirect as a decoy":          {steps: []string{office, office + second("permanent-redirect: 'https://a.example'"), office + public}, want: "step 2: app ServiceExposed"},
		"text as a decoy":              {steps: []string{office, office + second(hideSemicolons(inLocation("return 200 ok;"))), office + public}, want: "step 1: app ServiceExposed"},
		"limit_except added":           {steps: []string{app(unprotected), readOnly}},
		"limit_except removed":         {steps: []string{readOnly, app(unprotected)}, want: "step 1: app Opened"},
		"limit_except widened":         {steps: []string{readOnly, snippet("limit_except GET PUT { deny all; }")}, want: "step 1: app Opened"},
		"redirect in an if":            {steps: []string{office + toNext(beside("/other")), office + toNext(toHTTPS)}},
		"renamed host":                 {steps: []string{office, moved(fromOffice)}},
		"renamed and opened":           {steps: []string{office, moved(unprotected)}, want: "step 1: app SourcesWidened"},
		"renamed and widened":          {steps: []string{office, toNext(moved(fromOffice + "/31"))}, want: "step 1: app SourcesWidened"},
		"returns open":                 {steps: []string{office, "", app(unprotected)}, want: "step 2: app SourcesWidened", needsMemory: true},
		"returns open on another host": {steps: []string{office, "", moved(unprotected)}, want: "step 2: app SourcesWidened", needsMemory: true},
		"returns on another host":      {steps: []string{office, "", moved(fromOffice)}},
		"second protected host":        {steps: []string{office, office + second(fromOffice+"/31")}},
		"second public host":           {steps: []string{office, office + public}, want: "step 1: app ServiceExposed"},
		"Service was public":           {steps: []string{office + public, accessYAML("new", "new.example", "/", unprotected) + public}},
		"canary of a public route": {
			steps: []string{toNext(office) + public, toNext(office) + withSplit(public, 1)}, want: "step 1: app ServiceExposed",
		},
		"dropped while closed":   {steps: []string{app(both), office}, want: "step 1: app Opened"},
		"renamed while closed":   {steps: []string{app(both), moved(unprotected)}, want: "step 1: app Opened"},
		"unsupported annotation": {steps: []string{app(fromOffice + ";auth-snippet: x"), office}, want: "step 1: app Opened"},
		"removed refusal":        {steps: []string{app(fromOffice + refusal), office}, want: "step 1: app Opened"},
		"password for nobody":    {steps: []string{everyone, everyone + withUsers}, want: "step 1: app Opened"},
		"closed and edited": {
			steps: []string{app(both) + withUsers, app(byPassword), app(byPassword) + withUsers}, want: "step 2: app SourcesWidened", needsMemory: true,
		},
		"edited while closed": {
			steps: []string{app(both), app(byPassword), app(byPassword) + withUsers}, want: "step 2: app Opened", needsMemory: true,
		},
		"closed, renamed and edited": {
			steps: []string{app(both) + withUsers, moved(byPassword), moved(byPassword) + withUsers}, want: "step 2: app SourcesWidened", needsMemory: true,
		},
		"closed without its refusal": {
			steps: []string{app(both+refusal) + withUsers, app(both), app(both) + withUsers}, want: "step 2: app Opened", needsMemory: true,
		},
		"closed before a second host": {
			steps: []string{app(both) + withUsers, app(both), app(both) + toNext(public), app(both) + public}, want: "step 3: app ServiceExposed", needsMemory: true,
		},
	} {
		outputs := renderSteps(tc.steps...)
		for _, sameLeader := range []bool{true, tc.needsMemory} {
			if diff := cmp.Diff(tc.want, strings.Join(weakeningsOf(outputs, sameLeader), "; ")); diff != "" {
				t.Errorf("%s (same leader: %t): weakenings (-want +got):\n%s", name, sameLeader, diff)
			}
		}
	}
}

func TestWeakenings_LostRedirectToHTTPS(t *testing.T) {
	const lost = "step 1: app HTTPSRedirectRemoved"
	plain := func(host, annotations string) string { return accessYAML("app", host, "/", annotations) }
	withTLS := func(ingress string) string {
		return strings.Replace(ingress, "rules:", "tls: [{hosts: [app.example], secretName: tls}], rules:", 1) + withCertificate
	}
	const host, allowHTTP, force = "app.example", "ssl-redirect: 'false'", "force-ssl-redirect: 'true'"
	secure := withTLS(plain(host, unprotected))

	renderSteps := stepRenderer(t, "")
	for name, tc := range map[string]struct {
		steps []string
		want  string
	}{
		"annotation":          {[]string{secure, withTLS(plain(host, allowHTTP))}, lost},
		"no TLS":              {[]string{secure, plain(host, unprotected)}, lost},
		"with an allow list":  {[]string{withTLS(plain(host, fromOffice)), plain(host, fromOffice)}, lost},
		"no longer forced":    {[]string{plain(host, force), plain(host, unprotected)}, lost},
		"path of another one": {[]string{secure, secure + accessYAML("other", host, "/x", allowHTTP)}, lost},
		"below a wildcard":    {[]string{withTLS(plain("*.example", unprotected)), withTLS(plain("*.example", allowHTTP))}, lost},
		"recreated":           {[]string{secure, "", plain(host, unprotected)}, "step 2: app HTTPSRedirectRemoved"},
		"forced instead":      {[]string{secure, plain(host, force), secure}, ""},
		"added and deleted":   {[]string{plain(host, unprotected), secure, "", secure}, ""},
		"never redirected":    {[]string{withTLS(plain(host, allowHTTP)), plain(host, unprotected)}, ""},
	} {
		if got := strings.Join(weakeningsOf(renderSteps(tc.steps...), true), "; "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}

	byDefault := stepRenderer(t, "annotations: {"+allowHTTP+"}")(secure)[0]
	if got := access.Compare(renderSteps(secure)[0], byDefault, nil).Weakened; len(got) != 1 || !got[0].ByDefaults {
		t.Errorf("changed default: got %+v, want one weakening by the defaults", got)
	}

	// Release 0.1.0 wrote "yes" despite that default.
	released := maps.Clone(byDefault)
	released["maps/tls.map"] = plan.Map{Path: "maps/tls.map", Entries: []plan.MapEntry{{Key: host, Value: "yes"}}}
	if got := weakeningsOf([]rows.Maps{released, byDefault}, true); got != nil {
		t.Errorf("upgrade: got %q, want none", got)
	}
}
