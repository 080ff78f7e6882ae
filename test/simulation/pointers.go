package simulation

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// Resource names of published objects.
const (
	resourceOutputs = "haproxycfgs"
	resourceSecrets = "secrets"
)

var childResources = map[string]string{
	"haproxymapfiles": v1alpha1.KindMapFile, "haproxygeneralfiles": v1alpha1.KindGeneralFile,
	"haproxycrtlistfiles": v1alpha1.KindCRTListFile, resourceSecrets: v1alpha1.KindSecret,
}

// isPublication reports whether a request creates, updates or deletes a HAProxyCfg or a file.
// Patches are excluded: they only write pod statuses, and the controller checks the Lease once
// for many of them.
func isPublication(i *item) bool {
	verb, rest, _ := strings.Cut(i.target, " ")
	resource, _, _ := strings.Cut(rest, " ")
	resource, _, _ = strings.Cut(resource, "/")
	_, child := childResources[resource]
	return (child && i.component != componentInputs || resource == resourceOutputs) && (verb == "create" || verb == "update" || verb == "delete")
}

const promotionBy = "promotion by "

type childKey struct{ kind, name string }

// pointerChecker checks that promoted checkpoints stay complete (invariant 3) and that no
// controller deletes a file that a checkpoint references (invariant 4). It keeps its own copy of
// the store, updated in commit order.
type pointerChecker struct {
	noopChecker
	w        *world
	template checkpoint.TemplateRef
	outputs  map[string]*v1alpha1.HAProxyCfg
	children map[childKey]*checkpoint.StoredChild
	pointers []checkpoint.Pointer
	// lost maps each file that the loseFile fault deleted to the step of the deletion. listed
	// holds the step in which each publisher last listed each resource.
	lost   map[childKey]int
	listed map[string]int
	// raced holds the checkpoints that lost a file between verification and promotion, until they
	// are repaired.
	raced map[string]bool
	// intact caches the results of isIntact until an object other than a Lease changes.
	intact map[checkpoint.Pointer]bool
}

func newPointerChecker(w *world) *pointerChecker {
	p := &pointerChecker{
		w: w, outputs: map[string]*v1alpha1.HAProxyCfg{}, children: map[childKey]*checkpoint.StoredChild{},
		lost: map[childKey]int{}, listed: map[string]int{}, raced: map[string]bool{}, intact: map[checkpoint.Pointer]bool{},
	}
	w.pointers = p
	return p
}

func (p *pointerChecker) onChange(c fakeapi.Change) {
	if c.GVR.Resource != "leases" {
		clear(p.intact)
	}
	switch kind, child := childResources[c.GVR.Resource]; {
	case c.GVR.Resource == "haproxytemplateconfigs":
		uid, _ := c.New["metadata"].(map[string]any)["uid"].(string)
		p.template = checkpoint.TemplateRef{Namespace: namespace, Name: templateName, UID: uid}
	case c.GVR.Resource == resourceOutputs:
		p.changedOutput(c)
	case child && (c.GVR.Resource != resourceSecrets || isFileSecret(c.JSON)):
		p.changedChild(c, childKey{kind, c.Name})
	}
}

func (p *pointerChecker) changedOutput(c fakeapi.Change) {
	cfg := decode[v1alpha1.HAProxyCfg](c.JSON)
	if c.Type == "DELETED" {
		delete(p.outputs, c.Name)
	} else {
		p.outputs[c.Name] = cfg
	}
	if c.Name != checkpoint.OrdinaryName(templateName) {
		for _, pointer := range p.pointers {
			if pointer.Name == c.Name {
				p.checkPointer(pointer, c.Type+" "+c.Name+" by "+c.Client)
			}
		}
		return
	}
	before := p.pointers
	p.pointers = nil
	if c.Type != "DELETED" {
		p.pointers, _ = convert.PointersAndPods(cfg)
	}
	for _, pointer := range p.pointers {
		if !slices.ContainsFunc(before, pointer.SameTarget) {
			p.checkPointer(pointer, promotionBy+c.Client)
		}
	}
}

func (p *pointerChecker) changedChild(c fakeapi.Change, key childKey) {
	before := p.children[key]
	if c.Type == "DELETED" {
		delete(p.children, key)
		if c.Client == fakeapi.Admin {
			p.lost[key] = p.w.step()
		}
	} else {
		p.children[key] = storedChild(key.kind, c.JSON)
	}
	for _, cfg := range p.outputs {
		if !references(cfg, key) {
			continue
		}
		if c.Type == "DELETED" && before != nil && cfg.DeletionTimestamp == nil && c.Client != fakeapi.Admin {
			p.w.violate(invariantCollection, "%s deleted %s %s, which %s references", c.Client, key.kind, key.name, cfg.Name)
		}
		for _, pointer := range p.pointers {
			if pointer.Name == cfg.Name {
				p.checkPointer(pointer, c.Type+" "+key.name+" by "+c.Client)
			}
		}
	}
}

// checkPointer checks that a promoted checkpoint exists, passes verification and has a receipt.
func (p *pointerChecker) checkPointer(pointer checkpoint.Pointer, cause string) {
	cfg := p.outputs[pointer.Name]
	if cfg == nil || string(cfg.UID) != pointer.UID {
		p.w.violate(invariantPointers, "pointer %s refers to a missing checkpoint after %s", pointer.Name, cause)
		return
	}
	if p.lostFileAfterVerify(cfg, cause) {
		return
	}
	verdict := p.verify(cfg, pointer)
	if verdict.State != checkpoint.Verified || !verdict.Acknowledged {
		p.w.violate(invariantPointers, "pointer %s is %s %s (acknowledged %v) after %s: %s",
			pointer.Name, verdict.State, verdict.Reason, verdict.Acknowledged, cause, verdict.Message)
	}
}

func (p *pointerChecker) verify(cfg *v1alpha1.HAProxyCfg, pointer checkpoint.Pointer) checkpoint.Verification {
	children := make([]*checkpoint.StoredChild, 0, len(p.children))
	for _, child := range p.children {
		children = append(children, child)
	}
	verdict, _ := checkpoint.Bundle{Template: p.template, Checkpoint: convert.Checkpoint(cfg), Children: children, Pointer: &pointer}.Verify()
	return verdict
}

// newestIsIntact reports whether the newest checkpoint passes verification. It may not if a file
// was lost just before the promotion and no leader has repaired it yet.
func (p *pointerChecker) newestIsIntact() bool { return p.isIntact(p.newest()) }

func (p *pointerChecker) isIntact(pointer checkpoint.Pointer) bool {
	if _, known := p.intact[pointer]; !known {
		cfg := p.outputs[pointer.Name]
		p.intact[pointer] = cfg != nil && p.verify(cfg, pointer).State == checkpoint.Verified
	}
	return p.intact[pointer]
}

func (p *pointerChecker) onSend(i *item) {
	// Only the publisher's lists count. A rehearsal also lists files, but promotes nothing.
	if asked, _, _ := strings.Cut(i.key, " #"); strings.Contains(asked, " publish list ") {
		p.listed[asked] = p.w.step()
	}
}

// lostFileAfterVerify reports whether the checkpoint lacks a file that the loseFile fault deleted
// after the promoting process had listed the files for verification. The process could not have
// known, so this is not a violation.
//
// The leader notices at its next verification, a minute later, and restores the files one by one.
// The checkpoint stays exempt until the last file is back.
func (p *pointerChecker) lostFileAfterVerify(cfg *v1alpha1.HAProxyCfg, cause string) bool {
	process, promoted := strings.CutPrefix(cause, promotionBy)
	if !promoted && !p.raced[cfg.Name] {
		return false
	}
	for resource, kind := range childResources {
		for key, step := range p.lost {
			if key.kind == kind && p.children[key] == nil && references(cfg, key) &&
				(!promoted || step >= p.listed[process+" publish list "+resource+" "]) {
				p.raced[cfg.Name] = true
				return true
			}
		}
	}
	delete(p.raced, cfg.Name)
	return false
}

// newest returns the first pointer, or the zero value if there is none.
func (p *pointerChecker) newest() checkpoint.Pointer {
	if len(p.pointers) == 0 {
		return checkpoint.Pointer{}
	}
	return p.pointers[0]
}

// unpromotedFiles returns the sorted names of the shared files that no promoted checkpoint
// references.
func (p *pointerChecker) unpromotedFiles() []string {
	var names []string
	for key, child := range p.children {
		promoted := false
		for _, pointer := range p.pointers {
			if cfg := p.outputs[pointer.Name]; cfg != nil && references(cfg, key) {
				promoted = true
			}
		}
		if !promoted && len(child.Owners) == 1 && child.Owners[0].Kind == v1alpha1.KindTemplateConfig {
			names = append(names, key.name)
		}
	}
	slices.Sort(names)
	return names
}

func references(cfg *v1alpha1.HAProxyCfg, key childKey) bool {
	refs := cfg.Status.AuxiliaryFiles
	if refs == nil || cfg.Name == checkpoint.OrdinaryName(templateName) {
		return false
	}
	for _, list := range [][]v1alpha1.FileReference{
		refs.MapFiles, refs.SSLCertificates, refs.SSLCaFiles, refs.GeneralFiles, refs.CRTListFiles, refs.SecretFiles,
	} {
		for _, ref := range list {
			if ref.Kind == key.kind && ref.Name == key.name {
				return true
			}
		}
	}
	return false
}

func storedChild(kind string, raw []byte) *checkpoint.StoredChild {
	switch kind {
	case v1alpha1.KindMapFile:
		return convert.MapFile(decode[v1alpha1.HAProxyMapFile](raw))
	case v1alpha1.KindGeneralFile:
		return convert.GeneralFile(decode[v1alpha1.HAProxyGeneralFile](raw))
	case v1alpha1.KindCRTListFile:
		return convert.CRTListFile(decode[v1alpha1.HAProxyCRTListFile](raw))
	}
	return convert.Secret(decode[corev1.Secret](raw))
}
