//go:build integration

package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	stored "github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const template = "edge"

// wantBackendPods returns an error unless every proxy spreads requests for the host over exactly
// want application pods.
func wantBackendPods(ctx context.Context, host string, want int) error {
	pods, err := proxies(ctx)
	if err != nil {
		return err
	}
	for _, p := range pods {
		names := map[string]bool{}
		for range 6 {
			body, err := fetch(ctx, p, host)
			if err != nil {
				return err
			}
			names[strings.TrimSpace(body)] = true
		}
		if len(names) != want {
			return fmt.Errorf("through proxy %s, %s is served by %v, want %d pods", p.Name, host, names, want)
		}
	}
	return nil
}

// awaitNotServed waits until no proxy serves the host. A test that deletes a route must wait for
// this before it checks the newest checkpoint, because the checkpoint from before the deletion
// would pass too.
func awaitNotServed(t *testing.T, host string) {
	t.Helper()
	eventually(t, "no proxy serves "+host, func(ctx context.Context) error {
		pods, err := proxies(ctx)
		for _, p := range pods {
			if body, refused := fetch(ctx, p, host); refused == nil {
				return fmt.Errorf("proxy %s still serves %s: %q", p.Name, host, body)
			}
		}
		return err
	})
}

// recoverable returns an error unless the newest checkpoint is recoverable.
func recoverable(ctx context.Context) error {
	found, err := newest(ctx)
	if err != nil {
		return err
	}
	return owncluster.CheckCondition(found.Status.Conditions, views.ConditionRecoverable, metav1.ConditionTrue)
}

func templateCondition(ctx context.Context, kind string, status metav1.ConditionStatus) error {
	out, err := tryKube(ctx, "-n", fleet, "get", "haproxytemplateconfig", template, "-o", "json")
	if err != nil {
		return err
	}
	var config stored.HAProxyTemplateConfig
	if err := json.Unmarshal([]byte(out), &config); err != nil {
		return err
	}
	if config.Status.ObservedGeneration != config.Generation {
		return fmt.Errorf("observedGeneration is %d, want %d", config.Status.ObservedGeneration, config.Generation)
	}
	return owncluster.CheckCondition(config.Status.Conditions, kind, status)
}

// awaitTwoPods waits until exactly two pods have the name label, both Ready and not terminating.
func awaitTwoPods(t *testing.T, namespace, name string) {
	t.Helper()
	eventually(t, "only two Ready pods of "+name+" are left", func(ctx context.Context) error {
		out, err := tryKube(ctx, "-n", namespace, "get", "pods", "-l", "app.kubernetes.io/name="+name, "-o", "json")
		if err != nil {
			return err
		}
		var pods corev1.PodList
		if err := json.Unmarshal([]byte(out), &pods); err != nil {
			return fmt.Errorf("decoding pods: %w", err)
		}
		return owncluster.CheckReady(pods.Items, 2)
	})
}

func holder(t *testing.T) string {
	t.Helper()
	return kube(t, "-n", fleet, "get", "lease", template+"-leader", "-o", "jsonpath={.spec.holderIdentity}")
}

func intentRecord(t *testing.T) string {
	t.Helper()
	return kube(t, "-n", fleet, "get", "lease", template+"-retained-state", "-o",
		"jsonpath={.metadata.annotations.haproxy-haptic\\.org/deployment-intent}")
}
