package library

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

func TestIngressLibrary_ServiceUpstream(t *testing.T) {
	respond := func(text string) int {
		return startLogin(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, text) })
	}
	podPort := respond("pod")
	servicePort := respond("service")
	const usual = "clusterIP: 127.0.0.1, selector: {a: b}"
	for _, tc := range effort.Sample([]struct{ name, allowed, spec, endpoint, want string }{
		{"allowed", "shop", usual, "", "service"},
		{"not allowed", "other", usual, "", "pod"},
		{"no selector", "*", "clusterIP: 127.0.0.1", "", "pod"},
		{"headless", "*", "clusterIP: None, selector: {a: b}", "", "pod"},
		{"forbidden cluster IP", "*", "clusterIP: '::ffff:127.0.0.1', selector: {a: b}", "", "pod"},
		{"forbidden endpoint", "*", usual, ", {addresses: [168.63.129.16], conditions: {ready: false}}", "pod"},
	}) {
		t.Run(tc.name, func(t *testing.T) {
			edits := strings.NewReplacer("ports: [{port: 80}]", fmt.Sprintf("%s, ports: [{port: %d}]", tc.spec, servicePort), "number: 80", fmt.Sprint("number: ", servicePort))
			out := renderEdited(t, func(template *v1alpha1.HAProxyTemplateConfig) {
				rendertest.SetSettings(template, `tenants.serviceUpstreamNamespaces: ["`+tc.allowed+`"]`)
			}, edits.Replace(servingYAML(podPort, "{addresses: [127.0.0.1]}"+tc.endpoint)+annotatedYAML("/mesh", "service-upstream: 'true'")))
			p := startProxy(t, out.Output, string(out.Configuration))
			for path, want := range map[string]string{"/": "pod", "/mesh": tc.want} {
				if got, _ := p.get(t, "http://shop.example"+path); got != want {
					t.Errorf("%s is answered by %q, want %q", path, got, want)
				}
			}
		})
	}
}
