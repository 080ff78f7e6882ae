package main

// mutant is one guard taken out, in one place or in all that hold it. Where a
// guard is doubled on purpose, each half alone is equivalent to the product.
type mutant struct {
	name  string
	edits []edit
}

// edit is one changed text. In new, MUTANT stands for whether the mutant is the
// chosen one.
type edit struct{ file, old, new string }

const (
	fencingIntent = "pkg/fencing/intent.go"
	fencingClaim  = "pkg/fencing/claim.go"
	fencingTaken  = "pkg/fencing/effective.go"
	electionTerm  = "pkg/controller/election/term.go"
	electionCalls = "pkg/controller/election/calls.go"
	election      = "pkg/controller/election/election.go"
	fleetAnswer   = "pkg/controller/fleet/answer.go"
	fleetDecide   = "pkg/controller/fleet/decide.go"
	fleetRecover  = "pkg/controller/fleet/recover.go"
	fleetRehearse = "pkg/controller/fleet/rehearse.go"
	fleetTerm     = "pkg/controller/fleet/fleet.go"
	children      = "pkg/controller/publish/children.go"
	kinds         = "pkg/controller/publish/kinds.go"
	outputs       = "pkg/controller/publish/outputs.go"
	promote       = "pkg/controller/publish/promote.go"
	receipts      = "pkg/controller/publish/publisher.go"
	retain        = "pkg/controller/publish/retain.go"
	publishStep   = "pkg/controller/publish/step.go"
	controlTerm   = "pkg/controller/term.go"
	controlLoop   = "pkg/controller/loop.go"
	isolation     = "pkg/controller/isolation.go"
	judge         = "pkg/controller/judge.go"
)

// mutants are the guards by which the fleet's truth is kept.
var mutants = []mutant{
	// Fencing: epochs and claims.
	{"epoch not raised by a term", []edit{{fencingClaim,
		"	return after(l.Epoch)\n",
		"	if MUTANT {\n		return max(l.Epoch, 1), nil\n	}\n	return after(l.Epoch)\n"}, {fencingClaim,
		"	if floor := storedFloor(r, l, t);",
		"	if floor := storedFloor(r, l, t); !MUTANT &&"}}},
	{"claim below a stored epoch", []edit{{fencingClaim,
		" !t.Standalone && floor >= t.Epoch {",
		" !t.Standalone && floor >= t.Epoch && !MUTANT {"}}},
	{"old copy of the intent not adopted", []edit{{fencingTaken,
		"	case ours && !claimed:",
		"	case ours && !claimed && !MUTANT:"}}},
	{"claim drops the recorded output", []edit{{fencingClaim,
		"	intent.PlanID, intent.Checksum = last.PlanID, last.Checksum\n",
		"	if !MUTANT {\n		intent.PlanID, intent.Checksum = last.PlanID, last.Checksum\n	}\n"}}},
	// Fencing: record and check.
	{"record without the second read", []edit{{electionTerm,
		"			err = fencing.HoldsEpoch(l, t.facts())\n",
		"			if err = fencing.HoldsEpoch(l, t.facts()); MUTANT {\n				err = nil\n			}\n"}}},
	{"record without its claim", []edit{{fencingIntent,
		"	if err := holdsClaim(r, t); err != nil {\n		return Intent{}, false, err\n	}\n	intent = r.Intent.Intent\n",
		"	if err := holdsClaim(r, t); err != nil && !(MUTANT && r.Exists && r.Intent.Err == nil) {\n		return Intent{}, false, err\n	}\n	intent = r.Intent.Intent\n"}}},
	{"lease released that moved on", []edit{{election,
		"			if err := fencing.Holds(record.ElectionLease(lease), t.facts()); err != nil {",
		"			if err := fencing.Holds(record.ElectionLease(lease), t.facts()); err != nil && (!MUTANT || lease == nil) {"}}},
	{"terms of one epoch look the same", []edit{{electionTerm,
		"func (t *Term) Claim() string { return t.facts().Claim }",
		"func (t *Term) Claim() string {\n	if MUTANT {\n		return \"\"\n	}\n	return t.facts().Claim\n}"}}},
	{"restored store not noticed", []edit{{electionCalls,
		"	if err == nil && record.WentBack(",
		"	if !MUTANT && err == nil && record.WentBack("}}},
	// Publication.
	{"objects written without a check", []edit{{children,
		"maxParallelWrites {\n		if err := p.fence.Check(ctx); err != nil {\n			return err\n		}\n",
		"maxParallelWrites {\n		if !MUTANT {\n			if err := p.fence.Check(ctx); err != nil {\n				return err\n			}\n		}\n"}}},
	{"objects written after a failed check", []edit{{children, // as the one before left it
		"err != nil {\n				return err\n			}\n		}\n		if err := context.Cause(ctx)",
		"err != nil && !MUTANT {\n				return err\n			}\n		}\n		if err := context.Cause(ctx)"}}},
	{"status written without a check", []edit{{outputs,
		"	if err := p.fence.Check(ctx); err != nil {\n		return nil, false, err\n	}\n	updated, err :=",
		"	if !MUTANT {\n		if err := p.fence.Check(ctx); err != nil {\n			return nil, false, err\n		}\n	}\n	updated, err :="}}},
	{"checkpoint deleted without a check", []edit{{promote,
		"			if err := p.fence.Check(ctx); err != nil {\n				return err\n			}\n			gone, err :=",
		"			if !MUTANT {\n				if err := p.fence.Check(ctx); err != nil {\n					return err\n				}\n			}\n			gone, err :="}}},
	{"promotion before the receipt is stored", []edit{{retain,
		"		changed := setReferences(c, refs)\n		return setReceipt(c, r.receipt, r.encoded) || changed\n",
		"		changed := setReferences(c, refs)\n		return !MUTANT && setReceipt(c, r.receipt, r.encoded) || changed\n"}}},
	{"promotion without reading back", []edit{{retain,
		"	if verdict.State != checkpoint.Verified ||",
		"	if MUTANT {\n		return nil\n	}\n	if verdict.State != checkpoint.Verified ||"}}},
	{"collection takes referenced files", []edit{{promote,
		"		return !named[c.key()] && p.isShared(c)\n",
		"		return (!named[c.key()] || MUTANT) && p.isShared(c)\n"}}},
	{"collection takes promoted checkpoints", []edit{{promote,
		"		if !isPromoted(pointers, cfg) && !(",
		"		if (!isPromoted(pointers, cfg) || MUTANT) && !("}}},
	{"publication goes on while blocked", []edit{{publishStep,
		"	if !blocked {\n",
		"	if !blocked || MUTANT {\n"}, {publishStep,
		"	if blocked {\n		return errBlocked",
		"	if blocked && !MUTANT {\n		return errBlocked"}}},
	{"deletion without preconditions", []edit{{kinds,
		"	return c.kind.do(ctx, c.kind.client.Delete()",
		"	if MUTANT {\n		options.Preconditions = nil\n	}\n	return c.kind.do(ctx, c.kind.client.Delete()"}}},
	// Checks, and what is refused.
	{"refused output taken for accepted", []edit{{judge,
		"	case found.Outcome == gate.Valid:",
		"	case found.Outcome == gate.Valid || MUTANT:"}}},
	{"every output inherits acceptance", []edit{{judge,
		"	return l.accepted != nil && plan.Inherits(",
		"	return l.accepted != nil && MUTANT || l.accepted != nil && plan.Inherits("}}},
	{"refused input not isolated", []edit{{controlLoop,
		"		if v.refusal.ofTemplate || ",
		"		if MUTANT || v.refusal.ofTemplate || "}}},
	{"held back input tried with every change", []edit{{isolation,
		"		if s.rejected[key] == nil && !suspected.Has(key) {",
		"		if (s.rejected[key] == nil || MUTANT) && !suspected.Has(key) {"}}},
	// Recovery.
	{"recovery without its guard", []edit{{fleetRecover,
		"	bootstrap, err = f.confirm(prep, fleet, d.Prepared)\n",
		"	if bootstrap, err = f.confirm(prep, fleet, d.Prepared); MUTANT {\n		bootstrap, _ = agreement(fleet, f.settings.Template.UID, nil)\n		err = nil\n	}\n"}}},
	{"intent recorded beside recovery applies", []edit{{fleetTerm,
		"	if deployed != nil {\n",
		"	if deployed != nil || MUTANT {\n"}}},
	{"rehearsal without fleet agreement", []edit{{fleetDecide,
		"agreement(fleet, f.settings.Template.UID, target); len(refusals) > 0 {\n		return nil, joined(refusals)\n	}\n\n	// 4.",
		"agreement(fleet, f.settings.Template.UID, target); len(refusals) > 0 && !(MUTANT && priority == gate.Rehearsal) {\n		return nil, joined(refusals)\n	}\n\n	// 4."}, {fleetRehearse,
		"	fleet := f.read(ctx)\n",
		"	fleet := slices.DeleteFunc(f.read(ctx), func(o observation) bool { return MUTANT && o.state == nil })\n"}}},
	// Drain and receipts.
	{"drain without waiting for the deployment", []edit{{fleetTerm,
		"		if waiting == 0 {\n",
		"		if MUTANT {\n			return nil\n		}\n		if waiting == 0 {\n"}}},
	{"drain without publication", []edit{{controlTerm,
		"	if err := w.publisher.Flush(ctx); err != nil {",
		"	if MUTANT {\n		return\n	}\n	if err := w.publisher.Flush(ctx); err != nil {"}}},
	{"scheduled reload taken for a receipt", []edit{{fleetAnswer,
		"	case result.Mode != api.OutcomeScheduled:",
		"	case result.Mode != api.OutcomeScheduled || MUTANT:"}, {fleetAnswer,
		"	if !entry.Confirms(entry.Checksum, o.Plan.ID) {",
		"	if !entry.Confirms(entry.Checksum, o.Plan.ID) && !MUTANT {"}, {receipts,
		"	if !entry.Confirms(key.checksum, key.planID) {",
		"	if !entry.Confirms(key.checksum, key.planID) && !MUTANT {"}}},
}
