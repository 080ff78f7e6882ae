package main

// mutant disables one safety check. If the check is deliberately duplicated, the mutant disables
// every copy, because disabling only one would not change behavior.
type mutant struct {
	name  string
	edits []edit
}

// edit replaces old with new in a file. In new, MUTANT is a boolean expression that is true if
// this mutant is active.
type edit struct{ file, old, new string }

const (
	fencingIntent = "internal/fencing/intent.go"
	choose        = "internal/selection/choose.go"
	serverDelta   = "internal/checkpoint/delta.go"
	fencingClaim  = "internal/fencing/claim.go"
	fencingTaken  = "internal/fencing/effective.go"
	electionTerm  = "pkg/controller/election/term.go"
	electionCalls = "pkg/controller/election/client.go"
	election      = "pkg/controller/election/election.go"
	fleetAnswer   = "pkg/controller/fleet/applyresult.go"
	fleetDecide   = "pkg/controller/fleet/decision.go"
	fleetDeploy   = "pkg/controller/fleet/deploy.go"
	fleetIgnore   = "pkg/controller/fleet/ignore.go"
	fleetRecover  = "pkg/controller/fleet/recovery.go"
	fleetRehearse = "pkg/controller/fleet/rehearsal.go"
	fleetTerm     = "pkg/controller/fleet/fleet.go"
	children      = "pkg/controller/publish/children.go"
	kinds         = "pkg/controller/publish/clients.go"
	outputs       = "pkg/controller/publish/outputs.go"
	promote       = "pkg/controller/publish/promote.go"
	receipts      = "pkg/controller/publish/publisher.go"
	retain        = "pkg/controller/publish/checkpoint.go"
	publishStep   = "pkg/controller/publish/step.go"
	leaderTerm    = "pkg/controller/leaderterm.go"
	reconciler    = "pkg/controller/reconciler.go"
	validate      = "pkg/controller/validate.go"
	storeParts    = "pkg/controller/store/parts.go"
	storeRun      = "pkg/controller/store/run.go"
	machine       = "pkg/controller/quarantine/machine.go"
	round         = "pkg/controller/quarantine/round.go"
	search        = "pkg/controller/quarantine/search.go"
	rollout       = "pkg/controller/rollout.go"
	canaryMachine = "pkg/controller/canary/machine.go"
	fleetCanary   = "pkg/controller/fleet/canary.go"
	endpoints     = "pkg/controller/quarantine/endpoints.go"
)

// tenantsPrefix starts the names of the mutants that run only against schedules with tenants.
const tenantsPrefix = "inputs: "

// mutants lists the safety checks whose removal the simulation must detect.
var mutants = []mutant{
	// Fencing: epochs and claims.
	{"epoch not raised by a term", []edit{{fencingClaim,
		"	return nextEpoch(l.Epoch)\n",
		"	if MUTANT {\n		return max(l.Epoch, 1), nil\n	}\n	return nextEpoch(l.Epoch)\n"}, {fencingClaim,
		"	if floor := storedFloor(retained, election, t);",
		"	if floor := storedFloor(retained, election, t); !MUTANT &&"}}},
	{"claim below a stored epoch", []edit{{fencingClaim,
		" !t.Standalone && floor >= t.Epoch {",
		" !t.Standalone && floor >= t.Epoch && !MUTANT {"}}},
	{"old copy of the intent not adopted", []edit{{fencingTaken,
		"	case sameTemplate && !claimOnly:",
		"	case sameTemplate && !claimOnly && !MUTANT:"}}},
	{"claim drops the recorded output", []edit{{fencingClaim,
		"	intent.PlanID, intent.Checksum = last.PlanID, last.Checksum\n",
		"	if !MUTANT {\n		intent.PlanID, intent.Checksum = last.PlanID, last.Checksum\n	}\n"}}},
	// The server delta.
	{tenantsPrefix + "claim drops the server delta", []edit{{fencingClaim,
		"	intent.Delta = last.Delta\n",
		"	if !MUTANT {\n		intent.Delta = last.Delta\n	}\n"}}},
	{tenantsPrefix + "server delta not recorded", []edit{{fencingIntent,
		"	i.Delta = o.Delta\n",
		"	if !MUTANT {\n		i.Delta = o.Delta\n	}\n"}}},
	{"base of a server delta loses its pointer", []edit{{"internal/checkpoint/pointers.go",
		" || k.Bases[p.Checksum]\n",
		" || k.Bases[p.Checksum] && !MUTANT\n"}}},
	{"server delta not moved to a new checkpoint", []edit{{reconciler,
		"			changed.Raise() // the intent needs",
		"			if MUTANT {\n				continue\n			}\n			changed.Raise() // the intent needs"}}},
	{"server delta not authenticated", []edit{{choose,
		"delta.Authenticate(s.Keys.Current, s.Keys.Previous); problem != nil {",
		"delta.Authenticate(s.Keys.Current, s.Keys.Previous); problem != nil && !MUTANT {"}}},
	{"digest of a server delta not checked", []edit{{serverDelta,
		"	case d.Digest != d.ComputeDigest(target):",
		"	case d.Digest != d.ComputeDigest(target) && !MUTANT:"}}},
	{"server delta gives another output", []edit{{serverDelta,
		" id != target.Output {",
		" id != target.Output && !MUTANT {"}}},
	{"strict mode recovers from a server delta", []edit{{fleetDecide,
		"	if f.deps.Strict() {\n		intent.Delta = nil",
		"	if f.deps.Strict() && !MUTANT {\n		intent.Delta = nil"}}},
	// Fencing: recording the intent and checking the Leases.
	{"record without the second read", []edit{{electionTerm,
		"			err = fencing.HoldsEpoch(election, t.snapshot())\n",
		"			if err = fencing.HoldsEpoch(election, t.snapshot()); MUTANT {\n				err = nil\n			}\n"}}},
	{"record without its claim", []edit{{fencingIntent,
		"	if err := holdsClaim(retained, t); err != nil {\n		return Intent{}, false, err\n	}\n	intent = retained.Intent.Intent\n",
		"	if err := holdsClaim(retained, t); err != nil && !(MUTANT && retained.Exists && retained.Intent.Err == nil) {\n		return Intent{}, false, err\n	}\n	intent = retained.Intent.Intent\n"}}},
	{"lease released after another replica took it", []edit{{election,
		"			if err := fencing.Holds(convert.ElectionLease(lease), t.snapshot()); err != nil {",
		"			if err := fencing.Holds(convert.ElectionLease(lease), t.snapshot()); err != nil && (!MUTANT || lease == nil) {"}}},
	{"terms of one epoch look the same", []edit{{electionTerm,
		"func (t *Term) Claim() string { return t.snapshot().Claim }",
		"func (t *Term) Claim() string {\n	if MUTANT {\n		return \"\"\n	}\n	return t.snapshot().Claim\n}"}}},
	{"restored store not noticed", []edit{{electionCalls,
		"	if err == nil && convert.ResourceVersionDecreased(",
		"	if !MUTANT && err == nil && convert.ResourceVersionDecreased("}}},
	// Publication.
	{"objects written without a check", []edit{{children,
		"maxParallelWrites {\n		if err := p.fence.Check(ctx); err != nil {\n			return err\n		}\n",
		"maxParallelWrites {\n		if !MUTANT {\n			if err := p.fence.Check(ctx); err != nil {\n				return err\n			}\n		}\n"}}},
	{"objects written after a failed check", []edit{{children, // Matches the text that the previous mutant inserts.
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
	{"promotion without verification", []edit{{retain,
		"	if verdict.State != checkpoint.Verified ||",
		"	if MUTANT {\n		return nil\n	}\n	if verdict.State != checkpoint.Verified ||"}}},
	{"collection deletes referenced files", []edit{{promote,
		"		return !named[c.key()] && p.isShared(c)\n",
		"		return (!named[c.key()] || MUTANT) && p.isShared(c)\n"}}},
	{"collection deletes promoted checkpoints", []edit{{promote,
		"		if !isPromoted(pointers, cfg) && !(",
		"		if (!isPromoted(pointers, cfg) || MUTANT) && !("}}},
	{"publication continues while blocked", []edit{{publishStep,
		"	if !blocked {\n",
		"	if !blocked || MUTANT {\n"}, {publishStep,
		"	if blocked {\n		return errBlocked",
		"	if blocked && !MUTANT {\n		return errBlocked"}}},
	{"deletion without preconditions", []edit{{kinds,
		"	return c.kind.do(ctx, c.kind.client.Delete()",
		"	if MUTANT {\n		options.Preconditions = nil\n	}\n	return c.kind.do(ctx, c.kind.client.Delete()"}}},
	// Configuration checks.
	{"refused output treated as accepted", []edit{{validate,
		"	case verdict.Outcome == haproxycheck.Valid:",
		"	case verdict.Outcome == haproxycheck.Valid || MUTANT:"}}},
	{"every output inherits acceptance", []edit{{validate,
		"base != nil && plan.InheritsValidation(",
		"base != nil && MUTANT || base != nil && plan.InheritsValidation("}}},
	// The rules of package quarantine, by number.
	{"inputs: rule 1: newest template not tried", []edit{{machine,
		"} else if source.loaded() && m.isDue(m.rejected, source) {",
		"} else if !MUTANT && source.loaded() && m.isDue(m.rejected, source) {"}}},
	{"inputs: rule 2: new template quarantines objects", []edit{{machine,
		"	r.wasBlocked, r.cold =",
		"	r.override = r.override || MUTANT && r.newTemplate\n	r.wasBlocked, r.cold ="}}},
	{"inputs: rule 2: no fallback to the last template", []edit{{machine,
		"in.Strict || in.LastKnownGood == nil {",
		"in.Strict || in.LastKnownGood == nil || MUTANT {"}}},
	{"inputs: rule 2: fallback in strict mode", []edit{{reconciler,
		"r.template.Spec.Recovery.Strict,\n",
		"r.template.Spec.Recovery.Strict && !MUTANT,\n"}}},
	{"inputs: rule 3: changed objects not searched", []edit{{round,
		"	case len(r.suspects) == 0:\n",
		"	case MUTANT:\n		r.phase = failed\n	case len(r.suspects) == 0:\n"}}},
	{"inputs: rule 3: older object loses a conflict", []edit{{search,
		"	// creationTimestamp has whole",
		"	if MUTANT {\n		a, b = b, a\n	}\n	// creationTimestamp has whole"}}},
	{"inputs: rule 4: unchanged objects quarantined", []edit{{machine,
		"	r.override = in.Override &&",
		"	r.override = MUTANT && !r.newTemplate || in.Override &&"}}},
	{"inputs: rule 4: local deletion blocks everyone", []edit{{round,
		"		case deletions[key.Namespace]:",
		"		case deletions[key.Namespace] && !MUTANT:"}}},
	{"inputs: rule 5: accepted revision not kept", []edit{{round,
		"			r.held[key] = change.Old\n",
		"			if r.held[key] = change.Old; MUTANT {\n				r.held[key] = nil\n			}\n"}}},
	{"inputs: rule 5: accepted revision not restored", []edit{{machine,
		"e != nil && e.Accepted != nil {",
		"e != nil && e.Accepted != nil && !MUTANT {"}}},
	{"inputs: rule 5: deleted revision served again", []edit{{round,
		"(change.New == nil || change.New.GetUID() != change.Old.GetUID())",
		"(change.New == nil || !MUTANT && change.New.GetUID() != change.Old.GetUID())"}}},
	{"inputs: rule 5: changed object not retried", []edit{{machine,
		"		if e.Rejected != nil && !render",
		"		if !MUTANT && e.Rejected != nil && !render"}}},
	{"inputs: rule 6: endpoints wait for the search", []edit{{endpoints,
		"	case !m.deployed ||",
		"	case MUTANT || !m.deployed ||"}}},
	{"inputs: rule 6: search rolls endpoints back", []edit{{endpoints,
		"range r.newerEndpoints {\n",
		"range r.newerEndpoints {\n		if MUTANT {\n			continue\n		}\n"}}},
	{"inputs: rule 7: served routes not compared", []edit{{validate,
		"	if attempt.MustKeepRoutes {",
		"	if attempt.MustKeepRoutes && !MUTANT {"}}},
	{"inputs: rule 8: override ignored", []edit{{reconciler,
		"		Override: r.isForced",
		"		Override: !MUTANT && r.isForced"}}},
	// Stored inputs.
	{"intent recorded without its Secrets", []edit{{storeParts,
		"	if stored.Has(p.template) {",
		"	if stored.Has(p.template) || MUTANT {"}}},
	{"input Secrets collected before the record", []edit{{storeRun,
		"	needed := s.pinned.Clone()\n",
		"	needed := s.pinned.Clone()\n	if MUTANT {\n		needed.Clear()\n	}\n"}}},
	{"claim drops the signature", []edit{{fencingClaim,
		"	intent.HMAC = last.HMAC //",
		"	if !MUTANT {\n		intent.HMAC = last.HMAC\n	} //"}}},
	{"claim drops the input references", []edit{{fencingClaim,
		"	intent.Inputs = last.Inputs\n",
		"	if !MUTANT {\n		intent.Inputs = last.Inputs\n	}\n"}}},
	{"inputs: older template stays referenced", []edit{{reconciler,
		"	inputs = r.intent.withFallbacks(",
		"	if MUTANT && inputs.Template == \"\" {\n		inputs.Template = r.intent.inputs.Template\n	}\n	inputs = r.intent.withFallbacks("}}},
	{"lost input Secret not rewritten", []edit{{storeRun,
		"(listErr != nil || secret != nil",
		"(MUTANT || listErr != nil || secret != nil"}}},
	{"inputs: versions recorded without a template", []edit{{storeParts,
		`listStored && refs.Template != "" {`,
		`listStored && (refs.Template != "" || MUTANT) {`}}},
	// A new leader's caches.
	{"inputs: stale objects rendered", []edit{{reconciler,
		"	r.inputs.watches.Relist()\n",
		"	if !MUTANT {\n		r.inputs.watches.Relist()\n	}\n"}}},
	{"inputs: stale template rendered", []edit{{reconciler,
		"	if affectsOutput(r.template, stored) {",
		"	if affectsOutput(r.template, stored) && !MUTANT {"}}},
	// Recovery.
	{"recovery without the final confirmation", []edit{{fleetRecover,
		"	bootstrap, err = f.confirmDecision(recoveryCtx, fleet, d)\n",
		"	if bootstrap, err = f.confirmDecision(recoveryCtx, fleet, d); MUTANT {\n		bootstrap, _ = checkAgreement(fleet, f.settings.Template.UID, nil)\n		err = nil\n	}\n"}}},
	{"intent recorded during recovery applies", []edit{{fleetTerm,
		"	if deployed != nil {\n",
		"	if deployed != nil || MUTANT {\n"}}},
	{"rehearsal without fleet agreement", []edit{{fleetDecide,
		"checkAgreement(fleet, f.settings.Template.UID, target); len(refusals) > 0 {\n		return nil, mergeRefusals(refusals)\n	}\n\n	// 4.",
		"checkAgreement(fleet, f.settings.Template.UID, target); len(refusals) > 0 && !(MUTANT && priority == haproxycheck.Rehearsal) {\n		return nil, mergeRefusals(refusals)\n	}\n\n	// 4."}, {fleetRehearse,
		"	fleet := f.observePods(ctx)\n",
		"	fleet := slices.DeleteFunc(f.observePods(ctx), func(o observation) bool { return MUTANT && o.state == nil })\n"}}},
	// Pods that fleet agreement ignores.
	{"agreement: strict mode ignores lost pods", []edit{{fleetIgnore,
		"	case o.strict:\n		return \"\"\n",
		"	case o.strict && !MUTANT:\n		return \"\"\n"}}},
	{"agreement: strict mode ignores lagging pods", []edit{{fleetIgnore,
		"	if o.strict || ",
		"	if o.strict && !MUTANT || "}}},
	{"agreement: mode is not rechecked", []edit{{fleetDecide,
		"j >= 0 && !strict {",
		"j >= 0 && (!strict || MUTANT) {"}}},
	{"agreement: readiness is not rechecked", []edit{{fleetDecide,
		"e.pod == o.pod }",
		"(e.pod == o.pod || MUTANT && e.pod.UID == o.pod.UID) }"}}},
	{"agreement: outdated container status trusted", []edit{{fleetIgnore,
		"(o.state == nil || !o.state.HAProxy.HasWorker())",
		"(MUTANT || o.state == nil || !o.state.HAProxy.HasWorker())"}}},
	{"agreement: Ready pod ignored", []edit{{fleetIgnore,
		"	case o.isUnreachable() && ",
		"	case o.isUnreachable() && MUTANT, o.isUnreachable() && "}}},
	{"agreement: responding pod ignored", []edit{{fleetIgnore,
		" o.isUnreachable() && o.pod.Status.NotReady",
		" (o.isUnreachable() || MUTANT) && o.pod.Status.NotReady"}}},
	{"agreement: NotReady pod ignored at once", []edit{{fleetIgnore,
		"o.notReadyFor >= notReadyGrace:",
		"(o.notReadyFor >= notReadyGrace || MUTANT):"}}},
	{"agreement: pod that is ahead ignored", []edit{{fleetIgnore,
		"token.Before(tokenAt(recorded))\n",
		"token.Before(tokenAt(recorded)) || MUTANT\n"}}},
	{"agreement: unverified lagging pod ignored", []edit{{fleetIgnore,
		"o.validate(templateUID) != nil || ",
		"o.validate(templateUID) != nil && (!MUTANT || o.state == nil) || "}}},
	{"agreement: worker of a lagging pod not checked", []edit{{fleetIgnore,
		"!runsAppliedPlan(o.state)",
		"!runsAppliedPlan(o.state) && !MUTANT"}}},
	{"agreement: plan of a lagging pod not compared", []edit{{fleetIgnore,
		"plan.DifferOnlyInServers(o.plan, target.Plan)",
		"(plan.DifferOnlyInServers(o.plan, target.Plan) || MUTANT)"}}},
	{"agreement: files of a lagging pod not compared", []edit{{fleetIgnore,
		"target.fileDifference(files) == \"\"",
		"(target.fileDifference(files) == \"\" || MUTANT)"}}},
	{"agreement: claim drops the position", []edit{{fencingClaim,
		"	intent.Recorded = last.Recorded\n",
		"	if !MUTANT {\n		intent.Recorded = last.Recorded\n	}\n"}}},
	// Reporting a recovery.
	{"recovery reported although no pod started", []edit{{fleetRecover,
		"	if launched {",
		"	if launched || MUTANT {"}}},
	{"recovery forgotten by the next leader", []edit{{fleetRecover,
		"|| len(recovered) == 0 {",
		"|| len(recovered) == 0 || MUTANT {"}}},
	// Drain and receipts.
	{"applies start after a drain", []edit{{fleetDeploy,
		"if f.drained.Load() {",
		"if f.drained.Load() && !MUTANT {"}}},
	{"drain without waiting for the deployment", []edit{{fleetTerm,
		"		if waiting == 0 {\n",
		"		if MUTANT {\n			return nil\n		}\n		if waiting == 0 {\n"}}},
	{"drain without publication", []edit{{leaderTerm,
		"	if err := t.publisher.Flush(ctx); err != nil {",
		"	if MUTANT {\n		return\n	}\n	if err := t.publisher.Flush(ctx); err != nil {"}}},
	{"Retained not updated while blocked", []edit{{"pkg/controller/observer.go",
		"	if !o.publisher.IsActive() {",
		"	if !o.publisher.IsActive() && !MUTANT {"}}},
	{"scheduled reload treated as a receipt", []edit{{fleetAnswer,
		"	case response.Mode != api.OutcomeScheduled:",
		"	case response.Mode != api.OutcomeScheduled || MUTANT:"}, {fleetAnswer,
		"	if !entry.Confirms(entry.Checksum, o.Plan.ID) {",
		"	if !entry.Confirms(entry.Checksum, o.Plan.ID) && !MUTANT {"}, {receipts,
		"	if !entry.Confirms(key.Checksum, key.PlanID) {",
		"	if !entry.Confirms(key.Checksum, key.PlanID) && !MUTANT {"}}},

	// Canary.
	{"canary: new template deployed without one", []edit{{rollout,
		"\tif r.canary.MayDeploy() ||",
		"\tif MUTANT || r.canary.MayDeploy() ||"}}},
	{"canary: applied without a record", []edit{{rollout,
		"\tif err := r.intent.syncCanary(ctx, &record); err != nil {",
		"\tif MUTANT {\n\t\tr.intent.canary = &record\n\t}\n\tif err := r.intent.syncCanary(ctx, &record); err != nil {"}}},
	{"canary: failure treated as success", []edit{{canaryMachine,
		"\tswitch m.detail = result.Detail; result.Outcome {",
		"\tif MUTANT {\n\t\tresult.Outcome = fencing.CanaryPassed\n\t}\n\tswitch m.detail = result.Detail; result.Outcome {"}}},
	{"canary: result applies to another revision", []edit{{canaryMachine,
		"\tif revision.Hash != m.revision.Hash ||",
		"\tif revision.Hash != m.revision.Hash && !(MUTANT && m.HoldsPod()) ||"}}},
	{"canary: claim drops the record", []edit{{fencingClaim,
		"\tintent.Canary, intent.RejectedCanaries = last.Canary, last.RejectedCanaries\n",
		"\tif !MUTANT {\n\t\tintent.Canary, intent.RejectedCanaries = last.Canary, last.RejectedCanaries\n\t}\n"}}},
	{"canary: successor forgets a rejection", []edit{{canaryMachine,
		"\tif stored.IsRejected() {",
		"\tif stored.IsRejected() && !MUTANT {"}}},
	{"canary: missing result treated as success", []edit{{fleetCanary,
		"\tm.needsApply = true //",
		"\tif MUTANT {\n\t\treturn fencing.CanaryResult{Outcome: fencing.CanaryPassed}\n\t}\n\tm.needsApply = true //"}}},
	{"canary: repeated although it may have begun", []edit{{fleetCanary,
		"\tif !mayHaveBegun(err) {",
		"\tif !mayHaveBegun(err) || MUTANT {"}}},
	{"canary: late apply not fenced", []edit{{fleetCanary,
		"\tm.needsApply = true //",
		"\tm.needsApply = !MUTANT //"}}},
	{"canary: pod reset with an old token", []edit{{fleetCanary,
		"\tm.minSequence = o.Sequence + 1\n",
		"\tif !MUTANT {\n\t\tm.minSequence = o.Sequence + 1\n\t}\n"}}},
	{"canary: pod never released", []edit{{rollout,
		"\tif !r.canary.HoldsPod() {",
		"\tif !r.canary.HoldsPod() && !MUTANT {"}}},
	{"canary: pod reset after it passed", []edit{{fleetCanary,
		"\treturn c != nil && c.Pod.UID == pod.UID",
		"\treturn !MUTANT && c != nil && c.Pod.UID == pod.UID"}}},
	{"canary: pod blocks recovery", []edit{{fleetCanary,
		"\t\tif record != nil && !o.strict",
		"\t\tif !MUTANT && record != nil && !o.strict"}}},
	{"canary: bootstrap pod not configured first", []edit{{rollout,
		"\tif r.lastGood != nil && blocked == nil &&",
		"\tif MUTANT && r.intent.current == nil {\n\t\treturn false\n\t}\n\tif r.lastGood != nil && blocked == nil &&"}}},
}

// directedTests names a simulation test for each mutant that random schedules reach too rarely. The
// mutant is caught if that test fails.
var directedTests = map[string]string{
	"canary: successor forgets a rejection":          "TestCanary_SurvivesLeaderCrashAtEveryStep",
	"canary: missing result treated as success":      "TestCanary_SurvivesAgentCrashAtEveryStep",
	"canary: repeated although it may have begun":    "TestCanary_SurvivesAgentCrashAtEveryStep",
	"canary: pod reset with an old token":            "TestCanary_PodIsResetAfterRevert",
	"canary: pod blocks recovery":                    "TestRecovery_IgnoresCanaryPod",
	"inputs: rule 3: older object loses a conflict":  "TestLeaderChange_OlderObjectWinsConflict",
	"inputs: rule 5: accepted revision not restored": "TestLeaderChange_QuarantinedRouteStays",
	"inputs: rule 5: deleted revision served again":  "TestRecreation_DeletedRouteIsNotServed",
	"inputs: older template stays referenced":        "TestLeaderChange_UnstoredTemplateRemovesNoRoute",
	"inputs: versions recorded without a template":   "TestLeaderChange_UnstoredTemplateRemovesNoRoute",
	"inputs: stale objects rendered":                 "TestLeaderChange_StaleCachesAreNotRendered",
	"lost input Secret not rewritten":                "TestInputSecrets_LostOnesAreRewritten",
	"agreement: strict mode ignores lost pods":       "TestRecovery_IgnoresLostAndStuckPodsUnlessStrict",
	"agreement: strict mode ignores lagging pods":    "TestRecovery_IgnoresLaggingPodUnlessStrict",
	"agreement: claim drops the position":            "TestRecovery_IgnoresLaggingPodUnlessStrict",
	"agreement: pod that is ahead ignored":           "TestRecovery_PodAheadOfRestoredStoreBlocks",
}

// unitTests is like directedTests, for the unit tests of each package. They cover what the
// simulation does not model, such as some pod states, metrics, and an attacker who edits a Lease.
var unitTests = map[string]map[string]string{
	"internal/checkpoint": {
		"base of a server delta loses its pointer": "TestNextPointers",
		"server delta gives another output":        "TestBase_ApplyRequiresIntendedOutput",
	},
	"pkg/controller/canary": {
		"canary: result applies to another revision": "TestMachine",
	},
	"pkg/controller": {
		"canary: late apply not fenced":              "TestCanary_TimeoutRejectsAndFencesLateApply",
		"canary: pod reset after it passed":          "TestCanary_OneWriteAcceptsRevision",
		"canary: bootstrap pod not configured first": "TestCanary_WaitsForPodAndBootstrapsItFirst",
		"server delta not moved to a new checkpoint": "TestServerDelta_FollowsNewCheckpoint",
		"server delta not authenticated":             "TestServerDelta_InvalidDeltaStartsNoPod",
		"digest of a server delta not checked":       "TestServerDelta_InvalidDeltaStartsNoPod",
		"strict mode recovers from a server delta":   "TestServerDelta_StrictModeUsesNone",
	},
	"pkg/controller/fleet": {
		"agreement: mode is not rechecked":               "TestRecovery_RechecksIgnoredPod",
		"agreement: readiness is not rechecked":          "TestRecovery_RechecksIgnoredPod",
		"agreement: outdated container status trusted":   "TestAgreement_IgnoresOnlyHarmlessPods",
		"agreement: responding pod ignored":              "TestAgreement_IgnoresOnlyHarmlessPods",
		"agreement: NotReady pod ignored at once":        "TestRecovery_ContinuesWhenLostPodHasBeenNotReadyLongEnough",
		"agreement: unverified lagging pod ignored":      "TestAgreement_IgnoresOnlyHarmlessPods",
		"agreement: worker of a lagging pod not checked": "TestAgreement_IgnoresOnlyHarmlessPods",
		"agreement: plan of a lagging pod not compared":  "TestAgreement_IgnoresOnlyHarmlessPods",
		"agreement: files of a lagging pod not compared": "TestAgreement_IgnoresOnlyHarmlessPods",
		"recovery reported although no pod started":      "TestRecovery_IsNotActiveIfRecheckStartsNoPod",
		"recovery forgotten by the next leader":          "TestRecovery_StaysActiveAfterLeaderChange",
		"applies start after a drain":                    "TestDrain_NoApplyStartsAfterwards",
	},
}
