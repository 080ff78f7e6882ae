package simulation

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	maxProcesses = 3
	maxPods      = 5
	// overtakeLimit limits the duration of the "overtake" fault. It equals the controller's
	// timeout for one API call, so the requests that other processes have in flight can outlast
	// the takeover.
	overtakeLimit = 5 * time.Second
	// fileLossOdds is the odds, as one in n per decision, of deleting a file of an unpromoted
	// checkpoint when profile.loseFiles is set.
	fileLossOdds = 8
)

// Names of the faults that other code refers to. changeInputs also repairs broken inputs. loseFile
// deletes a checkpoint's file as another client might.
const (
	changeInputs     = "change inputs"
	loseFile         = "lose file"
	renewCertificate = "renew certificate"
	runUndisturbed   = "run"
)

// fault is an event that a schedule can inject. Traces and scenarios refer to it by name.
type fault struct {
	name   string
	weight int
	// inputWeight is the weight of the fault in changeSeveralInputs.
	inputWeight int
	// needsTenants restricts the fault to schedules with profile.tenants.
	needsTenants bool
	// subjects returns the possible targets of the fault. If there are none, the fault cannot be
	// injected now.
	subjects func(s *schedule) []string
	inject   func(s *schedule, subject string) error
}

func faults() []fault {
	all := []fault{
		{name: changeInputs, weight: 24, inputWeight: 3, subjects: (*schedule).inputVersions, inject: (*schedule).changeInputs},
		{name: "break inputs", weight: 6, inputWeight: 1, subjects: always, inject: func(s *schedule, _ string) error { return s.setInputState(inputsBroken) }},
		{name: "refuse inputs", weight: 3, inputWeight: 1, subjects: always, inject: func(s *schedule, _ string) error { return s.setInputState(inputsRefused) }},
		{name: "harm inputs", weight: 5, inputWeight: 1, subjects: always, inject: func(s *schedule, _ string) error { return s.setInputState(inputsHarmful) }},
		{name: "make inputs unloadable", weight: 2, inputWeight: 1, subjects: always, inject: func(s *schedule, _ string) error { return s.setInputState(inputsUnloadable) }},
		{name: "hang checks", weight: 2, subjects: oneOf("1", "2", "3"), inject: (*schedule).hangChecks},
		{name: "crash agents in canary", weight: 2, subjects: oneOf(agentCrashSteps...), inject: (*schedule).crashAgentsInCanary},
		{name: "crash", weight: 7, subjects: (*schedule).activeProcesses, inject: (*schedule).crashNamed},
		{name: "stop", weight: 7, subjects: (*schedule).activeProcesses, inject: (*schedule).stopNamed},
		{name: "start", weight: 18, subjects: (*schedule).startable, inject: func(s *schedule, pod string) error { s.start(pod); return nil }},
		{name: "pause", weight: 5, subjects: (*schedule).activeProcesses, inject: func(s *schedule, name string) error { return s.pause(name, true) }},
		{name: "resume", weight: 10, subjects: (*schedule).pausedNames, inject: func(s *schedule, name string) error { return s.pause(name, false) }},
		{name: "overtake", weight: 7, subjects: (*schedule).followers, inject: (*schedule).overtake},
		{name: "delete lease", weight: 3, inputWeight: 2, subjects: leaseNames, inject: (*schedule).deleteLease},
		{name: "add pod", weight: 7, subjects: (*schedule).roomForPod, inject: func(s *schedule, _ string) error { s.addPod(); return nil }},
		{name: "remove pod", weight: 6, subjects: (*schedule).podNames, inject: func(s *schedule, name string) error { s.removePod(name); return nil }},
		{name: "cut off", weight: 3, subjects: (*schedule).podNames, inject: (*schedule).cutOff},
		{name: "lose node", weight: 3, subjects: (*schedule).podNames, inject: (*schedule).loseNode},
		{name: "mark not ready", weight: 2, subjects: (*schedule).podNames, inject: (*schedule).markNotReady},
		{name: "add stuck pod", weight: 1, subjects: (*schedule).roomForPod, inject: (*schedule).addStuckPod},
		{name: "reconnect", weight: 8, subjects: (*schedule).podNames, inject: (*schedule).reconnect},
		{name: "reject", weight: 3, subjects: (*schedule).podNames, inject: (*schedule).rejectOnce},
		{name: "outage", weight: 4, subjects: (*schedule).ifRecoverable, inject: func(s *schedule, _ string) error { s.startOutage(); return nil }},
		{name: loseFile, weight: 3, subjects: (*schedule).losableFiles, inject: (*schedule).loseFile},
		{name: "back up", weight: 5, subjects: (*schedule).ifAllIntact, inject: (*schedule).backUp},
		{name: "restore", weight: 5, subjects: (*schedule).backedUp, inject: (*schedule).restore},
		{name: "collect garbage", weight: 4, subjects: always, inject: func(s *schedule, _ string) error { s.server.CollectGarbage(); return nil }},
		{name: "lose inputs", weight: 3, inputWeight: 2, subjects: (*schedule).inputSecretFaults, inject: (*schedule).loseInputSecret},
		{name: "toggle quota", weight: 2, subjects: always, inject: (*schedule).toggleQuota},
		{name: "switch mode", weight: 1, inputWeight: 1, subjects: always, inject: (*schedule).switchMode},
	}
	for _, f := range []fault{
		{name: "change tenant", weight: 24, inputWeight: 14, subjects: tenantChanges, inject: (*schedule).changeTenant},
		{name: "change endpoint", weight: 6, inputWeight: 2, subjects: always, inject: (*schedule).changeEndpoint},
		{name: "break routes", weight: 8, inputWeight: 5, subjects: oneOf(inputsTypo, inputsPartial, inputsLargeTypo), inject: (*schedule).setInputState},
		{name: "lose routes", weight: 6, inputWeight: 3, subjects: oneOf(inputsWrongClass, inputsNarrow), inject: (*schedule).setInputState},
		{name: "scale endpoints", weight: 4, inputWeight: 2, subjects: always, inject: (*schedule).scaleEndpoints},
		{name: renewCertificate, weight: 16, inputWeight: 12, subjects: (*schedule).renewals, inject: (*schedule).renew},
		{name: "toggle dependency", weight: 6, inputWeight: 5, subjects: oneOf(dependencyKeys...), inject: (*schedule).toggleDependency},
		{name: "conflict", weight: 3, inputWeight: 1, subjects: always, inject: (*schedule).createConflict},
		{name: "override", weight: 8, subjects: (*schedule).ifOverrideOffered, inject: (*schedule).override},
		{name: "upgrade haproxy", weight: 2, subjects: (*schedule).ifNotUpgraded, inject: (*schedule).upgradeHAProxy},
		{name: "change between leaders", weight: 4, subjects: always, inject: (*schedule).changeBetweenLeaders},
		// Let the controllers run undisturbed for a while. Finding an invalid object takes more
		// requests than a schedule could release one by one.
		{name: runUndisturbed, weight: 16, subjects: always, inject: func(s *schedule, _ string) error { s.deliver(restTime, never); return nil }},
	} {
		f.needsTenants = true
		all = append(all, f)
	}
	return all
}

func (s *schedule) chooseFault() (Decision, bool) {
	all := slices.Concat(faults(), pinFaults(), libraryFaults(), exitFaults(), gatewayFaults())
	total := 0
	for _, f := range all {
		total += f.weight * s.profile.faults[f.name]
	}
	roll := s.rng.IntN(total)
	for _, f := range all {
		if roll -= f.weight * s.profile.faults[f.name]; roll < 0 {
			subjects := f.subjects(s)
			// Usually skip the repair of broken inputs, so that outages last longer.
			if f.name == changeInputs && s.inputs.state != inputsGood && s.rng.IntN(4) > 0 || len(subjects) == 0 {
				return Decision{}, false
			}
			return Decision{Do: f.name, What: subjects[s.rng.IntN(len(subjects))]}, true
		}
	}
	return Decision{}, false
}

// inject injects the fault that the decision names.
func (s *schedule) inject(d Decision) error {
	for _, f := range slices.Concat(faults(), pinFaults(), libraryFaults(), exitFaults(), gatewayFaults()) {
		if f.name == d.Do {
			if !slices.Contains(f.subjects(s), d.What) {
				return fmt.Errorf("%w at decision %d: %s", errDiverged, len(s.trace.Decisions), d)
			}
			return f.inject(s, d.What)
		}
	}
	return fmt.Errorf("%w: unknown fault %q", errDiverged, d.Do)
}

func always(*schedule) []string { return []string{""} }

func oneOf(subjects ...string) func(*schedule) []string {
	return func(*schedule) []string { return subjects }
}

func leaseNames(*schedule) []string {
	return []string{electionName, electionName, electionName, retainedName}
}

// inputVersions returns the versions to which the inputs can change.
func (s *schedule) inputVersions() []string {
	var out []string
	for i := range s.profile.versions {
		out = append(out, strconv.Itoa(i))
	}
	return out
}

func (s *schedule) changeInputs(version string) error {
	n, err := strconv.Atoi(version)
	if err != nil {
		return err
	}
	s.setInputs(inputs{version: n, state: inputsGood})
	return nil
}

func (s *schedule) setInputState(state string) error {
	s.setInputs(inputs{version: s.inputs.version, state: state})
	return nil
}

// activeProcesses returns the names of the processes that are running and not stopping.
func (s *schedule) activeProcesses() []string {
	var out []string
	for _, p := range s.running() {
		if !p.stopping {
			out = append(out, p.name)
		}
	}
	return out
}

func (s *schedule) pausedNames() []string {
	var out []string
	for _, p := range s.running() {
		if p.paused {
			out = append(out, p.name)
		}
	}
	return out
}

// startable returns the pod names under which a process can start. Two processes with the same pod
// name simulate a kubelet that has lost track of the first.
func (s *schedule) startable() []string {
	if len(s.running()) >= maxProcesses {
		return nil
	}
	return []string{"a", "b"}
}

func (s *schedule) crashNamed(name string) error {
	s.crash(s.process(name))
	return nil
}

func (s *schedule) stopNamed(name string) error {
	p := s.process(name)
	p.stopping = true
	p.stopped = time.Now()
	p.disturbed = p.paused
	p.stop()
	return nil
}

func (s *schedule) pause(name string, paused bool) error {
	p := s.process(name)
	p.paused = paused
	p.disturbed = p.disturbed || paused
	return nil
}

func (s *schedule) deleteLease(name string) error {
	err := s.core.CoordinationV1().Leases(namespace).Delete(s.t.Context(), name, metav1.DeleteOptions{})
	if err != nil {
		s.note("    %v", err)
	}
	for _, p := range s.processes {
		p.disturbed = true
	}
	return nil
}

// followers returns the processes that could take over the Lease from its holder.
func (s *schedule) followers() []string {
	holder := s.leases.election.Holder
	if holder == "" {
		return nil
	}
	var out []string
	for _, p := range s.running() {
		if !p.stopping && !p.paused && !p.owns(holder) {
			out = append(out, p.name)
		}
	}
	return out
}

// overtake makes the named follower's clock jump ahead while the traffic of all other processes is
// held. The follower acquires the leader-election Lease and claims the retained-state Lease in the
// middle of whatever the others were doing.
func (s *schedule) overtake(name string) error {
	p := s.process(name)
	for _, other := range s.running() {
		other.disturbed = other.disturbed || other != p
	}
	s.clockAhead = name
	s.held = func(i *item) bool { return i.process != name }
	s.deliver(overtakeLimit, func(bool) bool {
		holder := s.leases.election.Holder
		return p.owns(holder) && s.leases.intent().Holder == holder
	})
	s.clockAhead = ""
	s.held = nil
	return nil
}

func (s *schedule) roomForPod() []string {
	if len(s.proxies()) >= maxPods {
		return nil
	}
	return []string{""}
}

func (s *schedule) podNames() []string {
	var out []string
	for _, a := range s.proxies() {
		out = append(out, a.name)
	}
	return out
}

// ifRecoverable allows a fault only if the inputs are valid, and the newest checkpoint or a delta matches the intent.
func (s *schedule) ifRecoverable() []string {
	intent := s.leases.intent()
	newest := s.pointers.newest()
	isRestorable := newest.Checksum != "" && (newest.Checksum == intent.Checksum || s.canRebuild(intent))
	if !isRestorable || s.inputs.state != inputsGood {
		return nil
	}
	return []string{""}
}

// losableFiles returns the shared files that no promoted checkpoint references.
func (s *schedule) losableFiles() []string { return s.pointers.unpromotedFiles() }

// chooseFileLoss sometimes decides to delete a file of an unpromoted checkpoint, if
// profile.loseFiles is set. Ordinary fault selection rarely does that, because only a few
// decisions lie between writing a file and promoting its checkpoint.
func (s *schedule) chooseFileLoss() (Decision, bool) {
	if !s.profile.loseFiles || s.rng.IntN(fileLossOdds) > 0 {
		return Decision{}, false
	}
	names := s.losableFiles()
	if len(names) == 0 {
		return Decision{}, false
	}
	return Decision{Do: loseFile, What: names[s.rng.IntN(len(names))]}, true
}

// loseFile deletes a file, as a user with delete permission might by mistake.
func (s *schedule) loseFile(name string) error {
	ctx := s.t.Context()
	stored := s.haptic.HapticV1alpha1()
	for _, remove := range []func(context.Context, string, metav1.DeleteOptions) error{
		stored.HAProxyMapFiles(namespace).Delete, stored.HAProxyGeneralFiles(namespace).Delete, s.core.CoreV1().Secrets(namespace).Delete,
	} {
		if err := remove(ctx, name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

func (s *schedule) modifyAgent(pod string, do func(a *agent)) error {
	for _, a := range s.proxies() {
		if a.name == pod {
			a.mu.Lock()
			do(a)
			a.mu.Unlock()
		}
	}
	return nil
}

func (s *schedule) cutOff(pod string) error {
	return s.modifyAgent(pod, func(a *agent) { a.unreachable = true })
}

func (s *schedule) rejectOnce(pod string) error {
	return s.modifyAgent(pod, func(a *agent) { a.rejects = 1 })
}

// createLegacyIntent stores an intent on the leader-election Lease, where a HAPTIC 0.6 leader
// keeps it.
func (s *schedule) createLegacyIntent(withPlan bool) {
	template, err := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Get(s.t.Context(), templateName, metav1.GetOptions{})
	s.must(err)
	intent := fencing.Intent{UID: string(template.UID), Epoch: 3, Claim: "OLDCLAIM"}
	if withPlan {
		intent.PlanID = "00000000000000aa"
		intent.Checksum = "00000000000000bb"
	}
	lease := convert.WithEpoch(&coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: electionName, Namespace: namespace}}, 3, fencing.TemplateRef{})
	lease.Annotations[v1alpha1.AnnotationDeploymentIntent] = intent.Encode()
	_, err = s.core.CoordinationV1().Leases(namespace).Create(s.t.Context(), lease, metav1.CreateOptions{})
	s.must(err)
}
