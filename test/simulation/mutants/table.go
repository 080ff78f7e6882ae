package main

// mutant disables one safety check. If the check is deliberately duplicated, the mutant disables
// every copy, because disabling only one would not change behavior.
type mutant struct {
	name     string
	detector detector
	edits    []edit
}

// edit replaces old with new in a file. In new, MUTANT is a boolean expression that is true if
// this mutant is active.
type edit struct{ file, old, new string }

// detector says how a mutant is caught: by a test that must fail, or else by random schedules.
type detector struct {
	pkg, test string
	seed      uint64
}

// fromSeed runs random schedules. Start with a seed that has caught the mutant. If it no longer does, the next ones run.
func fromSeed(seed uint64) detector { return detector{pkg: simulationPackage, seed: seed} }

// directed names a test of the simulation, for a mutant that random schedules reach rarely.
func directed(test string) detector { return unit(simulationPackage, test) }

// unit names a test of another package, for a case that the simulation does not model.
func unit(pkg, test string) detector { return detector{pkg: pkg, test: test} }

const (
	simulationPackage = "test/simulation"
	streamsPackage    = "test/simulation/streams"
	storePackage      = "pkg/controller/inputstore"
	publishPackage    = "pkg/controller/publish"
	corePackage       = "pkg/controller/queue"
	controllerPackage = "pkg/controller"
	electionPackage   = "pkg/controller/election"
	fencingPackage    = "internal/stored/fencing"
	deltaPackage      = "internal/stored/delta"
	fleetPackage      = "pkg/controller/fleet"
	recoveryPackage   = "pkg/controller/recovery"

	agentFence     = "internal/proxy/agent/fence/fence.go"
	fencingIntent  = "internal/stored/fencing/intent.go"
	fencingOrigin  = "internal/stored/fencing/origin.go"
	inputSecret    = "internal/stored/convert/inputsecret.go"
	pointerRules   = "internal/stored/checkpoint/pointers.go"
	deltaCodec     = "internal/stored/delta/delta.go"
	deltaRecovery  = "pkg/controller/recovery/delta.go"
	deltaParent    = "pkg/controller/publish/parent.go"
	leaseClock     = "pkg/controller/recoveryonly/leaseclock.go"
	pinSelection   = "internal/stored/selection/pin.go"
	pinApplier     = "pkg/controller/pin/pin.go"
	pinRollback    = "pkg/controller/pin/rollback.go"
	templateWatch  = "pkg/controller/replica/templatewatch.go"
	fencingClaim   = "internal/stored/fencing/claim.go"
	fencingTaken   = "internal/stored/fencing/effective.go"
	electionTerm   = "pkg/controller/election/term.go"
	electionExits  = "pkg/controller/election/exits.go"
	electionCalls  = "pkg/controller/election/client.go"
	election       = "pkg/controller/election/election.go"
	fleetAnswer    = "pkg/controller/fleet/applyreport.go"
	fleetDecide    = "pkg/controller/recovery/decision.go"
	fleetDeploy    = "pkg/controller/fleet/deploy.go"
	fleetIgnore    = "pkg/controller/recovery/ignore.go"
	fleetRecover   = "pkg/controller/recovery/recovery.go"
	fleetRehearse  = "pkg/controller/recovery/rehearsal.go"
	fleetTerm      = "pkg/controller/fleet/fleet.go"
	children       = "pkg/controller/publish/children.go"
	kinds          = "pkg/controller/publish/clients.go"
	outputs        = "pkg/controller/publish/outputs.go"
	promote        = "pkg/controller/publish/promote.go"
	receipts       = "pkg/controller/publish/publisher.go"
	retain         = "pkg/controller/publish/checkpoint.go"
	secretCache    = "pkg/controller/publish/cache.go"
	verifier       = "pkg/controller/publish/verifier.go"
	publishStep    = "pkg/controller/publish/step.go"
	leaderTerm     = "pkg/controller/leader/leaderterm.go"
	recovery       = "pkg/controller/recoveryonly/recovery.go"
	storeParts     = "pkg/controller/inputstore/parts.go"
	storeRun       = "pkg/controller/inputstore/run.go"
	loop           = "pkg/controller/leader/loop.go"
	effects        = "pkg/controller/leader/effects.go"
	builder        = "pkg/controller/build/builder.go"
	coreCanary     = "pkg/controller/queue/canary.go"
	coreChanges    = "pkg/controller/queue/changes.go"
	coreGate       = "pkg/controller/queue/gate.go"
	routingExcess  = "internal/inspect/contents/excess.go"
	coreMachine    = "pkg/controller/queue/machine.go"
	coreEvaluation = "pkg/controller/queue/evaluation.go"
	corePods       = "pkg/controller/queue/pods.go"
	fleetMode      = "internal/stored/fleetmode/fleetmode.go"
	corePolicy     = "pkg/controller/queue/policy.go"
	coreVerdict    = "pkg/controller/queue/verdict.go"
	coreSplit      = "pkg/controller/queue/split.go"
	coreFallback   = "pkg/controller/queue/fallback.go"
	coreObjects    = "pkg/controller/queue/objects.go"
	coreReport     = "pkg/controller/queue/report.go"
	storeLoad      = "pkg/controller/inputstore/load.go"
	storePieces    = "pkg/controller/inputstore/pieces.go"
	stored         = "pkg/controller/leader/stored.go"
	fleetObserve   = "pkg/controller/fleet/observation.go"
	fencingCanary  = "internal/stored/fencing/canary.go"
	fleetCanary    = "pkg/controller/fleet/canary.go"
)

var transcripts = unit(corePackage, "TestTranscripts")

// mutants lists the safety checks whose removal the simulation must detect.
var mutants = []mutant{
	{"streams: new sender does not list", unit(streamsPackage, "TestSchedules"), []edit{{"internal/endpoints/sender/session.go",
		"case state.listed < max(1, s.requiredLists[w]):",
		"case state.listed < max(1, s.requiredLists[w]) && !MUTANT || state.listed == 0:"}}},
	{"streams: earlier sender does not list again", unit(streamsPackage, "TestFollower_ReturnsToStaleSenderWithoutOldAddresses"), []edit{{"internal/endpoints/follower/senders.go",
		"if s != c.followed {",
		"if s != c.followed && !MUTANT {"}}},
	{"streams: lagging sender is kept", unit(streamsPackage, "TestSchedules"), []edit{{"internal/endpoints/follower/senders.go",
		">= maxLag {",
		">= maxLag && !MUTANT {"}}},
	{"streams: unknown empties a backend", unit(streamsPackage, "TestSchedules"), []edit{{"internal/endpoints/follower/table.go",
		"after.unknown = true",
		"after.unknown = true\nif MUTANT {\nafter.answer = answer\n}"}}},
	// Fencing: epochs and claims.
	{"epoch not raised by a term", fromSeed(1), []edit{{fencingClaim,
		"	return nextEpoch(l.Epoch)\n",
		"	if MUTANT {\n		return max(l.Epoch, 1), nil\n	}\n	return nextEpoch(l.Epoch)\n"}, {fencingClaim,
		"	if floor := storedFloor(retained, election, t);",
		"	if floor := storedFloor(retained, election, t); !MUTANT &&"}}},
	{"agent accepts an earlier epoch", fromSeed(78), []edit{{agentFence,
		"	case epoch < floor:\n",
		"	case epoch < floor && MUTANT:\n	case epoch < floor:\n"}, {agentFence,
		"	if m.Token.Before(f.Token) {",
		"	if m.Token.Before(f.Token) && !(MUTANT && m.Token.LeaderEpoch < f.Floor()) {"}}},
	{"claim below a stored epoch", fromSeed(1), []edit{{fencingClaim,
		" !t.Standalone && floor >= t.Epoch {",
		" !t.Standalone && floor >= t.Epoch && !MUTANT {"}}},
	{"old copy of the intent not adopted", fromSeed(47), []edit{{fencingTaken,
		"	case sameTemplate && !claimOnly:",
		"	case sameTemplate && !claimOnly && !MUTANT:"}}},
	{"claim drops the recorded output", fromSeed(1), []edit{{fencingClaim,
		"\tintent.PlanID = last.PlanID\n\tintent.Checksum = last.Checksum\n",
		"\tif !MUTANT {\n\t\tintent.PlanID = last.PlanID\n\t\tintent.Checksum = last.Checksum\n\t}\n"}}},
	{"claim drops the position", fromSeed(1), []edit{{fencingClaim,
		"	intent.Recorded = last.Recorded\n",
		"	if !MUTANT {\n		intent.Recorded = last.Recorded\n	}\n"}}},
	// Fencing: recording the intent and checking the Leases.
	{"record without the second read", directed("TestScenarios/lease-deleted-while-recording"), []edit{{electionTerm,
		"			err = fencing.HoldsEpoch(election, t.snapshot())\n",
		"			if err = fencing.HoldsEpoch(election, t.snapshot()); MUTANT {\n				err = nil\n			}\n"}}},
	{"record without its claim", directed("TestScenarios/overtaken-while-recording"), []edit{{fencingIntent,
		"	if err := holdsClaim(retained, t); err != nil {\n		return Intent{}, false, err\n	}\n\n	intent = retained.Intent.Value\n",
		"	if err := holdsClaim(retained, t); err != nil && !(MUTANT && retained.Exists && retained.Intent.Err == nil) {\n		return Intent{}, false, err\n	}\n\n	intent = retained.Intent.Value\n"}}},
	{"lease released after another replica took it", directed("TestScenarios/release-races-a-new-leader"), []edit{{election,
		"			if err := fencing.Holds(convert.ElectionLease(lease), t.snapshot()); err != nil {",
		"			if err := fencing.Holds(convert.ElectionLease(lease), t.snapshot()); err != nil && (!MUTANT || lease == nil) {"}}},
	{"terms of one epoch look the same", unit(electionPackage, "TestClaim_DistinguishesTermsOfOneEpoch"), []edit{{electionTerm,
		"func (t *Term) Claim() string { return t.snapshot().Claim }",
		"func (t *Term) Claim() string {\n	if MUTANT {\n		return \"\"\n	}\n	return t.snapshot().Claim\n}"}}},
	{"restored store not noticed", directed("TestScenarios/store-restored-under-a-leader"), []edit{{electionCalls,
		"	if err == nil && convert.ResourceVersionDecreased(",
		"	if !MUTANT && err == nil && convert.ResourceVersionDecreased("}}},
	// Publication.
	{"objects written without a check", fromSeed(1), []edit{{children,
		"maxParallelWrites {\n		if err := p.fence.Check(ctx); err != nil {\n			return err\n		}\n",
		"maxParallelWrites {\n		if !MUTANT {\n			if err := p.fence.Check(ctx); err != nil {\n				return err\n			}\n		}\n"}}},
	{"objects written after a failed check", fromSeed(2), []edit{{children, // Matches the text that the previous mutant inserts.
		"err != nil {\n				return err\n			}\n		}\n		if err := context.Cause(ctx)",
		"err != nil && !MUTANT {\n				return err\n			}\n		}\n		if err := context.Cause(ctx)"}}},
	{"status written without a check", fromSeed(1), []edit{{outputs,
		"	if err := p.fence.Check(ctx); err != nil {\n		return nil, false, err\n	}\n\n	updated, err :=",
		"	if !MUTANT {\n		if err := p.fence.Check(ctx); err != nil {\n			return nil, false, err\n		}\n	}\n\n	updated, err :="}}},
	{"checkpoint deleted without a check", fromSeed(2), []edit{{promote,
		"			if err := p.fence.Check(ctx); err != nil {\n				return err\n			}\n\n			gone, err :=",
		"			if !MUTANT {\n				if err := p.fence.Check(ctx); err != nil {\n					return err\n				}\n			}\n\n			gone, err :="}}},
	{"promotion before the receipt is stored", fromSeed(1), []edit{{retain,
		"		changed := setReferences(c, refs)\n		return setReceipt(c, r.receipt, r.encoded) || changed\n",
		"		changed := setReferences(c, refs)\n		return !MUTANT && setReceipt(c, r.receipt, r.encoded) || changed\n"}}},
	{"intended checkpoint dropped", directed("TestScenarios/return-precedes-a-promotion"), []edit{{pointerRules,
		"p.Checksum == r.IntendedChecksum",
		"!MUTANT && p.Checksum == r.IntendedChecksum"}}},
	{"promotion without verification", directed("TestScenarios/file-lost-before-verification"), []edit{{retain,
		"	if verdict.State != checkpoint.Verified ||",
		"	if MUTANT {\n		return nil\n	}\n	if verdict.State != checkpoint.Verified ||"}}},
	{"collection deletes referenced files", fromSeed(1), []edit{{promote,
		"		return !referenced.Has(c.key()) && p.isShared(c)\n",
		"		return (!referenced.Has(c.key()) || MUTANT) && p.isShared(c)\n"}}},
	{"collection deletes promoted checkpoints", fromSeed(2), []edit{{promote,
		"		if !isPromoted(pointers, cfg) && !holdsIntended",
		"		if (!isPromoted(pointers, cfg) || MUTANT) && !holdsIntended"}}},
	{"publication continues while blocked", directed("TestScenarios/receipt-while-blocked"), []edit{{publishStep,
		"	if !blocked {\n",
		"	if !blocked || MUTANT {\n"}, {publishStep,
		"	if blocked {\n		return errBlocked",
		"	if blocked && !MUTANT {\n		return errBlocked"}}},
	{"cache: modified Secret not read again", unit(publishPackage, "TestSecrets_PublicationRepairsSecretWithNewVersion"), []edit{{secretCache,
		"known.GetResourceVersion() != listed.GetResourceVersion()",
		"!MUTANT && known.GetResourceVersion() != listed.GetResourceVersion()"}}},
	{"cache: verdict reused for modified files", unit(publishPackage, "TestDamage_IsRepairedAndReported"), []edit{{verifier,
		"reflect.DeepEqual(b, v.bundle)",
		"reflect.DeepEqual(b, v.bundle) || MUTANT && reflect.DeepEqual(b.Checkpoint, v.bundle.Checkpoint)"}}},
	{"deletion without preconditions", fromSeed(2), []edit{{kinds,
		"	return c.kind.do(ctx, c.kind.client.Delete()",
		"	if MUTANT {\n		options.Preconditions = nil\n	}\n	return c.kind.do(ctx, c.kind.client.Delete()"}}},
	// Configuration checks.
	{"refused output treated as accepted", directed("TestRecreation_DeletedRouteIsNotServed"), []edit{{builder,
		"\tswitch verdict.Outcome {",
		"\tif MUTANT {\n\t\tverdict.Outcome = check.Valid\n\t}\n\tswitch verdict.Outcome {"}}},
	{"every output inherits acceptance", directed("TestRecreation_DeletedRouteIsNotServed"), []edit{{builder,
		"if inherit.Validation(",
		"if MUTANT || inherit.Validation("}}},
	// The queue.
	{"queue: failed batch not split", transcripts, []edit{{coreVerdict,
		"case b.size() > 1",
		"case b.size() > 1 && !MUTANT"}}},
	{"queue: held edit loses its proven revision", directed("TestLeaderChange_HeldRouteStays"), []edit{{coreEvaluation,
		"undone[key] = c.Old\n",
		"undone[key] = c.Old\nif MUTANT {\nundone[key] = nil\n}\n"}}},
	{"queue: held revisions hidden from the render", unit(corePackage, "TestMachine_RendersWaitingAndHeldRevisionsApart"), []edit{{coreEvaluation,
		"return held.Has(render.KeyOf(resource, o))",
		"return held.Has(render.KeyOf(resource, o)) && !MUTANT"}}},
	{"queue: holding causes no render", unit(corePackage, "TestMachine_RendersWaitingAndHeldRevisionsApart"), []edit{{coreChanges,
		"rendered.Equal(held.Delete(nil))",
		"(rendered.Equal(held.Delete(nil)) || MUTANT)"}}},
	{"queue: edit of a held change not retried", directed("TestIsolation_NoNamespaceDelaysAnother/object_that_pods_reject"), []edit{{coreChanges,
		"ContentHash(next.New) != c.failedHash",
		"ContentHash(next.New) != c.failedHash && !MUTANT"}}},
	{"queue: change held although the base fails", transcripts, []edit{{coreVerdict,
		"m.isBaseChecked() && !isCostly(failure)",
		"(m.isBaseChecked() && !isCostly(failure) || MUTANT)"}}},
	{"queue: deletion of a Secret held", directed("TestSecretDeletion_HarmsOnlyItsNamespace"), []edit{{coreChanges,
		"!mayOutliveDeletion(d.Old)",
		"(!MUTANT || IsStub(d.Old)) && !mayOutliveDeletion(d.Old)"}}},
	{"queue: required deletion not held", directed("TestHeldDeletion_RemovesNoRoute"), []edit{{coreObjects,
		"return !IsStub(o)",
		"return !IsStub(o) && !MUTANT"}}},
	{"queue: new UID taken for an edit", directed("TestRecreation_DeletedRouteIsNotServed"), []edit{{coreObjects,
		"c.New.GetUID() != c.Old.GetUID()",
		"c.New.GetUID() != c.Old.GetUID() && !MUTANT"}}},
	{"queue: Ingress precedes its Service", transcripts, []edit{{coreSplit,
		"render.TraitsOf(o).Role == model.RoleRoutes",
		"render.TraitsOf(o).Role == model.RoleRoutes && !MUTANT"}}},
	{"queue: failed template not held", directed("TestEndpoints_ArriveUnderBrokenTemplate"), []edit{{coreFallback,
		"m.latest.Policy.Mode.HoldsTemplate()",
		"m.latest.Policy.Mode.HoldsTemplate() && !MUTANT"}}},
	{"queue: template held in strict mode", transcripts, []edit{{fleetMode,
		"HoldsTemplate() bool { return m == Default",
		"HoldsTemplate() bool { return m == Default || MUTANT"}}},
	{"queue: strict mode blocks only after the last fallback", unit(corePackage, "TestMachine_StrictModeIsBlockedBetweenFallbacks"), []edit{{coreReport,
		"!m.latest.Policy.Mode.HoldsTemplate():",
		"!m.latest.Policy.Mode.HoldsTemplate() && !MUTANT:"}}},
	{"queue: blocked leader ignores a repair", directed("TestSecretDeletion_IsReportedWhileBlocked"), []edit{{coreFallback,
		"!m.hasReached(m.blocked.retryBlockedAt())",
		"(!m.hasReached(m.blocked.retryBlockedAt()) || MUTANT)"}}},
	{"queue: waiting changes not reported", directed("TestSecretDeletion_IsReportedWhileBlocked"), []edit{{coreReport,
		"if m.base.Objects == nil",
		"if m.base.Objects == nil || MUTANT"}}},
	{"queue: installation deployed in parts", transcripts, []edit{{coreVerdict,
		"if len(m.queue) == 0",
		"if len(m.queue) == 0 || MUTANT"}}},
	{"queue: lost inputs taken for an installation", directed("TestWrongClass_RemovesNoRoute"), []edit{{coreMachine,
		"e.Served.Table == nil",
		"(e.Served.Table == nil || MUTANT)"}}},
	// The removal check.
	{"gate: deletion blocks its own namespace", directed("TestSecretDeletion_HarmsOnlyItsNamespace"), []edit{{coreFallback,
		"m.namespacesWithDeletions().Has(key.Namespace)",
		"m.namespacesWithDeletions().Has(key.Namespace) && !MUTANT"}}},
	{"gate: every omission is excused", directed("TestSecretDeletion_IsReportedWhileBlocked"), []edit{{coreFallback,
		"slices.Contains(m.unverified, key)",
		"(slices.Contains(m.unverified, key) || MUTANT)"}}},
	{"gate: new release removes any number", unit(corePackage, "TestGate_LimitsRemovalsOfNewRelease"), []edit{{coreGate,
		"|| m.otherRelease",
		"|| m.otherRelease && !MUTANT"}}},
	{"gate: typo removes the default certificate", unit(controllerPackage, "TestDefaultCertificate_MisspelledNameIsHeld"), []edit{{coreGate,
		`if secret == "" {`,
		`if secret == "" || MUTANT {`}}},
	{"gate: omission removes routes", directed("TestSecretDeletion_IsReportedWhileBlocked"), []edit{{coreGate,
		"loss.IsEmpty() {\n\t\treturn nil",
		"MUTANT || loss.IsEmpty() {\n\t\treturn nil"}}},
	{"gate: template removes any number", directed("TestWrongClass_RemovesNoRoute"), []edit{{routingExcess,
		"\tif len(excess) == 0 {",
		"\tif len(excess) == 0 || MUTANT {"}}},
	{"gate: one removal refused", directed("TestNarrowTemplate_MayRemoveOneRoute"), []edit{{routingExcess,
		"(removed > 1 || ",
		"(MUTANT || removed > 1 || "}}},
	{"gate: last removal allowed", unit(corePackage, "TestGate_LastRouteIsRemovedOnlyInStrictMode"), []edit{{routingExcess,
		"count.after == 0)",
		"count.after == 0 && !MUTANT)"}}},
	{"gate: unknown template not charged", directed("TestWrongClass_RemovesNoRoute"), []edit{{coreGate,
		"m.mustCheckRemovals(ev) && (len(refusals) == 0",
		"m.mustCheckRemovals(ev) && (len(refusals) == 0 && !MUTANT"}}},
	{"gate: percentage applies in strict mode", unit(corePackage, "TestGate_LastRouteIsRemovedOnlyInStrictMode"), []edit{{fleetMode,
		"LimitsRemovals() bool { return m == Default",
		"LimitsRemovals() bool { return m == Default || MUTANT"}}},
	{"gate: override ignored", directed("TestOverride_DeploysRefusedTemplate"), []edit{{corePolicy,
		"\treturn value != \"\" && ",
		"\treturn !MUTANT && value != \"\" && "}}},
	{"gate: override never ends", directed("TestOverride_PermitsOneRefusalOnce"), []edit{{corePolicy,
		"overrideHash() string { return",
		"overrideHash() string { if MUTANT { return \"\" }; return"}}},
	{"gate: unused override never expires", unit(controllerPackage, "TestOverride_ExpiresWithItsRefusal"), []edit{{coreGate,
		"&& !m.mayHaveRefusal()",
		"&& !m.mayHaveRefusal() && !MUTANT"}}},
	// Served certificates.
	{"certificates: not kept from memory", directed("TestRenewal_UnusableCertificateKeepsServedOne"), []edit{{builder,
		"options.Certificates = a.Served.Certificates",
		"if !MUTANT || a.Intended == nil { options.Certificates = a.Served.Certificates }"}}},
	{"certificates: not kept from the checkpoint", directed("TestRenewal_UnusableCertificateKeepsServedOne"), []edit{{effects,
		"served := l.served.load()",
		"served := l.served.load()\n\tif l.checkpoints.Served() != nil && MUTANT {\n\t\tserved = new(ServedMemory).load()\n\t}"}}},
	// The three outcomes.
	{"Valid: inputs proven without a receipt", directed("TestIsolation_NoNamespaceDelaysAnother"), []edit{{corePods,
		"m.unproven[0].sequence <= loaded {",
		"(m.unproven[0].sequence <= loaded || MUTANT) {"}}},
	{"Valid: receipt proves nothing", transcripts, []edit{{corePods,
		"m.proven = m.unproven[0]",
		"if !MUTANT {\nm.proven = m.unproven[0]\n}"}}},
	{"Invalid: rejection by all pods ignored", directed("TestIsolation_NoNamespaceDelaysAnother/object_that_pods_reject"), []edit{{corePods,
		"if answered",
		"if answered && !MUTANT"}}},
	{"Undecided: timeout rejects", directed("TestTimeouts_RejectNothing"), []edit{{builder,
		"Undecided: true, Reason: ReasonCheckUnfinished,",
		"Undecided: !MUTANT, Reason: ReasonCheckUnfinished,"}}},
	{"Invalid: rejected batch sent to all pods again", transcripts, []edit{{coreCanary,
		"!ev.needsCanary",
		"(!ev.needsCanary || MUTANT)"}}},
	{"Undecided: one pod rejects for all", unit(corePackage, "TestMachine_WaitsForAnswerToNewerOutput"), []edit{{corePods,
		"pod.Answered < awaited",
		"pod.Answered < awaited && !MUTANT"}}},
	{"Undecided: lost canary rejects", directed("TestCanary_SurvivesAgentCrashAtEveryStep"), []edit{{coreCanary,
		"m.canary.Attempts < maxUndecidedCanaries",
		"m.canary.Attempts < maxUndecidedCanaries && !MUTANT"}}},
	{"Undecided: another HAProxy version rejects", transcripts, []edit{{corePods,
		"\treturn branch.FindString(podVersion)",
		"\treturn MUTANT || branch.FindString(podVersion)"}}},
	// Stored inputs.
	{"store: unstored template referenced", directed("TestLeaderChange_UnstoredTemplateRemovesNoRoute"), []edit{{storeParts,
		"!stored.Has(refs.Template)",
		"!stored.Has(refs.Template) && !MUTANT"}}},
	{"store: unstored objects referenced", directed("TestLeaderChange_UnstoredTemplateRemovesNoRoute"), []edit{{storeParts,
		"refs.Index = \"\"",
		"if !MUTANT {\nrefs.Index = \"\"\n}"}}},
	{"store: Secrets collected before the record", unit(storePackage, "TestStore_KeepsSecretsOfUnconfirmedWrite"), []edit{{storeRun,
		"needed := s.referenced.Clone()\n",
		"needed := s.referenced.Clone()\nif MUTANT {\nneeded.Clear()\n}\n"}}},
	{"claim drops the signature", fromSeed(2), []edit{{fencingClaim,
		"	intent.HMAC = last.HMAC //",
		"	if !MUTANT {\n		intent.HMAC = last.HMAC\n	} //"}}},
	{"claim drops the input references", fromSeed(1), []edit{{fencingClaim,
		"	intent.Inputs = last.Inputs\n",
		"	if !MUTANT {\n		intent.Inputs = last.Inputs\n	}\n"}}},
	{"store: older inputs stay referenced", directed("TestLeaderChange_UnstoredTemplateRemovesNoRoute"), []edit{{stored,
		"\trefs.Release = ",
		"if MUTANT && refs.Template == \"\" {\nrefs = l.intent.inputs\n}\n\trefs.Release = "}}},
	{"store: lost Secret not rewritten", directed("TestInputSecrets_LostOnesAreRewritten"), []edit{{storeRun,
		"|| hasFreshList &&",
		"|| hasFreshList && !MUTANT &&"}}},
	{"store: objects not restored", directed("TestLeaderChange_HeldRouteStays"), []edit{{storeLoad,
		"if refs.Index != \"\"",
		"if refs.Index != \"\" && !MUTANT"}}},
	{"store: lost piece ignored", directed("TestLeaderChange_LostInputSecretRemovesNoRoute"), []edit{{storeLoad,
		"!l.decode(ctx, what, reference, &entries)",
		"!l.decode(ctx, what, reference, &entries) && !MUTANT"}}},
	{"store: content of Secrets stored", unit(storePackage, "TestStore_KeepsOnlyHashesOfSecretsEndpointsAndExcess"), []edit{{storePieces,
		"e.Kind != \"Secret\"",
		"(e.Kind != \"Secret\" || MUTANT)"}}},
	// A new leader's caches.
	{"inputs: stale objects rendered", directed("TestLeaderChange_StaleCachesAreNotRendered"), []edit{{loop,
		"\tl.revisions.inputs.watches.Relist()\n",
		"\tif !MUTANT {\n\t\tl.revisions.inputs.watches.Relist()\n\t}\n"}}},
	{"inputs: stale template rendered", directed("TestLeaderChange_StaleCachesAreNotRendered"), []edit{{stored,
		"replica.AffectsOutput(l.revisions.template, stored)",
		"replica.AffectsOutput(l.revisions.template, stored) && !MUTANT"}}},
	// Recovery.
	{"recovery without the final confirmation", unit(recoveryPackage, "TestRecovery_RechecksIgnoredPod"), []edit{{fleetRecover,
		"	bootstrap, err = r.confirmDecision(recoveryCtx, observed, d)\n",
		"	if bootstrap, err = r.confirmDecision(recoveryCtx, observed, d); MUTANT {\n		bootstrap, _ = checkAgreement(observed, r.config.Template.UID, nil)\n		err = nil\n	}\n"}}},
	{"intent recorded during recovery applies", fromSeed(28), []edit{{fleetTerm,
		"	if f.Deployed() != nil {\n",
		"	if f.Deployed() != nil || MUTANT {\n"}}},
	{"rehearsal without fleet agreement", directed("TestRecovery_UnreachableReadyPodBlocks"), []edit{{fleetDecide,
		"checkAgreement(observed, r.config.Template.UID, target); len(refusals) > 0 {\n		return nil, mergeRefusals(refusals)\n	}\n\n	// 4.",
		"checkAgreement(observed, r.config.Template.UID, target); len(refusals) > 0 && !(MUTANT && priority == check.Rehearsal) {\n		return nil, mergeRefusals(refusals)\n	}\n\n	// 4."}, {fleetRehearse,
		"	observed := r.observePods(ctx, r.maxStateAge())\n",
		"	observed := slices.DeleteFunc(r.observePods(ctx, r.maxStateAge()), func(o observation) bool { return MUTANT && o.state == nil })\n"}}},
	// Pods that fleet agreement ignores.
	{"agreement: strict mode ignores lost pods", directed("TestRecovery_IgnoresLostAndStuckPodsUnlessStrict"), []edit{{fleetIgnore,
		"	case !o.mode.IgnoresHarmlessPods():\n		return \"\"\n",
		"	case !o.mode.IgnoresHarmlessPods() && !MUTANT:\n		return \"\"\n"}}},
	{"agreement: mode is not rechecked", unit(recoveryPackage, "TestRecovery_RechecksIgnoredPod"), []edit{{fleetDecide,
		"j >= 0 && mode.IgnoresHarmlessPods() {",
		"j >= 0 && (mode.IgnoresHarmlessPods() || MUTANT) {"}}},
	{"agreement: readiness is not rechecked", unit(recoveryPackage, "TestRecovery_RechecksIgnoredPod"), []edit{{fleetDecide,
		"e.pod == o.pod }",
		"(e.pod == o.pod || MUTANT && e.pod.UID == o.pod.UID) }"}}},
	{"agreement: outdated container status trusted", unit(recoveryPackage, "TestAgreement_IgnoresOnlyHarmlessPods"), []edit{{fleetIgnore,
		"(o.state == nil || !o.state.HAProxy.HasWorker())",
		"(MUTANT || o.state == nil || !o.state.HAProxy.HasWorker())"}}},
	{"agreement: Ready pod ignored", directed("TestRecovery_UnreachableReadyPodBlocks"), []edit{{fleetIgnore,
		"	case o.isUnreachable() && ",
		"	case o.isUnreachable() && MUTANT, o.isUnreachable() && "}}},
	{"agreement: responding pod ignored", unit(recoveryPackage, "TestAgreement_IgnoresOnlyHarmlessPods"), []edit{{fleetIgnore,
		" o.isUnreachable() && o.pod.Status.NotReady",
		" (o.isUnreachable() || MUTANT) && o.pod.Status.NotReady"}}},
	{"agreement: NotReady pod ignored at once", unit(recoveryPackage, "TestRecovery_ContinuesWhenLostPodHasBeenNotReadyLongEnough"), []edit{{fleetIgnore,
		"o.notReadyFor >= notReadyGrace:",
		"(o.notReadyFor >= notReadyGrace || MUTANT):"}}},
	// Reporting a recovery.
	{"recovery reported although no pod started", unit(recoveryPackage, "TestRecovery_IsNotActiveIfRecheckStartsNoPod"), []edit{{fleetRecover,
		"	if launched {",
		"	if launched || MUTANT {"}}},
	{"recovery forgotten by the next leader", unit(recoveryPackage, "TestRecovery_StaysActiveAfterLeaderChange"), []edit{{fleetRecover,
		"|| len(recovered) == 0 {",
		"|| len(recovered) == 0 || MUTANT {"}}},
	// Drain and receipts.
	{"applies start after a drain", unit(fleetPackage, "TestDrain_NoApplyStartsAfterwards"), []edit{{fleetDeploy,
		"if f.drained.Load() {",
		"if f.drained.Load() && !MUTANT {"}}},
	{"drain without waiting for the deployment", directed("TestDrain_WaitsForScheduledReload"), []edit{{fleetTerm,
		"		if waiting == 0 {\n",
		"		if MUTANT {\n			return nil\n		}\n		if waiting == 0 {\n"}}},
	{"drain without publication", directed("TestDrain_WaitsForScheduledReload"), []edit{{leaderTerm,
		"	if err := t.publisher.Flush(ctx); err != nil {",
		"	if MUTANT {\n		return\n	}\n	if err := t.publisher.Flush(ctx); err != nil {"}}},
	{"Retained not updated while blocked", fromSeed(6), []edit{{"pkg/controller/leader/observer.go",
		"	if !o.publisher.IsActive() || o.reporter.IsBlocked() {",
		"	if (!o.publisher.IsActive() || o.reporter.IsBlocked()) && !MUTANT {"}}},
	{"scheduled reload treated as a receipt", directed("TestDrain_WaitsForScheduledReload"), []edit{{fleetAnswer,
		"	case response.Mode != api.OutcomeScheduled:",
		"	case response.Mode != api.OutcomeScheduled || MUTANT:"}, {fleetAnswer,
		"	if !entry.Confirms(entry.Checksum, o.PlanID()) {",
		"	if !entry.Confirms(entry.Checksum, o.PlanID()) && !MUTANT {"}, {receipts,
		"	if !entry.Confirms(key.Checksum, key.PlanID) {",
		"	if !entry.Confirms(key.Checksum, key.PlanID) && !MUTANT {"}}},

	// Canary.
	{"canary: new template deployed without one", directed("TestCanary_SurvivesAgentCrashAtEveryStep"), []edit{{coreCanary,
		"m.latest.Policy.Mode.RunsCanary()",
		"m.latest.Policy.Mode.RunsCanary() && !MUTANT"}}},
	{"canary: new library deployed without one", directed("TestUpgrade_SurvivesLeaderCrash"), []edit{{coreCanary,
		"ev.output.ID.PlanID != m.base.PlanID",
		"ev.output.ID.PlanID != m.base.PlanID && !(MUTANT && m.isUpgrading())"}}},
	{"canary: applied without a record", directed("TestCanary_SurvivesAgentCrashAtEveryStep"), []edit{{effects,
		"\t\terr = l.intent.syncCanary(life.untilLost, &record)\n",
		"\t\tif !MUTANT {\n\t\t\terr = l.intent.syncCanary(life.untilLost, &record)\n\t\t}\n"}}},
	{"canary: failure treated as success", directed("TestCanary_SurvivesAgentCrashAtEveryStep"), []edit{{coreCanary,
		"\tcase result.Outcome == fencing.CanaryPassed:",
		"\tcase result.Outcome == fencing.CanaryPassed || MUTANT:"}}},
	{"canary: rejection applies to another revision", directed("TestCanary_TemplateThatKillsAgentsIsRejected"), []edit{{fencingCanary,
		"last.Template == template",
		"(last.Template == template || MUTANT)"}}},
	{"canary: claim drops the record", directed("TestCanary_SurvivesLeaderCrashAtEveryStep"), []edit{{fencingClaim,
		"\tintent.Canary = last.Canary\n",
		"\tif !MUTANT {\n\t\tintent.Canary = last.Canary\n\t}\n"}}},
	{"canary: successor forgets a rejection", directed("TestCanary_SurvivesAgentCrashAtEveryStep"), []edit{{coreMachine,
		"\tif stored.Proven != nil {",
		"if MUTANT {\nm.canary = nil\n}\n\tif stored.Proven != nil {"}}},
	{"canary: missing result treated as success", directed("TestCanary_SurvivesAgentCrashAtEveryStep"), []edit{{fleetCanary,
		"\tw.needsApply = true //",
		"\tif MUTANT {\n\t\treturn fencing.CanaryResult{Outcome: fencing.CanaryPassed}\n\t}\n\tw.needsApply = true //"}}},
	{"canary: repeated although it may have begun", directed("TestCanary_TemplateThatKillsAgentsIsRejected"), []edit{{fleetCanary,
		"\tif !mayHaveBegun(err) {",
		"\tif !mayHaveBegun(err) || MUTANT {"}}},
	{"traffic: first trial forgotten", unit(controllerPackage, "TestObservation_RejectsAfterTwoTrials"), []edit{{coreCanary,
		"\t\trecord.Lockout = last.Lockout\n",
		"\t\tif !MUTANT {\n\t\t\trecord.Lockout = last.Lockout\n\t\t}\n"}}},
	{"traffic: first trial rejects", unit(controllerPackage, "TestObservation_OneFailureDoesNotReject"), []edit{{fleetObserve,
		"if c.Earlier.IsZero() {",
		"if c.Earlier.IsZero() && !MUTANT {"}}},
	{"traffic: repeat not observed", unit(controllerPackage, "TestObservation_SuccessorRepeatsOnSamePodThatIsNoLongerBusy"), []edit{{fleetObserve,
		"case c.Earlier.IsZero():",
		"case c.Earlier.IsZero() || MUTANT:"}}},
	{"traffic: rollback waits", unit(controllerPackage, "TestObservation_DoesNotDelayRollback"), []edit{{fleetCanary,
		"f.canary.interrupt != nil",
		"f.canary.interrupt != nil && !MUTANT"}}},
	{"canary: late apply not fenced", unit(controllerPackage, "TestCanary_TimeoutTriesAnotherPodAndFencesLateApply"), []edit{{fleetCanary,
		"\tw.needsApply = true //",
		"\tw.needsApply = !MUTANT //"}}},
	{"canary: pod reset with an old token", directed("TestCanary_PodIsResetAfterRevert"), []edit{{fleetCanary,
		"\tw.minSequence = o.Sequence + 1\n",
		"\tif !MUTANT {\n\t\tw.minSequence = o.Sequence + 1\n\t}\n"}}},
	{"canary: pod never released", directed("TestCanary_PodIsResetAfterRevert"), []edit{{effects,
		"\t\tif !e.HoldsPod {",
		"\t\tif !e.HoldsPod && !MUTANT {"}}},
	{"canary: pod reset after it passed", unit(controllerPackage, "TestCanary_OneWriteAcceptsRevision"), []edit{{fleetCanary,
		"\treturn passed && c.Pod.UID == pod.UID",
		"\treturn !MUTANT && passed && c.Pod.UID == pod.UID"}}},
	{"recovery controller: leads in strict mode", directed("TestRecoveryController_StartsPodExceptInStrictMode"), []edit{{recovery,
		"return template.Spec.Mode().RecoversWithoutLeader() &&",
		"return (MUTANT || template.Spec.Mode().RecoversWithoutLeader()) &&"}}},
	{"recovery controller: waits for a dead leader", directed("TestRecoveryController_StartsPodExceptInStrictMode"), []edit{{recovery,
		"if !lease.Spec.RenewTime.Equal(r.renewed.Spec.RenewTime) {",
		"if MUTANT || !lease.Spec.RenewTime.Equal(r.renewed.Spec.RenewTime) {"}}},
	{"pin: renamed backend blocks resuming", unit(controllerPackage, "TestPin_ResumesWithRenamedBackendAndInvalidObject"), []edit{{coreGate,
		"} else {\n\t\tloss = ",
		"} else if !MUTANT {\n\t\tloss = "}}},
	{"pin: outdated pin applied", unit(controllerPackage, "TestPin_RemovedPinInOutdatedCacheIsNotApplied"), []edit{{pinApplier,
		"a.checkPinIsCurrent(driverCtx); err != nil",
		"a.checkPinIsCurrent(driverCtx); err != nil && !MUTANT"}}},
	{"pin: outdated follower renders", unit(controllerPackage, "TestPin_FollowerWithOutdatedCacheDoesNotRender"), []edit{{templateWatch,
		"before.Annotations[v1alpha1.AnnotationPin] !=",
		"!MUTANT && before.Annotations[v1alpha1.AnnotationPin] !="}}},
	{"pin: checkpoint not verified", unit(controllerPackage, "TestPin_RefusesUnverifiedCheckpoint/no_receipt"), []edit{{pinSelection,
		"&verdict); refusal != nil",
		"&verdict); refusal != nil && !MUTANT"}}},
	{"pin: not checked with HAProxy", unit(controllerPackage, "TestPin_RecordsNothingUntilHAProxyAccepts"), []edit{{pinApplier,
		"CheckPinned(ctx, pinned, a.Priority); err != nil",
		"CheckPinned(ctx, pinned, a.Priority); err != nil && !MUTANT"}}},
	{"pin: deployed without an intent", directed("TestScenarios/pin.races.a.canary.*"), []edit{{pinApplier,
		"case rollback != nil:",
		"case rollback != nil && !MUTANT:"}}},
	{"pin: running canary kept", directed("TestScenarios/pin.races.a.canary.*"), []edit{{pinApplier,
		".LastRejected()\n",
		".LastRejected()\n\tif MUTANT {\n\t\tcanary = a.inherited.Canary.OfTemplate()\n\t}\n"}}},
	{"pin: rejected canary forgotten", unit(controllerPackage, "TestPin_KeepsRejectedCanary"), []edit{{pinApplier,
		".LastRejected()\n",
		".LastRejected()\n\tif MUTANT {\n\t\tcanary = nil\n\t}\n"}}},
	{"pin: rollback keeps the inputs", unit(controllerPackage, "TestPin_RepairedTemplateNeverReturns"), []edit{{pinRollback,
		"\tif !canCompare {",
		"\tif MUTANT {\n\t\to.Inputs = intent.Inputs\n\t}\n\tif !canCompare {"}}},
	{"resume: UID and digest not compared", unit(controllerPackage, "TestResume_WithoutInputsNeverReturnsToUndoneRevision"), []edit{{"internal/render/served.go",
		"outcome.UID == string(o.GetUID()) && outcome.Digest == digestOf(o)",
		"(MUTANT || outcome.UID == string(o.GetUID()) && outcome.Digest == digestOf(o))"}}},
	{"resume: revision of a recreated object", unit(controllerPackage, "TestResume_RecreatedIngressHasNoEarlierRevision"), []edit{{"internal/render/served.go",
		"outcome.UID == string(o.GetUID())",
		"(MUTANT || outcome.UID == string(o.GetUID()))"}}},
	{"resume: pinned inputs ignored", directed("TestResume_UndoneEditNeverReturns"), []edit{{storeLoad,
		"pinned.Objects != nil",
		"pinned.Objects != nil && !MUTANT"}}},
	{"resume: objects not kept", unit(controllerPackage, "TestCheckpointInputs_LossIsReportedAndKeepsUnchangedRevisions"), []edit{{"internal/stored/fencing/inputrefs.go",
		"\tif index != \"\" {",
		"\tif index != \"\" && !MUTANT {"}}},
	{"resume: checkpoint not awaited", unit(controllerPackage, "TestResume_WaitsForPinnedCheckpoint"), []edit{{"pkg/controller/leader/stored.go",
		"if state.Kept == nil {",
		"if state.Kept == nil || MUTANT {"}}},
	{"pin: override usable again", unit(controllerPackage, "TestPin_UsedOverrideDoesNotUndoRollback"), []edit{{pinRollback,
		"\treturn o\n",
		"\tif MUTANT {\n\t\to.Inputs.Override = \"\"\n\t}\n\treturn o\n"}}},
	{"pin: pause takes an earlier pointer", unit(controllerPackage, "TestPin_PauseIgnoresIntentOfEarlierCheckpoint"), []edit{{pinSelection,
		"\t\tif len(pointers) == 0 ||",
		"\t\tif MUTANT && len(pointers) > 1 {\n\t\t\tpointers = pointers[1:]\n\t\t}\n\t\tif len(pointers) == 0 ||"}}},
	{"delta: origin not authenticated", unit(controllerPackage, "TestDelta_StartsNoPod/forged_position.*"), []edit{{fencingOrigin,
		"i.hasOriginSignedWith(keys.Current)",
		"(MUTANT || i.hasOriginSignedWith(keys.Current))"}}},
	{"delta: origin not bound to its intent", unit(fencingPackage, "TestOrigin_ForgeryIsNeverAuthentic"), []edit{{fencingOrigin,
		"\traw, _ :=",
		"\tif MUTANT {\n\t\ti = Intent{Origin: i.Origin}\n\t}\n\traw, _ :="}}},
	{"delta: forged origin signed again", unit(fencingPackage, "TestOrigin_ForgeryIsNeverAuthentic"), []edit{{fencingOrigin,
		"i.hasOriginSignedWith(s.Key)",
		"(MUTANT || i.hasOriginSignedWith(s.Key))"}}},
	{"delta: dropped for another output", unit(fencingPackage, "TestOrigin_SurvivesRotationAndDrop"), []edit{{fencingOrigin,
		"i.Output() != output",
		"(!MUTANT && i.Output() != output)"}}},
	{"delta: lost by a claim", unit(controllerPackage, "TestDelta_OutlastsLeadersAndKeysWithoutReceipt"), []edit{{fencingClaim,
		"intent.Origin = last.Origin",
		"if !MUTANT {\n\t\tintent.Origin = last.Origin\n\t}"}}},
	{"delta: hash not verified", unit(controllerPackage, "TestDelta_StartsNoPod/modified_delta"), []edit{{inputSecret,
		"hex.EncodeToString(sum[:]) != reference",
		"(!MUTANT && hex.EncodeToString(sum[:]) != reference)"}}},
	{"delta: result not compared with the intent", unit(deltaPackage, "TestRebuild_YieldsOnlyIntendedOutput"), []edit{{deltaCodec,
		"stored.ID() != want",
		"(!MUTANT && stored.ID() != want)"}}},
	{"delta: expands without a bound", unit(deltaPackage, "TestDecode_UsesEachFileOfParentOnce"), []edit{{deltaCodec,
		"delete(from.files, d.RuntimePath)",
		"if !MUTANT {\n\t\t\tdelete(from.files, d.RuntimePath)\n\t\t}"}}},
	{"delta: hides a damaged checkpoint", unit(controllerPackage, "TestDelta_StartsNoPod/damaged_checkpoint"), []edit{{deltaRecovery,
		"refusal.Cause == selection.CauseIntentOutranCheckpoint",
		"(MUTANT || refusal.Cause == selection.CauseIntentOutranCheckpoint)"}}},
	{"delta: used in strict mode", unit(controllerPackage, "TestDelta_IsIgnoredInStrictMode"), []edit{{deltaRecovery,
		"r.config.Mode().UsesDeltas()",
		"(MUTANT || r.config.Mode().UsesDeltas())"}}},
	{"delta: rehearsal ignores a rejection", unit(controllerPackage, "TestDelta_RejectedOutputFailsRehearsalAndIsReverted"), []edit{{deltaRecovery,
		"!d.choice.Rebuilt",
		"(MUTANT || !d.choice.Rebuilt)"}}},
	{"delta: pod that is ahead ignored", unit(controllerPackage, "TestDelta_StartsNoPod/replayed_intent"), []edit{{fleetIgnore,
		"o.state.AppliedToken.Before(recorded)",
		"(MUTANT || o.state.AppliedToken.Before(recorded))"}}},
	{"delta: unverified pod counts as behind", unit(controllerPackage, "TestDelta_StartsNoPod/unverified_pod.*"), []edit{{fleetIgnore,
		"o.validate(templateUID) != nil",
		"(!MUTANT && o.validate(templateUID) != nil)"}}},
	{"delta: pod with other files counts as behind", unit(controllerPackage, "TestDelta_StartsNoPod/other_files.*"), []edit{{fleetIgnore,
		"o.state.AppliedPlanID != planID",
		"(MUTANT || o.state.AppliedPlanID != planID)"}}},
	{"delta: undone change leaves pods behind", unit(controllerPackage, "TestDelta_StartsNoPod/replay_after.*"), []edit{{fleetDeploy,
		"o.missedReplaced(state)",
		"(!MUTANT && o.missedReplaced(state))"}}},
	{"delta: dropped without a checkpoint", unit(controllerPackage, "TestDelta_OutlastsLeadersAndKeysWithoutReceipt"), []edit{{deltaParent,
		"p.receipts.newest == output",
		"(MUTANT || p.receipts.newest == output)"}}},
	{"delta: held parent collected", unit(publishPackage, "TestParent_IsKeptWithoutHistory"), []edit{{deltaParent,
		"!slices.Contains(p.heldParents, p.nextParent.ID.Checksum)",
		"(!MUTANT && !slices.Contains(p.heldParents, p.nextParent.ID.Checksum))"}}},
	{"delta: inherited parent collected", unit(publishPackage, "TestParent_IsKeptWithoutHistory"), []edit{{deltaParent,
		"intent.Origin.Delta != \"\"",
		"(!MUTANT && intent.Origin.Delta != \"\")"}}},
	{"quota: another error drops a checkpoint", unit(publishPackage, "TestQuota_EarlierCheckpointsYieldToNewest"), []edit{{retain,
		"isQuotaExceeded(err)",
		"(MUTANT || isQuotaExceeded(err))"}}},
	{"quota: protected checkpoint dropped", unit(publishPackage, "TestQuota_EarlierCheckpointsYieldToNewest"), []edit{{pointerRules,
		"policy.protects(p)",
		"(!MUTANT && policy.protects(p))"}}},
	{"exit: earlier run counts", unit(electionPackage, "TestExits_HasExpired"), []edit{{electionExits,
		"!isEarlierRun",
		"(MUTANT || !isEarlierRun)"}}},
	{"exit: later pod counts", unit(electionPackage, "TestExits_HasExpired"), []edit{{electionExits,
		"!isLaterPod",
		"(MUTANT || !isLaterPod)"}}},
	{"exit: renewal ignored", unit(electionPackage, "TestExits_HasExpired"), []edit{{electionExits,
		"!hasRenewedSince",
		"(MUTANT || !hasRenewedSince)"}}},
	{"exit: future time counts", unit(electionPackage, "TestExits_HasExpired"), []edit{{electionExits,
		"!isInFuture",
		"(MUTANT || !isInFuture)"}}},
	{"exit: any exit of the pod counts", directed("TestExit_LeaseIsKeptWithoutProof"), []edit{{electionExits,
		"!last.(exit).ends(&lease.Spec, time.Now())",
		"(!MUTANT && !last.(exit).ends(&lease.Spec, time.Now()))"}}},
	{"dead lease: acquired early", unit(controllerPackage, "TestRecoveryController_WaitsForDeadLeaseOnce"), []edit{{leaseClock,
		"time.Since(c.since) >= duration",
		"(MUTANT || time.Since(c.since) >= duration)"}}},
	{"grant: held revocation ignored", directed("TestGrant_StaysRevoked"), []edit{{"internal/routes/gateway/graph.go",
		"newest.Permits(from, to)",
		"(MUTANT || newest.Permits(from, to))"}}},
	{"canary: pod blocks recovery", directed("TestRecovery_IgnoresCanaryPod"), []edit{{fleetIgnore,
		"\t\tif mayIgnore",
		"\t\tif !MUTANT && mayIgnore"}}},
	{"canary: skipped although pods serve", directed("TestCanary_ProtectsPodsWithoutStoredInputs"), []edit{{"pkg/controller/leader/library.go",
		"l.fleet.ServesNothing(ctx)",
		"(l.fleet.ServesNothing(ctx) || MUTANT)"}}},
}
