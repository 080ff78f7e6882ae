package watches

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/resolve"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

const authSecretKey = "nginx.ingress.kubernetes.io/auth-secret" //nolint:gosec // the key of an annotation

// referencesFixture watches Ingresses and referenced Secrets as the built-in template does.
type referencesFixture struct {
	*inputsFixture
	t *testing.T
	// unavailable makes requests for Secrets fail.
	unavailable atomic.Bool
}

func newReferences(t *testing.T, objects ...runtime.Object) *referencesFixture {
	for _, name := range []string{"a/one", "a/two", "a/tls", "a/unused", "b/one", "b/two"} {
		namespace, name, _ := strings.Cut(name, "/")
		objects = append(objects, object(t, fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {namespace: %s, name: %s}}", namespace, name)))
	}
	f := &referencesFixture{inputsFixture: newInputs(t, objects...), t: t}
	f.discovery.set("networking.k8s.io/v1", metav1.APIResource{Name: "ingresses", Namespaced: true, Verbs: anyVerb})
	f.client.PrependReactor("list", "secrets", func(action clienttesting.Action) (bool, runtime.Object, error) {
		selector := action.(clienttesting.ListAction).GetListRestrictions().Fields
		name, _ := selector.RequiresExactMatch("metadata.name")
		if name == "" || action.GetNamespace() == "" || strings.Contains(selector.String(), "$") {
			t.Errorf("Secrets are listed in namespace %q with the selector %s", action.GetNamespace(), selector)
		}
		if name == "forbidden" {
			return true, nil, apierrors.NewForbidden(corev1.Resource("secrets"), name, errors.New("no permission"))
		}
		return f.unavailable.Load(), nil, errors.New("unavailable")
	})
	template := library(t)
	template.Spec.TemplatingSettings.ExtraContext.Raw = []byte(`{"ingress":{"class":"holdfast","tenants":{"sharedClientCAs":["pki/ca"],"sharedAuthSecrets":["pki/users"]}}}`)
	resources := Of(&template.Spec)
	maps.DeleteFunc(resources, func(name string, _ v1alpha1.WatchedResource) bool { return name != "ingresses" && name != "referenced" })
	if err := f.update(resources); err != nil {
		t.Fatal(err)
	}
	return f
}

func library(t *testing.T) *v1alpha1.HAProxyTemplateConfig {
	t.Helper()
	return rendertest.ReadTemplate(t, "../../../manifests/examples/ingress.yaml")
}

func referringIngress(t *testing.T, name, secret, spec string) *unstructured.Unstructured {
	return object(t, fmt.Sprintf("{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: a, name: %s, uid: %[1]s, annotations: {%s: %q}}, spec: {ingressClassName: %s}}",
		name, authSecretKey, secret, spec))
}

// expect compares the Secrets of a snapshot after some time, and returns the snapshot's first Ingress.
func (f *referencesFixture) expect(after time.Duration, want string) *unstructured.Unstructured {
	f.t.Helper()
	time.Sleep(after)
	s, err := f.Snapshot(f.t.Context(), f.resources, &render.ChangeFilter{})
	if err != nil {
		f.t.Fatal(err)
	}
	if got := namesOf(s, "referenced"); got != want {
		f.t.Errorf("Secrets = %q, want %q", got, want)
	}
	if problems := f.Problems(); len(problems) > 0 {
		f.t.Errorf("Problems() = %q, want none", problems)
	}
	return s["ingresses"].Objects[0]
}

func (f *referencesFixture) edit(secret string) {
	f.t.Helper()
	if err := f.client.Tracker().Update(networkingv1.SchemeGroupVersion.WithResource("ingresses"), referringIngress(f.t, "site", secret, "holdfast"), "a"); err != nil {
		f.t.Fatal(err)
	}
}

func TestReferences_WatchOnlyTheSecretsOfServedIngresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReferences(t, referringIngress(t, "site", "a/one", "holdfast, tls: [{secretName: tls}, {secretName: forbidden}]"),
			referringIngress(t, "foreign", "b/two", "holdfast"), referringIngress(t, "injected", "two,x=y", "holdfast"),
			referringIngress(t, "other", "unused", "nginx"), object(t, "{apiVersion: v1, kind: Secret, metadata: {namespace: pki, name: ca}}"),
			object(t, "{apiVersion: v1, kind: Secret, metadata: {namespace: pki, name: users}}"))
		f.expect(time.Second, "a/one a/tls pki/ca pki/users")
		if err := f.client.Tracker().Delete(corev1.SchemeGroupVersion.WithResource("secrets"), "a", "one"); err != nil {
			t.Fatal(err)
		}
		f.expect(2*staleAfter, "a/tls pki/ca pki/users")
	})
}

func TestReferences_NewLeaderWaitsForTheSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReferences(t, referringIngress(t, "site", "one", "holdfast"))
		f.expect(time.Second, "a/one")
		f.unavailable.Store(true)
		f.Relist()
		for range 2 {
			time.Sleep(2 * referenceTimeout)
			if _, err := f.Snapshot(t.Context(), f.resources, &render.ChangeFilter{}); !errors.Is(err, ErrNotSynced) {
				t.Errorf("Snapshot() error = %v, want ErrNotSynced", err)
			}
		}
		f.unavailable.Store(false)
		f.expect(time.Minute, "a/one")
	})
}

func TestReferences_FormerLeaderWatchesNoSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReferences(t, referringIngress(t, "site", "one", "holdfast"))
		f.expect(time.Second, "a/one")
		watched := findWatch(f.currentWatches(), "referenced", f.resources["referenced"]).references.objects
		f.StopReferences()
		synctest.Wait()
		for name, w := range watched {
			if !w.informers[0].IsStopped() {
				t.Errorf("Secret %s is still watched", name)
			}
		}
		f.expect(0, "a/one")
	})
}

func TestReferences_OnlyTheEditWaitsForItsSecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReferences(t, referringIngress(t, "site", "one", "holdfast"))
		first := f.expect(time.Second, "a/one")
		f.unavailable.Store(true)
		f.edit("two")
		if f.expect(time.Second, "a/one") != first {
			t.Error("the edit appears before its Secret")
		}
		if f.expect(referenceTimeout, "a/one") == first {
			t.Error("the edit still waits after the timeout")
		}
		f.unavailable.Store(false)
		f.expect(time.Minute, "a/one a/two")
		f.SetAccepted([]*unstructured.Unstructured{first, nil})
		f.expect(referenceLinger, "a/one a/two")
		f.SetAccepted(nil)
		f.expect(0, "a/one a/two")
		f.expect(referenceLinger, "a/two")
	})
}

func TestReferences_AreBoundedPerNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var entries []string
		for i := range 2 * resolve.MaxSecrets {
			entries = append(entries, fmt.Sprintf("{secretName: s%d}", i))
		}
		neighbor := referringIngress(t, "neighbor", "", "holdfast, tls: [{secretName: one}]")
		neighbor.SetNamespace("b")
		f := newReferences(t, referringIngress(t, "long", "", "holdfast, tls: ["+strings.Join(entries, ",")+", {secretName: tls}]"),
			referringIngress(t, "site", "one", "holdfast"), neighbor)
		f.expect(time.Second, "a/one b/one")
		for i := range 2 * resolve.MaxSecrets {
			f.edit(fmt.Sprint("edit", i))
			synctest.Wait()
			_, _ = f.Snapshot(t.Context(), f.resources, &render.ChangeFilter{})
		}
		if got, want := len(f.currentWatches()[1].references.objects), 2*resolve.MaxSecrets+3; got != want {
			t.Errorf("%d Secrets are watched, want %d", got, want)
		}
	})
}
