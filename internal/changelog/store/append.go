package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A fleet's log has several chains of signed records. A chain is stored in segments, one Secret each, and only its newest
// segment grows. Two replicas may write at once during a failover. Their writes are conditional, so one of them fails.

const (
	// maxFleetsPerNamespace bounds the space that a namespace can occupy despite pruning, which keeps the newest
	// segment of each chain.
	maxFleetsPerNamespace = 64
	// retryWindow is how many records of other writers may lie between a write and its retry.
	retryWindow = 200
)

// ErrConflict means that the fleet's log changed since the caller last looked. The store has loaded
// the change. The caller should drop the entries that another writer has recorded, and retry.
var ErrConflict = errors.New("the change log was modified concurrently")

// Entry is a change to record.
type Entry struct {
	Change views.Change
	// Content may be nil.
	Content *record.Content
}

// Append records entries in order. After an error some of them may be stored. Retrying with the same
// entries does not duplicate those. If the cluster refuses content, its record is written without it.
func (s *Store) Append(ctx context.Context, f record.Fleet, entries ...Entry) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.load(ctx); err != nil {
		return err
	}
	if s.takeOvertaken(f) {
		return ErrConflict
	}

	err := s.appendEntries(ctx, f, entries)
	secretChanged := apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err)
	if !secretChanged {
		return err
	}

	// The Secret may have new records, or just a new label. Load it to find out, because the caller retries
	// ErrConflict without a delay.
	reloaded := s.load(ctx) == nil
	if reloaded && s.takeOvertaken(f) {
		return ErrConflict
	}
	return err
}

// takeOvertaken reports whether load has found that another writer changed a fleet's log, and clears that mark.
func (s *Store) takeOvertaken(f record.Fleet) bool {
	overtaken := s.overtaken.Has(f)
	s.overtaken.Delete(f)
	return overtaken
}

func (s *Store) appendEntries(ctx context.Context, f record.Fleet, entries []Entry) error {
	sameNamespace := slices.DeleteFunc(s.Fleets(), func(other record.Fleet) bool { return other.NamespaceUID != f.NamespaceUID })
	if len(sameNamespace) >= maxFleetsPerNamespace && !slices.Contains(sameNamespace, f) {
		return fmt.Errorf("namespace %s already has logs of %d templates", f.Namespace, len(sameNamespace))
	}
	// Write the deployments chain last. Its content could otherwise exhaust a ResourceQuota and block the other chains.
	var errs []error
	for _, name := range slices.Backward(record.Chains) {
		errs = append(errs, s.appendToChain(ctx, chainID{f, name}, entries))
	}
	return errors.Join(errs...)
}

// appendToChain stores the entries that belong to one chain. It skips those that an earlier attempt has stored.
func (s *Store) appendToChain(ctx context.Context, id chainID, entries []Entry) error {
	var changes []views.Change
	for _, e := range entries {
		e.Change.Template.Name = id.fleet.Template
		if record.ChainOf(&e.Change) != id.name || s.chains[id].has(e.Change, len(entries)+retryWindow) {
			continue
		}
		if e.Content != nil {
			if err := s.attachContent(ctx, id.fleet, &e.Change, e.Content); err != nil {
				return err
			}
		}

		changes = append(changes, e.Change)
	}
	return s.extend(ctx, id, record.Cut{}, changes...)
}

// extend signs the changes and appends them to a chain, with one write per segment. If the chain has lost records or
// the signing key has changed, it records that first.
//
// The new records sign cut as the point up to which the chain is pruned. A zero cut keeps the current point.
func (s *Store) extend(ctx context.Context, id chainID, cut record.Cut, changes ...views.Change) error {
	c := s.chains[id]
	cut = cut.Max(c.cut())
	changes = append(s.keyChange(id), changes...)
	if c.pendingGap != nil && !c.has(*c.pendingGap, retryWindow) {
		changes = append([]views.Change{*c.pendingGap}, changes...)
	}

	c.pendingGap = nil
	otherHeads := s.Head(id.fleet)
	delete(otherHeads, id.name)
	for len(changes) > 0 {
		// 1. Continue a copy of the newest segment, or begin one. Readers see no change of c until setChain.
		link := record.NextLink(id.fleet, id.name, c.newest())
		link.Heads = otherHeads.String()
		link.Pruned = cut.Records
		link.PrunedContent = cut.Content
		next := segment{first: link.Sequence}
		if last := len(c.segments) - 1; last >= 0 && !c.segments[last].closed() {
			next = *c.segments[last]
			next.records = slices.Clip(next.records)
			c.segments = c.segments[:last]
		}

		// 2. Fill it.
		added, err := s.fillSegment(&next, id, link, changes)
		if err != nil {
			return err
		}

		changes = changes[len(added):]

		// 3. Store it.
		written, err := write(ctx, s.opts.Secrets,
			newSecret(id.segmentName(next.first), next.version, id.fleet, partRecords, next.encode()))
		if err != nil {
			// The write may have been applied despite the error. The next load finds out.
			s.unconfirmed[id] = added
			return err
		}

		delete(s.unconfirmed, id)
		next.version = versionOf(written)
		c.segments = append(slices.Clip(c.segments), &next)
		s.setChain(id, c)
		for _, r := range added {
			notify(s.opts.OnSet, r)
			notify(s.opts.OnAppend, r)
		}
	}

	s.setChain(id, c)
	return nil
}

// fillSegment signs changes and adds them to next until it is closed. link is the link of the first change.
// It returns the new records, of which there is at least one unless changes is empty.
func (s *Store) fillSegment(next *segment, id chainID, link views.ChainLink, changes []views.Change) ([]*views.ChangeRecord, error) {
	var added []*views.ChangeRecord
	for _, change := range changes {
		if len(added) > 0 && next.closed() {
			break
		}

		r, err := s.signer.Sign(change, link)
		if err != nil {
			return nil, err
		}

		added = append(added, r)
		next.records = append(next.records, r)
		link = record.NextLink(id.fleet, id.name, r)
	}
	return added, nil
}
