package viewfeed

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// A live read fetches objects from kube-apiserver directly. A stream is the list and watch of one kind.

const (
	// liveReadWorkers is the number of concurrent live reads. Each holds at most maxBatchBytes and
	// one list page in memory, and only one of them decodes at a time.
	liveReadWorkers = 4
	// readTimeout limits one task, including all files that it reads.
	readTimeout = 2 * time.Minute
	// listTimeout limits all lists of one task, so that time remains to fetch the files instead.
	listTimeout = readTimeout / 4
	// recheckInterval is how often a referenced object that is not in any stream is fetched again.
	recheckInterval = 30 * time.Second
	// retryMin and retryMax bound the exponential backoff after a failed read.
	retryMin, retryMax = 100 * time.Millisecond, 30 * time.Second
)

// task is an item of the work queue: a live read or a timer. Its kind determines the work:
//   - HAProxyCfg: compute the content checksum of a checkpoint. Without a name, compute the namespace's next batch.
//   - Template: end the wait for a file of its ordinary output.
//   - DeploymentIntent: evaluate the template's views again at their deadline.
//   - RetainedCheckpoint: check that a checkpoint still exists.
//   - Lease: check whether it has expired.
//   - Any other kind: fetch one file object.
type task struct {
	namespace string
	inventory.File
}

// Kinds of tasks that are not the kind of a stored object.
const (
	kindIntent     = "DeploymentIntent"
	kindCheckpoint = "RetainedCheckpoint"
)

// processTask runs a task and requeues it if it failed or must be repeated.
func (f *Feed) processTask(ctx context.Context, t task) {
	defer f.tasks.Done(t)
	if !f.slots.acquire(t) {
		return // the namespace has too many running tasks; release requeues this one
	}

	defer f.slots.release(t)
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	err := f.runTask(ctx, t)
	if err != nil {
		f.retry(ctx, t, err)
	} else {
		f.tasks.Forget(t)
		if _, again := f.needsRead(t); again {
			f.tasks.AddAfter(t, recheckInterval)
		}
	}

	f.markAttempted(t)
}

// retry logs a failed task and requeues it with a backoff.
func (f *Feed) retry(ctx context.Context, t task, err error) {
	logger := klog.FromContext(ctx)
	if !apierrors.IsForbidden(err) {
		logger = logger.V(2)
	}
	logger.Info("Live read failed, will retry", "kind", t.Kind, "object", klog.KRef(t.namespace, t.Name), "err", err)
	f.tasks.AddRateLimited(t)
}

// runTask does the work for a task's kind (see task). It returns an error if the task must be retried.
func (f *Feed) runTask(ctx context.Context, t task) error {
	switch t.Kind {
	case v1alpha1.KindCfg:
		if t.Name != "" {
			return f.computeChecksums(ctx, t.namespace, []string{t.Name})[t.Name]
		}

		f.computeNextBatch(ctx, t.namespace)
		return nil // each checkpoint that failed is retried as a task of its own
	case v1alpha1.KindTemplateConfig:
		f.checkAwaitedFile(t)
		return nil // nothing was read
	case kindIntent:
		// withInventory evaluates the views that are due. If the deadline has moved, schedule the task again, because the
		// queue has kept only its earliest time.
		f.withInventory(t.namespace, func(stored *inventory.Namespace) {
			if deadline, _ := stored.Deadline(t.Name); deadline.After(time.Now()) {
				f.trackDeadline(t.namespace, t.Name)
			}
		})
		return nil
	case kindCheckpoint:
		return f.recordOutcome("checkpoint", f.confirmExists(ctx, t))
	case inventory.KindLease:
		return f.recordOutcome("lease", f.checkLeaseExpiry(ctx, t))
	}
	return f.recordOutcome("child", f.readChild(ctx, t))
}

// recordOutcome counts a live read in the metrics. It returns err if the read must be retried.
func (f *Feed) recordOutcome(label string, err error) error {
	var outcome string
	switch {
	case err == nil:
		outcome = "ok"
	case errors.Is(err, errNotWatched):
		return err // nothing was read
	case apierrors.IsNotFound(err):
		// Do not retry. The stream will report the deletion as well.
		outcome = "absent"
		err = nil
	case errors.Is(err, inventory.ErrChanged):
		outcome = "changed"
	default:
		outcome = "failed"
	}

	f.config.Metrics.LiveReads.WithLabelValues(label, outcome).Inc()
	return err
}

// storedText is a configuration or file that has not been decoded.
type storedText struct {
	text       string
	compressed bool
}

// fetchStoredText fetches a configuration or file without decoding it.
func (f *Feed) fetchStoredText(ctx context.Context, t task) (storedText, error) {
	obj, err := f.config.Client.Get(ctx, t.Kind, t.namespace, t.Name)
	if err != nil {
		return storedText{}, err
	}
	if cfg, ok := obj.(*v1alpha1.HAProxyCfg); ok {
		return storedText{cfg.Spec.Content, cfg.Spec.Compressed}, nil
	}
	if _, child := inventory.Child(obj); child != nil {
		return storedText{child.Text, child.Compressed}, nil
	}
	return storedText{}, fmt.Errorf("%s %s has unexpected type %T", t.Kind, t.Name, obj)
}

// Content fetches and decodes the configuration or file that an object stores. size limits the
// decoded content, in bytes. Content returns a Forbidden error for Secrets.
func (f *Feed) Content(ctx context.Context, namespace, kind, object string, size int64) ([]byte, error) {
	if kind == v1alpha1.KindSecret {
		return nil, apierrors.NewForbidden(corev1.Resource("secrets"), object, errors.New("content of Secrets is never served"))
	}

	stored, err := f.fetchStoredText(ctx, task{namespace, inventory.File{Kind: kind, Name: object}})
	if err != nil {
		return nil, err
	}

	content, err := checkpoint.DecodeContent(stored.text, stored.compressed, checkpoint.NewBudgetWithLimit(size))
	if err != nil {
		return nil, fmt.Errorf("decoding %s %s: %w", kind, object, err)
	}
	return content, nil
}

// errNotWatched fails a live read of a forbidden kind without sending a request. Only the kind's watch keeps asking
// kube-apiserver whether the permission has been granted.
var errNotWatched = errors.New("the kind is not watched in this namespace")

// fetchObject fetches an object and returns only its metadata and digests.
func (f *Feed) fetchObject(ctx context.Context, t task) (*inventory.Object, error) {
	f.mu.Lock()
	state := f.stateOf(t.Kind, t.namespace)
	f.mu.Unlock()
	if state == stateForbidden {
		return nil, errNotWatched
	}

	obj, err := f.config.Client.Get(ctx, t.Kind, t.namespace, t.Name)
	if err != nil {
		return nil, err
	}
	return ingest(obj, inventory.Previous{})
}

// readChild fetches a file object that a checkpoint references but no stream has delivered.
func (f *Feed) readChild(ctx context.Context, t task) error {
	if wanted, _ := f.needsRead(t); !wanted {
		return nil
	}

	o, err := f.fetchObject(ctx, t)
	if apierrors.IsNotFound(err) {
		f.withInventory(t.namespace, func(stored *inventory.Namespace) {
			if !stored.IsListed(t.File) { // if the stream delivered it in the meantime, trust the stream
				stored.Remove(t.Kind, t.Name)
			}
		})
	}
	if err != nil {
		return err
	}

	f.withInventory(o.Namespace, func(stored *inventory.Namespace) { stored.PutFetched(o) })
	return nil
}

// confirmExists fetches a checkpoint that may have been pruned. If it was, its stream will report the deletion.
func (f *Feed) confirmExists(ctx context.Context, t task) error {
	obj, err := f.config.Client.Get(ctx, v1alpha1.KindCfg, t.namespace, t.Name)
	if err != nil {
		return err
	}

	found, err := meta.Accessor(obj)
	if err != nil {
		return fmt.Errorf("reading the metadata of checkpoint %s: %w", t.Name, err)
	}

	f.withInventory(t.namespace, func(stored *inventory.Namespace) { stored.ConfirmExists(t.Name, string(found.GetUID())) })
	return nil
}

// needsRead returns wanted=true if a file is referenced but not in its stream. It returns
// again=true if the file must also be polled, because its changes may never reach the stream. That
// applies to a file known only from a live read, and to a missing Secret, which may be recreated
// without the watched label.
func (f *Feed) needsRead(t task) (wanted, again bool) {
	f.withInventory(t.namespace, func(stored *inventory.Namespace) {
		wanted = stored.IsReferenced(t.File) && !stored.IsListed(t.File)
		again = wanted && (t.Kind == v1alpha1.KindSecret || stored.IsKnown(t.File))
	})
	return wanted, again
}
