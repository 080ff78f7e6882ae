package watches

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestSet_ForeignObjectsArePackedAndWakeNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		secret := func(generation int) *unstructured.Unstructured {
			return object(t, fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {namespace: a, name: tls, generation: %d}, unknown: {}}", generation))
		}
		f := newInputs(t, secret(1), referringIngress(t, "site", "tls", "other"))
		f.discovery.set("v1", metav1.APIResource{Name: "secrets", Namespaced: true})
		f.discovery.set("networking.k8s.io/v1", metav1.APIResource{Name: "ingresses", Namespaced: true})
		var woken atomic.Bool
		f.config.Changed = func() { woken.Store(true) }
		f.config.Standby = true
		wakes := func(edited *unstructured.Unstructured) bool {
			woken.Store(false)
			resource, _ := meta.UnsafeGuessKindToResource(edited.GroupVersionKind())
			must(f.client.Tracker().Update(resource, edited, "a"))
			synctest.Wait()
			return woken.Load()
		}
		cachedSecret := func() *entry {
			synctest.Wait() // unlike a sleep, this orders the informers' writes before the reads below
			return f.watches[0].informers[0].GetStore().List()[0].(*entry)
		}
		filterFor := func(class string) *render.ChangeFilter {
			template := &v1alpha1.HAProxyTemplateConfig{}
			template.Spec.TemplatingSettings.ExtraContext = &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"ingress": {"class": %q}}`, class)}
			renderer, err := render.Compile(template)
			must(err)
			return renderer.NewChangeFilter()
		}
		secretsOf := func(filter *render.ChangeFilter) []*unstructured.Unstructured {
			s, err := f.Snapshot(t.Context(), f.resources, filter)
			must(err)
			return s["certificates"].Objects
		}
		own := filterFor("holdfast")

		must(f.update(map[string]v1alpha1.WatchedResource{
			"certificates": {APIVersion: "v1", Resources: "secrets", Namespaces: []string{"*"}},
			"ingresses":    {APIVersion: "networking.k8s.io/v1", Resources: "ingresses", Namespaces: []string{"*"}},
		}))
		time.Sleep(time.Second)
		if _, err := f.Snapshot(t.Context(), f.resources, own); !errors.Is(err, ErrNotSynced) || cachedSecret().content() != nil {
			t.Errorf("a follower has the content %v and the error %v, want none and ErrNotSynced", cachedSecret().content(), err)
		}

		f.Relist()
		time.Sleep(time.Second)
		if len(secretsOf(own)) > 0 || cachedSecret().object != nil {
			t.Error("a foreign Secret is an input, or is not packed")
		}
		if wakes(secret(2)) || wakes(referringIngress(t, "site", "next", "other")) || cachedSecret().object != nil {
			t.Error("a foreign edit wakes the leader, or is not packed")
		}

		if !wakes(referringIngress(t, "site", "tls", "holdfast")) {
			t.Error("entering the class wakes nobody")
		}
		first := secretsOf(own)
		if diff := cmp.Diff([]*unstructured.Unstructured{secret(2)}, first); diff != "" {
			t.Fatalf("Secrets of the first snapshot with the Ingress (-want +got):\n%s", diff)
		}
		if len(secretsOf(filterFor("typo"))) > 0 || secretsOf(own)[0] != first[0] {
			t.Error("the snapshots of two template revisions affect each other")
		}
		secretsOf(filterFor("typo"))
		if !wakes(secret(3)) || !wakes(referringIngress(t, "site", "tls", "other")) {
			t.Error("a renewal, or leaving the class, wakes nobody")
		}
	})
}
