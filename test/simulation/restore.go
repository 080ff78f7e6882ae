package simulation

import (
	"maps"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// backup is a snapshot of the store together with the inputs at that time.
type backup struct {
	store *fakeapi.Snapshot
	state inputState
}

// backUp takes a backup, replacing the previous one.
func (s *schedule) backUp(string) error {
	s.backup = &backup{store: s.server.Snapshot(), state: s.inputState}
	s.objects = maps.Clone(s.objects)
	return nil
}

// ifAllIntact allows a backup only if every promoted checkpoint is intact. A file that the
// loseFile fault deleted would otherwise be missing after a restore and look like a violation.
func (s *schedule) ifAllIntact() []string {
	for _, pointer := range s.pointers.pointers {
		if !s.pointers.isIntact(pointer) {
			return nil
		}
	}
	return []string{""}
}

// caughtUp selects a restore after which resourceVersions immediately exceed those from before, so
// clients never see one decrease.
const caughtUp = "caught up"

func (s *schedule) backedUp() []string {
	if s.backup == nil {
		return nil
	}
	return []string{"", caughtUp}
}

// restore restores the store from the backup while all processes keep running. It drops all API
// traffic, because the API server would be down during a restore.
func (s *schedule) restore(how string) error {
	s.server.Restore(s.backup.store)
	s.restored = true
	if how == caughtUp {
		s.server.AdvanceVersion()
		s.server.AdvanceVersion()
	}
	for _, i := range s.network.snapshot() {
		if i.class != classAgent && i.class != classAgentReply {
			s.network.release(i.key, fateDrop)
		}
	}
	s.inputState = s.backup.state
	s.noteMode()
	s.objects = maps.Clone(s.objects)
	s.inputsChanged()
	for _, p := range s.processes {
		p.disturbed = true
	}
	for _, check := range s.checkers {
		check.onRestore()
	}
	s.syncPods()
	return nil
}

// syncPods reconciles the agents with the restored Pod objects, as kubelets would. It stops agents
// that have no Pod and deletes Pods that have no agent. It updates the status of the others, and
// adds a pod if none is left.
func (s *schedule) syncPods() {
	stored, err := s.core.CoreV1().Pods(namespace).List(s.t.Context(), metav1.ListOptions{})
	s.must(err)
	known := map[string]bool{}
	for _, pod := range stored.Items {
		known[pod.Name] = true
	}
	s.mu.Lock()
	for address, a := range s.fleet {
		if !known[a.name] {
			delete(s.fleet, address)
		}
		delete(known, a.name)
	}
	s.mu.Unlock()
	for name := range known {
		s.removePod(name)
	}
	for _, name := range s.podNames() {
		s.must(s.changePod(name, func(*agent) {}))
	}
	if len(s.proxies()) == 0 {
		s.addPod()
	}
}

// restartFailed restarts the processes that exited with an error, as a kubelet would.
func (s *schedule) restartFailed() {
	for _, p := range s.processes {
		if p.ended() && p.err != nil && !p.crashed {
			p.crashed = true
			s.note("%s ended: %v", p.name, p.err)
			s.start(p.pod)
		}
	}
}

// onRestore reloads both Leases from the store. It keeps the earlier intents, because applies for
// them may still be in flight.
func (h *leaseHistory) onRestore() {
	h.election = fencing.ElectionLease{}
	h.topEpoch = 0
	h.report = fleetstatus.LeaderReport{}
	h.author = ""
	now := recordedIntent{restored: true}
	for _, tree := range h.w.server.Objects("leases") {
		switch lease := decode[coordinationv1.Lease](encode(tree)); lease.Name {
		case electionName:
			h.election = convert.ElectionLease(lease)
			h.topEpoch = h.election.Epoch
		case retainedName:
			now.intent = convert.RetainedLease(lease).Intent.Value
		case reportName:
			h.report = *fleetstatus.ReportOf(lease)
		}
	}
	h.intents = append(h.intents, now)
}

// onRestore rebuilds the checker's copy of the store.
func (p *pointerChecker) onRestore() {
	clear(p.intact)
	clear(p.outputs)
	clear(p.children)
	p.pointers = nil
	for _, tree := range p.w.server.Objects(resourceOutputs) {
		cfg := decode[v1alpha1.HAProxyCfg](encode(tree))
		p.outputs[cfg.Name] = cfg
		if cfg.Name == checkpoint.OrdinaryName(templateName) {
			p.pointers, _ = convert.PointersAndPods(cfg)
		}
	}
	for resource, kind := range childResources {
		for _, tree := range p.w.server.Objects(resource) {
			if raw := encode(tree); resource != resourceSecrets || isFileSecret(raw) {
				child := storedChild(kind, raw)
				p.children[childKey{kind, child.Name}] = child
			}
		}
	}
}

func (c *latchChecker) onRestore() { clear(c.blocked) }

func (c *retentionChecker) onRestore() { c.before = c.pointers.pointers }

func (c *coverageCounter) onRestore() {
	c.Restores++
	c.claim, c.plan, c.newest = c.leases.intent().Claim, c.leases.intent().PlanID, c.pointers.newest()
}
