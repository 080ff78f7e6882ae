package library

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

const (
	denyGit = "http-request deny if { path_beg /.git }"

	balancer       = "127.0.0.2"
	behindBalancer = "listeners: {trustedProxies: [" + balancer + "]}"
)

// withRules returns an edit that sets requestRules and other fields of spec.ingress.
func withRules(t *testing.T, rules, fields string) func(*v1alpha1.HAProxyTemplateConfig) {
	return func(template *v1alpha1.HAProxyTemplateConfig) {
		fleet := fleetWith(t, fields)
		fleet.Spec.Ingress.RequestRules = rules
		spec := expanded(t, fleet).Spec
		template.Spec.TemplatingSettings = spec.TemplatingSettings
		template.Spec.TemplateSnippets = spec.TemplateSnippets
	}
}

// documentedRules returns the values of requestRules in the README, the documents and the CRD's descriptions.
func documentedRules(t *testing.T) sets.Set[string] {
	t.Helper()
	pages := []string{"../../README.md"}
	err := filepath.WalkDir("../../docs", func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			pages = append(pages, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	rules := sets.New[string]()
	yamlBlock := regexp.MustCompile("(?s)```yaml\n(.*?)```")
	for _, page := range pages {
		for _, block := range yamlBlock.FindAllStringSubmatch(string(rendertest.ReadFile(t, page)), -1) {
			if !strings.Contains(block[1], "requestRules:") {
				continue
			}
			var fleet v1alpha1.HAProxyTemplateConfig
			if err := yaml.Unmarshal([]byte(block[1]), &fleet); err != nil || fleet.Spec.Ingress == nil {
				t.Fatalf("%s: an example of requestRules has no spec.ingress: %v", page, err)
			}
			rules.Insert(strings.TrimSpace(fleet.Spec.Ingress.RequestRules))
		}
	}

	crd := rendertest.ReadFile(t, "../../manifests/base/crd/haproxy-haptic.org_haproxytemplateconfigs.yaml")
	for _, quoted := range regexp.MustCompile(`"(http-request [^"]*\{[^"]*)"`).FindAllSubmatch(crd, -1) {
		rules.Insert(string(quoted[1]))
	}
	return rules
}

func TestRequestRules_DocumentedExamplesWork(t *testing.T) {
	const listed, other = "192.0.2.7", "198.51.100.7"
	type request struct {
		// target starts with the method, unless that is GET.
		visitor, target string
		want            int
	}
	requests := map[string][]request{
		denyGit: {{other, "/.git/config", 403}, {other, "/%2egit/config", 403}, {other, "//x/../.git", 403}, {other, "/git", 200}},
		"http-request deny if { src 192.0.2.0/24 }":                        {{listed, "/", 403}, {other, "/", 200}},
		"http-request deny unless { src 192.0.2.0/24 }":                    {{listed, "/", 200}, {other, "/", 403}},
		"http-request deny if { path,url_dec -m beg /@fs }":                {{other, "/@fs/a", 403}, {other, "//%40fs/a", 403}, {other, "/%40fs/%", 400}, {other, "/fs", 200}},
		"http-request deny if { path_dir .env }":                           {{other, "/.env", 403}, {other, "/a/.env/.", 403}, {other, "/%2eenv%2f.", 403}, {other, "/a.env", 200}},
		"http-request deny if { var(txn.pathq),field(1,?) -i -m sub %2F }": {{other, "/a%2fb", 403}, {other, "/a/b?c=%2F", 200}, {other, "/a/b", 200}},

		"http-request deny if { var(txn.host) -m str shop.example } !{ method GET HEAD }": {{other, "DELETE /", 403}, {other, "/", 200}},
	}
	if documented := documentedRules(t); !documented.Equal(sets.KeySet(requests)) {
		t.Fatalf("these rules are either not documented or not tested: %q", sets.List(documented.SymmetricDifference(sets.KeySet(requests))))
	}

	objects := startApp(t, respondOK)
	for rules, requests := range effort.Cases(requests) {
		// The PROXY protocol lets a test connect from any address.
		direct := serveOnTCP(t, objects, withRules(t, rules, "listeners: {proxyProtocol: true}"))
		balanced := serveOnTCP(t, objects, withRules(t, rules, behindBalancer))
		for _, r := range requests {
			forged := "X-Forwarded-For: " + map[string]string{listed: other, other: listed}[r.visitor]
			line := r.target + " HTTP/1.1"
			if strings.HasPrefix(line, "/") {
				line = "GET " + line
			}

			connection := dialTCP(t, balancer, balanced)
			got := exchange(t, connection, line, "Host: shop.example", forged+", "+r.visitor).status
			_ = connection.Close()
			if got != r.want {
				t.Errorf("%s: %+v through a load balancer: status = %d", rules, r, got)
			}

			connection = dialTCP(t, "", direct)
			got = exchange(t, connection, "PROXY TCP4 "+r.visitor+" 127.0.0.1 50000 80", line, "Host: shop.example", forged).status
			_ = connection.Close()
			if got != r.want {
				t.Errorf("%s: %+v: status = %d", rules, r, got)
			}
		}
	}
}

// randomSpelling returns a request target that a server may read as the path with the given segments.
func randomSpelling(random *rand.Rand, segments ...string) string {
	oneOf := func(words ...string) string { return words[random.IntN(len(words))] }
	path := ""
	for _, segment := range segments {
		for range random.IntN(3) {
			name := oneOf("x", ";", ";x", "x;", ".;", "..;", "...", `\`, `..\`, "é", "%", "%25", "%3F", "%23", "%20", "%0a", "%u002e", ".git")
			path += oneOf("/", "/.", "/..", "/"+name+"/..", "/"+name+"//..", "/"+name+"/./..", "/x/"+name+"/../..")
		}
		path += "/" + segment
	}

	target := oneOf("/", "/", "/", "/", oneOf("http://shop.example/", "HTTP://u@shop.example:80/", "http:/", "x:/", "x:///", "*/../", ""))
	for _, c := range []byte(path[1:]) {
		switch escape := fmt.Sprintf(oneOf("%%%02x", "%%%02X"), c); {
		case random.IntN(100) == 0:
			target += fmt.Sprintf("%%%%%x%c", escape[1], escape[2])
		case random.IntN(6) == 0:
			target += escape
		default:
			target += string([]byte{c})
		}
	}
	return target + oneOf("", "", "?", "?%", "?/../../x", "/;/..", "/.")
}

func TestRequestRules_NoSpellingPassesAPathRule(t *testing.T) {
	const content = "private"
	objects := startApp(t, http.FileServerFS(fstest.MapFS{".git/config": {Data: []byte(content)}, ".pub/config": {Data: []byte(content)}}).ServeHTTP)
	address := serveOnTCP(t, objects, withRules(t, denyGit, "accessLog: {enabled: false}"))

	random := rand.New(rand.NewPCG(1, 1))
	spellings := effort.Choose(10000, 500)
	served := 0
	for i := range spellings {
		request := rawRequest{host: "shop.example", target: randomSpelling(random, ".git", "config"), http2: i%4 == 0}
		if _, body := request.send(t, address); body == content {
			t.Fatalf("%+v got the file", request)
		}

		request.target = randomSpelling(random, ".pub", "config")
		if _, body := request.send(t, address); body == content {
			served++
		}
	}
	if served < spellings/5 {
		t.Errorf("only %d of %d spellings got a file that the rule does not deny", served, spellings)
	}
}

func TestRequestRules_PodGetsOriginalTargetUnlessARuleChangesIt(t *testing.T) {
	objects := startApp(t, func(w http.ResponseWriter, r *http.Request) { _, _ = fmt.Fprint(w, r.RequestURI) })
	address := serveOnTCP(t, objects, withRules(t, denyGit+`
		http-request replace-path ^/old/(.*) /new/\1
		http-request set-query set if { path_beg /query }`, ""))

	want := map[string]string{"/%6fld//a?%61": "/new/a?%61", "/query/a%2fb?x": "/query/a%2fb?set"}
	for target := range strings.FieldsSeq(`/ /api/team%2Fapp /a%2fb?c=%2f%zz;/../ /login;jsessionid=1 /gr%c3%b6%C3%9Fe? //a/./b/../%7Ec /a;b/c..d /100%25`) {
		want[target] = target
	}
	for target, received := range want {
		for _, http2 := range []bool{false, true} {
			request := rawRequest{host: "shop.example", target: target, http2: http2}
			if status, got := request.send(t, address); got != received {
				t.Errorf("%+v: response = %d %q, want %q", request, status, got, received)
			}
		}
	}
}

func TestRequestRules_MustNotSkipTheLibrary(t *testing.T) {
	const skips, startsSection = "deny unless", "must not start a section"
	for rule, want := range map[string]string{
		"http-request allow if { src 192.0.2.0/24 }": skips,
		"\thttp-request\t'allow'# office":            skips,
		`http-request {{ lower "ALLOW" }}`:           skips,
		"http-after-response allow":                  "response rules",
		"backend mine":                               startsSection,
		`"userlist" admins`:                          startsSection,
		`{{ backend (dict "name" "mine") }}`:         startsSection,
		"# http-request allow":                       "",
		"acl allow path /backend":                    "",
	} {
		template := loadTemplate(t, ingressTemplate)
		withRules(t, denyGit+"\n"+rule, "")(template)
		_, err := renderOnce(t, template, readObjects(t, nil, template))

		switch message := fmt.Sprint(err); {
		case want == "" && err != nil:
			t.Errorf("%s: %v", rule, err)
		case want != "" && !(strings.HasPrefix(message, "spec.ingress.requestRules: rendered line 2: ") && strings.Contains(message, want)):
			t.Errorf("%s: error = %v, want one with the line and %q", rule, err, want)
		}
	}
}
