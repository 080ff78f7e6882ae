package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// measureRollback deletes an Ingress, and prints the time from the start of the rollback command until its host responds
// again. It then restores the Ingress and resumes.
func (r *ordinaryRun) measureRollback(ctx context.Context) error {
	// 1. Note the good checkpoint.
	good, err := r.awaitLastCheckpoint(ctx)
	if err != nil {
		return err
	}

	// 2. Break one application on all proxies.
	app := r.apps.oldest
	want := expectation{host: app.host()}
	ingresses := r.core.NetworkingV1().Ingresses(app.namespace())
	if err := ingresses.Delete(ctx, app.name(), metav1.DeleteOptions{}); err != nil {
		return fmt.Errorf("deleting an Ingress: %w", err)
	}
	if err := r.onEveryProxy(ctx, want, expectation.awaitFailure); err != nil {
		return err
	}
	if _, err := awaitQuietEtcd(ctx); err != nil {
		return err
	}

	// 3. Roll back.
	rollbackErr := r.timeRollback(ctx, checkpoint.ViewName(good), want)

	// 4. Repair the cause and resume, even after a failure, because later rows need a fleet that renders.
	_, err = ingresses.Create(ctx, app.ingress(r.apps.class), metav1.CreateOptions{})
	return errors.Join(rollbackErr, err, r.runPlugin(ctx, "resume"))
}

// awaitLastCheckpoint waits until the latest change is stored, and returns the stored name of its checkpoint.
func (r *ordinaryRun) awaitLastCheckpoint(ctx context.Context) (string, error) {
	if _, err := awaitQuietEtcd(ctx); err != nil {
		return "", err
	}
	return r.awaitCheckpoint(ctx, r.fleet)
}

func (r *ordinaryRun) timeRollback(ctx context.Context, name string, want expectation) error {
	began := time.Now()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return r.runPlugin(ctx, "rollback", name) })
	seconds := make([]float64, len(r.proxyPods))
	for i := range r.proxyPods {
		group.Go(func() error {
			err := want.await(ctx, net.JoinHostPort(r.proxyPods[i].Status.PodIP, "8443"))
			seconds[i] = time.Since(began).Seconds()
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	logf("    rollback: first good response after %.1f s, from all proxies after %.1f s, confirmed after %.1f s",
		slices.Min(seconds), slices.Max(seconds), time.Since(began).Seconds())
	return nil
}

// awaitFailure waits until a request to the address does not meet the expectation.
func (e expectation) awaitFailure(ctx context.Context, address string) error {
	return owncluster.Poll(ctx, "waiting for the removal of "+e.host, peerTimeout, func(ctx context.Context) error {
		return e.checkFailure(ctx, address)
	})
}

func (e expectation) checkFailure(ctx context.Context, address string) error {
	if e.checkOnce(ctx, address) == nil {
		return errors.New("the host still responds")
	}
	return nil
}

func (r *ordinaryRun) runPlugin(ctx context.Context, args ...string) error {
	output, err := exec.CommandContext(ctx, r.ordinary.plugin, append(args, "--namespace", r.fleet, "--yes")...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("running kubectl retained %s: %w: %s", args[0], err, output)
	}
	return nil
}
