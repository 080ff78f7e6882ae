package render

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// errorCase is a template that must fail to render, and the expected error.
type errorCase struct {
	name     string
	template *v1alpha1.HAProxyTemplateConfig
	want     Error
	message  string
}

// oneBackend is a template action that declares a valid backend.
const oneBackend = `{{ backend (dict "name" "b" "servers" (list (dict "name" "s" "address" "10.0.0.1" "port" 80))) }}`

func runErrorCases(t *testing.T, tests []errorCase) {
	t.Helper()
	snapshot := Snapshot{
		"ingresses": {Objects: []*unstructured.Unstructured{
			object(t, "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: broken, namespace: shop}, spec: {rules: []}}"),
		}},
		"secrets": {Objects: []*unstructured.Unstructured{
			object(t, "{apiVersion: v1, kind: Secret, metadata: {name: s, namespace: shop}, data: {password: c3VwZXJzZWNyZXQtcGFzc3dvcmQ=}}"),
		}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			_, err := renderOnce(t, tc.template, snapshot)
			var got *Error
			if !errors.As(err, &got) {
				t.Fatalf("Render() error = %v, want an *Error", err)
			}
			if diff := cmp.Diff(&tc.want, got, cmpopts.IgnoreFields(Error{}, "Err"), cmpopts.IgnoreUnexported(Error{})); diff != "" {
				t.Errorf("Render() error (-want +got):\n%s\n%v", diff, got)
			}
			if diff := cmp.Diff(tc.message, got.Err.Error()); diff != "" {
				t.Errorf("Render() message (-want +got):\n%s", diff)
			}
		})
	}
}

func TestRender_RejectsTemplateMistakes(t *testing.T) {
	runErrorCases(t, []errorCase{
		{
			name:     "a directive that passes haproxy -c but fails in the container",
			template: templateOf(head + "    user haproxy\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: "user"},
			message:  "rendered line 3: this directive is not allowed because HAProxy would fail to start or reload in its unprivileged container",
		},
		{
			name:     "a syntax error, with its line",
			template: templateOf(head + "{{ if }}\n"),
			want:     Error{Reason: ReasonTemplateInvalid, Template: "haproxyConfig", Line: 3},
			message:  "missing value for if",
		},
		{
			name:     "a non-deterministic function",
			template: templateOf(head + "{{ now }}\n"),
			want:     Error{Reason: ReasonTemplateInvalid, Template: "haproxyConfig", Line: 3},
			message:  `function "now" not defined`,
		},
		{
			name:     "an invalid argument to backend",
			template: templateOf(head + "{{ backend 1 }}\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: "backend 1"},
			message:  "error calling backend: backend takes a dict or backends from the ingress function, got int",
		},
		{
			name:     "a resource that is not declared",
			template: templateOf(head + "{{ range resources \"gateways\" }}{{ end }}\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: `resources "gateways"`},
			message:  `error calling resources: watched resource "gateways" is not declared in watchedResources`,
		},
		{
			name:     "a map that is not declared",
			template: templateOf(head + "# {{ mapPath \"hosts.map\" }}\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: `mapPath "hosts.map"`},
			message:  `error calling mapPath: "hosts.map" is not declared in the HAProxyTemplateConfig`,
		},
		{
			name:     "a snippet with the name of a file",
			template: templateOf(head, mapFile("m.map", "x"), snippet("maps/m.map", "y")),
			want:     Error{Reason: ReasonTemplateInvalid, Template: "maps/m.map"},
			message:  "the snippet name conflicts with the name of a file's template",
		},
		{
			name:     "a definition that would replace a template",
			template: templateOf(head+`{{ define "s" }}x{{ end }}`, snippet("s", "y")),
			want:     Error{Reason: ReasonTemplateInvalid, Template: "haproxyConfig"},
			message:  `define "s" would replace the template of that name`,
		},
		{
			name:     "a file name that is a path",
			template: templateOf(head, mapFile("a/b.map", "x")),
			want:     Error{Reason: ReasonTemplateInvalid, Template: "maps/a/b.map"},
			message:  `file name "a/b.map" may contain only letters, digits and . _ - + = @`,
		},
		{
			name:     "a broken index",
			template: templateOf(head, indexed("x", "a[")),
			want:     Error{Reason: ReasonTemplateInvalid},
			message:  `watched resource "x": indexBy "a[": unterminated array`,
		},
	})
}

func TestRender_ReportsDataErrors(t *testing.T) {
	runErrorCases(t, []errorCase{
		{
			name:     "a missing key names the watched object",
			template: templateOf(head + "{{ range resources \"ingresses\" }}\n{{ .spec.tls }}\n{{ end }}"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 4, Value: ".spec.tls", Objects: []ObjectRef{{Kind: "Ingress", Namespace: "shop", Name: "broken"}}},
			message:  `map has no entry for key "tls"`,
		},
		{
			name:     "a missing key after the loop names no object",
			template: templateOf(head + "{{ range resources \"ingresses\" }}{{ end }}\n{{ .absent }}\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 4, Value: ".absent"},
			message:  `map has no entry for key "absent"`,
		},
		{
			name:     "an error in a snippet has the snippet's line",
			template: templateOf(head+"{{ include \"inner\" . }}\n", snippet("inner", "\n\n{{ .absent }}")),
			want:     Error{Reason: ReasonRenderFailed, Template: "inner", Line: 3, Value: ".absent"},
			message:  `map has no entry for key "absent"`,
		},
		{
			name:     "invalid base64",
			template: templateOf(head + "{{ b64dec \"%%%\" }}\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: `b64dec "%%%"`},
			message:  "error calling b64dec: illegal base64 data at input byte 0",
		},
		{
			name:     "a Secret value in a fail message is redacted",
			template: templateOf(head + `{{ range resources "secrets" }}{{ fail (printf "bad %s" (b64dec .data.password)) }}{{ end }}`),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: `fail (printf "bad %s" (b64dec .data.password))`, Objects: []ObjectRef{{Kind: "Secret", Namespace: "shop", Name: "s"}}},
			message:  "error calling fail: bad [redacted]",
		},
	})
}

func TestRender_RejectsNonPortableOutput(t *testing.T) {
	runErrorCases(t, []errorCase{
		{
			name:     "a configuration without default-path",
			template: templateOf("global\n  maxconn 10\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig"},
			message:  "the global section must contain 'default-path config', so that relative paths resolve to the rendered files",
		},
		{
			name:     "an unsupported default-path",
			template: templateOf("global\n  default-path origin /etc\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 2, Value: "default-path origin /etc"},
			message:  "rendered line 2: the only supported value is 'default-path config'",
		},
		{
			name:     "an absolute path to a managed file has the template's line",
			template: templateOf(head+"{{ range until 3 }}\n# {{ . }}\n{{- end }}\nfrontend f\n  use_backend %[hdr(host),map(/etc/haproxy/maps/hosts.map)]\n", mapFile("hosts.map", "x")),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 7, Value: "/etc/haproxy/maps/hosts.map"},
			message:  "rendered line 8: use mapPath, filePath or certPath instead of an absolute path to a managed file",
		},
		{
			name:     "a path into the agent's directory, from a snippet",
			template: templateOf(head+"{{ include \"log\" . }}\n", snippet("log", "# fine\n  stats socket /var/lib/holdfast/run/x.sock")),
			want:     Error{Reason: ReasonRenderFailed, Template: "log", Line: 2, Value: "/var/lib/holdfast/run/x.sock"},
			message:  "rendered line 4: use mapPath, filePath or certPath instead of an absolute path to a managed file",
		},
		{
			name:     "an environment variable that is not allowed",
			template: templateOf(head + "frontend f\n  bind \"${HOST_IP}:80\"\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 4, Value: "HOST_IP"},
			message:  "rendered line 4: this environment variable is not allowed; use one of POD_IP, POD_NAME, POD_NAMESPACE, POD_UID, HOLDFAST_TRAFFIC_FD, HOLDFAST_RING_PREFIX",
		},
		{
			name:     "an environment variable after a default value with a quotation mark",
			template: templateOf(head + `  description "${POD_IP-"}#$SECRET"` + "\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: "SECRET"},
			message:  "rendered line 3: this environment variable is not allowed; use one of POD_IP, POD_NAME, POD_NAMESPACE, POD_UID, HOLDFAST_TRAFFIC_FD, HOLDFAST_RING_PREFIX",
		},
		{
			name:     "an environment variable read by a sample fetch",
			template: templateOf(head + "frontend f\n  http-request set-header x %[env(SECRET)]\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 4, Value: "SECRET"},
			message:  "rendered line 4: this environment variable is not allowed; use one of POD_IP, POD_NAME, POD_NAMESPACE, POD_UID, HOLDFAST_TRAFFIC_FD, HOLDFAST_RING_PREFIX",
		},
		{
			name:     "a directive that modifies the environment",
			template: templateOf(head + "  setenv POD_IP 1.2.3.4\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: "setenv"},
			message:  "rendered line 3: the configuration must not modify environment variables",
		},
		{
			name:     "a null value in a map",
			template: templateOf(head, mapFile("m.map", "a b\nc {{ .nothing }}\n"), extraContext(`{"nothing":null}`)),
			want:     Error{Reason: ReasonRenderFailed, Template: "maps/m.map", Line: 2, Output: true},
			message:  "the template printed a null value",
		},
		{
			name:     "a control character",
			template: templateOf(head + "{{ \"a\\x04b\" }}\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3},
			message:  "rendered line 3: the line contains a control character",
		},
	})
}

func TestRender_RejectsMisplacedBackends(t *testing.T) {
	runErrorCases(t, []errorCase{
		{
			name:     "a duplicate backend",
			template: templateOf(head + oneBackend + "\n" + oneBackend + "\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 4, Value: `backend (dict "name" "b" "servers" (list (dict "name" "s" "address" "10.0.0.1" "port" 80)))`},
			message:  `error calling backend: backend "b" is declared twice`,
		},
		{
			name:     "a backend that is not printed",
			template: templateOf(head + `{{ $x := backend (dict "name" "b") }}`),
			want:     Error{Reason: ReasonTemplateInvalid, Template: "haproxyConfig"},
			message:  `backend "b" is not printed on a line of its own`,
		},
		{
			name:     "a backend in the middle of a line",
			template: templateOf(head + `x {{ backend (dict "name" "b") }}` + "\n"),
			want:     Error{Reason: ReasonTemplateInvalid, Template: "haproxyConfig"},
			message:  `backend "b" is not printed on a line of its own`,
		},
		{
			name:     "a line after a backend that would silently belong to it",
			template: templateOf(head + oneBackend + "\n  http-request deny\n"),
			want:     Error{Reason: ReasonTemplateInvalid, Template: "haproxyConfig"},
			message:  `the line "http-request deny" after backend "b" does not start a new section; pass it in the backend's options instead`,
		},
		{
			name:     "a backend in a shared value",
			template: templateOf(head+`{{ shared "s" }}`+"\n", snippet("s", oneBackend)),
			want:     Error{Reason: ReasonRenderFailed, Template: "s", Line: 1, Value: `backend (dict "name" "b" "servers" (list (dict "name" "s" "address" "10.0.0.1" "port" 80)))`},
			message:  "error calling backend: backend can be called only from haproxyConfig",
		},
		{
			name:     "a shared snippet that is not JSON",
			template: templateOf(head+`{{ shared "s" }}`+"\n", snippet("s", "text")),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: `shared "s"`},
			message:  `error calling shared: snippet "s" did not render valid JSON: invalid character '[redacted]' in literal true (expecting '[redacted]')`,
		},
		{
			name:     "a backend in a map",
			template: templateOf(head, mapFile("m.map", oneBackend)),
			want:     Error{Reason: ReasonRenderFailed, Template: "maps/m.map", Line: 1, Value: `backend (dict "name" "b" "servers" (list (dict "name" "s" "address" "10.0.0.1" "port" 80)))`},
			message:  "error calling backend: backend can be called only from haproxyConfig",
		},
	})
}

func TestRender_RejectsInvalidCertificates(t *testing.T) {
	certificate, key := rendertest.KeyPair(t, "a.example.org")
	otherCertificate, other := rendertest.KeyPair(t, "b.example.org")
	// Pass the PEM data as values, so that errors quote only the names of the values.
	values := func(texts map[string][]byte) func(*v1alpha1.HAProxyTemplateConfigSpec) {
		raw := map[string]string{}
		for name, text := range texts {
			raw[name] = string(text)
		}
		encoded, err := json.Marshal(raw)
		if err != nil {
			t.Fatal(err)
		}
		return extraContext(string(encoded))
	}
	good := append(slices.Clone(certificate), key...)
	call := func(value string) Error {
		return Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: `certificate "a.pem" ` + value}
	}
	runErrorCases(t, []errorCase{
		{
			name:     "invalid PEM",
			template: templateOf(head+`{{ $_ := certificate "a.pem" "x" }}`+"\n", values(nil)),
			want:     call(`"x"`),
			message:  `error calling certificate: "a.pem": tls: failed to find any PEM data in certificate input`,
		},
		{
			name:     "a certificate with the wrong key",
			template: templateOf(head+`{{ $_ := certificate "a.pem" .pem }}`+"\n", values(map[string][]byte{"pem": append(slices.Clone(certificate), other...)})),
			want:     call(".pem"),
			message:  `error calling certificate: "a.pem": tls: private key does not match public key`,
		},
		{
			name:     "a certificate without its key",
			template: templateOf(head+`{{ $_ := certificate "a.pem" .pem }}`+"\n", values(map[string][]byte{"pem": certificate})),
			want:     call(".pem"),
			message:  `error calling certificate: "a.pem": tls: found a certificate rather than a key in the PEM for the private key`,
		},
		{
			name:     "two certificates with the same name",
			template: templateOf(head+`{{ $_ := certificate "a.pem" .pem }}{{ $_ := certificate "a.pem" .pem }}{{ $_ := certificate "a.pem" .other }}`+"\n", values(map[string][]byte{"pem": good, "other": append(otherCertificate, other...)})),
			want:     call(".other"),
			message:  `error calling certificate: "a.pem" is added twice with different content`,
		},
		{
			name: "a name that is already in sslCertificates",
			template: templateOf(head+`{{ $_ := certificate "a.pem" .pem }}`+"\n", values(map[string][]byte{"pem": good}), func(s *v1alpha1.HAProxyTemplateConfigSpec) {
				put(&s.SSLCertificates, "a.pem", "x")
			}),
			want:    call(".pem"),
			message: `error calling certificate: "a.pem" is already declared in sslCertificates`,
		},
		{
			name:     "a certificate in a map",
			template: templateOf(head, mapFile("m.map", `{{ certificate "a.pem" .pem }}`), values(map[string][]byte{"pem": good})),
			want:     Error{Reason: ReasonRenderFailed, Template: "maps/m.map", Line: 1, Value: `certificate "a.pem" .pem`},
			message:  "error calling certificate: certificate can be called only from haproxyConfig",
		},
		{
			name:     "a document that is not declared",
			template: templateOf(head + `{{ http "blocklist" }}` + "\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: `http "blocklist"`},
			message:  `error calling http: "blocklist" is not declared in httpResources`,
		},
	})
}

func TestRender_EnforcesLimits(t *testing.T) {
	runErrorCases(t, []errorCase{
		{
			name:     "a template that calls itself for each element",
			template: templateOf(head + `{{ define "loop" }}{{ range list 1 }}{{ template "loop" . }}{{ end }}{{ end }}{{ template "loop" . }}` + "\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: "holdfastDescend"},
			message:  "error calling holdfastDescend: templates are nested deeper than 64",
		},
		{
			name:     "a snippet that includes itself",
			template: templateOf(head+"{{ include \"loop\" . }}\n", snippet("loop", `{{ include "loop" . }}`)),
			want:     Error{Reason: ReasonRenderFailed, Template: "loop", Line: 1, Value: `include "loop" .`},
			message:  "error calling include: templates are nested deeper than 64",
		},
		{
			name:     "a list that is too long",
			template: templateOf(head + "{{ range until 2000000000 }}{{ end }}\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: "until 2000000000"},
			message:  "error calling until: a list from 0 to 2000000000 exceeds the limit of 1048576 numbers",
		},
		{
			name:     "a list whose length overflows",
			template: templateOf(head + "{{ untilStep -1 9223372036854775807 1 }}\n"),
			want:     Error{Reason: ReasonRenderFailed, Template: "haproxyConfig", Line: 3, Value: "untilStep -1 9223372036854775807 1"},
			message:  "error calling untilStep: a list from -1 to 9223372036854775807 exceeds the limit of 1048576 numbers",
		},
		{
			name:     "an output that is too large",
			template: templateOf(head + "{{ range until 1000 }}# {{ repeat 30000 \"x\" }}\n{{ end }}"),
			want:     Error{Reason: ReasonTooLarge, Template: "haproxyConfig"},
			message:  "the rendered text exceeds the limit of 20971520 bytes",
		},
	})
}
