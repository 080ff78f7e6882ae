package main

import (
	"strings"
	"testing"
)

// previewCase is a preview of some manifests, with the result of previewSummary and a text that the table must have.
type previewCase struct{ name, objects, flags, want, text string }

func runPreviewCases(t *testing.T, cases []previewCase) {
	t.Helper()
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			args := strings.Fields("-f - " + tc.flags)
			if got, _ := previewSummary(t, tc.objects, args...); got != tc.want {
				t.Errorf("result = %q, want %q", got, tc.want)
			}
			if _, out, _ := runPastBaseline(t, tc.objects, append([]string{"kubectl-retained", "preview"}, args...)...); !strings.Contains(out, tc.text) {
				t.Errorf("the output lacks %q:\n%s", tc.text, out)
			}
		})
	}
}

func createdAt(day, ingress string) string {
	return strings.Replace(ingress, "metadata: {", "metadata: {creationTimestamp: '2026-01-"+day+"T00:00:00Z', ", 1)
}

func withDefaultBackend(service, ingress string) string {
	return strings.Replace(ingress, "rules:", "defaultBackend: {service: {name: "+service+", port: {number: 81}}}, rules:", 1)
}

func TestPreview_JudgesPassthroughByFlag(t *testing.T) {
	passthrough := nginxIngress("a/a", "x.example/", "ssl-passthrough: 'true'")
	others := nginxIngress("a/b", "x.example/b") + nginxIngress("a/c", "y.example/")
	flag := nginxController("--enable-ssl-passthrough")
	unlisted := t.TempDir() + "/values.yaml"
	write(t, unlisted, "spec: {ingress: {}}")
	runPreviewCases(t, []previewCase{
		{name: "no flag", objects: passthrough + others + nginxController("--v=2"), want: "0 a=works b=works c=works", text: "note: ssl-passthrough has no effect"},
		{name: "flag is off", objects: passthrough + nginxController("--enable-ssl-passthrough=False"), want: "0 a=works"},
		{name: "flag without settings", objects: passthrough + others + flag, want: "2 a=works b=works c=works", text: "passthroughNamespaces:"},
		{name: "flag", objects: passthrough + others + flag, flags: "--values " + unlisted, want: "1 a=refused Passthrough b=refused Passthrough c=works", text: "tenants.passthroughNamespaces"},
		{name: "annotation is off", objects: nginxIngress("a/a", "x.example/", "ssl-passthrough: 'false'") + flag, want: "0 a=works"},
		{name: "unknown flags", objects: passthrough, want: "1 a=differs Passthrough", text: "[a/a:ssl-passthrough]"},
		{name: "refusal is not accepted", objects: passthrough + flag, flags: "--accept ssl-passthrough,Passthrough --values " + unlisted, want: "1 a=refused Passthrough controller=NothingToAccept"},
		{name: "second class", objects: strings.Replace(passthrough, "Name: nginx", "Name: old", 1) + nginxIngress("a/c", "y.example/") + flag, want: "0 c=works"},
	})

	if _, values := previewValues(t, passthrough+flag, "class: nginx"); !strings.Contains(values, "passthroughNamespaces:") || strings.Contains(values, "backend-protocol") {
		t.Errorf("want the namespace, and no advice to decrypt:\n%s", values)
	}
}

func TestPreview_AcceptsOnlyNamedDifferences(t *testing.T) {
	blocks := plainIngress + nginxConfigMap("block-user-agents: hunter2, block-referers: hunter2")
	aliases := nginxIngress("a/a", "x.example/", "server-alias: '~a'") + nginxIngress("a/b", "y.example/", "server-alias: '~b'")
	const lost = "1 a=works controller=GlobalProtection"
	runPreviewCases(t, []previewCase{
		{name: "nothing", objects: blocks, want: lost, text: "[block-user-agents]"},
		{name: "one of two keys", objects: blocks, flags: "--accept block-user-agents", want: lost, text: "[block-referers]"},
		{name: "both keys", objects: blocks, flags: "--accept block-user-agents --accept block-referers", want: "0 a=works controller=GlobalProtection", text: "(accepted)"},
		{name: "all protections at once", objects: blocks, flags: "--accept GlobalProtection", want: lost + " controller=NothingToAccept"},
		{name: "one Ingress", objects: aliases, flags: "--accept a/a:server-alias", want: "1 a=works b=differs AnnotationNotApplied", text: "works: 1, differs: 1"},
		{name: "all Ingresses", objects: aliases, flags: "--accept server-alias", want: "0 a=works b=works"},
		{name: "reason", objects: aliases, flags: "--accept AnnotationNotApplied", want: "0 a=works b=works"},
		{
			name: "beside a refusal", objects: nginxIngress("a/a", "x.example/", "server-alias: '~a'", "enable-modsecurity: 'true'"),
			flags: "--accept server-alias,AnnotationUnsupported", want: "1 a=refused AnnotationUnsupported controller=NothingToAccept",
		},
	})
}

func TestPreview_NeverAdvisesEditingIngressNginx(t *testing.T) {
	objects := tlsIngress + nginxController("--annotations-prefix=x, --default-ssl-certificate=a/b") + nginxConfigMap(`use-forwarded-headers: 'true',
		compute-full-forwarded-for: 'true', hsts-max-age: '600', whitelist-source-range: x, global-auth-url: 'http://a.b/', global-auth-method: GET, server-snippet: x`)
	_, out, _ := runPastBaseline(t, objects, "kubectl-retained", "preview", "-f", "-")
	for _, advice := range []string{"remove the key", "in the ConfigMap", "rename", "correct it", "correct or", "move its"} {
		if strings.Contains(out, advice) {
			t.Errorf("the output has %q:\n%s", advice, out)
		}
	}
}

func TestPreview_NamesTCPAndUDPPorts(t *testing.T) {
	ports := func(name, data string) string {
		return strings.Replace(nginxConfigMap(data), "ingress-nginx-controller", name, 1)
	}
	objects := plainIngress + nginxController("--tcp-services-configmap=old/tcp, --udp-services-configmap=old/udp") +
		ports("tcp", "'22': 'git/ssh:2222', '25': 'mail/smtp:smtp::PROXY', '26': hunter2") + ports("udp", "'53': 'dns/dns:53'")
	for _, format := range []string{"table", "values"} {
		_, out, _ := runPastBaseline(t, objects, "kubectl-retained", "preview", "-f", "-", "-o", format)
		for _, want := range []string{
			"TCP port 22 to port 2222 of the Service git/ssh", "TCP port 25 to port smtp of the Service mail/smtp", "TCP port 26",
			"UDP port 53 to port 53 of the Service dns/dns", "must send the PROXY protocol",
		} {
			if strings.Count(out, want) != 1 {
				t.Errorf("want %q once:\n%s", want, out)
			}
		}
	}

	runPreviewCases(t, []previewCase{
		{name: "some accepted", objects: objects, flags: "--accept tcp/22,tcp/25,tcp/26", want: "1 a=works controller=GlobalSetting", text: "[udp/53]"},
		{name: "all accepted", objects: objects, flags: "--accept tcp/22,tcp/25,tcp/26,udp/53", want: "0 a=works controller=GlobalSetting"},
	})
}

func TestPreview_NotesWhatBothControllersIgnore(t *testing.T) {
	twin := nginxIngress("a/b", "x.example/", "proxy-read-timeout: '5'")
	below := withDefaultBackend("other", nginxIngress("a/b", "x.example/b"))
	stranger := nginxIngress("b/b", "x.example/")
	port := webService("ports: [{port: 80}]")
	runPreviewCases(t, []previewCase{
		{name: "same path", objects: createdAt("01", plainIngress) + createdAt("02", twin), want: "0 a=works b=works", text: "note: host x.example, path"},
		{name: "no ages", objects: plainIngress + twin, want: "0 a=works b=works"},
		{name: "same age", objects: createdAt("01", plainIngress) + createdAt("01", twin), want: "1 a=works b=refused PathTaken", text: "remove the path from Ingress a/a"},
		{
			name: "other path type", want: "1 a=works b=refused PathTaken PathMatching",
			objects: nginxIngress("a/a", "x.example/p") + strings.Replace(nginxIngress("a/b", "x.example/p", "proxy-read-timeout: '5'"), "Prefix", "ImplementationSpecific", 1),
		},
		{name: "other namespace", objects: plainIngress + stranger, want: "0 a=works b=works"},
		{name: "second default backend", objects: withDefaultBackend("first", plainIngress) + below, want: "0 a=works b=works", text: "note: host x.example: defaultBackend"},
		{name: "broken default backend beside the root", objects: withDefaultBackend("web", plainIngress) + port, want: "0 a=works"},
		{name: "broken default backend in use", objects: withDefaultBackend("web", nginxIngress("a/a", "x.example/a")) + port, want: "1 a=refused ServiceNotFound"},
	})

	if _, values := previewValues(t, plainIngress+stranger, "class: nginx"); strings.Contains(values, "sharedHosts") {
		t.Errorf("the values share a host for a path that nobody serves:\n%s", values)
	}
}

func TestPreview_ReportsWhatOnlyHoldfastWouldApply(t *testing.T) {
	snippet := nginxIngress("a/a", "x.example/", "configuration-snippet: 'add_header A b;'")
	release := func(tag, data string) string {
		controller := strings.Replace(nginxController("--default-ssl-certificate"), "{args:", "{image: 'r.test:1/controller:"+tag+"', args:", 1)
		return snippet + controller + nginxConfigMap(data)
	}
	const allowed = "allow-snippet-annotations: 'true'"
	const disabled, works = "1 a=differs SnippetDisabled", "1 a=works"
	noCatchAll := nginxController("--disable-catch-all")
	catchAll := "---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: a, name: a}, " +
		"spec: {ingressClassName: nginx, defaultBackend: {service: {name: web, port: {number: 80}}}}}\n"
	const note = " controller=GlobalSetting" // for the default certificate
	runPreviewCases(t, []previewCase{
		{name: "snippets are off", objects: snippet + nginxConfigMap("allow-snippet-annotations: 'false'"), want: disabled, text: "allow-snippet-annotations"},
		{name: "snippets are on", objects: snippet + nginxConfigMap(allowed), want: "0 a=works"},
		{name: "on by default", objects: release("v1.8.4", ""), want: works + note},
		{name: "off by default", objects: release("v1.11.3@sha256:00", ""), want: disabled + note},
		{name: "too risky", objects: release("v1.12.1", allowed), want: disabled + note, text: "annotations-risk-level"},
		{name: "risk allowed", objects: release("v1.12.1", allowed+", annotations-risk-level: Critical"), want: works + note},
		{name: "default backend with rules", objects: withDefaultBackend("web", plainIngress) + noCatchAll, want: "1 a=differs CatchAll"},
		{name: "only a default backend", objects: catchAll + noCatchAll, want: "0 a=works", text: "--disable-catch-all"},
		{name: "no default backend", objects: plainIngress + noCatchAll, want: "0 a=works"},
	})

	if _, values := previewValues(t, catchAll+noCatchAll, "class: nginx"); strings.Contains(values, "hostlessNamespaces") {
		t.Errorf("the values admit an Ingress that ingress-nginx ignores:\n%s", values)
	}
	if exit, _ := previewValues(t, catchAll+noCatchAll, "tenants: {hostlessNamespaces: [a]}"); exit != 1 {
		t.Errorf("exit code = %d for a catch-all that only Holdfast serves, want 1", exit)
	}
}

func TestPreview_ReportsDroppedHeadersAndLogFormat(t *testing.T) {
	with := func(snippet, data string) string {
		return nginxIngress("a/a", "x.example/", "configuration-snippet: '"+snippet+"'") + nginxConfigMap(data)
	}
	const underscores, differs = "enable-underscores-in-headers: 'true'", "1 a=differs HeaderNames"
	runPreviewCases(t, []previewCase{
		{name: "set", objects: with("proxy_set_header A b;", underscores), want: differs, text: "api_key"},
		{name: "cleared", objects: with("more_clear_input_headers A;", "ignore-invalid-headers: 'false'"), want: differs},
		{name: "dropped today", objects: with("proxy_set_header A b;", ""), want: "0 a=works"},
		{name: "no request header changes", objects: with("add_header A b; proxy_set_header Host $host;", underscores), want: "0 a=works"},
		{name: "log format", objects: plainIngress + nginxConfigMap("log-format-upstream: hunter2"), want: "1 a=works controller=GlobalSetting", text: "accessLog.format"},
	})
}
