package main

import (
	"context"
	"fmt"
	"path"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned/scheme"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// restartBound is the maximum time until all verdicts are known, as a multiple of the time to
	// list the stored objects.
	restartBound = 5
	// restartRounds is the number of times that restarting and listing are each measured.
	restartRounds = 3
)

// measureRestart measures how long a new API server takes to verify all checkpoints. It does so
// with many checkpoints, and with one checkpoint that has many certificates.
func measureRestart(ctx context.Context, c *cluster, s settings, r *report) error {
	fleetShape := largeShape
	fleetShape.extraCertificates = s.certificates - 1
	for _, each := range []struct {
		name, namespace string
		shape           shape
	}{
		{fmt.Sprintf("restart-%d-checkpoints", s.checkpoints), largeNamespace, largeShape},
		{fmt.Sprintf("restart-%d-certificates", s.certificates), fleetNamespace, fleetShape},
	} {
		if err := c.fill(ctx, each.namespace, each.shape); err != nil {
			return err
		}
		var restarts, lists []time.Duration
		for range restartRounds {
			restart, err := c.timeVerdicts(ctx, each.namespace)
			if err != nil {
				return err
			}
			list, err := c.timeListing(ctx, each.namespace)
			if err != nil {
				return err
			}
			restarts = append(restarts, restart.Round(time.Millisecond))
			lists = append(lists, list.Round(time.Millisecond))
		}
		logf("  %s: all verdicts after %v, stored objects listed in %v", each.namespace, restarts, lists)
		r.add(target{name: each.name, value: median(restarts).Seconds() / median(lists).Seconds(), bound: restartBound, unit: "x", relation: ceiling})
	}
	return nil
}

// timeVerdicts restarts the API server and returns the time from the start of its watches to its
// last verdict. The server measures it, because the time to replace a pod and the period of the
// readiness probe would hide it from a client.
func (c *cluster) timeVerdicts(ctx context.Context, namespace string) (took time.Duration, err error) {
	if err := c.restart(ctx, namespace); err != nil {
		return 0, err
	}
	err = owncluster.Poll(ctx, "the initial verification", verifyTimeout, func(ctx context.Context) error {
		values, err := c.server.metrics(ctx, "holdfast_apiserver_initial_verification_duration_seconds")
		if err == nil {
			took = time.Duration(values[0] * float64(time.Second))
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	return took, c.waitVerified(ctx, namespace)
}

// timeListing returns the time to receive the objects that the API server watches, as JSON with one
// request for each kind. It does not decode them.
func (c *cluster) timeListing(ctx context.Context, namespace string) (time.Duration, error) {
	started := time.Now()
	for _, resource := range inventory.Resources {
		prefix := "/apis"
		if resource.Group == "" {
			prefix = "/api"
		}
		options := resource.AddSelectors(namespace, metav1.ListOptions{})
		_, err := c.stored.HapticV1alpha1().RESTClient().Get().
			AbsPath(path.Join(prefix, resource.Group, resource.Version, "namespaces", namespace, resource.Resource)).
			VersionedParams(&options, scheme.ParameterCodec).DoRaw(ctx)
		if err != nil {
			return 0, fmt.Errorf("listing %s: %w", resource.Resource, err)
		}
	}
	return time.Since(started), nil
}
