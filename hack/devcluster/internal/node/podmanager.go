package node

import (
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/probes"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/state"
)

type podManagerConfig struct {
	client kubernetes.Interface
	dir    state.Dir
	binDir string
}

// podManager tracks the node's pods. They are keyed by UID, because a pod and its replacement of
// the same name can briefly coexist.
type podManager struct {
	podManagerConfig
	ctx       context.Context
	addresses *ipAllocator
	sources   *sources
	prober    *probes.Prober
	events    record.EventRecorder

	mu      sync.Mutex
	byUID   map[types.UID]*pod
	closing bool
	running sync.WaitGroup
}

func newPodManager(ctx context.Context, config podManagerConfig) *podManager {
	broadcaster := record.NewBroadcaster(record.WithContext(ctx))
	broadcaster.StartRecordingToSink(&typedcorev1.EventSinkImpl{Interface: config.client.CoreV1().Events("")})
	return &podManager{
		podManagerConfig: config,
		ctx:              ctx,
		addresses:        newIPAllocator(),
		sources:          newSources(config.client),
		prober:           probes.NewProber(),
		events:           broadcaster.NewRecorder(scheme.Scheme, corev1.EventSource{Component: "devcluster-node", Host: nodeName}),
		byUID:            map[types.UID]*pod{},
	}
}

// sync records the current version of a Pod and starts running it if it is new.
func (m *podManager) sync(object *corev1.Pod) {
	m.mu.Lock()
	p, known := m.byUID[object.UID]
	if !known && !m.closing {
		finished := object.Status.Phase == corev1.PodSucceeded || object.Status.Phase == corev1.PodFailed
		if finished && object.DeletionTimestamp == nil {
			m.mu.Unlock()
			return
		}
		p = newPod(m, object)
		m.byUID[object.UID] = p
		m.running.Go(p.run)
	}
	m.mu.Unlock()
	if p != nil {
		p.update(object)
	}
}

// handleDeleted kills a pod that was removed from the API, without a grace period.
func (m *podManager) handleDeleted(object *corev1.Pod) {
	m.mu.Lock()
	p := m.byUID[object.UID]
	m.mu.Unlock()
	if p != nil {
		p.handleDeleted()
	}
}

func (m *podManager) forget(p *pod) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.byUID, p.uid)
}

// find returns the newest pod with the given name, or nil.
func (m *podManager) find(namespace, name string) *pod {
	m.mu.Lock()
	defer m.mu.Unlock()
	var newest *pod
	for _, p := range m.byUID {
		if p.key != (cache.ObjectName{Namespace: namespace, Name: name}) {
			continue
		}
		if newest == nil || p.created.After(newest.created) {
			newest = p
		}
	}
	return newest
}

func (m *podManager) all() []*pod {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := make([]*pod, 0, len(m.byUID))
	for _, p := range m.byUID {
		list = append(list, p)
	}
	return list
}

// shutDown terminates all pods and waits for them.
func (m *podManager) shutDown(grace time.Duration) {
	m.mu.Lock()
	m.closing = true
	m.mu.Unlock()
	for _, p := range m.all() {
		p.abandon(grace)
	}
	m.running.Wait()
	klog.FromContext(m.ctx).Info("Terminated all pods")
}
