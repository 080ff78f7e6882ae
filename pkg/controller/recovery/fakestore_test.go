package recovery

import (
	"context"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	corefake "k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	hapticfake "github.com/holdfast-project/holdfast/generated/clientset/versioned/fake"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

// hookedStore wraps fake clientsets with hooks for observing and failing requests.
type hookedStore struct {
	haptic *hapticfake.Clientset
	core   *corefake.Clientset

	mu sync.Mutex
	// reads counts HAProxyCfg get requests. err makes them fail.
	reads int
	err   error
	// onChildren runs while the child objects are listed.
	onChildren func()
}

func newHookedStore(outputs, secrets []runtime.Object) *hookedStore {
	h := &hookedStore{haptic: hapticfake.NewSimpleClientset(outputs...), core: corefake.NewSimpleClientset(secrets...)}
	h.haptic.PrependReactor("get", "haproxycfgs", func(clienttesting.Action) (bool, runtime.Object, error) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.reads++
		return h.err != nil, nil, h.err
	})
	h.core.PrependReactor("list", "secrets", func(clienttesting.Action) (bool, runtime.Object, error) {
		if h.onChildren != nil {
			h.onChildren()
		}
		return false, nil, nil
	})
	return h
}

// newTestEnv returns an environment without pods in which the given checkpoints are promoted,
// newest first. The intent matches the newest.
func newTestEnv(t *testing.T, promoted ...*fleettest.StoredCheckpoint) *testEnv {
	t.Helper()
	env := &testEnv{t: t, agents: map[string]*fakeAgent{}, epoch: 5, verdict: check.Validation{Outcome: check.Valid, Version: "2.6.12"}}
	env.Client = env.agentAt
	objects := []runtime.Object{fleettest.Ordinary(promoted...)}
	secrets := []runtime.Object{}
	seen := map[string]bool{}
	for _, s := range promoted {
		objects = append(objects, s.Checkpoint)
		for _, child := range s.Children {
			if secret, ok := child.(*corev1.Secret); ok {
				if !seen[secret.Name] {
					secrets = append(secrets, secret)
				}
				seen[secret.Name] = true
				continue
			}
			if m, ok := child.(interface{ GetName() string }); ok && !seen[m.GetName()] {
				objects = append(objects, child)
				seen[m.GetName()] = true
			}
		}
	}
	env.store = newHookedStore(objects, secrets)
	if len(promoted) > 0 {
		env.intent = intentFor(promoted[0].Output)
	}
	return env
}

// promote stores a checkpoint and makes it the newest.
func (h *hookedStore) promote(t *testing.T, s *fleettest.StoredCheckpoint) {
	t.Helper()
	for _, child := range append(s.Children, s.Checkpoint) {
		tracker := h.haptic.Tracker()
		if _, secret := child.(*corev1.Secret); secret {
			tracker = h.core.Tracker()
		}
		if err := tracker.Add(child); err != nil && !apierrors.IsAlreadyExists(err) {
			t.Fatal(err)
		}
	}
	configs := h.haptic.HapticV1alpha1().HAProxyCfgs(web.Namespace)
	if _, err := configs.UpdateStatus(t.Context(), fleettest.Ordinary(s), metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
}

// replaceOrdinary overwrites the status of the HAProxyCfg that holds the pointers, as another
// leader does when it adds a checkpoint.
func replaceOrdinary(env *testEnv, next *v1alpha1.HAProxyCfg) error {
	_, err := env.store.haptic.HapticV1alpha1().HAProxyCfgs(web.Namespace).UpdateStatus(context.Background(), next, metav1.UpdateOptions{})
	return err
}
