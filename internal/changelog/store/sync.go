package store

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A chain is a sequence of signed records of one fleet. A segment is the part of a chain that one Secret stores.
//
// The store keeps all records in memory, and load refreshes them from the Secrets. Signatures alone cannot show that a
// chain has lost its newest record (its head), for example in a restore of etcd. Two comparisons detect that:
//   - replaceSegments compares the chain with its previous state in memory.
//   - compareChains compares it with the heads that the fleet's other chains have signed. This works after a restart too.
//
// Both set chain.pendingGap, which the next write appends as a Gap record.

// Sync loads the key and the segments that changed, and verifies them. If a chain has lost its newest
// records, as the store's memory or another chain shows, Sync appends a Gap record. Problems reports
// the loss until that has succeeded. Sync also records a change of key in every chain.
func (s *Store) Sync(ctx context.Context) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.load(ctx); err != nil {
		return err
	}

	s.overtaken.Clear()
	for _, id := range s.chainIDs() {
		// Without changes, extend writes only a pending Gap record or a change of key. Its error is only logged, because
		// one chain that cannot be written must not make the others unreadable.
		if err := s.extend(ctx, id, record.Cut{}); err != nil {
			klog.FromContext(ctx).Error(err, "Recording a loss of records or a new key of the change log failed, will retry",
				"template", klog.KRef(id.fleet.Namespace, id.fleet.Template))
		}
	}
	return nil
}

// load brings the store up to date. It changes nothing in memory if it fails.
func (s *Store) load(ctx context.Context) error {
	// 1. Read the key after the list, so that it is at least as new as the listed records.
	list, err := s.opts.Secrets.List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("listing the change log's Secrets: %w", err)
	}

	signer, keys, err := s.loadKey(ctx)
	if err != nil {
		return err
	}

	// 2. Read the segments.
	found, strays, err := s.readSegments(ctx, list.Items, keys)
	if err != nil {
		return err
	}

	chunks := s.chunksIn(list.Items)

	// 3. Publish the result.
	s.mu.Lock()
	s.signer = signer
	s.keys = keys
	s.chunks = chunks
	s.strays = strays
	s.mu.Unlock()

	// Stop adding content to a group of Secrets that are no longer as this process wrote them.
	maps.DeleteFunc(s.groups, func(_ record.Fleet, g *group) bool { return !g.intact(chunks) })
	s.updateChains(found)
	return nil
}

// readSegments returns the segments of each chain, and a problem for each segment that belongs to no chain.
// It fetches only the Secrets that have changed, or all of them if the keys have.
func (s *Store) readSegments(
	ctx context.Context, secrets []metav1.PartialObjectMetadata, keys record.Keys,
) (map[chainID][]*segment, []record.Problem, error) {
	sameKeys := slices.Equal(keys.IDs(), s.keys.IDs())
	known := map[secretVersion]*segment{}
	found := map[chainID][]*segment{}
	for id, c := range s.chains {
		found[id] = nil // include a chain even if all its Secrets are gone
		for _, segment := range c.segments {
			known[segment.version] = segment
		}
	}

	var strays []record.Problem
	for i := range secrets {
		m := &secrets[i].ObjectMeta
		if !strings.HasPrefix(m.Name, partRecords+"-") {
			continue
		}

		id, first, ok := parseSegment(m)
		if !ok {
			strays = append(strays, record.Problem{
				Reason:  record.ReasonInvalid,
				Message: fmt.Sprintf("the labels and annotations of Secret %s do not match its name", m.Name),
			})
			continue
		}

		segment := known[versionOf(m)]
		if segment == nil || !sameKeys {
			secret, err := s.opts.Secrets.Get(ctx, m.Name, metav1.GetOptions{})
			if err != nil {
				return nil, nil, fmt.Errorf("reading Secret %s: %w", m.Name, err)
			}
			if versionOf(secret) != versionOf(m) {
				// Its records may refer to records of other chains that the list lacks, which would look like a loss.
				return nil, nil, fmt.Errorf("reading Secret %s: it changed while the log was being loaded", m.Name)
			}

			segment = decodeSegment(secret, id, first, keys)
		}

		found[id] = append(found[id], segment)
	}
	return found, strays, nil
}

// chunksIn describes the Secrets that hold content, by name.
func (s *Store) chunksIn(secrets []metav1.PartialObjectMetadata) map[string]chunk {
	chunks := make(map[string]chunk, len(s.chunks))
	for i := range secrets {
		m := &secrets[i].ObjectMeta
		if strings.HasPrefix(m.Name, partContent+"-") {
			chunks[m.Name] = chunkOf(m)
		}
	}
	return chunks
}

// updateChains replaces the chains whose segments have changed, and then checks their fleets for lost records.
func (s *Store) updateChains(found map[chainID][]*segment) {
	changed := sets.New[record.Fleet]()
	for id, segments := range found {
		slices.SortFunc(segments, func(a, b *segment) int { return cmp.Compare(a.first, b.first) })
		if !slices.Equal(segments, s.chains[id].segments) {
			s.replaceSegments(id, segments)
			changed.Insert(id.fleet)
		}
	}

	for f := range changed {
		s.compareChains(f)
	}
}

// compareChains prepares a Gap record for each chain that has lost its newest records. See record.LostHead.
func (s *Store) compareChains(f record.Fleet) {
	records := map[views.Chain][]*views.ChangeRecord{}
	for _, name := range record.Chains {
		records[name] = s.chains[chainID{f, name}].records()
	}

	for _, name := range record.Chains {
		id := chainID{f, name}
		c := s.chains[id]
		expired := len(c.segments) == 0 && s.isIdle(f)
		lost := record.LostHead(records, name)
		hasLostRecords := lost.Sequence > 0
		if hasLostRecords && c.pendingGap == nil && !expired {
			c.pendingGap = s.gapForLostRecords(id, lost, c, c) // no earlier state is known, so the gap begins at the newest remaining record
			s.setChain(id, c)
		}
	}
}

// replaceSegments verifies a chain that changed in the cluster, and prepares a Gap record if it has lost its previous head.
func (s *Store) replaceSegments(id chainID, segments []*segment) {
	before := s.chains[id]
	after := chain{segments: segments, pendingGap: before.pendingGap}

	// Any replica's Prune may remove an idle chain as a whole, which is not a loss.
	expired := len(segments) == 0 && before.idleSince(s.opts.Now().Add(-s.opts.Limits.MaxAge))
	for _, p := range record.VerifyChain(id.fleet, id.name, after.records(), before.head()).Problems {
		if p.Reason != record.ReasonRecordsLost {
			after.problems = append(after.problems, p)
		} else if !expired {
			after.pendingGap = s.gapForLostRecords(id, before.head(), before, after)
		}
	}

	if before.head() != after.head() {
		s.overtaken.Insert(id.fleet) // see takeOvertaken: another writer has changed the log
	}

	s.setChain(id, after)

	s.notifyDifference(id, before, after)
}

// notifyDifference calls OnDelete and OnSet for the records that differ, and OnAppend for those that a failed write
// has stored after all.
func (s *Store) notifyDifference(id chainID, before, after chain) {
	previous := byName(before)
	current := byName(after)
	for _, r := range before.records() {
		if !sameRecord(r, current[r.Name]) {
			notify(s.opts.OnDelete, r)
		}
	}

	for _, r := range after.records() {
		if !sameRecord(r, previous[r.Name]) {
			notify(s.opts.OnSet, r)
		}
	}

	for _, r := range s.unconfirmed[id] {
		if sameRecord(r, current[r.Name]) {
			notify(s.opts.OnAppend, r)
		}
	}

	delete(s.unconfirmed, id)
}

// gapForLostRecords returns the Gap record for lost records. It begins at the newest record that before and after share.
func (s *Store) gapForLostRecords(id chainID, lost record.Position, before, after chain) *views.Change {
	now := s.opts.Now()
	gap := &views.Period{To: metav1.NewTime(now)}
	remaining := byName(after)
	for r := range before.newestFirst() {
		gap.From = metav1.NewTime(r.Status.Time.Time)
		if sameRecord(r, remaining[r.Name]) {
			break
		}
	}
	return &views.Change{
		Type: views.ChangeGap, Time: metav1.NewMicroTime(now), Template: views.TemplateReference{Name: id.fleet.Template},
		Gap: gap, Reason: record.ReasonRecordsLost, Summary: "the log was truncated or restored from a backup",
		Message: fmt.Sprintf("the chain no longer has its head %s", record.Head{id.name: lost}),
	}
}

func byName(c chain) map[string]*views.ChangeRecord {
	records := map[string]*views.ChangeRecord{}
	for r := range c.newestFirst() {
		records[r.Name] = r
	}
	return records
}

func sameRecord(r, other *views.ChangeRecord) bool {
	if r == other {
		return true
	}
	sameObject := other != nil && r.UID == other.UID
	return sameObject && r.Status.Problem == other.Status.Problem && reflect.DeepEqual(r.Status.Envelope, other.Status.Envelope)
}
