package render

import (
	"fmt"
	"strings"
	"testing"
)

func TestSettings_OfCustomTemplate(t *testing.T) {
	const callsIngress = "{{ len (ingress).Prefixes }}"
	for name, tc := range map[string]struct{ context, text, want, wantErr string }{
		"defaults and empty fields": {
			context: `{"ingress": {"accessLog": {"enabled": false}}}`, want: "5000 0 false [] proxy",
			text: "{{ with .ingress }}{{ .limits.maxConnections }} {{ .limits.threads }} {{ .accessLog.enabled }} {{ .listeners.trustedProxies }} {{ .publish.service.name }}{{ end }}",
		},
		"own key":                  {context: `{"ingress": {}, "hsts": "own"}`, text: callsIngress + " {{ .hsts }}", want: "0 own"},
		"no call of ingress":       {context: `{"proxyProtocol": true}`, text: "{{ .proxyProtocol }}", want: "true"},
		"top-level proxyProtocol":  {context: `{"proxyProtocol": true}`, text: callsIngress, wantErr: "ingress.listeners.proxyProtocol"},
		"top-level trustedProxies": {context: `{"ingress": {}, "trustedProxies": []}`, text: callsIngress, wantErr: "ingress.listeners.trustedProxies"},
		"field outside its group":  {context: `{"ingress": {"hostOwners": {}}}`, wantErr: `unknown field "hostOwners"`},
		"wrong case":               {context: `{"ingress": {"tls": {"HSTS": ""}}}`, wantErr: `unknown field "tls.HSTS"`},
		"wrong type":               {context: `{"ingress": {"limits": {"threads": "2"}}}`, wantErr: "limits.threads"},
		"watch":                    {context: `{"ingress": {"watch": {"namespaces": ["a"]}}}`, wantErr: "only in spec.ingress"},
		"requestRules":             {context: `{"ingress": {"requestRules": "http-request deny"}}`, wantErr: "only in spec.ingress"},
		"invalid network":          {context: `{"ingress": {"listeners": {"trustedProxies": ["localhost"]}}}`, wantErr: "listeners.trustedProxies: entry 1"},
	} {
		t.Run(name, func(t *testing.T) {
			var out *RenderedOutput
			r, err := Compile(templateOf(head+"# "+tc.text+"\n", extraContext(tc.context)))
			if err == nil {
				out, err = r.Render(t.Context(), nil, Options{})
			}

			switch {
			case tc.wantErr != "":
				if !strings.Contains(fmt.Sprint(err), tc.wantErr) {
					t.Errorf("error = %v, want %q", err, tc.wantErr)
				}
			case err != nil:
				t.Fatal(err)
			case !strings.Contains(string(out.Configuration), "# "+tc.want+"\n"):
				t.Errorf("the configuration lacks %q:\n%s", tc.want, out.Configuration)
			}
		})
	}
}
