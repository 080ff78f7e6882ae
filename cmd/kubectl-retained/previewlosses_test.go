package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

var namingController = nginxController("--configmap=$(POD_NAMESPACE)/ingress-nginx-controller")

// wantPreview runs a preview of some manifests with a values file, or without one if values is empty. It accepts only
// what flags name, and returns the output.
func wantPreview(t *testing.T, wantExit int, objects, values, flags string) string {
	t.Helper()
	args := strings.Fields("kubectl-retained preview -f - " + flags)
	if values != "" {
		file := t.TempDir() + "/values.yaml"
		write(t, file, values)
		args = append(args, "--values", file)
	}

	exit, out, errOut := runPlugin(t, objects, args...)
	if exit != wantExit {
		t.Errorf("with the flags %q: exit code = %d, want %d:\n%s\n%s%s", flags, exit, wantExit, values, out, errOut)
	}
	return out
}

// withoutComments returns the settings of a values file.
func withoutComments(values string) string {
	var settings strings.Builder
	for line := range strings.Lines(values) {
		if !strings.HasPrefix(line, "#") {
			settings.WriteString(line)
		}
	}
	return settings.String()
}

func wantNoText(t *testing.T, text string, unwanted ...string) {
	t.Helper()
	for _, part := range unwanted {
		if strings.Contains(text, part) {
			t.Errorf("the output has %q:\n%s", part, text)
		}
	}
}

func TestPreview_IsIncompleteWithoutPartOfIngressNginx(t *testing.T) {
	neutral := nginxConfigMap("proxy-body-size: '0', proxy-request-buffering: 'off'")
	for name, tc := range map[string]struct{ objects, accept string }{
		"ConfigMap":         {namingController, "configmap/old/ingress-nginx-controller"},
		"similar ConfigMap": {nginxController("--configmap=old/settings") + neutral, "configmap/old/settings"},
		"second ConfigMap":  {namingController + neutral + nginxController("--configmap=old/second"), "configmap/old/second"},
		"workload":          {neutral, "workload"},
		"Service":           {nginxController("--publish-service=old/lb") + neutral, "publish-service/old/lb"},
	} {
		t.Run(name, func(t *testing.T) {
			objects := plainIngress + tc.objects
			clitest.WantText(t, wantPreview(t, 2, objects, "", ""), "--accept "+tc.accept)
			wantPreview(t, 2, objects, "", "--accept GlobalSetting,GlobalProtection")
			wantNoText(t, wantPreview(t, 0, objects, "", "--accept "+tc.accept), "matches no difference")

			// A guessed limit could reject the uploads that the missing ConfigMap allows.
			values := wantPreview(t, 2, objects, "", "-o values")
			wantNoText(t, withoutComments(values), "proxy-body-size")
			wantPreview(t, 2, objects, values, "")
		})
	}

	wantPreview(t, 0, plainIngress+namingController+namingController+neutral, "", "")
	wantPreview(t, 0, plainIngress, "", "")
}

func TestPreview_ValuesCarryDefaultsOfIngressNginx(t *testing.T) {
	const want = `spec:
  ingress:
    class: nginx
    defaults:
      annotations:
        proxy-body-size: 1m
        proxy-request-buffering: "on"
    publish:
      service:
        name: ""
`
	for name, nginx := range map[string]string{"empty ConfigMap": namingController + nginxConfigMap(""), "no ConfigMap": nginxController("--v=2")} {
		t.Run(name, func(t *testing.T) {
			objects := tlsIngress + nginx
			values := wantPreview(t, 1, objects, "", "-o values")
			if diff := cmp.Diff(want, withoutComments(values)); diff != "" {
				t.Errorf("values (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(want, withoutComments(wantPreview(t, 0, objects, values, "-o values"))); diff != "" {
				t.Errorf("values of the second preview (-want +got):\n%s", diff)
			}

			for setting, line := range map[string]string{
				"class":                   "    class: nginx\n",
				"proxy-body-size":         "        proxy-body-size: 1m\n",
				"proxy-request-buffering": "        proxy-request-buffering: \"on\"\n",
				"publish":                 "    publish:\n      service:\n        name: \"\"\n",
			} {
				lacking := strings.Replace(want, line, "", 1)
				clitest.WantText(t, wantPreview(t, 1, objects, lacking, ""), "["+setting+"]")
				wantPreview(t, 0, objects, lacking, "--accept "+setting)
			}
		})
	}
}

func TestPreview_ValuesKeepChoicesOfOperator(t *testing.T) {
	const given = `{networkPolicy: {trafficFrom: [{ipBlock: {cidr: 192.0.2.0/24}}]}, spec: {ingress: {class: edge, listeners: {proxyProtocol: true},
		publish: {addresses: [192.0.2.1]}, tenants: {authURLs: ["https://old.test/"]}, defaults: {annotations: {proxy-body-size: 8m}, locked: [proxy-body-size]}}}}`
	objects := nginxIngress("a/a", "x.example/", "auth-url: 'https://new.test/auth'") + nginxConfigMap("block-cidrs: 10.0.0.1")

	values := wantPreview(t, 1, objects+nginxController("--update-status=false"), given, "-o values")
	clitest.WantText(t, values, "class: edge", "- nginx", "- 192.0.2.1", "old.test", "new.test", "proxy-body-size: 8m", "- proxy-body-size", "- denylist-source-range")
	wantNoText(t, values, "trafficFrom")

	wantPreview(t, 0, objects+nginxController("--update-status=false"), values, "")
	clitest.WantText(t, wantPreview(t, 1, objects+nginxController("--v=2"), values, ""), "[publish]")
}

func withCertificate(ingress string) string {
	return strings.Replace(ingress, "rules:", "tls: [{secretName: tls}], rules:", 1)
}

func TestPreview_AssignsHostToNamespaceWithCertificate(t *testing.T) {
	checkout := createdAt("01", nginxIngress("payments/checkout", "x.example/checkout"))
	shop := createdAt("02", withCertificate(nginxIngress("shop/web", "x.example/"))) + createdAt("02", nginxIngress("shop/login", "x.example/login"))
	holder := createdAt("02", "---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: shop, name: tls}, "+
		"spec: {ingressClassName: nginx, tls: [{hosts: [x.example], secretName: tls}], rules: [{host: x.example}]}}\n")

	for name, tc := range map[string]struct{ objects, given string }{
		"no values":          {objects: checkout + shop},
		"only the class":     {objects: checkout + shop, given: "spec: {ingress: {class: nginx}}"},
		"already shared":     {objects: checkout + shop, given: "spec: {ingress: {tenants: {sharedHosts: [x.example]}}}"},
		"rule without paths": {objects: checkout + holder, given: "spec: {ingress: {class: nginx}}"},
		"older owner":        {objects: strings.Replace(checkout, "01-01", "01-03", 1) + shop},
		"default certificate": {
			objects: checkout + strings.Replace(shop, "secretName: tls", "", 1), given: "spec: {ingress: {tls: {defaultCertificate: {name: b}}}}",
		},
	} {
		t.Run(name, func(t *testing.T) {
			wantNoText(t, wantPreview(t, 1, tc.objects, tc.given, ""), "list the host in spec.tls", "or to add it to spec.ingress.tenants.sharedHosts")

			values := wantPreview(t, 1, tc.objects, tc.given, "-o values")
			clitest.WantText(t, values, "x.example: shop", "sharedHosts:\n      - x.example")
			wantNoText(t, values, "includeUnlistedHosts")

			clitest.WantText(t, wantPreview(t, 1, tc.objects, values, ""), "[shared/x.example]", "differs: 0, refused: 0")
			wantNoText(t, wantPreview(t, 0, tc.objects, values, "--accept shared/x.example"), "hostOwners", "sharedHosts")
		})
	}
}

func TestPreview_FailsIfOwnerIsAmbiguous(t *testing.T) {
	first, second := nginxIngress("a/a", "x.example/a"), nginxIngress("b/b", "x.example/b")
	for name, objects := range map[string]string{"two certificates": withCertificate(first) + withCertificate(second), "no certificate": first + second} {
		t.Run(name, func(t *testing.T) {
			values := wantPreview(t, 1, objects, "", "-o values")
			wantNoText(t, withoutComments(values), "hostOwners")
			clitest.WantText(t, wantPreview(t, 1, objects, values, "--accept shared/x.example"), "no clear owner among the namespaces a, b")

			wantPreview(t, 0, objects, "spec: {ingress: {tenants: {sharedHosts: [x.example], hostOwners: {x.example: b}}}}", "--accept shared/x.example")
		})
	}
}

func TestPreview_OwnersTakeNoOtherHost(t *testing.T) {
	wildcard := withCertificate(nginxIngress("b/b", "*.x.example/b")) + nginxIngress("a/a", "*.x.example/a") + nginxIngress("c/c", "deep.c.x.example/")
	values := wantPreview(t, 1, wildcard, "", "-o values")
	clitest.WantText(t, values, "'*.x.example': b", "deep.c.x.example: c")
	wantPreview(t, 0, wildcard, values, "--accept shared/*.x.example")

	// ingress-nginx serves the last name among Ingresses of the same age, so nothing needs to be shared.
	tie := createdAt("01", plainIngress) + createdAt("01", nginxIngress("b/b", "x.example/"))
	values = wantPreview(t, 1, tie, "", "-o values")
	clitest.WantText(t, values, "x.example: b")
	wantNoText(t, wantPreview(t, 0, tie, values, "-o values"), "sharedHosts")

	assigned := "spec: {ingress: {tenants: {sharedHosts: [x.example], hostOwners: {x.example: b}}}}"
	objects := tlsIngress + nginxIngress("b/b", "x.example/b")
	clitest.WantText(t, wantPreview(t, 1, objects, assigned, "--accept shared/x.example"), "assign the host to the namespace a")
}

func TestPreview_ReportsWhatItsValuesWouldCause(t *testing.T) {
	// Holdfast reads /api as a string prefix, as ingress-nginx does, but not on a shared host.
	objects := withCertificate(specificPath("a/a", "/api")) + nginxIngress("b/b", "x.example/b")
	const difference = "[a/a:PathMatching]"

	clitest.WantText(t, wantPreview(t, 1, objects, "", ""), "with the values that -o values prints, host x.example", difference)
	clitest.WantText(t, wantPreview(t, 1, objects, wantPreview(t, 1, objects, "", "-o values"), ""), difference)
}

func TestPreview_FailsForEachLostSetting(t *testing.T) {
	for setting, carried := range map[string]string{
		"enable-opentelemetry: 'true'":    "",
		"enable-opentracing: 'true'":      "",
		"skip-access-log-urls: /login":    "",
		"log-format-upstream: $uri":       "",
		"access-log-path: /dev/null":      "",
		"enable-syslog: 'true'":           "",
		"enable-brotli: 'true'":           "",
		"enable-ocsp: 'true'":             "",
		"use-http2: 'false'":              "",
		"http-redirect-code: '301'":       "",
		"retry-non-idempotent: 'true'":    "",
		"bind-address: 192.0.2.1":         "",
		"main-snippet: 'env A;'":          "",
		"key-of-a-fork: x":                "",
		"disable-access-log: 'true'":      "enabled: false",
		"disable-http-access-log: 'true'": "enabled: false",
		"use-gzip: 'true'":                "compressedTypes",
		"ssl-reject-handshake: 'true'":    "fallbackCertificate",
		"disable-ipv6: 'true'":            "- 0.0.0.0",
	} {
		key, _, _ := strings.Cut(setting, ":")
		t.Run(key, func(t *testing.T) {
			objects := plainIngress + namingController + nginxConfigMap(setting)
			values := wantPreview(t, 1, objects, "", "-o values")
			clitest.WantText(t, wantPreview(t, 1, objects, "", ""), "["+key+"]")
			if carried != "" {
				clitest.WantText(t, values, carried)
				wantPreview(t, 0, objects, values, "")
				return
			}

			clitest.WantText(t, values, ": "+key+"; fix")
			wantPreview(t, 1, objects, values, "")
			wantPreview(t, 0, objects, values, "--accept "+key)
		})
	}

	const harmless = "worker-processes: '2', otel-sampler: AlwaysOn, enable-opentelemetry: 'false', use-http2: 'true', http-redirect-code: '308', " +
		"disable-access-log: 'true', skip-access-log-urls: /login"
	objects := plainIngress + namingController + nginxConfigMap(harmless)
	wantPreview(t, 0, objects, wantPreview(t, 1, objects, "", "-o values"), "")
}

func TestPreview_FailsForLostFlagsAndTraces(t *testing.T) {
	externalName := strings.Replace(webService("type: ExternalName, externalName: x.test"), "name: web", "name: other", 1)
	for name, objects := range map[string]string{
		"enable-metrics":              plainIngress + nginxController("--enable-metrics=true"),
		"enable-ssl-chain-completion": plainIngress + nginxController("--enable-ssl-chain-completion"),
		"disable-svc-external-name":   plainIngress + nginxController("--disable-svc-external-name") + externalName,
		"enable-opentelemetry":        nginxIngress("a/a", "x.example/", "enable-opentelemetry: 'true'") + nginxController("--enable-metrics=false"),
		"enable-opentracing":          nginxIngress("a/a", "x.example/", "enable-opentracing: 'true'") + nginxController("--disable-svc-external-name"),
	} {
		t.Run(name, func(t *testing.T) {
			values := wantPreview(t, 1, objects, "", "-o values")
			wantPreview(t, 1, objects, values, "")
			wantPreview(t, 0, objects, values, "--accept "+name)
		})
	}
}

func TestPreview_FailsForOtherClassOfIngressNginx(t *testing.T) {
	class := func(name, controller string) string {
		return "---\n{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: " + name + "}, spec: {controller: " + controller + "}}\n" +
			strings.Replace(nginxIngress("a/"+name, name+".example/"), "Name: nginx", "Name: "+name, 1)
	}
	objects := class("nginx", "k8s.io/ingress-nginx") + class("public", "k8s.io/ingress-nginx") + class("other", "a.example/other") + nginxController("--v=2")

	values := wantPreview(t, 1, objects, "", "-o values")
	clitest.WantText(t, wantPreview(t, 1, objects, values, ""), "[class/public]")
	wantPreview(t, 0, objects, values, "--accept class/public")
	wantPreview(t, 0, objects, strings.Replace(values, "    class: nginx\n", "    class: nginx\n    additionalClasses: [public]\n", 1), "")
}

func TestPreview_PrintsEachAdviceOnce(t *testing.T) {
	objects := nginxController("--tcp-services-configmap=old/ports") +
		strings.Replace(nginxConfigMap("'22': 'a/git:22', '25': 'a/mail:25'"), "ingress-nginx-controller", "ports", 1)
	for n := range 11 {
		objects += nginxIngress(fmt.Sprint("a/a", n), fmt.Sprintf("h%d.example/", n), "enable-modsecurity: 'true'")
	}

	for flags, counts := range map[string]map[string]int{
		"":          {"fix 1: first replace any protection": 1, "first replace": 1, "see fix 1\n": 10, "a load balancer of their own": 1},
		"-o values": {"fix 1: give the pods a load balancer": 1, "give the pods": 1, "see fix 1\n": 1},
		"-o json":   {"first replace": 11},
	} {
		out := wantPreview(t, 1, objects, "", flags)
		for text, want := range counts {
			if got := strings.Count(out, text); got != want {
				t.Errorf("with the flags %q, the output has %q %d times, want %d:\n%s", flags, text, got, want, out)
			}
		}
	}
}
