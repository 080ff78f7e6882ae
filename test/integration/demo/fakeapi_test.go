//go:build integration

package demo

import (
	"context"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/component-base/version"

	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// TestFakeAPIServer_MatchesRealServer sends the same requests to the fake API server and to
// kube-apiserver. The simulation relies on the fake, so their responses must be equal.
func TestFakeAPIServer_MatchesRealServer(t *testing.T) {
	server, err := discovery.NewDiscoveryClientForConfigOrDie(realConfig(t)).ServerVersion()
	if err != nil {
		t.Fatal(err)
	}
	// Other releases have different errors, schemas and managedFields. CI must not pass by skipping.
	if server.Major+"."+server.Minor != version.DefaultKubeBinaryVersion && os.Getenv("CI") == "" {
		t.Skipf("the fake contains code of Kubernetes %s, not %s; run make with CONTROL_PLANE=source", version.DefaultKubeBinaryVersion, server)
	}
	const namespace = "fakeapi-contract"
	kube(t, "create", "namespace", namespace)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
		defer cancel()
		if _, err := tryKube(ctx, "delete", "namespace", namespace, "--wait=true"); err != nil {
			t.Error(err)
		}
	})
	want, err := fakeapi.RunScript(t.Context(), realConfig(t), namespace)
	if err != nil {
		t.Fatalf("the real server: %v", err)
	}
	got, err := fakeapi.RunScript(t.Context(), fakeapi.New(fakeapi.Options{AutoGC: true}).Config("script"), namespace)
	if err != nil {
		t.Fatalf("the fake server: %v", err)
	}
	for i := range want {
		maskCollectionVersions(want[i].Body)
		maskCollectionVersions(got[i].Body)
		if diff := cmp.Diff(want[i], got[i]); diff != "" {
			t.Errorf("step %q (-real +fake):\n%s", want[i].Step, diff)
		}
	}
	t.Logf("compared the responses to %d requests", len(want))
}

// maskCollectionVersions replaces the resourceVersions of lists and bookmarks with a placeholder.
// They depend on unrelated writes to the shared cluster.
func maskCollectionVersions(body any) {
	mask := func(object any) {
		o, _ := object.(map[string]any)
		if meta, ok := o["metadata"].(map[string]any); ok && meta["resourceVersion"] != "" {
			meta["resourceVersion"] = "a version"
		}
	}
	if list, ok := body.(map[string]any); ok && list["items"] != nil {
		mask(list)
	}
	events, _ := body.([]any)
	for _, event := range events {
		if e, ok := event.(map[string]any); ok && e["type"] == "BOOKMARK" {
			mask(e["object"])
		}
	}
}

// realConfig reaches kube-apiserver without a rate limit.
func realConfig(t *testing.T) *rest.Config {
	t.Helper()
	raw := kube(t, "config", "view", "--raw", "--minify", "--flatten")
	config, err := clientcmd.RESTConfigFromKubeConfig([]byte(raw))
	if err != nil {
		t.Fatal(err)
	}
	config.QPS = -1
	return config
}
