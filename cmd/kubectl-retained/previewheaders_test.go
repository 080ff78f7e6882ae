package main

import (
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestPreview_JudgesHeaderConfigMaps(t *testing.T) {
	ingress := nginxIngress("a/a", "x.example/", "custom-headers: a/headers")
	configMap := func(data string) string {
		return "---\n{apiVersion: v1, kind: ConfigMap, metadata: {namespace: a, name: headers}, data: {" + data + "}}\n"
	}
	for _, tc := range []struct {
		name, configMap, allowed string
		isForbidden              bool
		// These are the verdicts for files and for a cluster.
		wantFiles, wantCluster string
	}{
		{name: "valid", configMap: configMap("X-A: hunter2"), allowed: "X-B,X-A", wantFiles: "a=works", wantCluster: "a=works"},
		{name: "absent", wantFiles: "a=works", wantCluster: "a=refused AnnotationInvalid"},
		{name: "forbidden", isForbidden: true, wantFiles: "a=works", wantCluster: "a=works"},
		{
			name: "invalid", configMap: configMap("Connection: hunter2"), allowed: "Connection",
			wantFiles: "a=refused AnnotationInvalid", wantCluster: "a=refused AnnotationInvalid",
		},
		{
			name: "closed by ingress-nginx", configMap: configMap("X-A: hunter2"), allowed: "X-B",
			wantFiles: "a=differs GlobalSetting", wantCluster: "a=differs GlobalSetting",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			settings := nginxConfigMap("global-allowed-response-headers: '" + tc.allowed + "'")
			if got, _ := previewSummary(t, ingress+settings+tc.configMap, "-f", "-"); !strings.Contains(got, tc.wantFiles) {
				t.Errorf("with files: result = %q, want %q", got, tc.wantFiles)
			}

			list := func(object string) string { return "items:\n- " + object[4:] }
			responses := map[string]string{
				"ingresses": list(ingress), "services": list(webService("ports: [{port: 80}]")), "ingressclasses": "{}", "daemonsets": "{}",
				"deployments":              list(nginxController("--configmap=old/ingress-nginx-controller")),
				"ingress-nginx-controller": settings, "headers": tc.configMap,
			}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				name := path.Base(r.URL.Path)
				body, err := yaml.YAMLToJSON([]byte(responses[name]))
				switch {
				case err != nil:
					t.Error(err)
				case name == "headers" && tc.isForbidden:
					w.WriteHeader(http.StatusForbidden)
				case responses[name] == "":
					w.WriteHeader(http.StatusNotFound)
				default:
					_, _ = w.Write(body)
				}
			}))
			defer server.Close()

			got, report := previewSummary(t, "", "--server", server.URL)
			if !strings.Contains(got, tc.wantCluster) || report.Incomplete != tc.isForbidden {
				t.Errorf("with a cluster: result = %q and incomplete = %t, want %q", got, report.Incomplete, tc.wantCluster)
			}
		})
	}
}
