package status

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/retry"
	"k8s.io/client-go/util/workqueue"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// repairDelay is the time from a watch event to the next sync. It bounds the write rate if another
// client keeps changing the status.
const repairDelay = time.Second

// batchDelay is the time from Set to its write. One change sets conditions from several goroutines, such as
// Validated and then Ready, and the delay lets them share a write.
const batchDelay = 10 * time.Millisecond

// unknownVersion matches no resourceVersion in the cache, so the next read goes to the API server.
const unknownVersion = ""

// TemplateClient is the part of the generated client that a TemplateWriter uses.
type TemplateClient interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*v1alpha1.HAProxyTemplateConfig, error)
	UpdateStatus(
		ctx context.Context, template *v1alpha1.HAProxyTemplateConfig, opts metav1.UpdateOptions,
	) (*v1alpha1.HAProxyTemplateConfig, error)
}

// TemplateConfig configures a TemplateWriter.
type TemplateConfig struct {
	Client TemplateClient
	// Template identifies the template. A recreated template with the same name but another UID is never modified.
	Template *v1alpha1.HAProxyTemplateConfig
	// Cached returns the template from the informer's cache, or nil.
	Cached func() *v1alpha1.HAProxyTemplateConfig
}

// TemplateWriter keeps the conditions of one template at their desired values. It leaves alone the
// condition types that were never passed to Set or Remove. It is safe for concurrent use.
type TemplateWriter struct {
	config TemplateConfig
	key    cache.ObjectName
	queue  workqueue.TypedRateLimitingInterface[cache.ObjectName]
	// isFollower is set by NewFollowerTemplateWriter, and checkTerm by NewLeaderTemplateWriter.
	isFollower bool
	checkTerm  func(context.Context) error

	mu      sync.Mutex
	desired desiredStatus
	// cacheBehind is true from a write until the cache has latestVersion, the resourceVersion in the API server's last
	// response. Until then, the cached status may be outdated, so the template is read from the API server.
	cacheBehind   bool
	latestVersion string
}

// NewLeaderTemplateWriter returns the writer of a term. checkTerm runs before each write, and returns an error if the
// term has ended. The caller must call Run, which releases the queue.
func NewLeaderTemplateWriter(config TemplateConfig, checkTerm func(context.Context) error) *TemplateWriter {
	w := newTemplateWriter(config)
	w.checkTerm = checkTerm
	return w
}

// NewFollowerTemplateWriter returns the writer with which a replica reports why no term can start.
// It shares that condition with the other replicas, so it differs from the leader's writer in three ways:
//
//   - It has no term to check before a write.
//   - It never removes a True condition, because the leader has set that.
//   - It forgets a removal after one successful sync, because another replica may have a reason to set the condition again.
//
// The caller must call Run, which releases the queue.
func NewFollowerTemplateWriter(config TemplateConfig) *TemplateWriter {
	w := newTemplateWriter(config)
	w.isFollower = true
	return w
}

func newTemplateWriter(config TemplateConfig) *TemplateWriter {
	return &TemplateWriter{
		config:  config,
		key:     cache.MetaObjectToName(config.Template),
		queue:   newQueue[cache.ObjectName](),
		desired: desiredStatus{removed: sets.New[string]()},
	}
}

// Set updates the desired conditions without blocking.
func (w *TemplateWriter) Set(conditions ...metav1.Condition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.set(conditions...)
}

// Remove asks for the conditions of the given types to be absent from the template. It does not block.
func (w *TemplateWriter) Remove(conditionTypes ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.remove(conditionTypes...)
}

// SetReadiness sets Ready and the built-in template that it is about. Of Reconciling and Stalled, it removes those that are not
// among the conditions. All of this goes into the same write.
func (w *TemplateWriter) SetReadiness(library v1alpha1.LibraryStatus, conditions ...metav1.Condition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.desired.library = library
	w.set(conditions...)

	for _, conditionType := range []string{v1alpha1.ConditionReconciling, v1alpha1.ConditionStalled} {
		if meta.FindStatusCondition(conditions, conditionType) == nil {
			w.remove(conditionType)
		}
	}
}

// set implements Set. The caller must hold w.mu.
func (w *TemplateWriter) set(conditions ...metav1.Condition) {
	for _, condition := range conditions {
		w.desired.removed.Delete(condition.Type)
		if meta.SetStatusCondition(&w.desired.conditions, condition) {
			w.queue.AddAfter(w.key, batchDelay)
		}
	}
}

// remove implements Remove. The caller must hold w.mu.
func (w *TemplateWriter) remove(conditionTypes ...string) {
	for _, conditionType := range conditionTypes {
		if w.desired.removed.Has(conditionType) {
			continue
		}

		meta.RemoveStatusCondition(&w.desired.conditions, conditionType)
		w.desired.removed.Insert(conditionType)
		w.queue.AddAfter(w.key, batchDelay)
	}
}

// SetOverride sets the desired status.override. Call it before Set, with the Validated condition that explains it.
func (w *TemplateWriter) SetOverride(value string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.desired.override = value
}

// TemplateChanged tells the writer that the cache has a new version of the template.
func (w *TemplateWriter) TemplateChanged() { w.queue.AddAfter(w.key, repairDelay) }

// Run writes the desired conditions until ctx ends or the term is fenced.
func (w *TemplateWriter) Run(ctx context.Context) {
	runWorkers(ctx, w.queue, 1, func(ctx context.Context, key cache.ObjectName) error {
		defer w.queue.AddAfter(key, resyncInterval)
		return w.Sync(ctx)
	})
}

// Sync writes the conditions that differ, with a resourceVersion precondition. A term that is shutting down calls it
// to wait for the last write.
func (w *TemplateWriter) Sync(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, WriteTimeout)
	defer cancel()
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		stored, err := w.read(ctx)
		if err != nil || stored.UID != w.config.Template.UID {
			return err
		}

		w.mu.Lock()
		desired := w.desired.clone()
		w.mu.Unlock()

		removals := desired.removed
		if w.isFollower {
			desired.removed = removals.Difference(trueConditionTypes(stored))
		}

		if next, changed := desired.applyTo(stored); changed {
			if err := w.write(ctx, next); err != nil {
				return err
			}
		}
		if w.isFollower {
			w.forgetRemovals(removals)
		}
		return nil
	})
}

func (w *TemplateWriter) forgetRemovals(synced sets.Set[string]) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.desired.removed = w.desired.removed.Difference(synced)
}

func trueConditionTypes(template *v1alpha1.HAProxyTemplateConfig) sets.Set[string] {
	found := sets.New[string]()
	for _, c := range template.Status.Conditions {
		if c.Status == metav1.ConditionTrue {
			found.Insert(c.Type)
		}
	}
	return found
}

// read returns the cached template, or the API server's if the cache may lack a write.
func (w *TemplateWriter) read(ctx context.Context) (*v1alpha1.HAProxyTemplateConfig, error) {
	cached := w.config.Cached()
	w.mu.Lock()
	if cached == nil {
		w.cacheBehind = true
	} else if cached.ResourceVersion == w.latestVersion {
		w.cacheBehind = false
	}

	behind := w.cacheBehind
	w.mu.Unlock()
	if !behind {
		return cached, nil
	}

	stored, err := w.config.Client.Get(ctx, w.key.Name, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("getting the template: %w", err)
	}

	w.bypassCacheUntil(stored.ResourceVersion)
	return stored, nil
}

func (w *TemplateWriter) write(ctx context.Context, next *v1alpha1.HAProxyTemplateConfig) error {
	if !w.isFollower {
		if err := w.checkTerm(ctx); err != nil {
			return err
		}
	}

	w.bypassCacheUntil(unknownVersion) // a write that fails may still have been stored
	stored, err := w.config.Client.UpdateStatus(ctx, next, metav1.UpdateOptions{})
	if err != nil {
		return fmt.Errorf("updating the template's status: %w", err)
	}

	w.bypassCacheUntil(stored.ResourceVersion)
	return nil
}

// bypassCacheUntil makes read use the API server until the cache has the given resourceVersion.
func (w *TemplateWriter) bypassCacheUntil(version string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cacheBehind = true
	w.latestVersion = version
}

// desiredStatus is the part of a template's status that a TemplateWriter maintains.
type desiredStatus struct {
	conditions []metav1.Condition
	// removed has the types of the conditions that must be absent.
	removed sets.Set[string]
	// override is written together with the Validated condition.
	override string
	// library is written together with the Ready condition.
	library v1alpha1.LibraryStatus
}

func (d desiredStatus) clone() desiredStatus {
	d.conditions = slices.Clone(d.conditions)
	d.removed = d.removed.Clone()
	return d
}

// applyTo returns a copy of stored that has the desired status.
func (d desiredStatus) applyTo(stored *v1alpha1.HAProxyTemplateConfig) (next *v1alpha1.HAProxyTemplateConfig, changed bool) {
	next = new(*stored) // the spec can be large, and is not modified
	next.Status = *stored.Status.DeepCopy()
	for conditionType := range d.removed {
		changed = meta.RemoveStatusCondition(&next.Status.Conditions, conditionType) || changed
	}

	for _, condition := range d.conditions {
		// The desired condition may be older than the stored one, so date a transition when it is written.
		condition.LastTransitionTime = metav1.Now()
		before := meta.FindStatusCondition(next.Status.Conditions, condition.Type)
		if before != nil && condition.LastTransitionTime.Before(&before.LastTransitionTime) {
			condition.LastTransitionTime = before.LastTransitionTime // the previous leader's clock was ahead
		}

		changed = meta.SetStatusCondition(&next.Status.Conditions, condition) || changed

		switch condition.Type {
		case v1alpha1.ConditionReady:
			next.Status.ObservedGeneration = condition.ObservedGeneration
			next.Status.Library = d.library
		case v1alpha1.ConditionValidated:
			next.Status.Override = d.override
		}
	}

	fieldsChanged := next.Status.ObservedGeneration != stored.Status.ObservedGeneration || next.Status.Override != stored.Status.Override
	return next, changed || fieldsChanged || next.Status.Library != stored.Status.Library
}
