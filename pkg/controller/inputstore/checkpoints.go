package inputstore

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// The objects and HTTP resources of an output stay stored for as long as it has a checkpoint. Checkpoints share their
// unchanged parts. Those of an earlier output are only spared from deletion, and are neither verified nor repaired.

// KeepForCheckpoints adds the last Save to the inputs that are kept for checkpoints, and returns the list for the intent.
// Run deletes the Secrets of dropped entries at once, because no rollback can return to an output without a checkpoint.
//
// checksums are those of the checkpoints. Unless isComplete is set, the predecessor's entries count as checkpoints too.
func (s *Store) KeepForCheckpoints(checksums sets.Set[string], isComplete bool) fencing.OutputInputsList {
	s.mu.Lock()
	defer s.mu.Unlock()
	newest := s.desired.checkpoint
	list := s.checkpoints
	if newest.Index == "" || s.isQuotaFull() {
		list = nil // the fleet keeps no earlier checkpoints, or the intended output needs their room
	}
	if refs := s.desired.storedRefs(newest, s.lastSave.stored); refs.Index != "" {
		list = list.With(fencing.OutputInputs{Output: s.state.Output, Template: refs.Template, HTTPResources: refs.HTTPResources, Index: refs.Index})
	}

	list = list.Pruned(func(checksum string) bool {
		return checksums.Has(checksum) || !isComplete && s.inheritedChecksums.Has(checksum)
	})
	for i := range list {
		// An HTTP resource that was removed, or may no longer be retained, also loses its earlier bodies.
		list[i].HTTPResources = maps.Clone(list[i].HTTPResources)
		maps.DeleteFunc(list[i].HTTPResources, func(url, _ string) bool { return newest.HTTPResources[url] == "" })
	}

	if !referencesOf(list).IsSuperset(referencesOf(s.checkpoints)) {
		s.wake.Raise()
	}

	s.checkpoints = list
	return list
}

// isQuotaFull reports whether a ResourceQuota has refused a desired part. The caller must hold s.mu.
func (s *Store) isQuotaFull() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.failures)), func(err error) bool {
		return apierrors.IsForbidden(err) && strings.Contains(err.Error(), "exceeded quota")
	})
}

// inheritCheckpoints takes over the predecessor's list, which must be authentic.
func (s *Store) inheritCheckpoints(list fencing.OutputInputsList) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkpoints = list
	s.inheritedChecksums = sets.New[string]()
	for _, e := range list {
		s.inheritedChecksums.Insert(e.Output.Checksum)
	}
}

// referencesOf returns the indexes and HTTP resources of a list.
func referencesOf(list fencing.OutputInputsList) sets.Set[string] {
	references := sets.New[string]()
	for _, e := range list {
		references.Insert(e.Index).Insert(slices.Collect(maps.Values(e.HTTPResources))...)
	}
	return references
}

// partsOf returns the references of all parts that a list needs. Only Run may call it.
func (s *Store) partsOf(ctx context.Context, list fencing.OutputInputsList) (sets.Set[string], error) {
	references := referencesOf(list)
	indexes := make(map[string][]string, len(list))
	for _, e := range list {
		pieces, err := s.piecesOf(ctx, e.Index)
		if err != nil {
			return nil, err
		}

		indexes[e.Index] = pieces
		references.Insert(pieces...)
	}

	s.indexes = indexes
	return references, nil
}

// piecesOf returns the content of an index. It returns nil if the index is missing or damaged, because its pieces are
// then of no use.
func (s *Store) piecesOf(ctx context.Context, index string) (pieces []string, err error) {
	if known := s.indexes[index]; known != nil {
		return known, nil
	}

	name := secretName(s.template, index)
	secret := s.listed[name]
	if secret == nil && s.listedAt.IsZero() {
		secret, err = s.secrets.Get(ctx, name, metav1.GetOptions{})
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("getting Secret %s: %w", name, err)
	}
	if err != nil || secret == nil {
		return nil, nil
	}

	if content, err := convert.InputContent(secret, index, maxContentBytes); err == nil {
		_ = json.Unmarshal(content, &pieces) // Load reports an unknown format
	}
	return pieces, nil
}
