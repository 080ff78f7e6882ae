package render

import (
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/plan"
)

// annotationEdits are the states of one Ingress. Each has the arguments of annotatedYAML. Add a row for each feature.
var annotationEdits = [][]string{
	{"affinity: cookie"},
	{"affinity: cookie", "session-cookie-name: route", "session-cookie-max-age: '60'", "backend-protocol: GRPCS"},
	{"allowlist-source-range: 192.0.2.0/24"},
	{"allowlist-source-range: invalid"},
	{"backend-protocol: GRPC"},
	{"backend-protocol: HTTP"},
	{"backend-protocol: HTTPS"},
	{"configuration-snippet: 'add_header A b; proxy_set_header C $host;'"},
	{"denylist-source-range: '192.0.2.1, 2001:db8::/32'"},
	{"force-ssl-redirect: 'true'"},
	{"proxy-read-timeout: '5'"},
	{"proxy-read-timeout: '7200'", "backend-protocol: HTTPS"},
	{"rewrite-target: /x", "x-forwarded-prefix: /app", "upstream-vhost: inner.example"},
	{"ssl-redirect: 'false'"},
	{"use-regex: 'true'"},
}

func TestIngressLibrary_AnnotationEditsNeedNoReload(t *testing.T) {
	site := servingYAML(8000, "{addresses: [192.0.2.1]}")
	plans := map[string]*plan.Plan{
		"no Ingress":  renderObjects(t, site).Plan,
		"appProtocol": renderObjects(t, strings.Replace(site, "ports: [{port: 80}]", "ports: [{port: 80, appProtocol: https}]", 1)).Plan,
	}
	for _, annotations := range annotationEdits {
		plans[strings.Join(annotations, ", ")] = renderObjects(t, site+annotatedYAML("/app", annotations...)).Plan
	}
	for from, before := range plans {
		for to, after := range plans {
			if _, ok := plan.DiffOperations(before, after); !ok {
				t.Errorf("the edit from %q to %q needs a reload", from, to)
				break
			}
		}
	}
}
