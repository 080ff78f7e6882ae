package streams

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/endpoints/follower"
	"github.com/holdfast-project/holdfast/internal/endpoints/sender"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/util/kubeconfig"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// fault is the condition of a sender or a pod.
type fault string

const (
	healthy fault = ""
	// disconnected ends and refuses the streams of a sender or a pod.
	disconnected fault = "disconnected"
	// frozen blocks all of a sender's messages and requests, like SIGSTOP.
	frozen fault = "frozen"
	// refused fails a sender's requests to the API server, and cutOff makes them hang.
	refused fault = "refused"
	cutOff  fault = "cut off"
	// stalled blocks only a sender's watch events, like a stale cache in kube-apiserver.
	stalled fault = "stalled"
	// forbidden denies a sender the namespace "n1".
	forbidden fault = "forbidden"
)

var errNetwork = errors.New("simulated network failure")

// world holds the API server, the senders and the pods of one test.
type world struct {
	t          *testing.T
	ctx        context.Context
	background sync.WaitGroup
	server     *fakeapi.Server
	admin      kubernetes.Interface
	namespaces []string
	senders    map[string]*process

	mu       sync.Mutex
	pods     map[string]*pod
	faults   map[string]fault
	reserved addresses.Reserved
	// faultsChanged is closed and replaced when faults changes.
	faultsChanged chan struct{}
}

type process struct {
	*sender.Sender
	stop context.CancelFunc
}

type pod struct {
	*follower.Follower
	ctx  context.Context
	stop context.CancelFunc
	// serve handles a stream.
	serve func(context.Context, stream.AgentEnd) error
}

func simulate(t *testing.T, test func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(klog.NewContext(t.Context(), logr.Discard()))
		w := &world{
			t: t, ctx: ctx, server: fakeapi.New(fakeapi.Options{TrackFromApply: true}),
			senders: map[string]*process{}, pods: map[string]*pod{}, faults: map[string]fault{}, faultsChanged: make(chan struct{}),
		}
		defer w.background.Wait()
		defer stop()
		w.admin = kubernetes.NewForConfigOrDie(w.server.Config(fakeapi.Admin))
		w.server.Hooks(fakeapi.Hooks{
			Before: func(ctx context.Context, c fakeapi.Call) error { return w.reach(ctx, c, frozen, cutOff) },
			Event: func(ctx context.Context, c fakeapi.Call, _, _ string) error {
				return w.reach(ctx, c, frozen, cutOff, stalled)
			},
		})
		test(t, w)
	})
}

func (w *world) setFault(name string, f fault) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.faults[name] = f
	close(w.faultsChanged)
	w.faultsChanged = make(chan struct{})
}

// faultOf waits while a sender or pod has one of the blocking faults, or until ctx ends, and returns its fault.
func (w *world) faultOf(ctx context.Context, name string, blocking ...fault) fault {
	for {
		w.mu.Lock()
		f := w.faults[name]
		changed := w.faultsChanged
		w.mu.Unlock()
		if !slices.Contains(blocking, f) {
			return f
		}
		select {
		case <-ctx.Done():
			return f
		case <-changed:
		}
	}
}

func (w *world) reach(ctx context.Context, c fakeapi.Call, blocking ...fault) error {
	switch f := w.faultOf(ctx, c.Client, blocking...); {
	case f == refused:
		return errNetwork
	case f == forbidden && c.Namespace != "n0":
		return apierrors.NewForbidden(corev1.Resource(c.Resource), "", errNetwork)
	}
	return ctx.Err()
}

// startSender starts or restarts a sender.
func (w *world) startSender(name string) *process {
	if previous := w.senders[name]; previous != nil {
		previous.stop()
	}
	ctx, stop := context.WithCancel(w.ctx)
	p := &process{stop: stop, Sender: sender.New(sender.Config{
		Name: name, Namespaces: w.namespaces, Pods: w.listPods,
		Client: kubernetes.NewForConfigOrDie(kubeconfig.WithRelistOnInterrupt(w.server.Config(name))),
		Dial:   func(_ context.Context, to sender.Pod) (stream.SenderEnd, error) { return w.dial(name, to.Name), nil },
	})}
	w.senders[name] = p
	w.background.Go(func() { p.Run(ctx) })
	synctest.Wait()
	return p
}

func (w *world) listPods() (all []sender.Pod, _ addresses.Reserved) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name := range w.pods {
		all = append(all, sender.Pod{Name: name, UID: name})
	}
	return all, w.reserved
}

func (w *world) dial(from, to string) stream.SenderEnd {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.pods[to]
	senderEnd, agentEnd, _ := fakeagent.Pipe()
	w.background.Go(func() { _ = p.serve(p.ctx, agentEnd) })
	return link{SenderEnd: senderEnd, world: w, from: from, to: to}
}

type link struct {
	stream.SenderEnd
	world    *world
	from, to string
}

func (l link) Send(ctx context.Context, update stream.Update) error {
	if l.world.faultOf(ctx, l.from, frozen) == disconnected || l.world.faultOf(ctx, l.to) == disconnected || ctx.Err() != nil {
		return errNetwork
	}
	return l.SenderEnd.Send(ctx, update)
}

// startPod starts an agent, or restarts it with the answers that it had.
func (w *world) startPod(name string, references ...endpoints.Reference) *pod {
	config := follower.Config{Stored: map[endpoints.Key]endpoints.Answer{}}
	if previous := w.pods[name]; previous != nil {
		previous.stop()
		synctest.Wait()
		for _, r := range references {
			config.Stored[r.Key] = previous.Answer(r.Key)
		}
	}
	p := &pod{Follower: follower.New(config)}
	p.ctx, p.stop = context.WithCancel(w.ctx)
	p.serve = p.Serve
	p.Subscribe(references)
	w.background.Go(func() { p.Run(p.ctx) })
	w.updatePods(func() { w.pods[name] = p })
	return p
}

func (w *world) updatePods(change func()) {
	w.mu.Lock()
	change()
	w.mu.Unlock()
	for _, s := range w.senders {
		s.PodsChanged()
	}
	synctest.Wait()
}

// addService creates a Service with the numbered addresses.
func (w *world) addService(namespace, name string, numbers ...int) endpoints.Reference {
	_, err := w.admin.CoreV1().Services(namespace).Create(w.ctx, &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}},
	}, metav1.CreateOptions{})
	w.must(err)
	r := endpoints.Reference{Key: endpoints.Key{Namespace: namespace, Service: name, Port: "80"}}
	w.move(r, numbers...)
	return r
}

// move replaces the endpoints of a Service.
func (w *world) move(r endpoints.Reference, numbers ...int) {
	slice := &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Name: r.Service, Labels: map[string]string{discoveryv1.LabelServiceName: r.Service}},
		AddressType: discoveryv1.AddressTypeIPv4, Ports: []discoveryv1.EndpointPort{{Port: new(int32(8080))}},
	}
	for _, number := range numbers {
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{Addresses: []string{addressOf(number).Addr().String()}})
	}
	client := w.admin.DiscoveryV1().EndpointSlices(r.Namespace)
	_, err := client.Update(w.ctx, slice, metav1.UpdateOptions{})
	if apierrors.IsNotFound(err) {
		_, err = client.Create(w.ctx, slice, metav1.CreateOptions{})
	}
	w.must(err)
	synctest.Wait()
}

func addressOf(number int) netip.AddrPort {
	return netip.MustParseAddrPort(fmt.Sprintf("10.1.%d.%d:8080", number/256, number%256))
}

// numbers returns the numbers of the addresses that the pod has for a Service.
func (p *pod) numbers(r endpoints.Reference) (numbers []int) {
	for _, at := range p.Answer(r.Key).Ready {
		octets := at.Addr().As4()
		numbers = append(numbers, int(octets[2])*256+int(octets[3]))
	}
	return numbers
}

func (w *world) expect(p *pod, r endpoints.Reference, want ...int) {
	w.t.Helper()
	if got := p.numbers(r); !slices.Equal(got, want) {
		w.t.Fatalf("the pod has the addresses %v for %s, want %v; status: %+v", got, r.Key, want, p.Status())
	}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// advance lets virtual time pass.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
