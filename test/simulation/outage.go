package simulation

import (
	"encoding/json"
	"reflect"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// latchChecker checks that a process that has reported rendering as blocked in strict mode
// publishes nothing until the inputs change.
type latchChecker struct {
	noopChecker
	w *world

	// ordinary holds the versions of the template's ordinary (non-checkpoint) HAProxyCfg, by
	// resourceVersion.
	ordinary map[string]*v1alpha1.HAProxyCfg
	// blocked maps each process that set Validated=False on a strict template to the
	// step in which it did so.
	blocked map[string]int
}

func (c *latchChecker) onChange(change fakeapi.Change) {
	if change.GVR.Resource == resourceOutputs && change.Name == checkpoint.OrdinaryName(templateName) {
		cfg := decode[v1alpha1.HAProxyCfg](change.JSON)
		c.ordinary[cfg.ResourceVersion] = cfg
	}
	// A restore reuses generations, so a late status could be mistaken for a current one.
	if change.GVR.Resource != "haproxytemplateconfigs" || change.New == nil || c.w.restored {
		return
	}
	if change.Client == fakeapi.Admin {
		clear(c.blocked)
		return
	}
	template := decode[v1alpha1.HAProxyTemplateConfig](change.JSON)
	validated := meta.FindStatusCondition(template.Status.Conditions, v1alpha1.ConditionValidated)
	if validated == nil || validated.Status != "False" || validated.ObservedGeneration != template.Generation {
		return
	}
	// With tenants, a change to a tenant can unblock rendering while the template stays the same.
	// Only check templates that fail regardless of the tenants.
	if state := c.w.inputs.state; c.w.profile.tenants && state != inputsBroken && state != inputsRefused {
		return
	}
	switch validated.Reason {
	case string(render.ReasonInputUnavailable), string(fleetstatus.ReasonInputsLoading), build.ReasonCheckUnfinished, queue.ReasonLoadFailed, queue.ReasonWouldRemoveRoutes:
		return // These failures can end while the template stays the same.
	}
	if template.Spec.Recovery.Strict {
		c.blocked[change.Client] = c.w.step()
	}
}

func (c *latchChecker) onSend(i *item) {
	step, blocked := c.blocked[i.process]
	if blocked && step < c.w.step() && i.class == classWrite && isPublication(i) && !c.onlyEntries(i) {
		c.w.violate(invariantLatch, "%s sent %q while rendering was blocked", i.process, i.target)
	}
}

// onlyEntries reports whether a write only removes pod entries from the ordinary output or a file,
// which is allowed while blocked. It compares the write with the version on which it is based,
// because a write from before the block may have arrived since.
func (c *latchChecker) onlyEntries(i *item) bool {
	if strings.Contains(i.target, "/status ") && !strings.HasPrefix(i.target, "update "+resourceOutputs) {
		return true
	}
	sent := sentOrdinaryStatus(i)
	if sent == nil {
		return false
	}
	stored := c.ordinary[sent.ResourceVersion]
	return stored != nil &&
		reflect.DeepEqual(sent.Status.RetainedConfigs, stored.Status.RetainedConfigs) &&
		reflect.DeepEqual(sent.Status.AuxiliaryFiles, stored.Status.AuxiliaryFiles)
}

// sentOrdinaryStatus returns the body of a status update of the ordinary output, and nil for any other request.
func sentOrdinaryStatus(i *item) *v1alpha1.HAProxyCfg {
	var sent v1alpha1.HAProxyCfg
	if i.target != "update "+resourceOutputs+"/status "+checkpoint.OrdinaryName(templateName) || json.Unmarshal(i.body, &sent) != nil {
		return nil
	}
	return &sent
}
