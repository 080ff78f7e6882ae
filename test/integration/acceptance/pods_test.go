//go:build integration

package acceptance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// The names of the Deployments, and the app.kubernetes.io/name labels of their pods.
const (
	proxyDeployment      = "proxy"
	controllerDeployment = "holdfast-controller"
	proxyName            = "holdfast-proxy"
	controllerName       = "holdfast-controller"
)

// podWatch watches the pods of a namespace and records when each was first seen and first became
// Ready. The API's own timestamps only have a resolution of one second.
type podWatch struct {
	lister corelisters.PodNamespaceLister

	mu            sync.Mutex
	seen, readied map[types.UID]time.Time
}

func watchPods(t *testing.T, core kubernetes.Interface, namespace string) *podWatch {
	t.Helper()
	factory := informers.NewSharedInformerFactoryWithOptions(core, 0, informers.WithNamespace(namespace))
	informer := factory.Core().V1().Pods()
	w := &podWatch{
		lister: informer.Lister().Pods(namespace),
		seen:   map[types.UID]time.Time{}, readied: map[types.UID]time.Time{},
	}
	_, err := informer.Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    w.record,
		UpdateFunc: func(_, now any) { w.record(now) },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	t.Cleanup(func() {
		stop()
		factory.Shutdown()
	})
	factory.StartWithContext(ctx)
	factory.WaitForCacheSyncWithContext(ctx)
	return w
}

func (w *podWatch) record(object any) {
	pod, ok := object.(*corev1.Pod)
	if !ok {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.seen[pod.UID]; !known {
		w.seen[pod.UID] = time.Now()
	}
	if _, known := w.readied[pod.UID]; !known && owncluster.IsReady(pod) {
		w.readied[pod.UID] = time.Now()
	}
}

// times returns when the pod was created and when it first became Ready.
func (w *podWatch) times(uid types.UID) (created, ready time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen[uid], w.readied[uid]
}

// named returns the pods with the given name label, including terminating pods, sorted by name.
func (w *podWatch) named(name string) []*corev1.Pod {
	found, err := w.lister.List(labels.SelectorFromSet(labels.Set{"app.kubernetes.io/name": name}))
	if err != nil {
		return nil // listing an in-memory cache cannot fail
	}
	slices.SortFunc(found, func(a, b *corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	return found
}

// active is like named, but omits terminating pods.
func (w *podWatch) active(name string) []*corev1.Pod {
	return slices.DeleteFunc(w.named(name), func(p *corev1.Pod) bool { return p.DeletionTimestamp != nil })
}

// added returns the active pods that are not in before.
func (w *podWatch) added(name string, before []*corev1.Pod) []*corev1.Pod {
	return slices.DeleteFunc(w.active(name), func(p *corev1.Pod) bool {
		return slices.ContainsFunc(before, func(b *corev1.Pod) bool { return b.UID == p.UID })
	})
}

func (w *podWatch) allReady(name string, want int) error {
	var pods []corev1.Pod
	for _, pod := range w.named(name) {
		pods = append(pods, *pod)
	}
	return owncluster.CheckReady(pods, want)
}

func (s *scenario) scale(deployment string, replicas int32) {
	s.t.Helper()
	owncluster.Must(s.t, owncluster.Scale(s.t.Context(), s.core.AppsV1(), s.namespace, deployment, int(replicas)))
}

// stopAll scales a Deployment to zero and waits until its pods are gone.
func (s *scenario) stopAll(deployment, name string) {
	s.t.Helper()
	s.scale(deployment, 0)
	s.await("no "+deployment+" is left", func(context.Context) error { return s.pods.allReady(name, 0) })
}

// deletePod deletes a pod. If grace is nil, the pod's own grace period applies.
func (s *scenario) deletePod(pod *corev1.Pod, grace *int64) {
	s.t.Helper()
	err := s.core.CoreV1().Pods(s.namespace).Delete(s.t.Context(), pod.Name, metav1.DeleteOptions{
		GracePeriodSeconds: grace, Preconditions: &metav1.Preconditions{UID: &pod.UID},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	// Wait for the cache to show the deletion. Later steps would otherwise see the pod as Ready.
	s.await("the cache shows the deletion of "+pod.Name, func(context.Context) error {
		if cached, err := s.pods.lister.Get(pod.Name); err == nil && cached.UID == pod.UID && cached.DeletionTimestamp == nil {
			return fmt.Errorf("pod %s is not terminating", pod.Name)
		}
		return nil
	})
}
