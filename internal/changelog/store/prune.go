package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// The records of a chain are stored in segments, one per Secret. Their content is stored separately, in groups. Several
// records can share a group, and each of its Secrets is a chunk. Pruning deletes only whole segments and groups.

// orphanGrace is how long content may wait for the record that another writer is about to append.
const orphanGrace = 10 * time.Minute

// Prune enforces the limits. It removes a chain as a whole only if its fleet does not exist and is idle.
//
//  1. Limits.Cuts chooses each chain's cut: the sequence numbers up to which its records and its content are removed.
//  2. pruneChain signs the cut before it deletes segments, so that verification can tell pruning from tampering.
//  3. removeUnusedContent deletes the content.
func (s *Store) Prune(ctx context.Context, exists func(record.Fleet) bool) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.load(ctx); err != nil {
		return err
	}

	now := s.opts.Now()
	var usage []record.Usage
	for _, id := range s.chainIDs() {
		usage = append(usage, s.usage(id))
	}

	var errs []error
	for i, cut := range s.opts.Limits.Cuts(usage, now) {
		id := chainID{usage[i].Fleet, usage[i].Chain}
		gone := !exists(id.fleet)
		if gone {
			delete(s.groups, id.fleet)
		}

		expired := gone && s.isIdle(id.fleet)
		errs = append(errs, s.pruneChain(ctx, id, cut, expired))
	}
	return errors.Join(append(errs, s.removeUnusedContent(ctx), s.load(ctx))...)
}

// isIdle reports whether all chains of a fleet have been idle for Limits.MaxAge. They expire together,
// because they sign each other's heads.
func (s *Store) isIdle(f record.Fleet) bool {
	since := s.opts.Now().Add(-s.opts.Limits.MaxAge)
	return !slices.ContainsFunc(record.Chains, func(name views.Chain) bool { return !s.chains[chainID{f, name}].idleSince(since) })
}

// lastUses returns the highest sequence number that refers to each group.
func lastUses(c chain) map[string]int64 {
	uses := map[string]int64{}
	for r := range c.newestFirst() {
		if content := r.Status.Content; content != nil && uses[content.Group] == 0 {
			uses[content.Group] = r.Status.Link.Sequence
		}
	}
	return uses
}

// usage measures a chain's segments and groups of content for Limits.Cuts.
func (s *Store) usage(id chainID) record.Usage {
	c := s.chains[id]
	u := record.Usage{Fleet: id.fleet, Chain: id.name}

	// The newest Deployed record describes what is served now, so keep it however old it is.
	keep := c.newest()
	if id.name == views.ChainDeployments {
		keep = cmp.Or(c.newestExcept(views.ChangePruned, views.ChangeGap, views.ChangeHealth, views.ChangeUnverified), keep)
	}
	if keep != nil {
		u.Keep = keep.Status.Link.Sequence
	}

	for _, segment := range c.segments {
		u.Segments = append(u.Segments, segment.span())
	}

	// A Deployed record describes the fleet until the next one, so its age counts from then. For example, a deployment of
	// 100 days ago that was replaced yesterday is needed to tell what was served last week.
	var replacedAt time.Time
	for i, segment := range slices.Backward(c.segments) {
		u.Segments[i].Newest = timeutil.Latest(u.Segments[i].Newest, replacedAt)
		if at := slices.IndexFunc(segment.records, isDeployed); at >= 0 {
			replacedAt = segment.records[at].Status.Time.Time
		}
	}

	uses := lastUses(c)
	sizes := map[int64]int64{} // the bytes of each group, by the sequence number of its last use
	for _, chunk := range s.chunks {
		if last, ok := uses[chunk.group]; ok {
			sizes[last] += chunk.bytes
		}
	}

	for _, last := range slices.Sorted(maps.Keys(sizes)) {
		u.Groups = append(u.Groups, record.Span{Last: last, Bytes: sizes[last]})
	}
	return u
}

func isDeployed(r *views.ChangeRecord) bool { return r.Status.Type == views.ChangeDeployed }

// pruneChain appends a Pruned record for the cut, and then deletes the segments up to it. If expired is set, it deletes
// the whole chain without a record.
func (s *Store) pruneChain(ctx context.Context, id chainID, cut record.Cut, expired bool) error {
	signed := s.chains[id].cut()
	cut = cut.Max(signed)
	if cut != signed && !expired {
		change := views.Change{
			Type: views.ChangePruned, Time: metav1.NewMicroTime(s.opts.Now()), Template: views.TemplateReference{Name: id.fleet.Template},
			Summary: fmt.Sprintf("%s up to record %d were pruned", id.name, cut.Records),
		}
		if cut.Records == signed.Records {
			change.Summary = fmt.Sprintf("content up to record %d was pruned", cut.Content)
		}

		// Pruning must not hide that the log was damaged.
		if problems := s.chains[id].problems; len(problems) > 0 {
			change.Reason = problems[0].Reason
			change.Message = "before pruning, the chain failed verification: " + problems[0].String()
		}
		if err := s.extend(ctx, id, cut, change); err != nil {
			return err
		}
	}

	for _, segment := range s.chains[id].segments {
		if !expired && segment.span().Last > cut.Records {
			break
		}
		if err := remove(ctx, s.opts.Secrets, id.segmentName(segment.first), segment.version); err != nil {
			return err
		}
	}
	return nil
}

// removeUnusedContent deletes the groups that a signed cut covers, and those without a record.
func (s *Store) removeUnusedContent(ctx context.Context) error {
	needed := map[string]bool{} // by group ID: false if the group is pruned, absent if no record refers to it
	for _, c := range s.chains {
		cut := c.cut()
		for group, last := range lastUses(c) {
			needed[group] = last > cut.Content
		}
	}

	// While the log is damaged, keep content without a record for longer, because an administrator may restore the record.
	grace := orphanGrace
	if len(s.Problems()) > 0 {
		grace = s.opts.Limits.MaxAge
	}

	for name, chunk := range s.chunks {
		keep, hasRecord := needed[chunk.group]
		awaitsRecord := !hasRecord && s.opts.Now().Sub(chunk.created) < grace
		if keep || awaitsRecord {
			continue
		}
		if err := remove(ctx, s.opts.Secrets, name, chunk.version); err != nil {
			return err
		}
	}
	return nil
}
