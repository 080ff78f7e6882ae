package publish

import (
	"reflect"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned/scheme"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestDecodeKnown(t *testing.T) {
	k := kindClient{name: v1alpha1.KindCfg}
	start := `{"apiVersion":"` + v1alpha1.SchemeGroupVersion.String() + `",`
	cfg := start + `"kind":"HAProxyCfg","metadata":{"name":"a","creationTimestamp":"2026-01-01T00:00:00Z",
		"managedFields":[{"manager":"m","time":null,"fieldsV1":{"f:spec":{}}}]},"spec":{"content":"a\n\u003c"},
		"status":{"deployedToPods":[{"podName":"p"}],"auxiliaryFiles":{"mapFiles":[],"secretFiles":[{"kind":"Secret","name":"s"}]}}}`
	list := start + `"kind":"HAProxyCfgList","metadata":{"continue":"next"},"items":[` + cfg + `]}`
	for raw, got := range map[string]runtime.Object{cfg: &v1alpha1.HAProxyCfg{}, list: &v1alpha1.HAProxyCfgList{}} {
		want := got.DeepCopyObject()
		for _, change := range [][2]string{{"secretFiles", "laterFiles"}, {"secretFiles", "mapFiles"}, {"content", "Content"}, {"HAProxyCfg", "Status"}} {
			if k.decodeKnown([]byte(strings.ReplaceAll(raw, change[0], change[1])), got) || !reflect.DeepEqual(got, want) {
				t.Errorf("decodeKnown() with %q = %+v, want a refusal and an empty object", change[1], got)
			}
		}
		must(t, runtime.DecodeInto(runtime.WithoutVersionDecoder{Decoder: scheme.Codecs.UniversalDeserializer()}, []byte(raw), want))
		if !k.decodeKnown([]byte(raw), got) || !reflect.DeepEqual(got, want) {
			t.Errorf("decodeKnown() = %+v, want %+v", got, want)
		}
	}
}
