package main

import (
	"slices"
	"strings"
	"testing"
)

func TestPreview_RefusesNothingForUnknownSettings(t *testing.T) {
	const notChecked = "the fleet's settings; pass them with --values"
	paths := strings.Repeat("{path: /"+strings.Repeat("x", 1000)+", pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}, ", 300)
	for name, tc := range map[string]struct {
		objects string
		// isSuggested means that the printed values lift the refusal.
		isSuggested bool
	}{
		"auth-url":         {nginxIngress("a/a", "x.example/", "auth-url: 'https://login.test/auth'"), true},
		"shared passwords": {nginxIngress("a/a", "x.example/", "auth-type: basic", "auth-secret: c/staff"), true},
		"shared CA":        {strings.Replace(tlsIngress, "team: x", "nginx.ingress.kubernetes.io/auth-tls-secret: c/ca", 1), true},
		"no host":          {nginxIngress("a/a", "/"), true},
		"shared host":      {plainIngress + nginxIngress("b/b", "x.example/b"), true},
		"ExternalName":     {plainIngress + webService("type: ExternalName, externalName: x.test"), true},
		"private address":  {plainIngress + webService("type: ExternalName, externalName: web.b.svc.cluster.local"), false},
		"default auth-url": {nginxIngress("a/a", "x.example/", "enable-global-auth: 'true'"), false},
		"sign-in page":     {nginxIngress("a/a", "x.example/", "auth-signin: /login"), false},
		"namespace limit":  {strings.Replace(plainIngress, "paths: [", "paths: ["+paths, 1), false},
	} {
		t.Run(name, func(t *testing.T) {
			got, report := previewSummary(t, tc.objects, "-f", "-")
			if strings.Contains(got, "refused") || report.Incomplete || !slices.Contains(report.NotChecked, notChecked) {
				t.Errorf("without values: result = %q, not checked: %q", got, report.NotChecked)
			}

			values := t.TempDir() + "/values.yaml"
			write(t, values, "proxy: {service: {}}")
			got, report = previewSummary(t, tc.objects, "-f", "-", "--values", values)
			if !strings.Contains(got, "refused") || slices.Contains(report.NotChecked, notChecked) {
				t.Errorf("with the default settings: result = %q, not checked: %q", got, report.NotChecked)
			}

			_, printed, _ := runPastBaseline(t, tc.objects, "kubectl-retained", "preview", "-f", "-", "-o", "values")
			write(t, values, printed)
			if got, _ := previewSummary(t, tc.objects, "-f", "-", "--values", values); strings.Contains(got, "refused") == tc.isSuggested {
				t.Errorf("result = %q with the printed values:\n%s", got, printed)
			}
		})
	}
}

func TestPreview_UnknownSettingsExcuseNoOtherRefusal(t *testing.T) {
	login := nginxIngress("a/a", "x.example/", "auth-url: 'https://login.test/auth'")
	runPreviewCases(t, []previewCase{
		{name: "a team's files", objects: login, want: "0 a=works", text: "note: unless the fleet's settings allow it, requests get 403"},
		{name: "a migration", objects: login + nginxController("--v=2"), want: "2 a=works", text: "authURLs:"},
		{name: "a migration that needs no setting", objects: plainIngress + nginxController("--v=2"), want: "0 a=works"},
		{name: "another mistake", objects: login + webService("ports: [{port: 81}]"), want: "1 a=refused ServiceNotFound"},
		{name: "another Ingress", objects: login + nginxIngress("a/b", "y.example/", "auth-url: 'ftp://x'"), want: "1 a=works b=refused AnnotationInvalid"},
	})
}
