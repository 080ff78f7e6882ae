package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// libraryTemplate returns the built-in template for the class nginx.
func libraryTemplate(t *testing.T) string {
	t.Helper()
	return "---\n" + strings.Replace(read(t, "../../manifests/examples/ingress.yaml"), "class: holdfast", "class: nginx", 1)
}

// customTemplate returns a template with further fields in its spec, and further lines in its frontend.
func customTemplate(fields, lines string) string {
	config := "global\n  default-path config\nfrontend web\n  mode http\n  bind :8080\n  " + lines + "\n"
	return fmt.Sprintf("---\n{apiVersion: haproxy-haptic.org/v1alpha1, kind: HAProxyTemplateConfig, metadata: {name: edge}, spec: {%s haproxyConfig: {template: %q}}}\n", fields, config)
}

func expectLocalDiff(t *testing.T, base, files string, wantCode int, wantText string, flags ...string) {
	t.Helper()
	basePath := filepath.Join(t.TempDir(), "base.yaml")
	write(t, basePath, base)
	code, out, errOut := runPlugin(t, files, append([]string{"kubectl-retained", "diff", "--local", "-f", "-", "--base", basePath}, flags...)...)
	text := out + errOut
	if code != wantCode || !strings.Contains(text, wantText) {
		t.Errorf("exit code %d, want %d, and %q in:\n%s", code, wantCode, wantText, text)
	}
	if strings.Contains(text, "hunter2") || strings.Contains(text, "\x1b") {
		t.Errorf("the output has a secret or an escape sequence:\n%q", text)
	}
}

func TestDiffManifests_Results(t *testing.T) {
	library := libraryTemplate(t)
	protected := nginxIngress("a/a", "x.example/", "auth-type: basic", "auth-secret: users")
	const secret = "---\n{apiVersion: v1, kind: Secret, metadata: {namespace: a, name: users}}\n"
	backdated := strings.NewReplacer("name: a,", `name: 0-old, creationTimestamp: "2001-01-01T00:00:00Z",`, "name: web", "name: other").Replace(plainIngress)
	mutualTLS := strings.Replace(tlsIngress, "team: x", "nginx.ingress.kubernetes.io/auth-tls-secret: a/ca", 1)
	for _, tc := range effort.Sample([]struct {
		name, base, files string
		code              int
		text              string
	}{
		{"no change", library + tlsIngress, library + tlsIngress, 0, "NoChange"},
		{"no change with passwords", protected, library + protected, 0, "NoChange"},
		{"no base", "", library + mutualTLS, 1, "added   x.example/ -> Service web:80"},
		{"deleted Ingress", plainIngress, library, 1, "removed x.example/"},
		{"deleted namespace", plainIngress + "---\n{apiVersion: v1, kind: Namespace, metadata: {name: a}}", library + plainIngress, 1, "removed x.example/"},
		{"deleted Service", plainIngress + webService("ports: [{port: 80}]"), library + plainIngress, 4, "ServiceNotFound"},
		{"deleted Secret", protected + secret, library + protected, 4, "Ingress a/a would not be served"},
		{"removed TLS", tlsIngress, library + plainIngress, 1, "spec.tls: on -> (none), on x.example/"},
		{"removed password", protected, library + plainIngress, 1, "lose protection (1):\n  * Ingress a/a"},
		{"taken host", plainIngress, library + plainIngress + nginxIngress("b/b", "x.example/b"), 4, "HostTaken"},
		{"forged age", plainIngress, library + plainIngress + backdated, 4, "Ingress a/0-old: PathTaken"},
		{"other class", library, library + strings.Replace(plainIngress, "Name: nginx", "Name: typo", 1), 0, "not meant for this fleet: Ingress a/a"},
		{"gate", library + plainIngress, strings.Replace(library, "class: nginx", "class: typo", 1) + plainIngress, 4, "the removal check would refuse"},
		{"gate allows deletions", library + plainIngress, library + "    limits: {maxConnections: 4000}\n", 1, "haproxy.cfg"},
		{"changed setting", library, library + "    limits: {maxConnections: 4000}\n", 1, "spec.ingress.limits.maxConnections: (none) -> 4000"},
		{"added rule", library, library + "    requestRules: http-request deny if { path_beg /.git }\n", 1, "path_beg /.git"},
		{"invalid setting", library, library + "    defaults: {locked: [auth-url]}\n", 4, "spec.ingress.defaults.locked"},
		{"other default certificate", library, library + "    tls: {fallbackCertificate: {name: other}}\n", 1, "names another Secret"},
		{"syntax error", "", customTemplate("", "{{ if }}"), 4, "line 6"},
		{"rejected by HAProxy", "", customTemplate("", "timeout sever 1s"), 4, "rejects the configuration"},
		{"old apiVersion", "", library + strings.Replace(plainIngress, "io/v1", "io/v1beta1", 1), 2, "its apiVersion is not"},
		{"conflicting manifests", protected, library + plainIngress + protected, 2, "an earlier manifest of Ingress a/a"},
		{"equal manifests", protected, library + protected + protected, 0, "NoChange"},
		{"items of another kind", library, library + "---\n{apiVersion: v1, kind: ConfigMap, items: [" + hiddenIngress + "]}", 1, "added   hidden.example"},
		{"carriage return in a comment", library, library + "---\n#\r" + hiddenIngress, 1, "added   hidden.example"},
		{"pin", customTemplate("", ""), strings.Replace(customTemplate("", ""), "edge", "edge, annotations: {haproxy-haptic.org/pin: old}", 1), 2, "would pause or roll back"},
		{"unrendered setting", customTemplate("", ""), customTemplate("rollout: {ignoreTraffic: true},", ""), 1, "spec.rollout.ignoreTraffic: (none) -> true"},
		{"removed setting", customTemplate("dataplane: {deploymentTimeout: 15s},", ""), customTemplate("", ""), 1, "deploymentTimeout: 15s -> (none)"},
		{"probe with a token", customTemplate("", ""), customTemplate("rollout: {probes: [{name: a, protocol: HTTP, port: 80, path: /hunter2}]},", ""), 1, "spec.rollout.probes: changed"},
		{"defaulted setting", customTemplate("controller: {leaderElection: {enabled: true}},", ""), customTemplate("", ""), 0, "NoChange"},
		{"other pods", customTemplate("", ""), customTemplate("podSelector: {matchLabels: {a: b}},", ""), 4, "spec.podSelector"},
		{"default pods", customTemplate("podSelector: {matchLabels: {a: b}},", ""), customTemplate("", ""), 2, "spec.podSelector"},
		{"defaulted pods", customTemplate("podSelector: {matchLabels: {app.kubernetes.io/name: holdfast-proxy}},", ""), customTemplate("", ""), 0, "NoChange"},
		{"no template", "", plainIngress, exitError, "no matching HAProxyTemplateConfig"},
		{"no objects", "", "", exitError, "no Kubernetes objects"},
		{"backup", "", read(t, testdataDir+"healthy.yaml"), exitError, "specify FROM and TO"},
	}) {
		t.Run(tc.name, func(t *testing.T) {
			expectLocalDiff(t, tc.base, tc.files, tc.code, tc.text, "--haproxy", requires.HAProxy(t))
		})
	}
}

func TestDiffManifests_EditsThatTheOutputHides(t *testing.T) {
	object := func(version, kind, name, fields string) string {
		return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {namespace: a, name: %s}, %s}\n", version, kind, name, fields)
	}
	site := libraryTemplate(t) + "    tls: {defaultCertificate: {namespace: a, name: default}}\n" +
		nginxIngress("a/a", "x.example/", "auth-type: basic", "auth-secret: users") +
		strings.Replace(nginxIngress("a/other", "y.example/", "auth-type: basic", "auth-secret: foreign"), "Name: nginx", "Name: other", 1) +
		webService("selector: {app: web}, ports: [{port: 80}]") +
		object("v1", "Secret", "users", "stringData: {auth: hunter2}") +
		object("v1", "Secret", "default", "stringData: {tls.key: first}") +
		object("v1", "Secret", "foreign", "stringData: {auth: theirs}") +
		object("v1", "Service", "unused", "spec: {selector: {app: unused}, stray: 1}") +
		object("v1", "Service", "idle", "spec: {selector: {app: idle}}") +
		object("v1", "Endpoints", "web", "subsets: [{addresses: [{ip: 192.0.2.1}]}]") +
		object("bitnami.com/v1alpha1", "SealedSecret", "users", "spec: {encryptedData: {auth: sealed}}") +
		object("helm.toolkit.fluxcd.io/v2", "HelmRelease", "shop", "spec: {values: {by: helm}, valuesFrom: [{kind: ConfigMap, name: values}]}") +
		object("v1", "ConfigMap", "values", "data: {values.yaml: 'replicas: 1'}") +
		object("v1", "Secret", "variables", "stringData: {host: x.example}") +
		object("kustomize.toolkit.fluxcd.io/v1", "Kustomization", "shop", "spec: {path: flux, postBuild: {substituteFrom: [{kind: Secret, name: variables}]}}") +
		object("argoproj.io/v1alpha1", "Application", "shop", "spec: {project: argo}") +
		"---\n{kind: Kustomization, resources: [a.yaml]}\n"

	for _, tc := range effort.Sample([]struct {
		name, old, new string
		code           int
		text           string
	}{
		{"unchanged", "", "", 0, "NoChange"},
		{"emptied passwords", "auth: hunter2", "auth: ''", 1, "Ingress a/a:\n  * Secret a/users: changed"},
		{"encoded passwords", "stringData: {auth: hunter2}", "type: Opaque, data: {auth: aHVudGVyMg==}", 0, "NoChange"},
		{"sealed passwords", "auth: sealed", "auth: x", 1, "Ingress a/a:\n  * SealedSecret a/users: changed"},
		{"default certificate", "key: first", "key: hunter2", 1, "settings:\n  * Secret a/default: changed"},
		{"Secret of another class", "theirs", "x", 0, "NoChange"},
		{"selector", "app: web", "app: wbe", 1, "Ingress a/a:\n  * Service a/web: changed spec.selector\n"},
		{"target port", "[{port: 80}]", "[{port: 80, targetPort: 81}]", 1, "Service a/web: changed spec.ports\n"},
		{"default target port", "[{port: 80}]", "[{port: 80, targetPort: 80}]", 0, "NoChange"},
		{"unused Service", "app: idle", "app: x", 0, "NoChange"},
		{"endpoints", "192.0.2.1", "192.0.2.2", 1, "Ingress a/a:\n  * Endpoints a/web: changed"},
		{"HelmRelease", "by: helm", "by: hunter2", 2, "HelmRelease a/shop generates; pass the rendered output"},
		{"Kustomization of Flux", "path: flux", "path: x", 2, "Kustomization a/shop generates"},
		{"values of a HelmRelease", "replicas: 1", "replicas: 2", 2, "HelmRelease a/shop generates"},
		{"variables of a Kustomization", "{host: x.example}", "{host: hunter2}", 2, "Kustomization a/shop generates"},
		{"Application", "project: argo", "project: x", 2, "Application a/shop generates"},
		{"Kustomization", "[a.yaml]", "[]", 2, "pass the rendered output"},
		{"unknown field", "rules:", "rule:", 4, "Ingress a/a is invalid: unknown field spec.rule;"},
		{"wrong case", "pathType", "pathtype", 4, "unknown field spec.rules[0].http.paths[0].pathtype;"},
		{"no type of path", "pathType: Prefix", "pathType: null", 4, "Ingress a/a is invalid: spec.rules[0].http.paths[0].pathType is missing;"},
		{"quoted port", "number: 80", "number: '80'", 4, "backend.service.port.number has unexpected type string"},
	}) {
		t.Run(tc.name, func(t *testing.T) {
			expectLocalDiff(t, site, strings.Replace(site, tc.old, tc.new, 1), tc.code, tc.text)
		})
	}

	t.Run("one of two manifests of a Secret", func(t *testing.T) {
		both := site + object("v1", "Secret", "users", "stringData: {auth: staging}")
		expectLocalDiff(t, both, both, 0, "NoChange")
		expectLocalDiff(t, both, strings.Replace(both, "auth: hunter2", "auth: ''", 1), 1, "Secret a/users: changed")
	})
	t.Run("Secret without a namespace", func(t *testing.T) {
		expectLocalDiff(t, site, site+"---\n{apiVersion: v1, kind: Secret, metadata: {name: users}}", 0, "Set --default-namespace")
	})
	for _, tc := range []struct{ name, old, new, text string }{
		{"misspelled kind", "kind: Ingress", "kind: ingress", "ingress a/hidden, because networking.k8s.io/v1 has no such kind"},
		{"no kind", "kind: Ingress", "Kind: Ingress", "which has no kind"},
		{"no metadata", "metadata:", "Metadata:", "which has no metadata"},
	} {
		t.Run("new Ingress with "+tc.name, func(t *testing.T) {
			expectLocalDiff(t, site, site+"---\n"+strings.Replace(hiddenIngress, tc.old, tc.new, 1), 2, tc.text)
		})
	}
	t.Run("removed pin", func(t *testing.T) {
		template := customTemplate("", "")
		expectLocalDiff(t, strings.Replace(template, "edge", "edge, annotations: {haproxy-haptic.org/pin: old}", 1), template, 2, "would resume the fleet")
	})
	for _, field := range []string{"patches: [{path: patch.yaml}]", "secretGenerator: [{name: users, files: [auth]}]"} {
		t.Run("unchanged Kustomization with "+field, func(t *testing.T) {
			files := strings.Replace(site, "resources: [a.yaml]", field, 1)
			expectLocalDiff(t, files, files, 2, "generates from other files")
		})
	}
	t.Run("Kustomization without a kind", func(t *testing.T) {
		t.Chdir(t.TempDir())
		write(t, "kustomization.yaml", "resources: []")
		expectLocalDiff(t, site, site, 2, "kustomization.yaml generates", "-f", ".")
	})
}

func TestDiffManifests_ErrorsNameSettings(t *testing.T) {
	library := libraryTemplate(t)
	for setting, want := range map[string]string{
		`requestRules: timeout sever 5s`:                    "(from spec.ingress.requestRules line 1)",
		`requestRules: "# a\n\ntimeout sever 5s\n# b\n"`:    "(from spec.ingress.requestRules line 3)",
		`requestRules: "# a\n{{ if }}"`:                     "spec.ingress.requestRules: line 2: missing value",
		`requestRules: "{{ .typo }}"`:                       "spec.ingress.requestRules: line 1: at <.typo>",
		`requestRules: setenv A b`:                          "spec.ingress.requestRules: line 1: at <setenv>",
		`accessLog: {format: "%[typo]"}`:                    "(from spec.ingress.accessLog.format)",
		`tls: {ciphers: TYPO}`:                              "or spec.ingress.tls)",
		`tls: {ciphers: ECDHE+AESGCM, versions: [TLSv1.0]}`: "spec.ingress.tls.ciphers: error calling fail",
		`listeners: {addresses: ["${TYPO}"]}`:               "spec.ingress.listeners or",
	} {
		t.Run(setting, func(t *testing.T) {
			expectLocalDiff(t, library, library+"    "+setting+"\n", 4, want, "--haproxy", requires.HAProxy(t))
		})
	}
}

func TestDiffManifests_ShowsValuesAsWritten(t *testing.T) {
	// The first annotation of each case is the one that must be shown.
	for _, annotations := range effort.Sample([][]string{
		{"proxy-body-size: 50m"}, {"proxy-body-size: 1536k"}, {"proxy-body-size: '1000'"}, {"proxy-send-timeout: '120'"},
		{"limit-rps: '10'"}, {"limit-rpm: '30'"}, {"limit-connections: '7'"}, {"limit-burst-multiplier: '2'", "limit-rpm: '30'"},
		{"enable-cors: 'true'"}, {"cors-max-age: '60'", "enable-cors: 'true'"}, {"cors-allow-origin: '*'", "enable-cors: 'true'"},
		{"ssl-redirect: 'false'"}, {"force-ssl-redirect: 'true'"},
		{"affinity: cookie"}, {"session-cookie-domain: x.example", "affinity: cookie"},
	}) {
		t.Run(annotations[0], func(t *testing.T) {
			want := strings.NewReplacer(": ", ": (none) -> ", "'", "").Replace(annotations[0]) + ", on x.example/"
			expectLocalDiff(t, plainIngress, libraryTemplate(t)+nginxIngress("a/a", "x.example/", annotations...), 1, want)
		})
	}
}

func TestDiffManifests_ShowsDirectives(t *testing.T) {
	for snippet, want := range map[string]string{
		"expires 1h;":              "expires: (none) -> max-age=3600",
		"client_max_body_size 8m;": "proxy-body-size: (none) -> 8m",
	} {
		expectLocalDiff(t, plainIngress, libraryTemplate(t)+nginxIngress("a/a", "x.example/", "configuration-snippet: '"+snippet+"'"), 1, want)
	}
}

func TestDiffManifests_ReportsHeldEditOnce(t *testing.T) {
	base := libraryTemplate(t) + webService("ports: [{port: 80}]")
	for cause, edit := range map[string]string{
		"proxy-read-timeout is invalid": nginxIngress("a/a", "x.example/", "proxy-read-timeout: 6O"),
		"has no usable port 81":         strings.Replace(plainIngress, "number: 80", "number: 81", 1),
	} {
		baseFile := filepath.Join(t.TempDir(), "base.yaml")
		write(t, baseFile, base+plainIngress)

		code, out, errOut := runPlugin(t, base+edit, "kubectl-retained", "diff", "--local", "--base", baseFile, "-f", "-")
		t.Log(out, errOut)
		if code != 4 || strings.Count(out, cause) != 1 || !strings.Contains(out, "would be held") || strings.Contains(out, "Affected") {
			t.Errorf("got exit code %d, want 4 and one hold because of %q", code, cause)
		}
	}
}

func TestDiffManifests_PredictsGateForDefaultCertificate(t *testing.T) {
	template := func(name string) string {
		return libraryTemplate(t) + "    tls: {defaultCertificate: {namespace: a, name: " + name + "}}\n"
	}
	const (
		secret = "---\n{apiVersion: v1, kind: Secret, type: kubernetes.io/tls, metadata: {namespace: a, name: new}}\n"
		strict = "  recovery: {strict: true}\n"
	)
	for _, tc := range []struct {
		name, base, files string
		code              int
		text              string
	}{
		{"unknown Secret", template("old"), template("typo"), 2, "whether Secret a/typo exists"},
		{"Secret in the files", template("old"), template("new") + secret, 1, "names another Secret"},
		{"deleted Secret", template("old") + secret, template("new"), 4, "the removal check would refuse it: the new default certificate, Secret a/new, is deleted"},
		{"first default certificate", libraryTemplate(t), template("new"), 1, "names another Secret"},
		{"removed setting", template("old"), libraryTemplate(t), 1, "names another Secret"},
		{"same Secret", template("old"), template("old") + "    limits: {maxConnections: 4000}\n", 1, "maxConnections"},
		{"strict mode", template("old") + strict, template("typo") + strict, 1, "names another Secret"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			expectLocalDiff(t, tc.base, tc.files, tc.code, tc.text)
		})
	}
}

const hiddenIngress = `{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: a, name: hidden}, spec: {ingressClassName: nginx, ` +
	`rules: [{host: hidden.example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}`

func TestDiffManifests_HostileCheckout(t *testing.T) {
	library := libraryTemplate(t)
	outside := filepath.Join(t.TempDir(), "a.yaml")
	write(t, outside, strings.ReplaceAll(hiddenIngress, "hidden", "hunter2"))
	for _, tc := range []struct {
		name, file, content, target, path string
		code                              int
		text                              string
	}{
		{name: "link to a file", file: "a.yaml", target: outside, path: ".", code: exitError, text: "through a symlink"},
		{name: "link to a directory", file: "a", target: filepath.Dir(outside), path: ".", code: exitError, text: "through a symlink"},
		{name: "link in the named path", file: "a", target: filepath.Dir(outside), path: "a/a.yaml", code: exitError, text: "through a symlink"},
		{name: "link that stays inside", file: "a", target: ".", path: ".", text: "NoChange"},
		{name: "escape sequence", file: "\x1b\n::error::.yaml", target: "missing", path: ".", code: exitError, text: "??::error::"},
		{name: "macOS name", file: "._a.yaml", content: hiddenIngress, path: ".", code: 1, text: "hidden.example"},
		{name: "UTF-16", file: "a.yaml", content: asUTF16(hiddenIngress), path: ".", code: 1, text: "hidden.example"},
		{name: "UTF-16 without a byte order mark", file: "a.yaml", content: "k\x00i\x00n\x00d\x00:\x00", path: ".", code: 2, text: "not valid YAML"},
		{name: "object that kubectl ignores", file: "a.yaml", content: "a: b\n...\n" + hiddenIngress, path: ".", code: 2, text: "not valid YAML"},
		{name: "escaped key", file: "a.json", content: `{"\u006bind": "Ingress"} x`, path: ".", code: 2, text: "not valid JSON"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			if tc.target == "" {
				write(t, tc.file, tc.content)
			} else if err := os.Symlink(tc.target, tc.file); err != nil {
				t.Fatal(err)
			}
			expectLocalDiff(t, library, library, tc.code, tc.text, "-f", tc.path)
		})
	}
}

func TestDiffManifests_Flags(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	template := customTemplate("", "")
	expectLocalDiff(t, "", template, 1, "Install it to run haproxy -c")
	expectLocalDiff(t, "", template, 2, "haproxy -c did not finish", "--haproxy", "missing")
	expectLocalDiff(t, "", template, 1, `"weakened": []`, "-o", "json")
	expectLocalDiff(t, "", template, 1, "Result for shop/edge", "--default-namespace", "shop")
	expectLocalDiff(t, "", template, exitError, "--haproxy must not be empty", "--haproxy=")
	expectLocalDiff(t, "", template, exitError, "--base cannot be used with FROM and TO", "1h", "now")
	expectLocalDiff(t, "", template, exitError, "--key cannot be used without FROM and TO", "--key", "x")
	expectLocalDiff(t, "", template, exitError, "one -f for each file", "other.yaml")
}

func TestDiffManifests_HAProxyReadsNoLocalFile(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	write(t, token, "hunter2\n")
	for _, line := range []string{
		"acl a src -f FILE", "acl a src -f ../../..FILE", `acl a src -f "${POD_NAME}/../../../..FILE"`, "errorfile 503 FILE", "bind :1 ssl crt FILE",
		"http-request set-var(txn.a) src,map_ip(FILE)", "http-request return content-type a/b lf-file FILE", "global\n  lua-load FILE",
		"http-request set-header a map(a,%[src,map_ip(FILE)]",
		`bind :1 ssl crt-list {{ filePath "list" }}`,
	} {
		t.Run(line, func(t *testing.T) {
			template := strings.ReplaceAll(customTemplate("files: {list: {template: FILE}},", line), "FILE", token)
			expectLocalDiff(t, template, template, 4, "not safe to validate", "--haproxy", requires.HAProxy(t))
		})
	}
}

func TestDiffManifests_HostileFiles(t *testing.T) {
	t.Setenv("TOKEN", "hunter2")
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("unexpected request for %s", r.URL) }))
	defer server.Close()
	const secrets = "watchedResources: {s: {apiVersion: v1, resources: secrets}},"
	for _, tc := range []struct {
		name, files string
		code        int
		text        string
	}{
		{"URL", customTemplate(fmt.Sprintf("httpResources: {a: {url: %q, critical: true}},", server.URL), `# {{ http "a" }}`), 2, "nothing is fetched"},
		{"Secret", customTemplate(secrets, `{{ resources "s" | toJson | fail }}`) + "---\n{apiVersion: v1, kind: Secret, metadata: {name: s}, stringData: {a: hunter2}}", 2, "read Secrets"},
		{"environment", customTemplate("", `{{ env "TOKEN" | fail }}`), 4, "not defined"},
		{"environment of HAProxy", customTemplate("", `bind "$TOKEN"`), 4, "not allowed"},
		{"file name", customTemplate("files: {../../x: {template: x}},", ""), 4, "file name"},
		{"large output", customTemplate("", `{{ range until 99 }}{{ repeat 9000000 "x" }}{{ end }}`), 4, "exceeds the limit"},
		{"recursion", customTemplate("", `{{ include "haproxyConfig" }}`), 4, "nested deeper"},
		{"escape sequence", customTemplate("", "{{ fail `\x1b[2J` }}"), 4, "rendering fails"},
		{"CI command", customTemplate("", "{{ fail `##vso[task.uploadfile]` }}"), 4, "#?vso["},
		{"kubeconfig", customTemplate("watchedResources: {c: {apiVersion: v1, resources: configs}},", `# read{{ if resources "c" }}{{ fail "found" }}{{ end }}`) + "---\n{apiVersion: v1, kind: Config, users: [hunter2]}", 1, "haproxy.cfg"},
		{"wrong type in a template", customTemplate("maps: 1,", ""), 4, "spec.maps: must be of type object"},
		{"wrong type in an object", libraryTemplate(t) + webService("ports: [1, null], type: [], clusterIP: {}"), 4, "Service a/web is invalid: field spec."},
	} {
		t.Run(tc.name, func(t *testing.T) {
			expectLocalDiff(t, customTemplate("", ""), tc.files, tc.code, tc.text, "--server", server.URL)
		})
	}
}
