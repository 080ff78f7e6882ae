package library

import (
	"net/http"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	ingresslibrary "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// fleetWith returns the example fleet with further fields in spec.ingress. It is not expanded.
func fleetWith(t testing.TB, fields string) *v1alpha1.HAProxyTemplateConfig {
	t.Helper()
	fleet := &v1alpha1.HAProxyTemplateConfig{}
	if err := yaml.UnmarshalStrict(rendertest.ReadFile(t, ingressTemplate), fleet); err != nil {
		t.Fatal(err)
	}
	if err := yaml.UnmarshalStrict([]byte("{"+fields+"}"), fleet.Spec.Ingress); err != nil {
		t.Fatal(err)
	}
	return fleet
}

func expanded(t testing.TB, fleet *v1alpha1.HAProxyTemplateConfig) *v1alpha1.HAProxyTemplateConfig {
	t.Helper()
	spec, err := ingresslibrary.Expand(&fleet.Spec, fleet.Namespace)
	if err != nil {
		t.Fatal(err)
	}
	return &v1alpha1.HAProxyTemplateConfig{ObjectMeta: fleet.ObjectMeta, Spec: *spec}
}

func TestSettings_ApplyToRequests(t *testing.T) {
	fleet := fleetWith(t, `defaults: {annotations: {allowlist-source-range: 127.0.0.2}, responseHeaders: {X-Fleet: edge}},
		requestRules: "acl hidden path_beg /.git\nhttp-request return status 410 if hidden\n"`)
	fleet.Spec.Recovery.Strict = true // no agent adds the servers
	spec := expanded(t, fleet).Spec
	address := serveOnTCP(t, startApp(t, respondOK)+annotatedYAML("/"), func(template *v1alpha1.HAProxyTemplateConfig) {
		spec.WatchedResources = template.Spec.WatchedResources
		template.Spec = spec
	})
	if got := getFrom(t, "127.0.0.2", address, "/"); got.status != http.StatusOK || got.header.Get("X-Fleet") != "edge" {
		t.Errorf("allowed client: got %v", got)
	}
	if got := getFrom(t, "127.0.0.3", address, "/").status; got != http.StatusForbidden {
		t.Errorf("other client: status = %d, want 403", got)
	}
	if got := getFrom(t, "127.0.0.2", address, "/.git/config").status; got != http.StatusGone {
		t.Errorf("custom rule: status = %d, want 410", got)
	}
}

func TestSettings_Threads(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	for _, threads := range []string{"3", "1"} {
		p.edit = withSettings(t, "limits: {threads: "+threads+"}")
		p.deploy("")
		out := renderEdited(t, p.edit, "")
		rendertest.CheckWithHAProxy(t, out.Output)
		connection := dial(t, p.RunDir()+"/8405")
		got := exchange(t, connection, "GET /metrics?scope=global HTTP/1.1", "Host: proxy").body
		_ = connection.Close()
		if want := "haproxy_process_nbthread " + threads + "\n"; !strings.Contains(got, want) {
			t.Errorf("the metrics lack %q", want)
		}
	}
}

// The templates print these values without checking them.
func TestSettings_SchemaSaysWhatToWrite(t *testing.T) {
	effort.SkipIfShort(t)
	server := fakeapi.New(fakeapi.Options{})
	client := versioned.NewForConfigOrDie(server.Config(fakeapi.Admin)).HapticV1alpha1().HAProxyTemplateConfigs("edge")
	for fields, want := range map[string]string{
		`tls: {hsts: 1year}`:                                                        "max-age=31536000",
		`tls: {ciphers: "HIGH MEDIUM"}`:                                             "with colons",
		`tls: {versions: [TLSv1]}`:                                                  "TLSv1.0",
		`tls: {defaultCertificate: {name: edge/wildcard}}`:                          "namespace has its own field",
		`listeners: {healthPath: "/a b"}`:                                           "/healthz",
		`listeners: {httpPort: 8443}`:                                               "must differ",
		`listeners: {httpPort: 8404}`:                                               "internal ports",
		`listeners: {trustedProxies: [10.0.0.0/33]}`:                                "192.0.2.0/24",
		`limits: {threads: 65}`:                                                     "64",
		`limits: {maxHeaderBytes: 32}`:                                              "8192",
		`limits: {maxConnections: 210}`:                                             "must exceed probeConnections",
		`limits: {keepAliveSeconds: 100000}`:                                        "99999",
		`traffic: {rateLimitStatus: 200}`:                                           "400",
		`traffic: {compressedTypes: [html]}`:                                        "application/json",
		`accessLog: {format: jsno}`:                                                 "text, json",
		`accessLog: {format: "%ST'"}`:                                               "single quotation marks",
		`accessLog: {format: "%ST\n bind :1"}`:                                      "one line",
		`defaults: {annotations: {allowlist-source-range: "10.0.0.1, 10.0.0.256"}}`: "192.0.2.0/24",
	} {
		if _, err := client.Create(t.Context(), fleetWith(t, fields), metav1.CreateOptions{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", fields, err, want)
		}
	}
	valid := fleetWith(t, `tls: {hsts: "max-age=1; includeSubDomains"}, accessLog: {format: "%ST \"%ci\"\n"},
		listeners: {healthPath: "", addresses: ["${POD_IP}", "::"], trustedProxies: [0.0.0.0/0, "::ffff:10.0.0.0/104", "2001:db8:0:0:0:0:0:1"]},
		traffic: {defaultBackend: {service: web, port: http}}, defaults: {annotations: {denylist-source-range: "10.0.0.1,\n 2001:db8::/32,"}}`)
	if _, err := client.Create(t.Context(), valid, metav1.CreateOptions{}); err != nil {
		t.Error(err)
	}
}
