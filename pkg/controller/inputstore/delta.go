package inputstore

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// SavedDelta returns the reference of the delta in the last Save, or "" if it is not stored.
func (s *Store) SavedDelta() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.lastSave.stored.Has(s.desired.deltaReference) {
		return ""
	}
	return s.desired.deltaReference
}

// ReleaseDelta tells the store that the intent is confirmed not to reference the delta of the last Save. Run then
// deletes its Secret. Call it from the same goroutine as Save.
func (s *Store) ReleaseDelta() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state.Delta == nil {
		return
	}
	s.referenced.Delete(s.desired.deltaReference)
	s.lastSave.stored.Delete(s.desired.deltaReference)
	s.state.Delta = nil
	s.desired = encodeParts(s.state, s.desired.encodings)
	s.wake.Raise()
}

// DeleteDelta deletes the Secret of a delta that the intent no longer references. It is for a term that is pinned or
// draining, where Run deletes nothing. Save must not be called afterwards.
func (s *Store) DeleteDelta(ctx context.Context, reference string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	name := secretName(s.template, reference)

	// As in collect, the order of these requests protects a Secret that a successor has claimed.
	secret, err := s.secrets.Get(ctx, name, metav1.GetOptions{})
	if err == nil {
		err = s.term.Check(ctx)
	}
	if err == nil {
		err = s.secrets.Delete(ctx, name, ifUnchanged(secret))
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("deleting Secret %s: %w", name, err)
	}
	return nil
}
