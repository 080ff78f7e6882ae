//go:build integration

package demo

import (
	"context"
	"fmt"
	"sync"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	stored "github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// maxProblems limits the number of problems reported.
	maxProblems = 10
	// maxPending limits the revisions that are queued for verification.
	maxPending = 1 << 14
)

// findings are the results of a revisionVerifier.
type findings struct {
	revisions, verifications int
	// checkpoints is the set of checkpoint names seen in pointers.
	checkpoints map[string]bool
	problems    []string
}

// revisionVerifier verifies the checkpoint pointers at every etcd revision. It shares no client or
// cache with the controllers, which are separate processes.
type revisionVerifier struct {
	*leaderKillTest
	watching sync.WaitGroup
	pending  chan string
	done     chan findings
	// stop verifies the queued revisions and returns the findings.
	stop func() findings
}

// startVerifier verifies every revision at which a checkpoint or one of its files changed, until
// it is stopped. All resources share etcd's revision counter, and each is listed at exactly that
// revision. The snapshot is therefore consistent, and a verification failure shows a state that
// was really stored.
func (k *leaderKillTest) startVerifier(ctx context.Context) *revisionVerifier {
	k.t.Helper()
	watchCtx, stop := context.WithCancel(ctx)
	r := &revisionVerifier{leaderKillTest: k, pending: make(chan string, maxPending), done: make(chan findings, 1)}
	for _, resource := range []string{"haproxycfgs", "haproxymapfiles", "haproxygeneralfiles", "haproxycrtlistfiles"} {
		r.watch(watchCtx, stored.SchemeGroupVersion.WithResource(resource))
	}
	r.watch(watchCtx, schema.GroupVersionResource{Version: "v1", Resource: "secrets"})
	go func() {
		found := findings{checkpoints: map[string]bool{}}
		for revision := range r.pending {
			r.verifyRevision(ctx, revision, &found)
		}
		r.done <- found
	}()
	r.stop = sync.OnceValue(func() findings {
		stop()
		r.watching.Wait()
		close(r.pending)
		return <-r.done
	})
	k.t.Cleanup(func() { r.stop() })
	return r
}

// watch queues the revision of each change to a resource.
func (r *revisionVerifier) watch(ctx context.Context, resource schema.GroupVersionResource) {
	r.t.Helper()
	client := r.dynamic.Resource(resource).Namespace(leaderKillName)
	list, err := client.List(ctx, metav1.ListOptions{})
	if err != nil {
		r.t.Fatal(err)
	}
	changes, err := watchtools.NewRetryWatcherWithContext(ctx, list.GetResourceVersion(), &cache.ListWatch{
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			return client.Watch(ctx, options)
		},
	})
	if err != nil {
		r.t.Fatal(err)
	}
	r.watching.Go(func() {
		for change := range changes.ResultChan() {
			object, err := meta.Accessor(change.Object)
			if err != nil || change.Type == watch.Error {
				r.t.Errorf("watching %s ended: %v", resource.Resource, change)
				return
			}
			select {
			case r.pending <- object.GetResourceVersion():
			default:
				r.t.Errorf("the verifier is %d revisions behind", maxPending)
				return
			}
		}
	})
}

// verifyRevision verifies every pointer at one revision.
func (r *revisionVerifier) verifyRevision(ctx context.Context, revision string, found *findings) {
	at := metav1.ListOptions{ResourceVersion: revision, ResourceVersionMatch: metav1.ResourceVersionMatchExact}
	outputs, err := r.haptic.HapticV1alpha1().HAProxyCfgs(leaderKillName).List(ctx, at)
	var children []*checkpoint.StoredChild
	if err == nil {
		children, err = r.childrenAt(ctx, at)
	}
	if err != nil {
		found.addProblem("reading revision %s: %v", revision, err)
		return
	}
	found.revisions++
	byName := map[string]*stored.HAProxyCfg{}
	for i := range outputs.Items {
		byName[outputs.Items[i].Name] = &outputs.Items[i]
	}
	ordinary := byName[checkpoint.OrdinaryName(leaderKillName)]
	if ordinary == nil {
		return
	}
	pointers, _ := convert.PointersAndPods(ordinary)
	for _, pointer := range pointers {
		found.verifications++
		found.checkpoints[pointer.Name] = true
		cfg := byName[pointer.Name]
		if cfg == nil {
			found.addProblem("at revision %s pointer %s names a missing checkpoint", revision, pointer.Name)
			continue
		}
		verdict, _ := checkpoint.Verify(r.template, convert.Checkpoint(cfg), children, &pointer)
		if verdict.State != checkpoint.Verified || !verdict.Acknowledged {
			found.addProblem("at revision %s pointer %s is %s %s (acknowledged %v): %s",
				revision, pointer.Name, verdict.State, verdict.Reason, verdict.Acknowledged, verdict.Message)
		}
	}
}

func (f *findings) addProblem(format string, args ...any) {
	if len(f.problems) < maxProblems {
		f.problems = append(f.problems, fmt.Sprintf(format, args...))
	}
}

// childrenAt lists, at one revision, all objects that may hold a checkpoint's files.
func (k *leaderKillTest) childrenAt(ctx context.Context, at metav1.ListOptions) (all []*checkpoint.StoredChild, err error) {
	haptic := k.haptic.HapticV1alpha1()
	maps, err := haptic.HAProxyMapFiles(leaderKillName).List(ctx, at)
	if err != nil {
		return nil, fmt.Errorf("maps: %w", err)
	}
	files, err := haptic.HAProxyGeneralFiles(leaderKillName).List(ctx, at)
	if err != nil {
		return nil, fmt.Errorf("files: %w", err)
	}
	lists, err := haptic.HAProxyCRTListFiles(leaderKillName).List(ctx, at)
	if err != nil {
		return nil, fmt.Errorf("certificate lists: %w", err)
	}
	secrets, err := k.core.CoreV1().Secrets(leaderKillName).List(ctx, at)
	if err != nil {
		return nil, fmt.Errorf("secrets: %w", err)
	}
	for i := range maps.Items {
		all = append(all, convert.MapFile(&maps.Items[i]))
	}
	for i := range files.Items {
		all = append(all, convert.GeneralFile(&files.Items[i]))
	}
	for i := range lists.Items {
		all = append(all, convert.CRTListFile(&lists.Items[i]))
	}
	for i := range secrets.Items {
		all = append(all, convert.Secret(&secrets.Items[i]))
	}
	return all, nil
}
