package precheck

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/routes/standin"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// ingress parses "NAMESPACE/NAME WORD...", where a word is HOST/PATH or tls:SECRET:HOST. Each path leads to the Service
// NAME. An annotation has the form KEY=VALUE, without the prefix of ingress-nginx.
func ingress(line string, annotations ...string) *networkingv1.Ingress {
	words := strings.Fields(line)
	namespace, name, _ := strings.Cut(words[0], "/")
	i := &networkingv1.Ingress{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, UID: types.UID(words[0]), Annotations: map[string]string{}},
		Spec:       networkingv1.IngressSpec{IngressClassName: new("holdfast")},
	}
	for _, annotation := range annotations {
		key, value, _ := strings.Cut(annotation, "=")
		i.Annotations["nginx.ingress.kubernetes.io/"+key] = value
	}

	for _, word := range words[1:] {
		if entry, isTLS := strings.CutPrefix(word, "tls:"); isTLS {
			secret, host, _ := strings.Cut(entry, ":")
			i.Spec.TLS = append(i.Spec.TLS, networkingv1.IngressTLS{SecretName: secret, Hosts: []string{host}})
			continue
		}

		host, path, _ := strings.Cut(word, "/")
		service := &networkingv1.IngressServiceBackend{Name: name, Port: networkingv1.ServiceBackendPort{Number: 80}}
		rule := networkingv1.IngressRule{Host: host}
		rule.HTTP = &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{
			{Path: "/" + path, PathType: new(networkingv1.PathTypePrefix), Backend: networkingv1.IngressBackend{Service: service}},
		}}
		i.Spec.Rules = append(i.Spec.Rules, rule)
	}
	return i
}

// numbered formats the numbers below count, each after a space.
func numbered(count int, format string) string {
	var text strings.Builder
	for n := range count {
		fmt.Fprintf(&text, " "+format, n)
	}
	return text.String()
}

// deploy returns the checkpoint of a fleet that serves some Ingresses with all their Services and Secrets, and its problems.
func deploy(t testing.TB, settings string, ingresses ...*networkingv1.Ingress) (Config, []model.Problem) {
	t.Helper()
	config := Config{Namespace: "edge", Settings: &v1alpha1.IngressConfig{}}
	if err := yaml.UnmarshalStrict([]byte("{"+settings+"}"), config.Settings); err != nil {
		t.Fatal(err)
	}
	options, err := parse.NewOptions(config.Settings.WithDefaults("edge"))
	if err != nil {
		t.Fatal(err)
	}

	in := &routes.Input{Objects: routes.Objects{Ingresses: ingresses}, Now: time.Now()}
	uses := map[model.Object][]routes.Dependency{}
	for _, d := range routes.Dependencies(ingresses, &options) {
		uses[d.Object] = append(uses[d.Object], d)
	}
	for name, all := range uses {
		if name.Kind == "Service" {
			in.Services = append(in.Services, standin.Service(all))
			continue
		}
		if name.Kind == "ConfigMap" {
			in.Secrets = append(in.Secrets, secrets.FromConfigMap(name.Namespace, name.Name, "", map[string]string{"X-A": "b"}))
			continue
		}

		secret, err := standin.Secret(all, in.Now)
		if err != nil {
			t.Fatal(err)
		}
		in.Secrets = append(in.Secrets, secrets.Parse(secret))
	}

	result := (&routes.Decider{Options: options}).Decide(in)
	config.Outcomes = routes.EncodeOutcomes(result, routes.StoredTemplate{})
	return config, slices.DeleteFunc(result.Problems, func(p model.Problem) bool { return p.Kind != model.KindIngress })
}

func fleetWith(t testing.TB, settings string, ingresses ...*networkingv1.Ingress) *Fleet {
	t.Helper()
	config, _ := deploy(t, settings, ingresses...)
	fleet, err := NewFleet(config)
	if err != nil {
		t.Fatal(err)
	}
	return fleet
}

func kindsOf(findings []Finding) (out []Kind) {
	for _, f := range findings {
		out = append(out, f.Kind)
	}
	return slices.Compact(out)
}

func TestCheck_Findings(t *testing.T) {
	const shop = "web/shop shop.example.org/"
	const typo = "ssl-redirect=ture"
	served := ingress(shop)
	others := []*networkingv1.Ingress{
		served, ingress("rival/hidden taken.example.org/"), ingress("rival/wild *.wild.example.org/"), ingress("rival/deep hidden.deep.example.org/"),
	}
	recreated := ingress(shop)
	recreated.UID = "another"

	for _, tc := range []struct {
		name, settings string
		edit, old      *networkingv1.Ingress
		want           Kind
		text           string
	}{
		{name: "unchanged", edit: served, old: served},
		{name: "note", edit: ingress(shop, "proxy-connect-timeout=5", "unknown-key=1"), old: served},
		{name: "snippet", edit: ingress(shop, "configuration-snippet=sub_filter a b;"), old: served, want: KindClosed, text: "sub_filter"},
		{name: "path", edit: ingress(shop + " shop.example.org/a?b"), want: KindClosed, text: "spec.rules[1].http.paths[0]"},
		{name: "typo in an edit", edit: ingress(shop, typo), old: served, want: KindHeld, text: `"ture"`},
		{name: "typo in a new Ingress", edit: ingress("web/new new.example.org/", typo), want: KindClosed, text: "new: requests get 403"},
		{name: "typo after a held edit", edit: ingress(shop, typo), old: ingress(shop, typo), want: KindClosed, text: "unless the fleet holds"},
		{name: "typo after a reinstall", edit: ingress(shop, typo), old: recreated, want: KindClosed},
		{name: "typo that removes a path", edit: ingress(shop+"a", typo), old: served, want: KindClosed},
		{name: "typo in tuning", edit: ingress(shop, "proxy-body-size=big"), old: served, want: KindHeld},
		{name: "unsupported rewrite of cookies", edit: ingress(shop, "proxy-cookie-path=~."), old: served, want: KindDiffers},
		{name: "typo in a directive", edit: ingress(shop, "configuration-snippet=client_max_body_size big;"), old: served, want: KindDiffers, text: "client_max_body_size"},
		{name: "unsupported expires", edit: ingress(shop, "configuration-snippet=expires @15h;"), old: served, want: KindClosed, text: "expires"},
		{name: "typo in new tuning", edit: ingress("web/new new.example.org/", "proxy-body-size=big"), want: KindDiffers},
		{name: "taken host", edit: ingress("web/new taken.example.org/a"), want: KindTaken, text: "another namespace"},
		{name: "shared host", settings: "tenants: {sharedHosts: [taken.example.org]}", edit: ingress("web/new taken.example.org/a")},
		{name: "assigned host", settings: "tenants: {hostOwners: {new.example.org: rival}}", edit: ingress("web/new new.example.org/"), want: KindTaken},
		{name: "free alias", edit: ingress(shop, "server-alias=shop.example.net"), old: served},
		{name: "taken alias", edit: ingress(shop, "server-alias=taken.example.org"), old: served, want: KindDiffers, text: "another namespace"},
		{name: "below a wildcard", edit: ingress("web/new a.wild.example.org/"), want: KindTaken},
		{name: "above a host", edit: ingress("web/new *.deep.example.org/"), want: KindTaken},
		{name: "no host", edit: ingress("web/new /"), want: KindClosed},
		{name: "allowed without a host", settings: "tenants: {hostlessNamespaces: [web]}", edit: ingress("web/new /")},
		{name: "passthrough", settings: "tenants: {passthroughNamespaces: [web]}", edit: ingress(shop, "ssl-passthrough=true")},
		{name: "passthrough without the root", settings: "tenants: {passthroughNamespaces: [web]}", edit: ingress(shop+"a", "ssl-passthrough=true")},
		{
			name: "passthrough with a password", settings: "tenants: {passthroughNamespaces: [web]}",
			edit: ingress(shop, "ssl-passthrough=true", "auth-type=basic", "auth-secret=users"), want: KindDiffers, text: "terminates TLS",
		},
		{name: "too many routes", settings: "limits: {namespaces: {web: {routes: 1}}}", edit: ingress(shop + " shop.example.org/a"), old: served, want: KindHeld},
		{name: "auth-url of a foreign Service", edit: ingress(shop, "auth-url=http://sso.login.svc/"), old: served, want: KindClosed, text: "authURLs"},
		{name: "auth-url of an external server", edit: ingress(shop, "auth-url=https://login.example.net/"), want: KindClosed},
		{name: "auth-url of another domain", edit: ingress("web/new shop.example/", "auth-url=https://login.example/"), want: KindClosed},
		{name: "auth-url of an address", edit: ingress(shop, "auth-url=http://192.0.2.7/"), want: KindClosed},
		{name: "auth-url of another port", edit: ingress(shop, "auth-url=https://sso.example.org:8443/"), want: KindClosed},
		{name: "auth-url of a foreign host", edit: ingress(shop, "auth-url=https://taken.example.org/auth"), want: KindClosed},
		{name: "allowed auth-url", settings: "tenants: {authURLs: ['https://login.example.net/']}", edit: ingress(shop, "auth-url=https://login.example.net/")},
		{name: "foreign passwords", edit: ingress(shop, "auth-type=basic", "auth-secret=vault/users"), want: KindClosed},
		{name: "verified pods", edit: ingress(shop, "backend-protocol=HTTPS", "proxy-ssl-secret=client", "proxy-ssl-verify=on", "proxy-ssl-name=pod")},
		{name: "verified pods by appProtocol", edit: ingress(shop, "proxy-ssl-secret=client", "proxy-ssl-verify=on", "proxy-ssl-name=pod")},
		{name: "verification without a CA", edit: ingress(shop, "backend-protocol=HTTPS", "proxy-ssl-verify=on"), want: KindClosed, text: "has no CA"},
		{name: "foreign client certificate", edit: ingress(shop, "proxy-ssl-secret=vault/client"), want: KindClosed, text: "proxy-ssl-secret"},
		{name: "invalid canary", edit: ingress("web/new shop.example.org/", "canary=true", "canary-weight=x"), want: KindClosed},
		{name: "most paths", edit: ingress("web/new" + numbered(MaxPaths, "new.example.org/%d"))},
		{name: "too many paths", edit: ingress("web/new" + numbered(MaxPaths+1, "new.example.org/%d")), want: KindNotChecked},
		{name: "too many TLS names", edit: ingress(shop + numbered(MaxPaths+1, "tls:s:h%d.example.org")), want: KindNotChecked},
		{name: "too large", edit: ingress(shop, "x="+strings.Repeat("x", MaxBytes)), want: KindNotChecked},
	} {
		t.Run(tc.name, func(t *testing.T) {
			findings := fleetWith(t, tc.settings, others...).Check(Request{Ingress: tc.edit, Old: tc.old})

			var want []Kind
			if tc.want != "" {
				want = []Kind{tc.want}
			}
			if diff := cmp.Diff(want, kindsOf(findings)); diff != "" {
				t.Fatalf("kinds of %v (-want +got):\n%s", findings, diff)
			}

			warnings := strings.Join(Warnings(findings), "\n")
			if wantsWarning := tc.want != "" && tc.want != KindNotChecked; (warnings != "") != wantsWarning || !strings.Contains(warnings, tc.text) {
				t.Errorf("warnings = %q, want some: %t, with %q", warnings, wantsWarning, tc.text)
			}
			denial := Denial(findings)
			if wantsDenial := tc.want != "" && tc.want != KindDiffers; (denial != "") != wantsDenial {
				t.Errorf("denial = %q, want one: %t", denial, wantsDenial)
			}
			if text := warnings + denial; strings.Contains(text, "rival") || strings.Contains(text, "hidden") {
				t.Errorf("the texts reveal another namespace: %s", text)
			}
		})
	}
}

// Services and Secrets are no input of a check, so only the order of the Ingresses can matter.
func TestCheck_NoOrderOfWorkingSiteWarns(t *testing.T) {
	const main = "web/shop shop.example.org/"
	for name, tc := range map[string]struct {
		settings string
		site     []*networkingv1.Ingress
	}{
		"canary and second Ingress": {site: []*networkingv1.Ingress{
			ingress(main + " tls:tls:shop.example.org"), ingress("web/next shop.example.org/", "canary=true", "canary-weight=10"),
			ingress("web/admin shop.example.org/admin", "auth-type=basic", "auth-secret=users"),
		}},
		"auth-url routes": {site: []*networkingv1.Ingress{
			ingress(main, "auth-url=https://$host/oauth2/auth"), ingress("web/login shop.example.org/oauth2 sso.example.org/"),
			ingress("web/api api.example.org/", "auth-url=https://sso.example.org/auth"),
			ingress("web/docs shop.example.org/docs", "auth-url=https://shop.example.org/oauth2/auth"),
		}},
		"auth-url of a trusted route": {settings: "tenants: {authURLs: ['http://login.sso.svc/']}", site: []*networkingv1.Ingress{
			ingress(main, "auth-url=https://sso.example.org/oauth2/auth"), ingress("sso/login sso.example.org/oauth2"),
		}},
		"auth-url of a Service": {site: []*networkingv1.Ingress{ingress(main, "auth-url=http://login.web.svc:4180/", "default-backend=sorry")}},
		"certificate in another Ingress": {site: []*networkingv1.Ingress{
			ingress(main), ingress("web/tls tls:tls:shop.example.org tls:wildcard:*.example.org"), ingress("web/blog blog.example.org/ tls:own:blog.example.org"),
		}},
		"one Secret for passwords and a CA": {site: []*networkingv1.Ingress{
			ingress(main+" tls:tls:shop.example.org", "auth-type=basic", "auth-secret=both", "auth-tls-secret=web/both"), ingress("web/api shop.example.org/api"),
		}},
		"headers from ConfigMaps": {site: []*networkingv1.Ingress{
			ingress(main+" tls:tls:shop.example.org", "custom-headers=web/headers", "auth-url=http://login/", "auth-proxy-set-headers=login"),
		}},
		"wildcard, redirect and challenge": {site: []*networkingv1.Ingress{
			ingress(main, "from-to-www-redirect=true"), ingress("web/all *.example.org/"), ingress("web/solver shop.example.org/.well-known/acme-challenge/token"),
		}},
		"alias and its challenge": {site: []*networkingv1.Ingress{
			ingress(main+" tls:tls:shop.example.org tls:tls:shop.example.net", "server-alias=shop.example.net"),
			ingress("web/solver shop.example.net/.well-known/acme-challenge/token"),
		}},
		"the fleet's defaults": {
			settings: "tls: {defaultCertificate: {name: default}}, defaults: {annotations: {auth-url: 'http://login.sso.svc/'}}",
			site:     []*networkingv1.Ingress{ingress(main+" tls::shop.example.org", "enable-global-auth=true")},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if _, problems := deploy(t, tc.settings, tc.site...); len(problems) > 0 {
				t.Fatalf("the site does not work: %v", problems)
			}

			// Any subset of the site can have been deployed when an Ingress is created or applied again.
			for subset := range 1 << len(tc.site) {
				var deployed []*networkingv1.Ingress
				for at, i := range tc.site {
					if subset&(1<<at) != 0 {
						deployed = append(deployed, i)
					}
				}

				fleet := fleetWith(t, tc.settings, deployed...)
				for _, i := range tc.site {
					if findings := append(fleet.Check(Request{Ingress: i}), fleet.Check(Request{Ingress: i, Old: i})...); len(findings) > 0 {
						t.Errorf("after the subset %b: %v", subset, findings)
					}
				}
			}
		})
	}
}

func TestCheck_SiteMovesFromOwnRoute(t *testing.T) {
	config, _ := deploy(t, "")
	config.Outcomes = []byte(`{"Hosts": {"gateway:web": ["shop.example.org"]}}` + "\n")
	fleet, err := NewFleet(config)
	if err != nil {
		t.Fatal(err)
	}

	for namespace, want := range map[string][]Kind{"web": nil, "rival": {KindTaken}} {
		findings := fleet.Check(Request{Ingress: ingress(namespace + "/shop shop.example.org/")})
		if diff := cmp.Diff(want, kindsOf(findings)); diff != "" {
			t.Errorf("namespace %s (-want +got):\n%s", namespace, diff)
		}
	}
}

func TestClasses(t *testing.T) {
	class := func(name string, isDefault bool) *networkingv1.IngressClass {
		annotations := map[string]string{networkingv1.AnnotationIsDefaultIngressClass: fmt.Sprint(isDefault)}
		return &networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: annotations}}
	}
	type result struct{ Serves, Warns, Denies bool }

	for _, tc := range []struct {
		name, settings, field, annotation, defaultClass string
		want                                            result
	}{
		{name: "the fleet's class", field: "holdfast", want: result{Serves: true, Warns: true, Denies: true}},
		{name: "the fleet's default class", defaultClass: "holdfast", want: result{Serves: true, Warns: true, Denies: true}},
		{name: "no IngressClass for the fleet", settings: "additionalClasses: [old]", field: "old", want: result{Serves: true, Warns: true, Denies: true}},
		{name: "another class", field: "other"},
		{name: "another default class", defaultClass: "other"},
		{name: "another class in the annotation", field: "holdfast", annotation: "other"},
		{name: "unwatched namespace", settings: "watch: {namespaces: [blog]}", field: "holdfast"},
		{name: "unknown class", field: "holdfst", want: result{Warns: true, Denies: true}},
		{name: "unknown class in the annotation", annotation: "gce", want: result{Denies: true}},
		{name: "no class", want: result{Denies: true}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := Request{Ingress: ingress("web/shop shop.example.org/", "ssl-redirect=ture")}
			r.Ingress.Spec.IngressClassName = &tc.field
			if tc.annotation != "" {
				r.Ingress.Annotations[parse.ClassAnnotation] = tc.annotation
			}
			for _, name := range []string{"holdfast", "other"} {
				r.Classes = append(r.Classes, class(name, name == tc.defaultClass))
			}

			fleet := fleetWith(t, tc.settings)
			findings := fleet.Check(r)
			if !fleet.Serves(r) {
				findings = append(findings, CheckClass(r)...)
			}

			got := result{Serves: fleet.Serves(r), Warns: len(Warnings(findings)) > 0, Denies: Denial(findings) != ""}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("%v (-want +got):\n%s", findings, diff)
			}
		})
	}
}

func TestNewFleet_Errors(t *testing.T) {
	config, _ := deploy(t, "")
	config.Outcomes = []byte(`{"Modified": true}` + "\n")
	if _, err := NewFleet(config); !errors.Is(err, ErrCustomTemplate) {
		t.Errorf("error = %v, want %v", err, ErrCustomTemplate)
	}

	for _, outcomes := range []string{"", "{", `{"MinReaderVersion": 1000}`} {
		config.Outcomes = []byte(outcomes)
		if _, err := NewFleet(config); err == nil {
			t.Errorf("the outcomes %q cause no error", outcomes)
		}
	}
}

func TestWarnings_AreFewAndWorstFirst(t *testing.T) {
	edit := ingress("web/shop taken.example.org/"+numbered(8, "shop.example.org/%d?"), "proxy-body-size=big")
	findings := fleetWith(t, "", ingress("rival/a taken.example.org/")).Check(Request{Ingress: edit})
	if diff := cmp.Diff([]Kind{KindClosed, KindTaken, KindDiffers}, kindsOf(findings)); diff != "" {
		t.Errorf("kinds (-want +got):\n%s", diff)
	}

	warnings := Warnings(slices.Concat(findings, findings)) // as from two fleets
	if len(warnings) != MaxWarnings || warnings[0] != findings[0].Text || !strings.HasSuffix(warnings[MaxWarnings-1], "(and 5 more)") {
		t.Errorf("warnings = %q, want the first five of ten", warnings)
	}
}

func TestFindings_KeepUserTextAsText(t *testing.T) {
	fleet := fleetWith(t, "")
	for _, text := range []string{"\x1b[2J\r\nWarning:\x00\u202e\u0085\xff%s", strings.Repeat("ü", 50_000)} {
		withText := func(edit func(i *networkingv1.Ingress)) Request {
			i := ingress("web/shop shop.example.org/")
			edit(i)
			return Request{Ingress: i}
		}

		for field, findings := range map[string][]Finding{
			"name":    fleet.Check(withText(func(i *networkingv1.Ingress) { i.Name, i.Spec.Rules[0].Host = text, "" })),
			"host":    fleet.Check(withText(func(i *networkingv1.Ingress) { i.Spec.Rules[0].Host = text })),
			"path":    fleet.Check(withText(func(i *networkingv1.Ingress) { i.Spec.Rules[0].HTTP.Paths[0].Path = "/?" + text })),
			"key":     fleet.Check(Request{Ingress: ingress("web/shop shop.example.org/", "auth-"+text+"=x", "ssl-redirect=x")}),
			"value":   fleet.Check(Request{Ingress: ingress("web/shop shop.example.org/", "ssl-redirect="+text)}),
			"snippet": fleet.Check(Request{Ingress: ingress("web/shop shop.example.org/", "server-snippet="+text+";")}),
			"class":   CheckClass(withText(func(i *networkingv1.Ingress) { i.Spec.IngressClassName = &text })),
		} {
			warnings := Warnings(findings)
			if len(warnings) == 0 {
				t.Errorf("%s: no warning", field)
			}
			for _, w := range warnings {
				if len(w) > MaxTextBytes || !utf8.ValidString(w) || strings.ContainsFunc(w, func(r rune) bool { return !unicode.IsPrint(r) }) {
					t.Errorf("%s: the warning has %d bytes: %.900q", field, len(w), w)
				}
			}
		}
	}
}

// measure also reports the CPU time, which other processes do not affect.
func measure(b *testing.B, work func()) {
	cpuTime := func() int64 {
		var usage syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
		return usage.Utime.Nano() + usage.Stime.Nano()
	}

	start := cpuTime()
	for b.Loop() {
		work()
	}
	b.ReportMetric(float64(cpuTime()-start)/1e6/float64(b.N), "cpu-ms/op")
}

// BenchmarkCheck measures a fleet with 3,000 applications.
func BenchmarkCheck(b *testing.B) {
	all := []*networkingv1.Ingress{ingress("web/all *.web.example.org/")}
	for n := range 3000 {
		all = append(all, ingress(fmt.Sprintf("team-%d/app-%[2]d app-%[2]d.example.org/", n%100, n)))
	}
	config, _ := deploy(b, "", all...)
	fleet := fleetWith(b, "", all...)

	b.Run("NewFleet", func(b *testing.B) {
		measure(b, func() { _, _ = NewFleet(config) })
	})
	for name, edit := range map[string]*networkingv1.Ingress{
		"ordinary":       ingress("team-0/app-0 app-0.example.org/ app-0.example.org/api tls:tls:app-0.example.org", "auth-type=basic", "auth-secret=users"),
		"most hosts":     ingress("web/large" + numbered(MaxPaths, "h%[1]d.example.org/ tls:s%[1]d:h%[1]d.example.org")),
		"most wildcards": ingress("web/large" + numbered(MaxPaths, "*.h%d.example.org/")),
		"most expressions": ingress("web/large"+numbered(MaxPaths, "large.example.org/p%d/(a|b)[a-z]+/(.*)"),
			"use-regex=true", "allowlist-source-range=192.0.2.0/24"),
	} {
		b.Run(name, func(b *testing.B) {
			measure(b, func() { fleet.Check(Request{Ingress: edit, Old: all[1]}) })
		})
	}
}
