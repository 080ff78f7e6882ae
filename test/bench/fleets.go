package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// firstFleet and firstClass are the namespace and the Ingress class of the fleet in peers-manifests.
	firstFleet = "edge"
	firstClass = "holdfast"
	// crashLimit is the number of restarts after which a container is no longer expected to start.
	crashLimit = 3
)

// fleetPods are the Ready pods of a fleet.
type fleetPods struct{ controllers, proxies []corev1.Pod }

// proxyIP returns the address of one proxy, or "" if there is none.
func (f fleetPods) proxyIP() string {
	if len(f.proxies) == 0 {
		return ""
	}
	return f.proxies[0].Status.PodIP
}

// scaleFleet runs a fleet with one controller, the recovery controller and the given number of proxies. Zero also stops
// both controllers.
func (c *cluster) scaleFleet(ctx context.Context, namespace string, proxies int) (pods fleetPods, err error) {
	controllers := min(proxies, 1)
	for name, replicas := range map[string]int{"holdfast-controller": controllers, "holdfast-recovery": controllers, "proxy": proxies} {
		if err := owncluster.Scale(ctx, c.core.AppsV1(), namespace, name, replicas); err != nil {
			return pods, err
		}
	}
	pods.proxies, err = c.awaitPods(ctx, namespace, "holdfast-proxy", proxies)
	if err != nil {
		return pods, err
	}
	if _, err := c.awaitPods(ctx, namespace, "holdfast-recovery", controllers); err != nil {
		return pods, err
	}
	pods.controllers, err = c.awaitPods(ctx, namespace, "holdfast-controller", controllers)
	return pods, err
}

// awaitPods waits until exactly count pods have the app.kubernetes.io/name label and are Ready. It gives up as soon
// as any container in the namespace keeps crashing.
func (c *cluster) awaitPods(ctx context.Context, namespace, app string, count int) (pods []corev1.Pod, err error) {
	var crash error
	err = owncluster.Poll(ctx, "waiting for "+namespace+"/"+app, peerTimeout, func(ctx context.Context) error {
		all, err := owncluster.ListPods(ctx, c.core.CoreV1(), namespace, "")
		if err != nil {
			return err
		}
		crash = c.findCrash(ctx, all)
		pods = slices.DeleteFunc(all, func(p corev1.Pod) bool { return p.Labels["app.kubernetes.io/name"] != app })
		if crash != nil {
			return nil
		}
		return owncluster.CheckReady(pods, count)
	})
	if err != nil {
		c.logWarnings(ctx, namespace)
	}
	return pods, errors.Join(err, crash)
}

// findCrash returns an error with the last output of a container that keeps crashing, if there is one.
func (c *cluster) findCrash(ctx context.Context, pods []corev1.Pod) error {
	for i := range pods {
		pod := &pods[i]
		for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			last := s.LastTerminationState.Terminated
			if s.Ready || s.RestartCount < crashLimit || last == nil {
				continue
			}
			options := corev1.PodLogOptions{Container: s.Name, Previous: true, TailLines: ptr.To[int64](10)}
			output, _ := owncluster.Log(ctx, c.core.CoreV1(), pod, options) // a container that never started has no log
			return fmt.Errorf("container %s of pod %s keeps exiting with code %d: %s\n%s", s.Name, pod.Name, last.ExitCode, last.Message, output)
		}
	}
	return nil
}

// logWarnings prints the warning events of a namespace, which is about to be deleted with the cluster.
func (c *cluster) logWarnings(ctx context.Context, namespace string) {
	events, err := c.core.CoreV1().Events(namespace).List(ctx, metav1.ListOptions{FieldSelector: "type=Warning"})
	if err != nil {
		logf("listing events: %v", err)
		return
	}
	for i := range events.Items {
		e := &events.Items[i]
		logf("  %s: %s: %s", e.InvolvedObject.Name, e.Reason, e.Message)
	}
}

// copyFleet installs a stopped copy of the first fleet. name is its namespace, template and Ingress class.
func (c *cluster) copyFleet(ctx context.Context, name string) error {
	manifests, err := os.ReadFile(c.manifests)
	if err != nil {
		return fmt.Errorf("reading the manifests: %w", err)
	}
	client, err := dynamic.NewForConfig(c.config)
	if err != nil {
		return err
	}
	rename := strings.NewReplacer(": "+firstFleet+"\n", ": "+name+"\n", "class: "+firstClass+"\n", "class: "+name+"\n")
	for document := range strings.SplitAfterSeq(string(manifests), "\n---\n") {
		renamed := rename.Replace(document)
		if renamed == document {
			continue // the fleets share this object
		}
		o := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(renamed), o); err != nil {
			return fmt.Errorf("decoding the manifests: %w", err)
		}
		if o.GetKind() != "Namespace" && o.GetNamespace() != name {
			o.SetName(o.GetName() + "-" + name)
		}
		resource, _ := meta.UnsafeGuessKindToResource(o.GroupVersionKind())
		if _, err := client.Resource(resource).Namespace(o.GetNamespace()).Create(ctx, o, metav1.CreateOptions{}); err != nil {
			return fmt.Errorf("creating %s %s: %w", o.GetKind(), o.GetName(), err)
		}
	}
	return nil
}

// serveFleets starts a rollout of the API server that adds namespaces to the first fleet's.
func (c *cluster) serveFleets(ctx context.Context, namespaces []string) error {
	deployments := c.core.AppsV1().Deployments(systemNamespace)
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		d, err := deployments.Get(ctx, deployment, metav1.GetOptions{})
		if err != nil {
			return err
		}
		args := d.Spec.Template.Spec.Containers[0].Args
		args[slices.Index(args, namespacesFlag+firstFleet)] += "," + strings.Join(namespaces, ",")
		_, err = deployments.Update(ctx, d, metav1.UpdateOptions{})
		return err
	})
}

// awaitCheckpoint waits until the API server shows a recoverable checkpoint, and returns its stored name.
func (c *cluster) awaitCheckpoint(ctx context.Context, namespace string) (name string, err error) {
	err = owncluster.Poll(ctx, "waiting for a checkpoint in "+namespace, peerTimeout, func(ctx context.Context) error {
		list, err := c.stored.RetainedV1alpha1().RetainedCheckpoints(namespace).List(ctx, metav1.ListOptions{FieldSelector: "status.state=Recoverable"})
		if err != nil {
			return err
		}
		if len(list.Items) == 0 {
			return errors.New("no checkpoint is recoverable")
		}
		name = list.Items[0].Status.StoredName
		return nil
	})
	return name, err
}
