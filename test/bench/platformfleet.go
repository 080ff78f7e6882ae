package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// platformFleet is one fleet of the platform benchmark.
type platformFleet struct {
	*ordinaryRun
	first ordinaryApp
	// proxy is the HTTPS address of the first proxy, which runs until the end.
	proxy string
	// externalIP is the address in the status of the fleet's Service. Nothing connects to it.
	externalIP string
}

// permanentApp returns a random application from the upper half of the fleet, which is never removed or moved.
func (f *platformFleet) permanentApp() ordinaryApp {
	half := ordinaryApp(f.platform.fleetSize / 2)
	return f.first + half + rand.N(half)
}

// changeApplication makes the next change, and waits until it is served.
func (f *platformFleet) changeApplication(ctx context.Context) error {
	oldest := f.apps.oldest
	if err := f.apps.change(ctx); err != nil {
		return err
	}
	if removed := f.apps.oldest != oldest; removed {
		return f.onEveryProxy(ctx, expectation{host: oldest.host()}, expectation.awaitFailure)
	}
	return f.awaitLastChange(ctx)
}

// changeEndpoint moves an endpoint, and waits until it responds.
func (f *platformFleet) changeEndpoint(ctx context.Context) error {
	want, err := f.apps.moveEndpoint(ctx, f.permanentApp())
	if err != nil {
		return err
	}
	return f.onEveryProxy(ctx, want, expectation.await)
}

// requestAll sends one request for each application to each proxy.
func (f *platformFleet) requestAll(ctx context.Context) error {
	for n := f.apps.oldest; n < f.apps.next; n++ {
		if err := f.onEveryProxy(ctx, expectation{host: n.host()}, expectation.checkOnce); err != nil {
			return fmt.Errorf("requesting %s from %s: %w", n.host(), f.fleet, err)
		}
	}
	return nil
}

// crashController kills the only controller just after a change, and starts a proxy without it.
func (f *platformFleet) crashController(ctx context.Context) error {
	if _, err := f.addProxyWhileControllersCrash(ctx); err != nil {
		f.logConditions(ctx)
		return err
	}
	// The new proxy must serve everything, and follow the endpoints.
	if err := errors.Join(f.requestAll(ctx), f.changeEndpoint(ctx)); err != nil {
		return err
	}
	_, err := f.startControllers(ctx, 1)
	return err
}

// awaitAddress waits until the status of an Ingress has only this fleet's address.
func (f *platformFleet) awaitAddress(ctx context.Context, app ordinaryApp) error {
	return owncluster.Poll(ctx, "waiting for the address of "+app.name(), peerTimeout, func(ctx context.Context) error {
		ingress, err := f.core.NetworkingV1().Ingresses(app.namespace()).Get(ctx, app.name(), metav1.GetOptions{})
		if err != nil {
			return err
		}
		if addresses := ingress.Status.LoadBalancer.Ingress; len(addresses) != 1 || addresses[0].IP != f.externalIP {
			return fmt.Errorf("found %v, want %s", addresses, f.externalIP)
		}
		return nil
	})
}
