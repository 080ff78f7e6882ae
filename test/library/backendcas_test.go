package library

import (
	"bufio"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// verifiedServiceYAML returns a Service with a policy and a ConfigMap of the same name.
func verifiedServiceYAML(name string, cas ...[]byte) string {
	return namedServiceYAML(name) + caYAML(name, cas...) + tlsPolicyYAML(name, name, strings.Replace(byConfigMap, "name: ca", "name: "+name, 1))
}

// expectVerifiedServices checks which of the Services have a route, and that the outcomes explain the others.
func expectVerifiedServices(t *testing.T, out *render.RenderedOutput, want map[string]bool, problem string) {
	t.Helper()
	for name, isReached := range want {
		if got := strings.Contains(string(out.Configuration), "backend shop_"+name+"_80"); got != isReached {
			t.Errorf("%s has a backend = %t, want %t", name, got, isReached)
		}
	}

	var problems string
	for _, entry := range loadView(t, out).Entries(liveAfter(out, out)) {
		problems += fmt.Sprint(entry.Status.Problems)
	}
	if !strings.Contains(problems, problem) {
		t.Errorf("the view has the problems %s, want %q", problems, problem)
	}
}

func TestBackendTLS_LimitsNumberOfCAs(t *testing.T) {
	var cas [][]byte
	for i := range secrets.MaxBackendCAs + 1 {
		cas = append(cas, certificates.NewAuthority(t, fmt.Sprint(i)).PEM)
	}

	twoRefs := strings.Replace(byConfigMap, "name: ca}", "name: most}, {group: '', kind: ConfigMap, name: copies}", 1)
	out := renderEdited(t, withGatewayAPI(t), routeToYAML("most", "copies", "more", "both")+
		verifiedServiceYAML("most", cas[1:]...)+verifiedServiceYAML("copies", slices.Repeat(cas[:1], len(cas))...)+verifiedServiceYAML("more", cas...)+
		namedServiceYAML("both")+tlsPolicyYAML("both", "both", twoRefs))
	expectVerifiedServices(t, out, map[string]bool{"most": true, "copies": true, "more": false, "both": false}, "has more than 200 certificates")
}

func TestBackendTLS_OutputHasOnlyTheCertificatesOfACA(t *testing.T) {
	ca := certificates.NewAuthority(t, "ca")
	_, key := ca.Issue(podName, nil)
	withHeader := strings.Replace(string(ca.PEM), "-----\n", "-----\nComment: hunter2\n\n", 1)
	out := renderEdited(t, withGatewayAPI(t), routeToYAML("web", "key")+
		verifiedServiceYAML("web", key, []byte("hunter2\n"+withHeader))+verifiedServiceYAML("key", key))
	expectVerifiedServices(t, out, map[string]bool{"web": true, "key": false}, "ca.crt of ConfigMap shop/key is invalid")

	keyLine := strings.Split(string(key), "\n")[2]
	for _, a := range out.Artifacts {
		if text := string(a.Content); strings.Contains(text, keyLine) || strings.Contains(text, "hunter2") {
			t.Errorf("%s has more than the certificates", a.RuntimePath)
		}
	}
}

// A backend with an open request outlives its CA file. It gets requests again if that CA returns.
func TestBackendTLS_CAReturnsWhileItsBackendDrains(t *testing.T) {
	effort.SkipIfShort(t)
	ca := certificates.NewAuthority(t, "ca")
	pod := startVerifiedApp(t, ca.Pair(podName, nil))
	other := startVerifiedApp(t, ca.Pair(podName, nil))
	objects := routeToYAML("web") + tlsPolicyYAML("web", "web", byConfigMap)
	p := startPodWithGateway(t)
	p.deployWithoutReload(objects + pod.serviceYAML("web") + caYAML("ca", ca.PEM))

	// The pod's server waits for the body before it responds.
	upload := p.connect("127.0.0.1")
	_, _ = fmt.Fprintf(upload, "POST /web HTTP/1.1\r\nHost: %s\r\nContent-Type: application/grpc\r\nContent-Length: 2\r\n\r\n1", verifiedHost)
	polling.Fast.True(t, "waiting for the upload to reach the pod", time.Minute, func() bool { return pod.requests.Load() > 0 })

	p.deployWithoutReload(objects + pod.serviceYAML("web") + caYAML("ca", certificates.NewAuthority(t, "next").PEM))
	p.expectVerified("/web", 503)
	p.deployWithoutReload(objects + other.serviceYAML("web") + caYAML("ca", ca.PEM))
	p.expectVerified("/web", 200)

	_, _ = fmt.Fprint(upload, "2")
	if status, err := bufio.NewReader(upload).ReadString('\n'); !strings.Contains(status, " 200 ") {
		t.Errorf("the upload got %q, %v, want 200", status, err)
	}
	if err := p.Verify(); err != nil {
		t.Error(err)
	}
}

func TestBackendTLS_AppliesToExternalNames(t *testing.T) {
	service := "---\n{apiVersion: v1, kind: Service, metadata: {namespace: shop, name: web}, spec: {type: ExternalName, externalName: api.example.net}}\n"
	edit := withGatewayAPI(t, "tenants: {externalNames: {namespaces: [shop]}}")
	objects := routeToYAML("web") + service + caYAML("ca", certificates.NewAuthority(t, "ca").PEM)

	out := renderEdited(t, edit, objects+tlsPolicyYAML("web", "web", byConfigMap))
	rendertest.CheckWithHAProxy(t, out.Output)
	if route := loadView(t, out).Entries(liveAfter(out, out))[0].Status.Routes[0]; !route.BackendVerified {
		t.Errorf("the route is not verified: %+v", route)
	}

	out = renderEdited(t, edit, objects+tlsPolicyYAML("web", "web:https", byConfigMap))
	expectVerifiedServices(t, out, map[string]bool{"web": false}, "names no port")
}
