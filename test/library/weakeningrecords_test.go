package library

import (
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/pkg/controller/describe"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// recordsOf returns what the change log says about consecutive outputs.
func recordsOf(outputs ...rows.Maps) (lines []string) {
	var removed []access.Removed
	for at := 1; at < len(outputs); at++ {
		d := access.Compare(outputs[at-1], outputs[at], removed)
		removed = d.Removed
		lines = append(lines, linesOf(d)...)
	}
	return lines
}

func linesOf(d access.Difference) (lines []string) {
	for _, entry := range describe.Weakenings(d, nil) {
		for _, o := range entry.Objects {
			lines = append(lines, fmt.Sprintf("%s %s: %s -> %s", o.Name, o.Reason, o.Before, o.After))
		}
	}
	return lines
}

func TestWeakenings_EachSiteHasOneRecordThatSaysWhatChanged(t *testing.T) {
	const was, is = fromOffice + ";" + byLogin, fromOffice + ";auth-url: 'http://next/'"
	const changed = " AuthenticationChanged: Authenticated (AllowList, ExternalAuth) -> Authenticated (AllowList, ExternalAuth), with another auth-url or other headers for it"
	base := namedServiceYAML("web") + namedServiceYAML("login")
	renderSteps := stepRenderer(t, "")
	for name, second := range map[string][2]string{
		"two hosts": {"b.example", "/"}, "two paths": {"a.example", "/admin"}, "expression": {"a.example", "/(x|y)/.*"}, "wildcard": {"*.example", "/"},
	} {
		sites := func(ofA, ofB string) string {
			return base + accessYAML("a", "a.example", "/", ofA) + accessYAML("b", second[0], second[1], ofB)
		}
		for order, steps := range map[string][]string{
			"at once": {sites(was, was), sites(is, is)},
			"a first": {sites(was, was), sites(is, was), sites(is, is)},
			"b first": {sites(was, was), sites(was, is), sites(is, is)},
		} {
			got := recordsOf(renderSteps(steps...)...)
			slices.Sort(got)
			if diff := cmp.Diff([]string{"a" + changed, "b" + changed}, got); diff != "" {
				t.Errorf("%s, %s (-want +got):\n%s", name, order, diff)
			}
		}
	}

	app := func(annotations string) string {
		return base + withUsers + accessYAML("a", "a.example", "/", annotations)
	}
	for want, edit := range map[string][2]string{
		"Restricted (AllowList), for more addresses":                 {fromOffice, fromOffice + "/31"},
		"Authenticated (BasicAuth, ExternalAuth), with satisfy: any": {byPassword + ";" + byLogin, byPassword + ";" + byLogin + ";satisfy: any"},
	} {
		if got := recordsOf(renderSteps(app(edit[0]), app(edit[1]))...); len(got) != 1 || !strings.HasSuffix(got[0], " -> "+want) {
			t.Errorf("got %q, want one record that ends with %q", got, want)
		}
	}

	if got := recordsOf(renderSteps(app(was), app(was+";auth-signin: 'https://sso.example/'"))...); got != nil {
		t.Errorf("another sign-in page: got %q, want none", got)
	}
}

func TestWeakenings_NewObjectOverridesTheDefaults(t *testing.T) {
	const (
		office   = "annotations: {" + fromOffice + "/31}"
		password = "annotations: {auth-type: basic, auth-secret: shop/users}"
		everyone = "allowlist-source-range: '0.0.0.0/0,::/0'"
		widened  = "step 1: app SourcesWidened"
	)
	base := withUsers + withClientCA + withCertificate + namedServiceYAML("login")
	web := namedServiceYAML("web")
	at := func(host, path, annotations string) string {
		return strings.Replace(accessYAML("app", host, path, annotations), "rules:", "tls: [{secretName: tls}], rules:", 1)
	}
	app := func(annotations string) string { return web + at("app.example", "/", annotations) }
	solver := web + accessYAML("solver", "app.example", "="+someChallenge, everyone)

	for name, tc := range map[string]struct {
		defaults string
		steps    []string
		want     string
	}{
		"all addresses":          {office, []string{app(everyone)}, widened},
		"IPv4 only":              {office, []string{app("whitelist-source-range: 0.0.0.0/0")}, widened},
		"other addresses":        {office, []string{app("allowlist-source-range: 10.0.0.0/8")}, widened},
		"other deny list":        {"annotations: {denylist-source-range: 10.0.0.0/8}", []string{app("denylist-source-range: 10.0.0.1")}, widened},
		"no login":               {password, []string{app(optOut)}, "step 1: app AuthenticationRemoved"},
		"no client certificates": {"annotations: {auth-tls-secret: shop/ca}", []string{app("auth-tls-verify-client: 'off'")}, "step 1: app AuthenticationRemoved"},
		"before its Service":     {office, []string{at("app.example", "/", everyone), app(everyone)}, widened},
		"edited":                 {office, []string{app(unprotected), app(everyone)}, "step 2: app SourcesWidened"},
		"exempt at first":        {office + ", exemptPaths: [/ping]", []string{web + at("app.example", "/ping", unprotected), web + at("b.example", "/", everyone)}, "step 2: app SourcesWidened"},
		"recorded only once": {
			office, []string{app(everyone), app(everyone + ";" + unprotected), "", app(everyone), at("app.example", "/", everyone), web + at("b.example", "/", everyone)}, widened,
		},
		"narrowed later":        {office, []string{app(everyone), app("allowlist-source-range: 10.0.0.0/8")}, widened},
		"inherited":             {office, []string{app(unprotected)}, ""},
		"inherited login":       {"annotations: {auth-url: 'http://login.shop.svc/', satisfy: any, " + fromOffice + "}", []string{app(unprotected), "", app(byPassword)}, ""},
		"inherited client CA":   {"annotations: {auth-tls-secret: shop/ca}", []string{app(unprotected)}, ""},
		"narrower":              {office, []string{app(fromOffice)}, ""},
		"further protection":    {password, []string{app(fromOffice + ";" + byLogin)}, ""},
		"locked":                {office + ", locked: [allowlist-source-range]", []string{app(everyone)}, ""},
		"exempt":                {office + ", exemptPaths: [/ping]", []string{web + at("app.example", "/ping", unprotected)}, ""},
		"ACME solver":           {office, []string{solver}, ""},
		"redirect":              {password, []string{app("permanent-redirect: 'https://a.example'")}, ""},
		"no default protection": {"annotations: {proxy-body-size: 1k}", []string{app(everyone)}, ""},
	} {
		steps := []string{base}
		for _, objects := range tc.steps {
			steps = append(steps, base+objects)
		}

		if got := strings.Join(weakeningsOf(stepRenderer(t, tc.defaults)(steps...), true), "; "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}

	withDefault := stepRenderer(t, office)(base, base+app(everyone))
	want := []string{"app SourcesWidened: Restricted (AllowList) -> Public, overriding the fleet's defaults"}
	if diff := cmp.Diff(want, recordsOf(withDefault...)); diff != "" {
		t.Errorf("record (-want +got):\n%s", diff)
	}
	if got := recordsOf(stepRenderer(t, "")(base + app(everyone))[0], withDefault[1]); got != nil {
		t.Errorf("a new default: got %q, want none", got)
	}
}

func TestWeakenings_OnlyFurtherTrustCounts(t *testing.T) {
	first := certificates.NewAuthority(t, "ca")
	second := certificates.NewAuthority(t, "ca")
	both := slices.Concat(first.PEM, second.PEM)
	certificate, key := rendertest.KeyPair(t, "app.example")
	renderRoute := gatewayRenderer(t)

	backend := func(hostname string, cas []byte) *render.RenderedOutput {
		policy := tlsPolicyYAML("web", "web", strings.Replace(byConfigMap, podName, hostname, 1))
		return renderRoute(httpRouteYAML(1, "shop/site", verifiedHost, toWeb) + policy + caYAML("ca", cas))
	}
	client := func(cas, revocations []byte, annotations string) *render.RenderedOutput {
		app := accessYAML("app", "app.example", "/", "auth-tls-secret: shop/ca"+annotations)
		app = strings.Replace(app, "rules:", "tls: [{hosts: [app.example], secretName: tls}], rules:", 1)
		return renderObjects(t, namedServiceYAML("web")+app, caSecret("shop", "ca", cas, revocations), rendertest.TLSSecret("shop", "tls", certificate, key))
	}

	const otherBackends, otherClients = "with another CA or hostname in its BackendTLSPolicy", "with other CAs or revocations in auth-tls-secret"
	oneRevoked := first.Revoke(big.NewInt(1))
	for name, tc := range map[string]struct {
		before, after *render.RenderedOutput
		want          string
	}{
		"backend CA replaced":   {backend(podName, first.PEM), backend(podName, second.PEM), otherBackends},
		"backend CA added":      {backend(podName, first.PEM), backend(podName, both), otherBackends},
		"backend renamed":       {backend(podName, both), backend("other.internal", first.PEM), otherBackends},
		"backend CA removed":    {backend(podName, both), backend(podName, second.PEM), ""},
		"backend CA renewed":    {backend(podName, first.PEM), backend(podName, first.Renew().PEM), ""},
		"backend CAs reordered": {backend(podName, both), backend(podName, slices.Concat(second.PEM, first.PEM)), ""},
		"client CA added":       {client(first.PEM, nil, ""), client(both, nil, ""), otherClients},
		"revocation dropped":    {client(first.PEM, oneRevoked, ""), client(first.PEM, nil, ""), otherClients},
		"longer chains":         {client(first.PEM, nil, ""), client(first.PEM, nil, ";auth-tls-verify-depth: '3'"), otherClients},
		"client CA removed":     {client(both, nil, ""), client(first.PEM, nil, ""), ""},
		"client CA renewed":     {client(first.PEM, nil, ""), client(first.Renew().PEM, nil, ""), ""},
		"client revoked":        {client(first.PEM, oneRevoked, ""), client(first.PEM, first.Revoke(big.NewInt(1), big.NewInt(2)), ""), ""},
		"revoked, with another subject": {
			client(first.PEM, nil, ";auth-tls-match-cn: CN=a"), client(first.PEM, oneRevoked, ";auth-tls-match-cn: CN=b"), "with another auth-tls-match-cn",
		},
	} {
		lines := linesOf(access.CompareOutputs(tc.before.Output, tc.after.Output, nil))
		if _, got, _ := strings.Cut(strings.Join(lines, "; "), ", "); got != tc.want || len(lines) > 0 && tc.want == "" {
			t.Errorf("%s: got %q, want %q", name, lines, tc.want)
		}
	}
}

func TestWeakenings_NewLeaderKnowsMatchesWithoutTheirValues(t *testing.T) {
	const secret = "hunter2"
	matching := httpRouteYAML(2, "shop/admin", hostA, "matches: [{headers: [{name: x-key, value: "+secret+"}]}], "+toWeb)
	locked := annotate(matching, strings.Split(byPassword, ";")...)
	public := httpRouteYAML(1, "shop/site", hostA, "backendRefs: [{name: next, port: 80}]")
	renderStep := gatewayRenderer(t)
	for want, last := range map[string]string{"": locked + public, "step 2: httproute:admin AuthenticationRemoved": matching} {
		outputs := []rows.Maps{renderStep(locked).Plan.Maps, renderStep("").Plan.Maps, renderStep(last).Plan.Maps}
		if got := strings.Join(weakeningsOf(outputs, true), "; "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}

		stored := access.ReadMemory(access.Memory{}.With(access.Compare(outputs[0], outputs[1], nil).Removed).Text)
		if text := fmt.Sprintf("%#v", stored.Removed); strings.Contains(text, secret) || !strings.Contains(text, hostA) {
			t.Errorf("the intent must have the host, but not the header's value: %s", text)
		}
	}
}
