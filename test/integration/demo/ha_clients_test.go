//go:build integration

package demo

import (
	"bufio"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/util/typedinformer"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// pollInterval is the delay between the list requests of a poller.
	pollInterval = 100 * time.Millisecond
	// concurrentWatches is the number of kubectl processes that run at once. One at a time would
	// take minutes.
	concurrentWatches = 4
	// watchTime is how long an established watch must stay open without an error.
	watchTime = 300 * time.Millisecond
)

// failure is a failed list request and the time at which it returned.
type failure struct {
	at  time.Time
	err error
}

// pollResults summarizes the requests of a poller.
type pollResults struct {
	lists, empty int
	slowest      time.Duration
	failures     []failure
}

// downtime returns the time from since until the last failed request.
func (a pollResults) downtime(since time.Time) time.Duration {
	if len(a.failures) == 0 {
		return 0
	}
	return a.failures[len(a.failures)-1].at.Sub(since)
}

func (a pollResults) formatFailures() string {
	var lines []string
	for _, f := range a.failures {
		lines = append(lines, f.at.Format(time.StampMilli)+" "+f.err.Error())
	}
	return strings.Join(lines[:min(len(lines), 20)], "\n")
}

// poller lists RetainedCheckpoints every pollInterval.
type poller struct {
	known *views.RetainedCheckpoint
	stop  func() pollResults
}

func startPoller(t *testing.T) poller {
	t.Helper()
	config := realConfig(t)
	config.Timeout = takeoverLimit
	client := versioned.NewForConfigOrDie(config).RetainedV1alpha1().RetainedCheckpoints(fleet)
	ctx, cancel := context.WithCancel(t.Context())
	var got pollResults
	var running sync.WaitGroup
	running.Go(func() {
		ticker := time.NewTicker(pollInterval)
		defer ticker.Stop()
		for {
			began := time.Now()
			list, err := client.List(ctx, metav1.ListOptions{})
			switch {
			case ctx.Err() != nil:
				return
			case err != nil:
				got.failures = append(got.failures, failure{time.Now(), err})
			case len(list.Items) == 0:
				got.empty++
			}
			got.lists++
			got.slowest = max(got.slowest, time.Since(began))
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
		}
	})
	stop := func() pollResults {
		cancel()
		running.Wait()
		return got
	}
	t.Cleanup(func() { stop() })
	return poller{known: mustNewest(t), stop: stop}
}

// informerCache is the cache of an informer for RetainedCheckpoints.
type informerCache struct {
	client versioned.Interface
	cache  cache.Store
}

func startInformer(t *testing.T) informerCache {
	t.Helper()
	config := realConfig(t)
	client := versioned.NewForConfigOrDie(config)
	informer := typedinformer.New(client.RetainedV1alpha1().RetainedCheckpoints(fleet), &views.RetainedCheckpoint{}, "")
	ctx, cancel := context.WithCancel(t.Context())
	var informing sync.WaitGroup
	informing.Go(func() { informer.RunWithContext(ctx) })
	t.Cleanup(func() { cancel(); informing.Wait() })
	eventually(t, "the informer has synced", func(context.Context) error {
		if !informer.HasSynced() {
			return fmt.Errorf("not synced yet")
		}
		return nil
	})
	return informerCache{client: client, cache: informer.GetStore()}
}

// wantUpToDate compares the cache with a fresh list. It compares resourceVersions, so it detects a
// cache that still holds the objects of a previous replica.
func (s informerCache) wantUpToDate(ctx context.Context) error {
	list, err := s.client.RetainedV1alpha1().RetainedCheckpoints(fleet).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	want := map[string]string{}
	got := map[string]string{}
	for i := range list.Items {
		want[list.Items[i].Name] = list.Items[i].ResourceVersion
	}
	for _, item := range s.cache.List() {
		c := item.(*views.RetainedCheckpoint)
		got[c.Name] = c.ResourceVersion
	}
	if diff := cmp.Diff(want, got); diff != "" {
		return fmt.Errorf("versions (-list +cache):\n%s", diff)
	}
	return nil
}

// tamper changes a map file through client-go, because kubectl takes a second to start.
func (s informerCache) tamper(t *testing.T, name string) {
	t.Helper()
	patch := []byte(`{"spec":{"entries":"tampered 1\n"}}`)
	_, err := s.client.HapticV1alpha1().HAProxyMapFiles(fleet).Patch(t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		t.Fatal(err)
	}
}

func (s informerCache) wantVerified(name string, verified metav1.ConditionStatus) error {
	for _, item := range s.cache.List() {
		if c := item.(*views.RetainedCheckpoint); c.Name == name {
			return owncluster.CheckCondition(c.Status.Conditions, views.ConditionVerified, verified)
		}
	}
	return fmt.Errorf("the cache has no checkpoint %s", name)
}

func checkManyWatches(t *testing.T) {
	const count = watches
	slots := make(chan struct{}, concurrentWatches)
	problems := make([]error, count)
	var running sync.WaitGroup
	began := time.Now()
	for i := range count {
		slots <- struct{}{}
		running.Go(func() {
			problems[i] = shortWatch(t.Context())
			<-slots
		})
	}
	running.Wait()
	failed := 0
	for _, err := range problems {
		if err != nil {
			failed++
			t.Error(err)
		}
	}
	fmt.Printf("ha kubectl watches %d failed %d in %.1f s\n", count, failed, time.Since(began).Seconds())
}

// shortWatch runs "kubectl get -w" until the watch is established, and for watchTime longer.
func shortWatch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	cmd := cluster(ctx, "kubectl", "-n", fleet, "get", "rckpt", "-w", "-v=6")
	stderr, err := cmd.StderrPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	var log strings.Builder
	established := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		lines := bufio.NewScanner(stderr)
		seen := false
		for lines.Scan() {
			log.WriteString(lines.Text() + "\n")
			if !seen && strings.Contains(lines.Text(), "watch=true") && strings.Contains(lines.Text(), "200 OK") {
				seen = true
				close(established)
			}
		}
	}()
	select {
	case <-established:
	case <-ended:
	}
	select {
	case <-time.After(watchTime):
		cancel()
		<-ended
		_ = cmd.Wait() // always reports that kubectl was killed
		return nil
	case <-ended:
		return fmt.Errorf("kubectl get rckpt -w exited early: %v:\n%s", cmd.Wait(), log.String())
	}
}

const apiServerAccount = "system:serviceaccount:" + system + ":holdfast-apiserver"

// checkWritePermissions checks the API server's RBAC permissions to write. It ignores TokenReviews
// and SubjectAccessReviews, which store nothing.
func checkWritePermissions(t *testing.T) {
	var writes []string
	for _, namespace := range []string{system, fleet, "kube-system", "default"} {
		out := kube(t, "auth", "can-i", "--list", "--no-headers", "-n", namespace, "--as="+apiServerAccount)
		for line := range strings.Lines(out) {
			resource, _, _ := strings.Cut(line, " ")
			verbs := strings.Fields(strings.Trim(line[strings.LastIndex(line, "["):], "[]\n"))
			for _, verb := range verbs {
				if !slices.Contains([]string{"get", "list", "watch"}, verb) && !strings.Contains(resource, "reviews.") {
					writes = append(writes, namespace+": "+verb+" "+strings.Join(strings.Fields(line), " "))
				}
			}
		}
	}
	slices.Sort(writes)
	want := []string{
		system + ": create endpoints [] [holdfast-apiserver] [get update patch create]",
		system + ": create endpoints/restricted [] [] [create]",
		system + ": create endpointslices.discovery.k8s.io [] [holdfast-apiserver-active] [get update patch create delete]",
		system + ": create endpointslices.discovery.k8s.io/restricted [] [] [create]",
		system + ": create leases.coordination.k8s.io [] [holdfast-apiserver] [get update create delete]",
		system + ": delete endpointslices.discovery.k8s.io [] [holdfast-apiserver-active] [get update patch create delete]",
		system + ": delete leases.coordination.k8s.io [] [holdfast-apiserver] [get update create delete]",
		system + ": patch endpoints [] [holdfast-apiserver] [get update patch create]",
		system + ": patch endpointslices.discovery.k8s.io [] [holdfast-apiserver-active] [get update patch create delete]",
		system + ": update endpoints [] [holdfast-apiserver] [get update patch create]",
		system + ": update endpointslices.discovery.k8s.io [] [holdfast-apiserver-active] [get update patch create delete]",
		system + ": update leases.coordination.k8s.io [] [holdfast-apiserver] [get update create delete]",
	}
	if diff := cmp.Diff(want, writes); diff != "" {
		t.Errorf("write permissions (-want +got):\n%s", diff)
	}
}
