//go:build integration

package acceptance

import (
	"context"
	"path/filepath"
	"slices"
	"syscall"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// refusalCase provokes one refusal reason.
type refusalCase struct {
	reason string
	// provoke injects the fault. It returns the substrings that the event must contain, and a
	// function that removes the fault. undo is nil if the next case builds on the fault.
	provoke func(r *refusalScenario) (names []string, undo func())
}

var refusalCases = []refusalCase{
	{reason: "CheckFailed", provoke: func(r *refusalScenario) ([]string, func()) {
		return []string{"nbproc", r.checkpointRef()}, nil
	}},
	{reason: "NoIntent", provoke: func(r *refusalScenario) ([]string, func()) {
		return []string{"retained-state lease"}, r.editIntent(func(i *fencing.Intent) {
			i.PlanID = ""
			i.Checksum = ""
		})
	}},
	{reason: "StoreUnreadable", provoke: func(r *refusalScenario) ([]string, func()) {
		return []string{"leases", "forbidden"}, r.editRole(func(rule *rbacv1.PolicyRule) {
			if slices.Contains(rule.Resources, "leases") {
				rule.ResourceNames = []string{templateName + "-leader"}
			}
		})
	}},
	{reason: "NoCheckpoint", provoke: func(r *refusalScenario) ([]string, func()) {
		return []string{"0123456789abcdef"}, r.editIntent(func(i *fencing.Intent) {
			i.PlanID = "0123456789abcdef"
			i.Checksum = "0123456789abcdef"
		})
	}},
	{reason: "StoreUnreadable", provoke: func(r *refusalScenario) ([]string, func()) {
		return []string{"stored objects", "haproxymapfiles", "forbidden"}, r.editRole(func(rule *rbacv1.PolicyRule) {
			rule.Resources = slices.DeleteFunc(slices.Clone(rule.Resources), func(name string) bool { return name == "haproxymapfiles" })
		})
	}},
	{reason: "NoCheckpoint", provoke: func(r *refusalScenario) ([]string, func()) {
		pointers := r.publication().Pointers
		r.setPointers()
		return []string{"status.retainedConfigs"}, func() { r.setPointers(pointers...) }
	}},
	{reason: "CheckpointDamaged", provoke: func(r *refusalScenario) ([]string, func()) {
		name := checkpoint.OrdinaryName(templateName)
		return []string{v1alpha1.KindCfg + "/" + name, "ownerReferences"}, r.editCfg(name, func(cfg *v1alpha1.HAProxyCfg) {
			cfg.OwnerReferences[0].Controller = nil
		})
	}},
	{reason: "Retrying", provoke: func(r *refusalScenario) ([]string, func()) {
		return []string{v1alpha1.KindCfg + "/" + checkpoint.OrdinaryName(templateName), "status.retainedConfigs"}, r.keepSwappingPointers()
	}},
	{reason: "CheckpointDamaged", provoke: func(r *refusalScenario) ([]string, func()) {
		return []string{r.checkpointRef()}, r.editCfg(r.checkpointName(), func(cfg *v1alpha1.HAProxyCfg) { cfg.Spec.Content += "# tampered\n" })
	}},
	{reason: "NotVerified", provoke: func(r *refusalScenario) ([]string, func()) {
		// Use an ID format that a future release might write.
		later := "v9:0123456789abcdef"
		annotated := r.editCfg(r.checkpointName(), func(cfg *v1alpha1.HAProxyCfg) { cfg.Annotations[v1alpha1.AnnotationAuxiliarySetID] = later })
		committed := r.editCfgStatus(r.checkpointName(), func(status *v1alpha1.HAProxyCfgStatus) { status.AuxiliaryFiles.SetID = later })
		return []string{r.checkpointRef()}, func() { committed(); annotated() }
	}},
	{reason: "ReceiptMissing", provoke: func(r *refusalScenario) ([]string, func()) {
		return []string{r.checkpointRef()}, r.editCfgStatus(r.checkpointName(), func(status *v1alpha1.HAProxyCfgStatus) { status.DeployedToPods = nil })
	}},
	{reason: "PodUnreachable", provoke: func(r *refusalScenario) ([]string, func()) {
		lost := r.createLostProxy(r.createLostNode(), "proxy-on-lost-node")
		// At first, recovery assumes that the pod is still starting.
		r.await("/healthz reports the starting pod", func(ctx context.Context) error { return r.wantRecoveryHealth(ctx, "Retrying: pod "+lost.Name) })
		return []string{"pod " + lost.Name, "kubectl delete pod -n " + r.namespace + " " + lost.Name}, func() { r.deletePod(lost, new(int64)) }
	}},
	{reason: "PodUnverified", provoke: func(r *refusalScenario) ([]string, func()) {
		r.signal(r.victim, "haproxy", syscall.SIGSTOP)
		return []string{"pod " + r.victim.Name, "identifiable HAProxy worker"}, func() { r.signal(r.victim, "haproxy", syscall.SIGCONT) }
	}},
	{reason: "PodDiffers", provoke: func(r *refusalScenario) ([]string, func()) {
		r.applyDirectly(r.victim, r.valid, string(r.template.UID))
		return []string{"pod " + r.victim.Name, r.valid.Plan.ID}, nil
	}},
	{reason: "PodUnverified", provoke: func(r *refusalScenario) ([]string, func()) {
		path := filepath.Join(r.agentDir(r.victim), "current", "maps", "hosts.map")
		content := r.read(path)
		r.write(path, append(slices.Clone(content), "# tampered\n"...))
		return []string{"pod " + r.victim.Name, "invariant"}, func() { r.write(path, content) }
	}},
	{reason: "PodUnverified", provoke: func(r *refusalScenario) ([]string, func()) {
		return []string{"pod " + r.victim.Name, "disowned"}, r.replaceVictim
	}},
	{reason: "Retrying", provoke: func(r *refusalScenario) ([]string, func()) {
		// The second reload falls within the minimum reload interval, so it stays pending.
		r.applyDirectly(r.victim, r.valid, string(r.template.UID))
		r.applyDirectly(r.victim, r.renderNow("release", "v2"), string(r.template.UID))
		return []string{"pod " + r.victim.Name, "pending reload"}, r.replaceVictim
	}},
	{reason: "PodDiffers", provoke: func(r *refusalScenario) ([]string, func()) {
		r.applyDirectly(r.victim, r.valid, "another-template")
		return []string{"pod " + r.victim.Name, "another-template"}, r.replaceVictim
	}},
}
