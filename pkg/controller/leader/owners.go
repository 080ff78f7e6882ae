package leader

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
)

// This file passes the owners of hosts from one leader to the next. A new leader takes them from the newest output whose
// outcomes it can get, from a checkpoint or from its memory. It never asks the proxies, because one that is taken over
// could then choose who owns a host.

// ownerRecord is an output from which the owners can be read. It is never modified.
type ownerRecord struct {
	checksum string
	// output may lack everything but its outcomes.
	output *checkpoint.Output
	// isFollowed means that a standby has read it, so the leader may have known a newer one.
	isFollowed bool
}

// is reports whether r, which may be nil, is the output with a checksum.
func (r *ownerRecord) is(checksum string) bool { return r != nil && r.checksum == checksum }

// recordOf returns nil if output is nil.
func recordOf(output *checkpoint.Output) *ownerRecord {
	if output == nil {
		return nil
	}
	return &ownerRecord{checksum: output.Checksum(), output: output}
}

// OwnerMemory holds the newest owners that this process knows, as a leader or as a standby. It outlives the template, whose
// checkpoints are deleted with it. It is safe for concurrent use.
type OwnerMemory struct {
	record atomic.Pointer[ownerRecord]
}

// IsEmpty reports whether the process knows no owners.
func (m *OwnerMemory) IsEmpty() bool { return m.record.Load() == nil }

// IsFollowed reports whether the process has its owners from Follow, and not from a term of its own.
func (m *OwnerMemory) IsFollowed() bool { return cmp.Or(m.record.Load(), &ownerRecord{}).isFollowed }

// Follow remembers the owners of the newest checkpoint, if another process has deployed since. A standby calls it regularly.
func (m *OwnerMemory) Follow(ctx context.Context, config recovery.Config) error {
	known := m.record.Load()
	found, err := recovery.ReadNewerOutcomes(ctx, config, cmp.Or(known, &ownerRecord{}).checksum)
	if found.Output != nil {
		// A term that has begun meanwhile knows better.
		m.record.CompareAndSwap(known, &ownerRecord{checksum: found.Checksum, output: found.Output, isFollowed: true})
	}
	return err
}

// storeRendered keeps only the outcomes of a rendered output.
func (m *OwnerMemory) storeRendered(checksum string, o *checkpoint.Output) {
	outcomes := &checkpoint.Output{}
	if i := slices.IndexFunc(o.Artifacts, func(a checkpoint.Artifact) bool { return a.RuntimePath == plan.OutcomesPath }); i >= 0 {
		outcomes.Artifacts = []checkpoint.Artifact{o.Artifacts[i]}
	}
	m.record.Store(&ownerRecord{checksum: checksum, output: outcomes})
}

// certainty says how far a new leader can rely on the owners that it has found.
type certainty int

const (
	// ownersOfIntent are those of the intended output.
	ownersOfIntent certainty = iota
	// ownersUnconfirmed means that nothing newer is known, but there is no intent to confirm that. There may be no owners.
	ownersUnconfirmed
	// ownersLost means that there was a newer output, whose owners are unknown.
	ownersLost
)

// inheritedOwners are the owners that a term starts with.
type inheritedOwners struct {
	// record is nil if none were found.
	record    *ownerRecord
	certainty certainty
}

// chooseOwners returns the newest owners that are known. intended is the intent's checksum, and stored is sorted newest first.
// verified is a complete checkpoint, and remembered is the process's memory. All may be empty.
func chooseOwners(intended string, stored []recovery.Outcomes, verified, remembered *ownerRecord) inheritedOwners {
	// 1. List what is known, newest first. A record without an output only marks the position of a damaged checkpoint.
	var all []*ownerRecord
	if intended != "" {
		all = append(all, &ownerRecord{checksum: intended})
	}

	hasPosition := remembered == nil || remembered.is(intended) ||
		slices.ContainsFunc(stored, func(o recovery.Outcomes) bool { return remembered.is(o.Checksum) })
	for _, o := range stored {
		if o.OfEarlierTemplate && !hasPosition {
			break // such checkpoints can be months older than the process
		}
		all = append(all, &ownerRecord{checksum: o.Checksum, output: o.Output})
	}

	all = slices.DeleteFunc(append(all, verified, remembered), func(r *ownerRecord) bool { return r == nil })

	// 2. Take the first position for which any record has an output. Later records are the more complete ones.
	for _, position := range all {
		for _, record := range slices.Backward(all) {
			switch {
			case !record.is(position.checksum) || record.output == nil:
			case record.is(intended):
				return inheritedOwners{record, ownersOfIntent}
			case record.is(all[0].checksum):
				return inheritedOwners{record, ownersUnconfirmed}
			default:
				return inheritedOwners{record, ownersLost}
			}
		}
	}

	if len(stored) > 0 {
		return inheritedOwners{certainty: ownersLost}
	}
	return inheritedOwners{certainty: ownersUnconfirmed}
}

// inheritOwners sets l.owners, and remembers them. It reads more than the verified checkpoints only if those lack the intent.
func (l *loop) inheritOwners(ctx context.Context, verified recovery.Checkpoints) error {
	if record := recordOf(verified.OfIntent()); record != nil {
		l.owners = inheritedOwners{record, ownersOfIntent}
		l.served.Owners.record.Store(record)
		return nil
	}

	intent, err := l.intent.term.Intent(ctx)
	if err != nil {
		return err
	}

	stored, err := l.recovery.ListOutcomes(ctx)
	if err != nil {
		return err
	}

	l.owners = chooseOwners(intent.Checksum, stored, recordOf(verified.Served()), l.served.Owners.record.Load())
	l.served.Owners.record.Store(l.owners.record)
	return nil
}

// read returns the owners. Unless they are those of the intent, a host may have moved since, which the routing decision
// can tell from the objects that existed then.
func (o inheritedOwners) read() model.Owners {
	if o.record == nil {
		return model.Owners{}
	}

	owners := routes.OwnersOf(o.record.output)
	if o.certainty != ownersOfIntent {
		owners.KnownUIDs = routes.UIDsOf(o.record.output)
	}
	return owners
}

// ownerAudit finds the contested hosts that a term may have given to the wrong namespace.
type ownerAudit struct {
	// trusted are the inherited owners, unless newer ones are lost.
	trusted  map[string]model.Owner
	reported sets.Set[string]
}

// auditOwners starts an audit, unless the term is sure of the owners, or nothing shows that the fleet has ever served.
func (l *loop) auditOwners(owners model.Owners, isServing, losesUndone bool) {
	isNewFleet := l.owners == inheritedOwners{certainty: ownersUnconfirmed} && !isServing
	isCertain := l.owners.certainty == ownersOfIntent && !losesUndone
	if isNewFleet || isCertain {
		return
	}

	l.audit = &ownerAudit{reported: sets.New[string]()}
	if l.owners.certainty != ownersLost {
		l.audit.trusted = owners.Hosts
	}
}

// reportContestedHosts continues the audit with a recorded output. The audit ends once the objects that the term began with
// are deployed or held.
func (l *loop) reportContestedHosts(ctx context.Context, report *queue.QueueReport) {
	if l.audit == nil {
		return
	}

	owners := report.Output.Routes.Owners
	var hosts []string
	for _, host := range owners.Contested() {
		namespace := owners.Hosts[host].Namespace
		isAsBefore := l.audit.trusted != nil && l.audit.trusted[host].Namespace == namespace
		if isAsBefore || l.audit.reported.Has(host) {
			continue
		}

		l.audit.reported.Insert(host)
		if namespace == "" {
			hosts = append(hosts, host+" (no owner)")
		} else {
			hosts = append(hosts, fmt.Sprintf("%s (namespace %s)", host, namespace))
		}
	}

	l.reporter.ReportLostOwners(ctx, hosts)
	if !report.Evaluating {
		l.audit = nil
	}
}
