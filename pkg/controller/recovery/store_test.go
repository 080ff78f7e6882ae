package recovery

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	corefake "k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	hapticfake "github.com/holdfast-project/holdfast/generated/clientset/versioned/fake"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

// newReadOnlyRecovery returns a Recovery that can only read stored objects.
func newReadOnlyRecovery(haptic *hapticfake.Clientset, core *corefake.Clientset) *Recovery {
	return &Recovery{config: Config{Template: web, Haptic: haptic, Core: core}}
}

func TestListChildren_ListsEachKindOnce(t *testing.T) {
	one := fleettest.Publish(t, fleettest.SiteOutput(t, "one"))
	haptic := hapticfake.NewSimpleClientset()
	core := corefake.NewSimpleClientset(
		one.Secret(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: web.Namespace, Name: "another-owners"}})
	for _, child := range one.Children {
		if _, isSecret := child.(*corev1.Secret); !isSecret {
			if err := haptic.Tracker().Add(child); err != nil {
				t.Fatal(err)
			}
		}
	}
	children, err := newReadOnlyRecovery(haptic, core).listChildren(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, child := range children {
		got[child.Kind] = child.Text
	}
	want := map[string]string{
		v1alpha1.KindMapFile:     "host-one backend\n",
		v1alpha1.KindGeneralFile: "HTTP/1.0 503 Down\r\n\r\n",
		// The Secret's actual data is returned, regardless of its checksum annotation.
		v1alpha1.KindSecret: "-----BEGIN PRIVATE KEY-----\n" + fleettest.KeyLine + "\n",
	}
	if diff := cmp.Diff(want, got); diff != "" || len(children) != len(want) {
		t.Errorf("%d children (-want +got):\n%s", len(children), diff)
	}
	lists := map[string]int{}
	for _, action := range append(haptic.Actions(), core.Actions()...) {
		lists[action.GetVerb()+" "+action.GetResource().Resource]++
	}
	wantLists := map[string]int{"list haproxymapfiles": 1, "list haproxygeneralfiles": 1, "list haproxycrtlistfiles": 1, "list secrets": 1}
	if diff := cmp.Diff(wantLists, lists); diff != "" {
		t.Errorf("requests (-want +got):\n%s", diff)
	}
}

func TestListChildren_ErrorNamesKind(t *testing.T) {
	for _, resource := range []string{"haproxymapfiles", "haproxygeneralfiles", "haproxycrtlistfiles", "secrets"} {
		t.Run(resource, func(t *testing.T) {
			haptic := hapticfake.NewSimpleClientset()
			core := corefake.NewSimpleClientset()
			forbid := func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, errors.New("forbidden") }
			haptic.PrependReactor("list", resource, forbid)
			core.PrependReactor("list", resource, forbid)
			children, err := newReadOnlyRecovery(haptic, core).listChildren(context.Background())
			if err == nil || !strings.Contains(err.Error(), "listing ") || children != nil {
				t.Errorf("listChildren() = %v, %v, want no children and an error that names the kind", children, err)
			}
		})
	}
}

func TestGetHAProxyCfg_NotFoundIsNotAnError(t *testing.T) {
	f := newReadOnlyRecovery(hapticfake.NewSimpleClientset(), corefake.NewSimpleClientset())
	if cfg, err := f.getHAProxyCfg(context.Background(), "gone"); cfg != nil || err != nil {
		t.Errorf("getHAProxyCfg() = %v, %v, want nil, nil", cfg, err)
	}
}

func TestReadSnapshot_SkipsEarlierCheckpoints(t *testing.T) {
	newest := fleettest.Publish(t, fleettest.SiteOutput(t, "three"))
	earlier := fleettest.Publish(t, fleettest.SiteOutput(t, "one"))
	all := []*fleettest.StoredCheckpoint{newest, fleettest.Publish(t, fleettest.SiteOutput(t, "two")), earlier}
	for _, strict := range []bool{false, true} {
		env := newTestEnv(t, all...)
		dated := fleettest.Ordinary(all...)
		dated.Status.RetainedConfigs[2].ReplacedAt = new(metav1.Unix(1, 0))
		if err := replaceOrdinary(env, dated); err != nil {
			t.Fatal(err)
		}
		r := newReadOnlyRecovery(env.store.haptic, env.store.core)
		r.config.Mode = func() fleetmode.Mode { return fleetmode.Mode(strict) }
		snapshot, err := r.readSnapshot(t.Context(), env.intent, maxCheckpoints, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, read := snapshot.Checkpoints[earlier.Checkpoint.Name]; read != strict {
			t.Errorf("strict = %t, but the earlier checkpoint was read = %t", strict, read)
		}
		for _, action := range env.store.core.Actions() {
			if selector := action.(clienttesting.ListAction).GetListRestrictions().Fields; selector.Empty() != strict {
				t.Errorf("strict = %t, but Secrets were listed with the field selector %q", strict, selector)
			}
		}
		if _, err := r.LoadCheckpoint(t.Context(), intentFor(earlier.Output)); err != nil {
			t.Errorf("strict = %t: loading the earlier checkpoint: %v", strict, err)
		}
	}
}
