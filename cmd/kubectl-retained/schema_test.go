package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestLocalTemplates_AreCheckedAgainstTheCRD(t *testing.T) {
	for spec, want := range map[string]string{
		`ingress: {tls: {hts: hunter2}}`:                                               "spec.ingress.tls.hts: unknown field",
		`ingress: {}, "rolout\e": {}`:                                                  "spec.rolout?: unknown field",
		`ingress: {tls: {hsts: hunter2}}`:                                              "such as max-age=31536000",
		`ingress: {tls: {versions: [hunter2]}}`:                                        `"TLSv1.3"`,
		`ingress: {tls: {defaultCertificate: {}}}`:                                     "defaultCertificate.name: Required value",
		`ingress: {listeners: {trustedProxies: [10.0.0.0/33]}}`:                        "such as 192.0.2.0/24",
		`ingress: {limits: {maxConnections: 0}}`:                                       "maxConnections: should be greater than or equal to",
		`ingress: {limits: {maxConnections: hunter2}}`:                                 "maxConnections: must be of type integer",
		`ingress: {traffic: {defaultBackend: {service: a, port: true}}}`:               "spec.ingress.traffic.defaultBackend.port",
		`ingress: {}, haproxyConfig: {template: a}`:                                    "exactly one",
		`ingress: {}, controller: {configPublishing: {earlierCheckpointsMaxAge: 7d}}`:  "such as 168h",
		`ingress: {}, httpResources: {a: {url: "http://a:hunter2@b"}}`:                 "must not contain a user",
		`ingress: {}, httpResources: {a: {url: "http://b", allowRedirectsTo: [c, c]}}`: "Duplicate value",
	} {
		t.Run(want, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "template.yaml")
			write(t, file, "apiVersion: haproxy-haptic.org/v1alpha1\nkind: HAProxyTemplateConfig\nmetadata: {name: edge}\nspec: {"+spec+"}\n")
			for command, wantCode := range map[string]int{"diff --local -f": 4, "expand -f": exitError, "preview -f - --values": exitError} {
				code, out, errOut := runPlugin(t, plainIngress, append(strings.Fields("kubectl-retained "+command), file)...)
				text := strings.Join(strings.Fields(out+errOut), " ")
				if code != wantCode || !strings.Contains(text, want) || strings.Contains(text, "hunter2") {
					t.Errorf("%s exited with %d, want %d, and %q without any value in:\n%s", command, code, wantCode, want, text)
				}
			}
		})
	}
}
