package viewfeed

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/inventory"
)

const (
	// readers is how many live reads run at once. Each holds one file at a time, and
	// decodes it while no other does.
	readers = 4
	// readTimeout bounds one task, however many files it reads.
	readTimeout = 2 * time.Minute
	// borrowedRecheck is how soon a change is noticed of an object that no
	// stream has.
	borrowedRecheck = 30 * time.Second
	// Bounds of the pause before a failed read is tried again.
	retryMin, retryMax = 100 * time.Millisecond, 30 * time.Second
)

// task is a live read: of a checkpoint with all its files if its kind says so, of a Lease
// that may have expired, else of one child.
type task struct {
	namespace string
	inventory.File
}

// work handles one task and says what to do with it next.
func (f *Feed) work(ctx context.Context, t task) {
	defer f.tasks.Done(t)
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	err := f.attempt(ctx, t)
	if err != nil {
		logger := klog.FromContext(ctx)
		if !apierrors.IsForbidden(err) {
			logger = logger.V(2)
		}
		logger.Info("Live read failed, will retry", "kind", t.Kind, "object", klog.KRef(t.namespace, t.Name), "err", err)
		f.tasks.AddRateLimited(t)
	} else {
		f.tasks.Forget(t)
		if _, again := f.lacks(t); again {
			f.tasks.AddAfter(t, borrowedRecheck)
		}
	}
	f.attempted(t)
}

// attempt makes a live read and counts it.
func (f *Feed) attempt(ctx context.Context, t task) (err error) {
	label, outcome := "child", "ok"
	switch t.Kind {
	case v1alpha1.KindCfg:
		label, err = "checkpoint", f.stream(ctx, t)
	case inventory.KindLease:
		label, err = "lease", f.expire(ctx, t)
	default:
		err = f.read(ctx, t)
	}
	switch {
	case err == nil:
	case apierrors.IsNotFound(err):
		// An answer too: the stream says the same sooner or later.
		outcome, err = "absent", nil
	case errors.Is(err, inventory.ErrChanged):
		outcome = "changed"
	default:
		outcome = "failed"
	}
	f.config.Metrics.LiveReads.WithLabelValues(label, outcome).Inc()
	return err
}

// stream finds out the content checksum of a checkpoint, unless it is not wanted any more.
func (f *Feed) stream(ctx context.Context, t task) error {
	var wanted *inventory.Reading
	f.in(t.namespace, func(stored *inventory.Namespace) { wanted = stored.Reading(t.Name) })
	if wanted == nil {
		return nil
	}
	checksum, err := f.contentChecksum(ctx, t, wanted)
	if err == nil {
		f.in(t.namespace, func(stored *inventory.Namespace) { stored.Remember(t.Name, wanted, checksum) })
	}
	return err
}

// contentChecksum streams the bytes of a reading, one file at a time.
func (f *Feed) contentChecksum(ctx context.Context, t task, wanted *inventory.Reading) (string, error) {
	text, compressed, err := f.stored(ctx, t)
	if err != nil {
		return "", err
	}
	decoding.Lock()
	defer decoding.Unlock()
	configuration, err := checkpoint.Load(text, compressed, nil)
	if err != nil {
		return "", fmt.Errorf("decoding the configuration of %s: %w", t.Name, err)
	}
	return wanted.Stream(configuration, func(file inventory.File) ([]byte, error) {
		decoding.Unlock() // what came before is hashed
		text, compressed, err := f.stored(ctx, task{t.namespace, file})
		decoding.Lock()
		if err != nil {
			return nil, err
		}
		return checkpoint.Load(text, compressed, nil)
	})
}

// stored reads the text of a configuration or of a file as it is stored.
func (f *Feed) stored(ctx context.Context, t task) (text string, compressed bool, err error) {
	obj, err := f.config.Client.Get(ctx, t.Kind, t.namespace, t.Name)
	if err != nil {
		return "", false, err
	}
	if cfg, ok := obj.(*v1alpha1.HAProxyCfg); ok {
		return cfg.Spec.Content, cfg.Spec.Compressed, nil
	}
	if _, child := inventory.Child(obj); child != nil {
		return child.Text, child.Compressed, nil
	}
	return "", false, fmt.Errorf("%s %s came as a %T, which stores no file", t.Kind, t.Name, obj)
}

// Content returns the configuration or file that an object stores, of size bytes at
// most, but never of a Secret.
func (f *Feed) Content(ctx context.Context, namespace, kind, object string, size int64) ([]byte, error) {
	if kind == v1alpha1.KindSecret {
		return nil, apierrors.NewForbidden(corev1.Resource("secrets"), object, errors.New("content of Secrets is never served"))
	}
	text, compressed, err := f.stored(ctx, task{namespace, inventory.File{Kind: kind, Name: object}})
	if err != nil {
		return nil, err
	}
	content, err := checkpoint.Load(text, compressed, checkpoint.BudgetOf(size))
	if err != nil {
		return nil, fmt.Errorf("decoding %s %s: %w", kind, object, err)
	}
	return content, nil
}

// get reads an object and drops its bytes.
func (f *Feed) get(ctx context.Context, t task) (*inventory.Object, error) {
	obj, err := f.config.Client.Get(ctx, t.Kind, t.namespace, t.Name)
	if err != nil {
		return nil, err
	}
	return ingest(obj)
}

// read finds out about a child that a checkpoint references and no stream has.
func (f *Feed) read(ctx context.Context, t task) error {
	if wanted, _ := f.lacks(t); !wanted {
		return nil
	}
	o, err := f.get(ctx, t)
	if apierrors.IsNotFound(err) {
		f.in(t.namespace, func(stored *inventory.Namespace) {
			if !stored.IsListed(t.File) { // a stream that has it by now knows better
				stored.Remove(t.Kind, t.Name)
			}
		})
	}
	if err != nil {
		return err
	}
	f.in(o.Namespace, func(stored *inventory.Namespace) { stored.Borrow(o) })
	return nil
}

// lacks reports whether a child is referenced and not in its stream, and whether changes
// of it may reach no stream, so that it must be read again: it is known from a live read
// alone, or it is a Secret that is missing and may come back without the label that is
// streamed by.
func (f *Feed) lacks(t task) (wanted, again bool) {
	f.in(t.namespace, func(stored *inventory.Namespace) {
		wanted = stored.IsReferenced(t.File) && !stored.IsListed(t.File)
		again = wanted && (t.Kind == v1alpha1.KindSecret || stored.IsKnown(t.File))
	})
	return wanted, again
}

// minSilence is for how long a Lease must not change before its holder counts as gone.
// One that was released is valid for a second, and is taken by the next leader soon.
const minSilence = 15 * time.Second

// renewal is the last one of a Lease.
type renewal struct {
	at      time.Time
	silence time.Duration
	// seen is when it came by this process's clock: that of the holder may be wrong.
	seen    time.Time
	expired bool
}

// renewed notes when a Lease was renewed, and has it read again unless another renewal
// comes. It returns the Lease as expired if it has been silent for too long.
func (f *Feed) renewed(o *inventory.Object) *inventory.Object {
	if o.Kind != inventory.KindLease || o.Renewed.IsZero() {
		return o
	}
	t := task{o.Namespace, inventory.File{Kind: o.Kind, Name: o.Name}}
	last := f.renewals[t]
	if last == nil || !last.at.Equal(o.Renewed) {
		last = &renewal{at: o.Renewed, silence: max(o.Duration, minSilence), seen: time.Now()}
		f.renewals[t] = last
		f.tasks.AddAfter(t, last.silence)
	}
	if last.expired {
		return o.Expired()
	}
	return o
}

// expire takes the holder of a Lease for gone that was not renewed. It reads it first,
// because a watch may be silent too.
func (f *Feed) expire(ctx context.Context, t task) error {
	f.mu.Lock()
	last := f.renewals[t]
	f.mu.Unlock()
	if rest := last.silence - time.Since(last.seen); rest > 0 {
		f.tasks.AddAfter(t, rest)
		return nil
	}
	now, err := f.get(ctx, t)
	if err != nil {
		return err
	}
	f.mu.Lock()
	last.expired = last.at.Equal(now.Renewed)
	f.mu.Unlock()
	f.put(now)
	return nil
}
