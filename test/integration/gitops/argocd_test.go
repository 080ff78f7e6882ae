//go:build integration

package gitops

import (
	"context"
	"os"
	"regexp"
	"testing"
	"time"

	lua "github.com/yuin/gopher-lua"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	luajson "layeh.com/gopher-json"
	"sigs.k8s.io/yaml"
)

var yamlBlock = regexp.MustCompile("(?s)```yaml\n(.*?)```")

// healthScript returns the documented entry of argocd-cm that Argo CD would use for a kind.
func healthScript(t *testing.T, kind schema.GroupVersionKind) string {
	t.Helper()
	const page = "docs/tasks/gitops.md"
	text, err := os.ReadFile(root + page)
	must(t, err)
	key := "resource.customizations.health." + kind.Group + "_" + kind.Kind
	for _, block := range yamlBlock.FindAllSubmatch(text, -1) {
		var settings corev1.ConfigMap
		must(t, yaml.Unmarshal(block[1], &settings))
		if script, found := settings.Data[key]; found {
			return script
		}
	}
	t.Fatalf("%s does not set %s", page, key)
	return ""
}

// argoHealth runs the documented health check with Argo CD's default limits: one second, and no string, math or io
// library. It also omits the few functions of os that Argo CD provides.
func argoHealth(t *testing.T, object *unstructured.Unstructured) (status, message string) {
	t.Helper()
	script := healthScript(t, object.GroupVersionKind())
	state := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer state.Close()
	for _, open := range []lua.LGFunction{lua.OpenPackage, lua.OpenBase, lua.OpenTable} {
		state.Pop(open(state))
	}
	encoded, err := object.MarshalJSON()
	must(t, err)
	value, err := luajson.Decode(state, encoded)
	must(t, err)
	state.SetGlobal("obj", value)

	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	state.SetContext(ctx)
	must(t, state.DoString(script))
	result, isTable := state.Get(-1).(*lua.LTable)
	if !isTable {
		t.Fatalf("the health check returned %s, want a table", state.Get(-1))
	}
	return lua.LVAsString(result.RawGetString("status")), lua.LVAsString(result.RawGetString("message"))
}
