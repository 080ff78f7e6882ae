//go:build integration

package outages

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// stopMargin is how long before the end of its preStop sleep a proxy gets its last slow request.
	// It allows for a client that is slow to connect.
	stopMargin = 3 * time.Second
	// keptConnections is the number of clients that send all their requests on one connection.
	keptConnections = 4
)

// slowBody is a request body that delivers one byte per second. The backend responds when it has
// received the whole body.
type slowBody struct {
	next time.Time
	left int
}

func (b *slowBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	b.next = b.next.Add(time.Second)
	b.left = b.left - 1
	time.Sleep(time.Until(b.next))
	return copy(p, "."), nil
}

// post sends a request that takes the given number of seconds. Neither the client nor HAProxy
// retries a POST, so a closed connection is an error.
func (c *client) post(ctx context.Context, transport *http.Transport, s *site, seconds int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(seconds)*time.Second+requestTimeout)
	defer cancel()
	scheme := "http"
	if s.https {
		scheme = "https"
	}
	began := time.Now()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, scheme+"://"+s.host()+"/", &slowBody{next: began, left: seconds})
	if err != nil {
		return err
	}
	request.ContentLength = int64(seconds)
	received, err := transport.RoundTrip(request)
	if err == nil {
		defer received.Body.Close()
		if _, err = io.Copy(io.Discard, received.Body); err == nil && received.StatusCode != http.StatusOK {
			err = fmt.Errorf("status %d", received.StatusCode)
		}
	}
	switch took := time.Since(began); {
	case err != nil:
		return fmt.Errorf("a POST of %d s failed after %.1f s: %w", seconds, took.Seconds(), err)
	case took < time.Duration(seconds)*time.Second:
		return fmt.Errorf("a POST of %d s got its response after only %.1f s", seconds, took.Seconds())
	}
	return nil
}

// throughService returns a transport that keeps its connection to the proxies' Service. If Services
// are not reachable, it connects to a random Ready proxy instead.
func (c *client) throughService() *http.Transport {
	return &http.Transport{DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		if c.forwards == nil && *kubeContext != "" { // the development cluster has no kube-proxy
			service, err := c.cluster.core.Services(fleetNamespace).Get(ctx, proxyDeployment, metav1.GetOptions{})
			if err != nil {
				return nil, err
			}
			return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(service.Spec.ClusterIP, strconv.Itoa(servicePort)))
		}
		proxies, err := c.cluster.readyPods(ctx, proxySelector)
		if err != nil {
			return nil, err
		}
		if len(proxies) == 0 {
			return nil, errNoProxy
		}
		return c.dial(ctx, &proxies[rand.N(len(proxies))], httpPort)
	}}
}

// stopDelays returns how long a terminating proxy accepts connections, and how long it may take
// after that to finish their requests.
func stopDelays(proxy *corev1.Pod) (sleep, finish time.Duration) {
	sleep = time.Duration(proxy.Spec.Containers[0].Lifecycle.PreStop.Sleep.Seconds) * time.Second
	return sleep, time.Duration(*proxy.Spec.TerminationGracePeriodSeconds)*time.Second - sleep
}

// behindSlowLoadBalancer reports whether a load balancer that needs the whole preStop sleep to
// notice a terminating proxy still sends it requests.
func behindSlowLoadBalancer(proxy *corev1.Pod) bool {
	if proxy.DeletionTimestamp == nil {
		return owncluster.IsReady(proxy)
	}
	// DeletionTimestamp is the end of the grace period. The kubelet resets it when the pod has stopped.
	_, finish := stopDelays(proxy)
	return time.Until(proxy.DeletionTimestamp.Time) > finish+stopMargin
}

// underSlowRequests calls replace, and waits until the proxies on a node are gone, or all present
// proxies if node is empty. Meanwhile, every proxy gets one request per second that lasts just less
// than its grace period minus its preStop sleep, and other clients keep their connections to the
// Service busy. No request may fail.
func (s *scenario) underSlowRequests(node string, replace func()) {
	s.t.Helper()
	old, err := s.readyPods(s.t.Context(), proxySelector)
	must(s.t, err)
	old = slices.DeleteFunc(old, func(pod corev1.Pod) bool { return node != "" && pod.Spec.NodeName != node })
	if len(old) == 0 {
		s.t.Fatal("there is no proxy to replace")
	}
	// The endpoint of this site never changes, because a slow request would outlive it. Its name
	// is unique, because a scenario can call this function again.
	slow := s.newSite(bystander, fmt.Sprint("slow-", len(s.traffic.watched())))
	s.serve(slow)
	stop := inBackground(s.t, func(ctx context.Context) { s.sendSlowRequests(ctx, slow) })
	defer stop()

	replace()
	owncluster.Eventually(s.t, "the old proxies are gone", setupLimit, func(ctx context.Context) error {
		pods, err := s.pods(ctx, proxySelector)
		for _, pod := range pods {
			if slices.ContainsFunc(old, func(o corev1.Pod) bool { return o.UID == pod.UID }) {
				return fmt.Errorf("%s still exists", pod.Name)
			}
		}
		return err
	})
}

// sendSlowRequests sends the requests of underSlowRequests until ctx is done. It then cancels the
// requests in flight, which do not count.
func (s *scenario) sendSlowRequests(ctx context.Context, slow *site) {
	var requests sync.WaitGroup
	defer requests.Wait()
	record := func(via string, err error) {
		if err != nil {
			err = fmt.Errorf("through %s: %w", via, err)
		}
		if ctx.Err() == nil {
			s.traffic.record(err)
		}
	}
	for range keptConnections {
		requests.Go(func() {
			transport := s.client.throughService()
			defer transport.CloseIdleConnections()
			wait.NonSlidingUntilWithContext(ctx, func(ctx context.Context) { record("the Service", s.client.post(ctx, transport, slow, 1)) }, time.Second)
		})
	}
	wait.NonSlidingUntilWithContext(ctx, func(ctx context.Context) {
		proxies, err := s.pods(ctx, proxySelector)
		if err != nil {
			record("kube-apiserver", err)
		}
		for i := range proxies {
			if proxy := &proxies[i]; behindSlowLoadBalancer(proxy) {
				_, finish := stopDelays(proxy)
				requests.Go(func() {
					record(proxy.Name, s.client.post(ctx, s.client.throughPod(proxy, httpPort), slow, int(finish.Seconds())-1))
				})
			}
		}
	}, time.Second)
}
