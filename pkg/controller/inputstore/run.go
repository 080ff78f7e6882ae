package inputstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// A Secret that exists (Store.listed) is not yet safe to reference, because a request to delete it may be in flight.
// A part counts as stored (Store.stored) once its Secret is safe from such a request; see createOrClaim.

const (
	// requestTimeout bounds one read of Load, and each step of Run.
	requestTimeout = 10 * time.Second
	// verifyInterval is how often Run checks that the Secrets still exist and are intact.
	verifyInterval = time.Minute
	// maxWriteAttempts bounds the retries of one Secret after conflicts.
	maxWriteAttempts = 3
	// concurrentWrites is the number of Secrets that are written at once. A deployment waits for them, and usually has
	// its changed pieces, an index and a delta.
	concurrentWrites = 8
)

// retryBackoff paces the attempts after an error. It starts short, because a successor would lack the
// inputs until they are stored and signed.
var retryBackoff = backoff.Exponential{Initial: 250 * time.Millisecond, Max: 10 * time.Second}

// Run stores, verifies, repairs and deletes Secrets until ctx ends. It starts once Load has
// succeeded. It maintains the signing key even if Save is never called, so a leader that cannot render
// still rotates it.
func (s *Store) Run(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-s.loaded:
	}

	key := step{content: "signing key"}
	inputs := step{content: "last known good versions"}
	if s.signedWith != nil {
		key.due = time.Now().Add(verifyInterval) // Load has just read the key
	}

	for ctx.Err() == nil {
		if !time.Now().Before(key.due) {
			err := s.syncKey(ctx)
			s.update(func() { s.keyErr = err })
			key.reschedule(ctx, err)
		}
		if !time.Now().Before(inputs.due) {
			inputs.reschedule(ctx, s.syncInputs(ctx))
		}

		select {
		case <-ctx.Done():
		case <-s.wake:
			inputs.due = time.Time{}
		case <-time.After(min(time.Until(key.due), time.Until(inputs.due))):
		}
	}
}

// step is the schedule of one of Run's two steps.
type step struct {
	content string
	due     time.Time
	// failures counts consecutive errors.
	failures int
}

// reschedule logs the error of an attempt, if there is one, and sets the time of the next.
func (s *step) reschedule(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil {
		s.failures = 0
		s.due = time.Now().Add(verifyInterval)
		return
	}
	klog.FromContext(ctx).Error(err, "Could not sync Secrets, will retry", "content", s.content)
	s.failures++
	s.due = time.Now().Add(retryBackoff.Delay(s.failures))
}

// update makes a change under s.mu, and raises Changed if the caller of Save must learn of it.
func (s *Store) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	if s.desired != nil && !s.currentResult().equal(s.lastSave) {
		s.changed.Raise()
	}
}

// syncInputs makes one pass over the Secrets with the last known good inputs.
func (s *Store) syncInputs(ctx context.Context) error {
	s.mu.Lock()
	wakeup.Drain(s.wake) // this pass covers it

	desired := s.desired
	attempted := s.attempted
	s.attempted = nil
	alreadyStored := s.stored.Clone()
	s.mu.Unlock()
	if desired == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	// 1. List the Secrets, if that is due. If it fails, keep the existing references and verify them later.
	var listErr error
	hasFreshList := false
	if time.Since(s.listedAt) >= verifyInterval {
		listErr = s.list(ctx)
		hasFreshList = listErr == nil
	}

	// 2. Write the parts that are new, missing or damaged.
	written, failures := s.writeParts(ctx, desired, alreadyStored, hasFreshList)
	s.update(func() {
		s.stored = s.stored.Union(written).Difference(sets.KeySet(failures))
		s.failures = failures
		if ctx.Err() == nil {
			s.slow = false // the pass ended in time, so Save may wait for the next one
		}
	})
	if attempted != nil {
		close(attempted) // lets Save return
	}

	// 3. Delete the Secrets that are no longer needed.
	writeErr := errors.Join(slices.Collect(maps.Values(failures))...)
	collectErr := s.collect(ctx)
	return errors.Join(listErr, writeErr, collectErr)
}

// writeParts writes the desired parts, except those that are known to be stored. After a fresh list, it verifies those
// too, and repairs them. alreadyStored and both results identify parts by reference.
func (s *Store) writeParts(
	ctx context.Context, desired *parts, alreadyStored sets.Set[string], hasFreshList bool,
) (written sets.Set[string], failures map[string]error) {
	var attempts []*attempt
	for _, p := range desired.all {
		secret := s.listed[secretName(s.template, p.reference)]
		if !alreadyStored.Has(p.reference) || hasFreshList && !s.verifyOnce(secret, p.reference) {
			attempts = append(attempts, &attempt{part: p, secret: secret})
		}
	}

	if len(attempts) > 0 {
		s.writeAll(ctx, attempts)
	}

	written = sets.New[string]()
	failures = map[string]error{}
	for _, a := range attempts {
		if a.err != nil {
			failures[a.reference] = a.err
			continue
		}

		written.Insert(a.reference)
		s.listed[a.secret.Name] = a.secret
		s.intact.Delete(a.secret.Name)
	}
	return written, failures
}

// attempt is the write of one part. secret is its last known state, or nil.
type attempt struct {
	part
	secret *corev1.Secret
	err    error
}

// writeAll sets the secret or the error of each attempt.
func (s *Store) writeAll(ctx context.Context, attempts []*attempt) {
	refusal := s.term.Check(ctx) // fails the remaining attempts without a request
	for group := range slices.Chunk(attempts, s.writesAtOnce) {
		var writes sync.WaitGroup
		for _, a := range group {
			if a.err = refusal; a.err == nil {
				writes.Go(func() { a.secret, a.err = s.write(ctx, a.secret, a.part) })
			}
		}
		writes.Wait()

		for _, a := range group {
			if apierrors.IsForbidden(a.err) {
				refusal = cmp.Or(refusal, a.err) // a full quota would refuse the other parts too
				a.err = refusal                  // a retry then reports the same problem, and causes no second event
				s.writesAtOnce = 1
			}
		}
	}
}

// list updates s.listed. A Secret that has changed since it was last seen leaves s.intact, so it is verified again.
func (s *Store) list(ctx context.Context) error {
	list, err := s.secrets.List(ctx, metav1.ListOptions{LabelSelector: v1alpha1.LabelInputsFor + "=" + string(s.template.UID)})
	if err != nil {
		return fmt.Errorf("listing Secrets: %w", err)
	}

	listed := make(map[string]*corev1.Secret, len(list.Items))
	intact := sets.New[string]()
	for i := range list.Items {
		current := &list.Items[i]
		listed[current.Name] = current
		previous := s.listed[current.Name]
		isUnchanged := previous != nil && previous.UID == current.UID && previous.ResourceVersion == current.ResourceVersion
		if isUnchanged && s.intact.Has(current.Name) {
			intact.Insert(current.Name)
		}
	}

	s.listed = listed
	s.listedAt = time.Now()
	s.intact = intact
	return nil
}

// verifyOnce reports whether a listed Secret, which may be nil, is intact. It decodes an intact version only once.
func (s *Store) verifyOnce(secret *corev1.Secret, reference string) bool {
	if secret == nil {
		return false
	}
	if !s.intact.Has(secret.Name) && !isIntact(secret, reference) {
		return false
	}
	s.intact.Insert(secret.Name)
	return true
}

// write makes sure that a part's Secret exists and is intact, and that a delayed deletion cannot
// remove it. secret is its last known state, or nil.
func (s *Store) write(ctx context.Context, secret *corev1.Secret, p part) (_ *corev1.Secret, err error) {
	for range maxWriteAttempts {
		secret, err = s.createOrClaim(ctx, secret, p)
		isOutdated := apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) || apierrors.IsNotFound(err)
		if !isOutdated {
			return secret, err
		}

		var getErr error
		secret, getErr = s.secrets.Get(ctx, secretName(s.template, p.reference), metav1.GetOptions{})
		if apierrors.IsNotFound(getErr) {
			secret = nil
		} else if getErr != nil {
			return nil, errors.Join(err, getErr)
		}
	}
	return nil, err
}

// createOrClaim claims an intact Secret by giving it a new random annotation. It replaces a damaged one, and creates
// a missing one.
func (s *Store) createOrClaim(ctx context.Context, existing *corev1.Secret, p part) (*corev1.Secret, error) {
	if existing != nil && isIntact(existing, p.reference) {
		// The new claim changes the resourceVersion, so a pending deletion fails its precondition. For example, an
		// edit is undone while the previous leader is still deleting the Secret with the earlier content.
		claimed := existing.DeepCopy()
		metav1.SetMetaDataLabel(&claimed.ObjectMeta, v1alpha1.LabelInputsFor, string(s.template.UID))
		metav1.SetMetaDataAnnotation(&claimed.ObjectMeta, v1alpha1.AnnotationAuxiliaryClaim, string(uuid.NewUUID()))
		return s.secrets.Update(ctx, claimed, metav1.UpdateOptions{})
	}

	secret, err := newSecret(s.template, p)
	if err != nil {
		return nil, err
	}
	if existing != nil {
		if err := s.secrets.Delete(ctx, existing.Name, ifUnchanged(existing)); err != nil {
			return nil, err
		}
	}
	return s.secrets.Create(ctx, secret, metav1.CreateOptions{})
}

// collect deletes the listed Secrets that are not needed. It cannot delete one that a successor uses (ADR-0031).
// If the successor claimed the Secret before the list, the term check fails. If it did so afterwards, the deletion
// fails its precondition.
func (s *Store) collect(ctx context.Context) error {
	unneeded, checkpoints := s.forgetUnneeded()
	if len(unneeded) == 0 {
		return nil
	}

	kept, err := s.partsOf(ctx, checkpoints)
	if err != nil {
		return err
	}

	for reference := range kept {
		unneeded.Delete(secretName(s.template, reference))
	}
	if len(unneeded) == 0 {
		return nil
	}
	if err := s.term.Check(ctx); err != nil {
		return err
	}

	for _, name := range sets.List(unneeded) {
		err := s.secrets.Delete(ctx, name, ifUnchanged(s.listed[name]))
		if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
			return fmt.Errorf("deleting Secret %s: %w", name, err)
		}

		delete(s.listed, name)
	}
	return nil
}

// forgetUnneeded returns the names of the listed Secrets that are neither desired nor referenced. They no
// longer count as stored, so Save references none of them until it has been claimed again. checkpoints is the
// list as of the same moment, and may still need some of them.
func (s *Store) forgetUnneeded() (names sets.Set[string], checkpoints fencing.OutputInputsList) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.referenced == nil {
		return nil, nil // until Recorded is called, the intent may reference any Secret
	}

	needed := s.referenced.Clone()
	for _, p := range s.desired.all {
		needed.Insert(p.reference)
	}

	s.stored = s.stored.Intersection(needed)
	names = sets.KeySet(s.listed)
	for reference := range needed {
		names.Delete(secretName(s.template, reference))
	}
	return names, s.checkpoints
}
