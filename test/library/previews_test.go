package library

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/cli/commands/pin"
	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// clusterState is the input of a fleet at one moment.
type clusterState struct {
	objects string
	secrets []*unstructured.Unstructured
	// rule is the value of requestRules.
	rule string
	// hasDefault means that the Secret shop/tls is the default certificate.
	hasDefault bool
}

func (s clusterState) addRule(t *testing.T, template *v1alpha1.HAProxyTemplateConfig) {
	template.Spec.TemplateSnippets = expanded(t, s.template(t)).Spec.TemplateSnippets
}

func (s clusterState) template(t *testing.T) *v1alpha1.HAProxyTemplateConfig {
	template := fleetWith(t, "")
	template.Name = clitest.TemplateName
	template.UID = clitest.TemplateUID
	template.Spec.Ingress.RequestRules = s.rule
	if s.hasDefault {
		template.Spec.Ingress.TLS.DefaultCertificate = &v1alpha1.NamespacedReference{Namespace: "shop", Name: "tls"}
	}
	return template
}

// issuedFallback stands in for the Secret that the issuer creates.
var issuedFallback *unstructured.Unstructured

func (s clusterState) output(t *testing.T) *checkpoint.Output {
	if issuedFallback == nil {
		certificate, key := rendertest.KeyPair(t, "fallback.invalid")
		issuedFallback = rendertest.TLSSecret("edge", "holdfast-fallback-certificate", certificate, key)
		issuedFallback.Object["type"] = "Opaque"
	}
	return renderEdited(t, func(template *v1alpha1.HAProxyTemplateConfig) { *template = *expanded(t, s.template(t)) }, s.objects, append(s.secrets, issuedFallback)...).Output
}

// cluster serves the checkpoints of e, and the template and objects of s. It forbids Secrets outside of the fleet's namespace.
func (s clusterState) cluster(t *testing.T, e *clitest.Fixture) *source.Cluster {
	e.Template.Spec = s.template(t).Spec
	stored := e.WithAPI(t)
	watched := rendertest.WatchedObjects(t, []byte(s.objects), expanded(t, e.Template))
	responses := map[string]any{"v1": metav1.APIResourceList{APIResources: []metav1.APIResource{
		{Name: "ingresses", Kind: "Ingress", Namespaced: true}, {Name: "services", Kind: "Service", Namespaced: true},
		{Name: "ingressclasses", Kind: "IngressClass"}, {Name: "namespaces", Kind: "Namespace"},
	}}}
	for _, resource := range []string{"ingresses", "services", "ingressclasses", "namespaces"} {
		responses[resource] = map[string]any{"items": watched[resource]}
	}
	return clitest.ClusterOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/secrets") && !strings.Contains(r.URL.Path, "/edge/") {
			t.Errorf("unexpected request for %s", r.URL)
		}
		if response := responses[path.Base(r.URL.Path)]; response != nil {
			_ = json.NewEncoder(w).Encode(response)
		} else if r.Method != http.MethodPatch {
			stored.ServeHTTP(w, r)
		}
	}), clitest.Namespace)
}

// previewsOf returns what each command prints about an edit. rollback undoes the edit, and the others make it.
func previewsOf(t *testing.T, before, after clusterState) map[string]string {
	t.Helper()
	ctx := t.Context()
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	older := before.output(t)
	newer := after.output(t)
	if older.Checksum() == newer.Checksum() {
		return nil
	}
	deployed := clitest.Of(t, older, newer)
	ok := fleetstatus.True(fleetstatus.ReasonAsExpected, "")
	deployed.LeaderReport = &fleetstatus.LeaderReport{TemplateUID: clitest.TemplateUID, Holder: "controller-1", Rendering: ok, Serving: ok, InUse: ok}
	deployed.Reported = time.Now().Add(time.Hour)
	var rollback, resume, manifests strings.Builder
	must((&pin.Command{Cluster: after.cluster(t, deployed), DryRun: true, Out: &rollback}).Rollback(ctx, deployed.Predecessor.Name))

	report := deployed.Report(t)
	from, fromErr := content.Restore(ctx, report, deployed.Predecessor.Name)
	to, err := content.Restore(ctx, report, deployed.Newest.Name)
	must(fromErr, err)
	summary, _, _ := strings.Cut(compare.Checkpoints(from, to), "--- ")

	rolledBack := clitest.Of(t, newer, older)
	must(dryrun.PrintPending(ctx, &resume, after.cluster(t, rolledBack), clitest.Namespace, ""))

	read := func(s clusterState) dryrun.Manifests {
		template, encodeErr := json.Marshal(s.template(t))
		found, err := dryrun.ReadManifests(&source.Files{Paths: []string{"-"}, Stdin: strings.NewReader(s.objects + "---\n" + string(template))})
		must(encodeErr, err)
		return found
	}
	predicted, err := dryrun.Run(ctx, dryrun.Request{Cluster: before.cluster(t, rolledBack), Namespace: clitest.Namespace, Files: read(after), Base: read(before), Now: time.Now()})
	must(err)
	must(predicted.Print(&manifests))
	return map[string]string{"diff": summary, "diff -f": manifests.String(), "rollback": rollback.String(), "resume": resume.String()}
}

func TestPreviews_DescribeEdits(t *testing.T) {
	site := servingYAML(8000, "{addresses: [192.0.2.1]}")
	app := func(annotations ...string) clusterState {
		return clusterState{objects: site + annotatedYAML("/app", annotations...)}
	}
	withKey := func(annotations ...string) clusterState {
		s := app(annotations...)
		s.objects = strings.ReplaceAll(s.objects, "rules:", "tls: [{hosts: [shop.example], secretName: tls}], rules:")
		certificate, key := rendertest.KeyPair(t, "shop.example")
		s.secrets = append(s.secrets, rendertest.TLSSecret("shop", "tls", certificate, key))
		return s
	}
	replaced := func(old, text string) clusterState { return clusterState{objects: strings.ReplaceAll(site, old, text)} }
	plain := clusterState{objects: site}
	many := replaced("namespace: shop", "namespace: blog")
	for i := range 12 {
		many.objects += strings.ReplaceAll(annotatedYAML(fmt.Sprint("/a", i), "a: b"), "namespace: shop", "namespace: blog")
	}
	const forward = "diff,diff -f,resume"
	const all = forward + ",rollback"
	for name, tc := range effort.Cases(map[string]struct {
		before, after  clusterState
		commands, want string
	}{
		"deleted Service":   {plain, replaced("name: web", "name: new"), "rollback", "Services or ports (1):\n  * Service shop/web:80: Ingress shop/shop"},
		"removed default":   {clusterState{objects: site, secrets: withKey("a: b").secrets, hasDefault: true}, plain, "resume", "default certificate"},
		"problem":           {plain, app("allowlist-source-range: x"), "diff -f,resume", "allowlist-source-range is invalid"},
		"no validation":     {plain, app("a: b"), "diff -f,resume", "haproxy -c"},
		"long preview":      {plain, many, "rollback,resume", "\n  * hosts that change namespace (1)\n"},
		"lost host":         {plain, replaced("shop.example", "new.example"), all, "WARNING: hosts that are no longer served (1)"},
		"deleted port":      {plain, replaced(": 80}", ": 81}"), "rollback", "Service shop/web:80: Ingress shop/shop"},
		"returning key":     {withKey("a: b"), withKey("a: b"), "rollback", "revoked (1):\n  * Secret shop/tls of Ingress shop/app, Ingress shop/shop"},
		"renewal":           {withKey("a: b"), withKey("a: b"), "diff,rollback", "Ingress shop/app:\n  * Secret shop/tls: changed, fingerprint "},
		"unread Secret":     {withKey("a: b"), withKey("a: b"), "resume", "Their changes since the pin take effect too"},
		"assumed Secret":    {withKey("a: b"), withKey("rewrite-target: /b"), "diff -f", "The Secrets of the affected objects exist"},
		"new owner":         {plain, replaced("namespace: shop", "namespace: blog"), all, "WARNING: hosts that change namespace (1):\n  * shop.example: "},
		"rewrite":           {app("rewrite-target: /a"), app("rewrite-target: /b"), forward, "Ingresses: 1, namespaces: 1.\nIngress shop/app:\n  * rewrite-target: /a -> /b"},
		"networks":          {app("denylist-source-range: 10.0.0.0/8"), app("denylist-source-range: '::1'"), forward, "denylist-source-range: 10.0.0.0/8 -> ::1/128"},
		"header with token": {app("configuration-snippet: 'proxy_set_header A b;'"), app("configuration-snippet: 'proxy_set_header A hunter2;'"), all, "headers: changed"},
		"path taken over":   {plain, app("a: b"), forward, "Ingress shop/shop:\n  * may lose the requests for shop.example/app/"},
		"gate":              {clusterState{objects: app("a: b").objects + annotatedYAML("/b", "a: b")}, plain, "resume", "the new configuration would remove 2 of 3 routes"},
		"template":          {plain, clusterState{objects: site, rule: "http-request deny if { hdr(host) a.example }"}, all, " http-request deny if { hdr(host) a.example }"},
		"template password": {plain, clusterState{objects: site, rule: "stats auth a:hunter2"}, "diff -f,resume,rollback", "[redacted]"},
	}) {
		t.Run(name, func(t *testing.T) {
			previews := previewsOf(t, tc.before, tc.after)
			for command := range strings.SplitSeq(tc.commands, ",") {
				text := previews[command]
				t.Logf("%s:\n%s", command, text)
				if !strings.Contains(text, tc.want) || strings.Contains(text, "hunter2") {
					t.Errorf("%s: want %q and no secret", command, tc.want)
				}
			}
		})
	}
}

// generatedAnnotations have a value in place of #.
var generatedAnnotations = [][]string{
	{"unknown: '#'"}, {"rewrite-target: /v#"}, {"upstream-vhost: v#.example"}, {"allowlist-source-range: 127.0.0.#"}, {"denylist-source-range: 127.0.0.#"},
	{"permanent-redirect: 'https://v#.example'"}, {"configuration-snippet: 'add_header A v#;'"}, {"server-snippet: 'location /app/x { return 200 v#; }'"},
	{"server-snippet: 'location /app/x { return 503 v#; }'"}, {"configuration-snippet: 'if ($host = v#.example) { return 403; }'"},
	{"enable-cors: 'true'", "cors-allow-origin: 'https://v#.example'"}, {"app-root: /v#"}, {"use-regex: 'true'"}, {"force-ssl-redirect: 'true'"},
	{"canary: 'true'", "canary-by-header: Origin", "canary-by-header-pattern: 'v#'"},
	{"auth-type: basic", "auth-secret: users", "auth-realm: v#"},
}

// If a request gets another response after an edit, each command must name the Ingresses that served it before and after.
// Each Ingress has its own application, so a response shows which one that is.
func TestPreviews_NameWhatRequestsNotice(t *testing.T) {
	effort.SkipIfShort(t)
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	names := []string{"a", "b", "c"}
	services := ""
	for _, name := range names {
		site := startApp(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Ingress", name)
			fmt.Fprint(w, r.Host, r.RequestURI)
		})
		services += strings.ReplaceAll(site[strings.Index(site, "\n---")+1:], "name: web", "name: "+name)
	}
	created := map[string]int{} // minutes; like the API server, diff -f makes a new Ingress the youngest
	manifest := func(name, host, route string, annotations ...string) string {
		return strings.NewReplacer("name: web", "name: "+name, "shop.example", host, "path: /"+name, "path: "+route,
			"T00:00", fmt.Sprintf("T00:%02d", created[name])).Replace(annotatedYAML("/"+name, annotations...))
	}
	login := generatedAnnotations[len(generatedAnnotations)-1]
	ingresses := map[string]string{"a": manifest("a", "shop.example", "/", "a: b"), "login": strings.ReplaceAll(manifest("login", "login.example", "/", login...), "{name: login", "{name: a")}
	values := map[string]int{}
	p := startAuthPod(t)
	deploy := func() (clusterState, map[string]reply) {
		s := clusterState{objects: services, rule: fmt.Sprint("http-request return status 41", values["template"]%2, " if { hdr(host) other.test }")}
		s.secrets = append(s.secrets, passwordSecret("users", "auth", []string{"ann:", "bob:"}[values["Secret"]%2]+apr1Hash))
		for _, name := range slices.Sorted(maps.Keys(ingresses)) {
			s.objects += strings.ReplaceAll(ingresses[name], "#", fmt.Sprint(1+values[name]%2))
		}
		p.edit = func(template *v1alpha1.HAProxyTemplateConfig) { s.addRule(t, template) }
		p.deploy(s.objects, s.secrets...)
		replies := map[string]reply{}
		for _, host := range []string{"shop.example", "a.shop.example", "login.example", "other.test"} {
			for _, target := range []string{"/", "/app", "/APP", "/apple", "/app/x", "/x/..;/app"} {
				connection := dialTCP(t, "127.0.0.1", fmt.Sprint("127.0.0.1:", p.port))
				r := exchange(t, connection, "GET "+target+" HTTP/1.1", "Host: "+host, "Origin: https://v1.example", "Authorization: Basic YW5uOnNlY3JldA==")
				_ = connection.Close()
				r.header.Del("Date")
				replies[host+target] = r
			}
		}
		return s, replies
	}
	steps := 28
	before, was := deploy()
	noticed := map[string]bool{}
	edited := ""
	for step := range steps {
		switch {
		case step == 0:
			edited = "template"
		case step == 1:
			edited = "Secret"
		case step%2 == 0:
			edited = pick(names...)
			if ingresses[edited] == "" {
				created[edited] = step + 1
			}
			annotations := generatedAnnotations[(step/2)%len(generatedAnnotations)]
			ingresses[edited] = manifest(edited, pick("shop.example", "shop.example", "shop.example", "*.shop.example", "a.shop.example"), pick("/", "/app", "/app/x"), annotations...)
		case random.IntN(6) == 0:
			delete(ingresses, edited)
		}
		values[edited]++
		after, is := deploy()
		previews := previewsOf(t, before, after)
		for request := range was {
			if fmt.Sprint(was[request]) == fmt.Sprint(is[request]) {
				continue
			}
			noticed[edited] = true
			for _, command := range []string{"diff", "diff -f", "rollback", "resume"} {
				var want []string
				switch {
				case edited == "template":
					want = []string{"The fleet's settings:"}
				case edited == "Secret" && command == "resume":
					want = []string{"Secrets exist and are valid"}
				case edited == "Secret" && command == "diff -f": // the manifests do not differ
				case strings.HasPrefix(request, "login."):
					want = []string{"\nIngress shop/login:"}
				default:
					for name := range strings.FieldsSeq(strings.TrimPrefix(edited, "Secret") + " " + was[request].header.Get("Ingress") + " " + is[request].header.Get("Ingress")) {
						want = append(want, "\nIngress shop/"+name+":")
					}
				}
				if slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(previews[command], text) }) {
					t.Fatalf("step %d: %s changed from %v to %v, but %s lacks one of %q:\n%s\nbefore: %s\nafter: %s",
						step, request, was[request], is[request], command, want, previews[command], before.objects[len(services):], after.objects[len(services):])
				}
			}
		}
		before = after
		was = is
	}
	if !noticed["template"] || !noticed["Secret"] || len(noticed) < 3 {
		t.Errorf("requests noticed only the edits of %v", noticed)
	}
}
