package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const ordinaryRequestInterval = 50 * time.Millisecond

// trafficClient returns a function that sends requests until its context is done, each on a new connection and without
// a retry. Like a Service, it uses the proxies that are Ready and not terminating. It asks for the newer half of the
// applications, because the rows delete the oldest.
func (r *ordinaryRun) trafficClient() func(context.Context) error {
	first := r.apps.oldest + ordinaryApp(r.apps.count()/2)
	count := r.apps.next - first
	return func(ctx context.Context) error {
		var sent, failed int
		var addresses []string
		var listedAt time.Time
		for wait(ctx, ordinaryRequestInterval) == nil {
			if time.Since(listedAt) > time.Second {
				var err error
				if addresses, err = r.readyProxies(context.WithoutCancel(ctx)); err != nil {
					return err
				}

				listedAt = time.Now()
			}

			want := expectation{host: (first + rand.N(count)).host()}
			sent++
			if err := want.checkOnce(context.WithoutCancel(ctx), addresses[sent%len(addresses)]); err != nil {
				failed++
				logf("    requesting %s: %v", want.host, err)
			}
		}

		if sent == 0 {
			return errors.New("no request was sent")
		}

		r.record(target{name: fmt.Sprintf("failed-requests-of-%d", sent), value: float64(failed), relation: equal})
		return nil
	}
}

func (r *ordinaryRun) readyProxies(ctx context.Context) (addresses []string, err error) {
	pods, err := owncluster.ListPods(ctx, r.core.CoreV1(), r.fleet, "app.kubernetes.io/name=holdfast-proxy")
	if err != nil {
		return nil, err
	}

	for _, pod := range pods {
		if pod.DeletionTimestamp == nil && owncluster.CheckReady([]corev1.Pod{pod}, 1) == nil {
			addresses = append(addresses, net.JoinHostPort(pod.Status.PodIP, "8443"))
		}
	}

	if len(addresses) == 0 {
		return nil, errors.New("no proxy is Ready")
	}
	return addresses, nil
}
