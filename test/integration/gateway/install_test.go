//go:build integration

package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// TestHelm turns the Gateway API on and off in a running fleet. Helm fails unless the template becomes Ready.
func TestHelm(t *testing.T) {
	effort.Require(t, effort.Nightly)
	if !enterCluster(t) {
		return
	}

	const on, off = "gatewayAPI.enabled=true,spec.ingress.gatewayAPI.gateways={*}", "gatewayAPI.enabled=false"
	expectRefusal := func(value, want string) {
		t.Helper()
		if err := helm(t, "edge", value); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("upgrading with %s returned %v, want %q", value, err, want)
		}
	}
	saveLog(t, "edge")
	must(t, helm(t, "edge", off))
	expectRefusal(on, "install the Gateway API's standard CRDs")

	// The template changes before the RBAC exists.
	installCRDs(t)
	must(t, helm(t, "edge", on))
	forwardService(t, "edge")
	applyExample(t, "simple-gateway/gateway.yaml", "simple-gateway/httproute.yaml")
	expectBackend(t, "prod-web", "example.com", "/")
	expectRefusal(off, "still serves the Gateway default/prod-web")

	// The new logging level replaces the controller, whose successor cannot watch the previous template's inputs.
	kube(t, "delete", "gateway/prod-web")
	must(t, helm(t, "edge", off, "logging.level=1"))
}

func TestKustomize(t *testing.T) {
	effort.Require(t, effort.Nightly)
	if !enterCluster(t) {
		return
	}

	saveLog(t, "edge")
	installCRDs(t)
	kube(t, "apply", "--server-side", "-k", "testdata/kustomize")
	forwardService(t, "edge")
	await(t, "condition=Accepted", "gatewayclass/"+class)

	applyExample(t, "basic-http.yaml")
	expectBackend(t, "my-gateway", "foo.com", "/bar")
}

// applyExample applies upstream's files with only their class changed, and the Services that they name.
func applyExample(t *testing.T, names ...string) {
	t.Helper()
	kube(t, "apply", "-f", "testdata/backends.yaml")
	for _, name := range names {
		text, err := os.ReadFile(filepath.Join(*source, "examples/standard", name))
		must(t, err)
		changed := strings.ReplaceAll(string(text), "gatewayClassName: example", "gatewayClassName: "+class)
		kube(t, "apply", "-f", owncluster.TempFile(t, "example.yaml", []byte(changed)))
	}
}

// expectBackend waits until a request to the address in a Gateway's status reaches the pod of backends.yaml.
func expectBackend(t *testing.T, gateway, host, path string) {
	t.Helper()
	await(t, "condition=Programmed", "gateway/"+gateway)
	address := kube(t, "get", "gateway/"+gateway, "-o=jsonpath={.status.addresses[0].value}")

	owncluster.Eventually(t, "the example responds", waitLimit, func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
		must(t, err)
		request.Host = host
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()

		var echo struct{ Path string }
		if err := json.NewDecoder(response.Body).Decode(&echo); err != nil || echo.Path != path {
			return fmt.Errorf("got %s, and the pod saw the path %q", response.Status, echo.Path)
		}
		return nil
	})
}
