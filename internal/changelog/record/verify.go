package record

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A fleet's log has several chains of numbered records. The newest record of a chain is its head. Verification has three layers:
//   - Keys.OpenAt checks a record's signature, which detects a forged or moved record.
//   - VerifyChain checks that each record has the digest of its predecessor, which detects a removal within a chain.
//   - LostHead compares the chains with each other, which detects a removal at the end of a chain.

// Reasons of a Problem.
const (
	// ReasonInvalid means that a record is not what a trusted key signed for its place, does not continue the
	// record before it, or is signed with a key that its chain had already replaced.
	ReasonInvalid = "RecordInvalid"
	// ReasonMissing means that records are absent although they were not pruned.
	ReasonMissing = "RecordsMissing"
	// ReasonRecordsLost means that the log no longer has a head that it had earlier.
	ReasonRecordsLost = "LogRecordsLost"
)

// Problem is one reason why a log fails verification.
type Problem struct {
	Fleet           Fleet
	Chain           views.Chain
	Sequence        int64
	Reason, Message string
}

func (p Problem) String() string {
	if p.Chain == "" {
		return p.Reason + ": " + p.Message
	}
	return fmt.Sprintf("%s: record %d of chain %s: %s", p.Reason, p.Sequence, p.Chain, p.Message)
}

// Result is the result of verifying a fleet's log. The log is intact if it has no Problems.
type Result struct {
	Head Head
	// Records holds the authentic records that are not pruned, by chain and sequence number.
	Records  []*views.ChangeRecord
	Problems []Problem
	// Unchecked explains which parts of the last head could not be compared, because they were pruned.
	Unchecked []string
}

// Verify checks all records of one fleet, in any order, and trusts nothing but the keys. last is the
// head of an earlier verification. If it is nil, the removal of the newest records is not detected.
// The caller must check that the records are those of the fleet that it asked for.
func Verify(keys Keys, records []*views.ChangeRecord, last Head) Result {
	result := Result{Head: Head{}}
	var fleet Fleet
	if len(records) > 0 {
		fleet = FleetOf(records[0])
	}

	chains := map[views.Chain][]*views.ChangeRecord{}
	for _, claimed := range slices.SortedStableFunc(slices.Values(records), bySequence) {
		link := claimed.Status.Link
		if !slices.Contains(Chains, link.Chain) {
			result.Problems = append(result.Problems, Problem{
				Fleet:   fleet,
				Reason:  ReasonInvalid,
				Message: fmt.Sprintf("record %q belongs to no chain", claimed.Name),
			})
			continue
		}

		r := keys.OpenAt(claimed.Status.Envelope, fleet, link.Chain, link.Sequence, claimed.Status.Time.Time)
		if r.Status.Problem == "" && !sameView(r, claimed) {
			r.Status.Problem = "the record differs from its signed payload"
		}

		chains[link.Chain] = append(chains[link.Chain], r)
	}

	for _, chain := range Chains {
		part := VerifyChain(fleet, chain, chains[chain], last[chain])
		result.Records = append(result.Records, part.Records...)
		result.Problems = append(result.Problems, part.Problems...)
		result.Unchecked = append(result.Unchecked, part.Unchecked...)
		if head, ok := part.Head[chain]; ok {
			result.Head[chain] = head
		}
		if lost := LostHead(chains, chain); lost.Sequence > 0 && len(part.Problems) == 0 {
			result.Problems = append(result.Problems, Problem{
				fleet, chain, lost.Sequence, ReasonRecordsLost, "another chain signs this record, but it was removed or replaced",
			})
		}
	}
	return result
}

// LostHead detects that the newest records of a chain were removed or replaced. Each record signs the heads of the
// fleet's other chains, and LostHead returns such a head if the given chain no longer has it, or else zero.
// chains holds a fleet's results of OpenAt, sorted by sequence number.
//
// It checks only the records that were written after the given chain's newest one. An earlier loss is already in the
// log, because a writer records a loss before anything else.
//
// For example, if the newest record of events signs "deployments:7:DIGEST", but deployments ends at 5, the result is
// the position of record 7.
func LostHead(chains map[views.Chain][]*views.ChangeRecord, chain views.Chain) Position {
	own := chains[chain]
	var headsAtLastWrite Head
	if len(own) > 0 {
		headsAtLastWrite = signedHeads(own[len(own)-1])
	}

	for _, other := range Chains {
		if other == chain {
			continue
		}

		for _, r := range slices.Backward(chains[other]) {
			if r.Status.Link.Sequence == headsAtLastWrite[other].Sequence && PositionOf(r) == headsAtLastWrite[other] {
				break // r and all older records precede the given chain's newest one
			}
			if head, signed := signedHeads(r)[chain]; signed && hasLost(own, head) {
				return head
			}
		}
	}
	return Position{}
}

// hasLost reports whether a sorted chain ends before an earlier head, or has another authentic record in its place.
func hasLost(records []*views.ChangeRecord, head Position) bool {
	i, found := slices.BinarySearchFunc(records, head.Sequence, func(r *views.ChangeRecord, n int64) int {
		return cmp.Compare(r.Status.Link.Sequence, n)
	})
	removed := i == len(records)
	replaced := found && records[i].Status.Problem == "" && PositionOf(records[i]) != head
	return removed || replaced
}

func signedHeads(r *views.ChangeRecord) Head {
	heads, _ := ParseHead(r.Status.Link.Heads) // fails if the other chains were empty
	return heads
}

func bySequence(a, b *views.ChangeRecord) int {
	return cmp.Compare(a.Status.Link.Sequence, b.Status.Link.Sequence)
}

// sameView reports whether a view states what its signed payload does. It also accepts a view that lacks all hosts, as a
// saved record may.
func sameView(signed, view *views.ChangeRecord) bool {
	change := signed.Status.Change.DeepCopy()
	if diff := reportedDiff(change); diff != nil && lacksHosts(reportedDiff(&view.Status.Change)) {
		diff.Hosts = nil
		diff.HasMoreHosts = false
	}

	return signed.Name == view.Name && signed.Namespace == view.Namespace && signed.Status.Link == view.Status.Link &&
		equality.Semantic.DeepEqual(change, &view.Status.Change)
}

func reportedDiff(c *views.Change) *views.RoutingDiff {
	if c.Reported == nil {
		return nil
	}
	return c.Reported.Diff
}

func lacksHosts(d *views.RoutingDiff) bool { return d != nil && len(d.Hosts) == 0 && !d.HasMoreHosts }

// VerifyChain checks that the results of OpenAt form one chain. last is the chain's head at an earlier verification,
// or zero, and the chain must still include it. VerifyChain sorts records.
func VerifyChain(fleet Fleet, chain views.Chain, records []*views.ChangeRecord, last Position) Result {
	result := Result{Head: Head{}}
	report := func(sequence int64, reason, format string, args ...any) {
		result.Problems = append(result.Problems, Problem{fleet, chain, sequence, reason, fmt.Sprintf(format, args...)})
	}
	slices.SortStableFunc(records, bySequence)

	// 1. Only an authentic record can say where the chain begins.
	var pruned int64
	for _, r := range records {
		if r.Status.Problem != "" {
			report(r.Status.Link.Sequence, ReasonInvalid, "%s", r.Status.Problem)
			continue
		}

		pruned = max(pruned, r.Status.Link.Pruned)
	}

	// 2. Follow the links. previous has no digest if that record is pruned or invalid.
	previous := Position{Sequence: pruned}
	var keyIDs []string // in the order of their first use
	for _, r := range records {
		link := r.Status.Link
		if link.Sequence <= pruned {
			continue // an authentic record declares it pruned, but it has not been deleted yet
		}

		valid := r.Status.Problem == ""
		switch {
		case link.Sequence == previous.Sequence:
			report(link.Sequence, ReasonInvalid, "the sequence number is used twice")
		case link.Sequence > previous.Sequence+1:
			report(previous.Sequence+1, ReasonMissing, "records %d to %d were removed", previous.Sequence+1, link.Sequence-1)
		case valid && previous.Digest != "" && link.Previous != previous.Digest:
			report(link.Sequence, ReasonInvalid, "it was written after another record %d than the stored one", previous.Sequence)
		}

		if !valid {
			previous = Position{Sequence: link.Sequence}
			continue
		}

		id := r.Status.Envelope.Signatures[0].Keyid
		if i := slices.Index(keyIDs, id); i < 0 {
			keyIDs = append(keyIDs, id)
		} else if i < len(keyIDs)-1 {
			report(link.Sequence, ReasonInvalid, "key %s had already been replaced", id)
		}

		previous = PositionOf(r)
		result.Head[chain] = previous
		result.Records = append(result.Records, r)
	}

	// 3. Compare with the earlier head. If that record is missing or invalid, step 1 or 2 has said so.
	if last.Sequence == 0 {
		return result
	}

	digestAtLast := digestAt(result.Records, last.Sequence)
	switch {
	case last.Sequence > previous.Sequence:
		report(last.Sequence, ReasonRecordsLost, "the chain now ends at record %d; it was truncated or restored from a backup", previous.Sequence)
	case last.Sequence < pruned:
		result.Unchecked = append(result.Unchecked,
			fmt.Sprintf("record %d of chain %s cannot be compared, because the records up to %d were pruned", last.Sequence, chain, pruned))
	case digestAtLast != "" && digestAtLast != last.Digest:
		report(last.Sequence, ReasonRecordsLost, "it differs from the earlier head; the chain was rewritten or restored from a backup")
	}
	return result
}

// digestAt returns the digest of the record with a sequence number, or "" if it is not known. If that record is absent,
// the link of its successor still has the digest. records must be authentic and sorted.
func digestAt(records []*views.ChangeRecord, sequence int64) (digest string) {
	for _, r := range records {
		link := &r.Status.Link
		if link.Sequence == sequence {
			digest = PositionOf(r).Digest
		} else if link.Sequence == sequence+1 && digest == "" {
			digest = link.Previous
		}
	}
	return digest
}
