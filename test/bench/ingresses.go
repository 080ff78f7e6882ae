package main

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// ingressMemoryBound is in MiB, for 3,000 Ingresses.
const ingressMemoryBound = 40

// measureIngresses compares listing ServedRoutes with listing their Ingresses, and measures how much the API server
// grows. That includes the larger checkpoints and change records.
func measureIngresses(ctx context.Context, c *cluster, s settings, r *report) error {
	if err := c.trustIssuer(ctx); err != nil {
		return err
	}
	profiling := `[{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--profiling"}]`
	d, err := c.core.AppsV1().Deployments(systemNamespace).Patch(ctx, deployment, types.JSONPatchType, []byte(profiling), metav1.PatchOptions{})
	if err != nil {
		return err
	}
	if err := c.waitForNewServer(ctx, "edge", d.Generation, time.Now()); err != nil {
		return err
	}
	before, err := c.settledUsage(ctx, "no-ingresses")
	if err != nil {
		return err
	}

	const perNamespace = 500
	next := 0
	for next < s.applications[0] {
		a := &applications{core: c.core, namespace: fmt.Sprintf("tenant-%d", next), class: "holdfast", next: next}
		if _, err := c.core.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: a.namespace}}, metav1.CreateOptions{}); err != nil {
			return err
		}
		if err := a.grow(ctx, perNamespace, false); err != nil {
			return err
		}
		next = a.next
	}
	err = owncluster.Poll(ctx, "all Ingresses to be served", verifyTimeout, func(ctx context.Context) error {
		list, err := c.stored.RetainedV1alpha1().ServedRoutes("").List(ctx, metav1.ListOptions{FieldSelector: "status.access!=Public", Limit: 1})
		if err == nil && len(list.Items) > 0 {
			return fmt.Errorf("%s: %s", list.Items[0].Name, list.Items[0].Status.Explanation())
		}
		return err
	})
	if err != nil {
		return err
	}
	after, err := c.settledUsage(ctx, "ingresses")
	if err != nil {
		return err
	}
	logf("  resident memory grew by %.1f MiB", (after.resident-before.resident)/(1<<20))
	r.add(target{name: "ingresses-heap", value: (after.heap - before.heap) / (1 << 20), bound: ingressMemoryBound, unit: "MiB", relation: ceiling})

	client, err := rest.HTTPClientFor(c.config)
	if err != nil {
		return err
	}
	views := &listing{path: "/apis/retained.haproxy-haptic.org/v1alpha1/servedroutes"}
	stored := &listing{path: "/apis/networking.k8s.io/v1/ingresses"}
	for range listTurns * listRounds {
		for _, l := range []*listing{views, stored} {
			if err := l.read(ctx, client, c.config.Host, true); err != nil {
				return err
			}
		}
	}
	logf("  views: %d bytes in %s, Ingresses: %d bytes in %s", views.bytes, median(views.durations), stored.bytes, median(stored.durations))
	r.add(target{name: "ingresses-list-time", value: median(stored.durations).Seconds() / median(views.durations).Seconds(), bound: 1, unit: "x", relation: floor})
	return nil
}
