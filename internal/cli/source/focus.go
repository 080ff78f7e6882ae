package source

import (
	"slices"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// focus names the checkpoints that a command asks for, in any form that Report.Find accepts.
type focus struct{ refs []string }

// FocusOn lets reports of the stored objects omit the older checkpoints that neither refs nor an intent names, until end
// is called. A report that finds damage still has all checkpoints.
func (c *Cluster) FocusOn(refs ...string) (end func()) {
	c.focus = &focus{refs}
	return func() { c.focus = nil }
}

// MayName reports whether ref could select the checkpoint with a stored name.
func MayName(ref, namespace, storedName string) bool {
	name := checkpoint.ViewName(storedName)
	return HasHashPrefix(name, ref) || slices.Contains([]string{name, storedName, namespace + "/" + name, namespace + "/" + storedName}, ref)
}

// narrow removes the checkpoints that are out of focus from the input, and the files that only they reference.
func (f *focus) narrow(in *Input) {
	intended := intendedChecksums(in)
	outputs := ObjectsOf[*v1alpha1.HAProxyCfg](in, "")
	for _, ordinary := range slices.DeleteFunc(slices.Clone(outputs), convert.IsCheckpoint) {
		for _, cfg := range olderCheckpoints(in, ordinary) {
			isNamed := slices.ContainsFunc(f.refs, func(ref string) bool { return MayName(ref, cfg.Namespace, cfg.Name) })
			if !isNamed && !intended.Has(cfg.Spec.Checksum) {
				in.outOfFocus.Insert(ObjectKey{v1alpha1.KindCfg, cfg.Namespace, cfg.Name})
			}
		}
	}

	unneeded := in.outOfFocus.Clone()
	needed := sets.New[ObjectKey]()
	for _, cfg := range outputs {
		if in.outOfFocus.Has(ObjectKey{v1alpha1.KindCfg, cfg.Namespace, cfg.Name}) {
			unneeded.Insert(slices.DeleteFunc(ReferencesOf(cfg), func(id ObjectKey) bool { return !isFile(id) })...)
		} else {
			needed.Insert(ReferencesOf(cfg)...)
		}
	}

	for id := range unneeded.Difference(needed) {
		delete(in.objects, id)
	}

	in.sorted = nil
}

func isFile(id ObjectKey) bool {
	resource := ResourceOf(id.Kind)
	return resource != nil && resource.StoresFiles()
}

// intendedChecksums returns the outputs that the intents name: as intended, as the parent of a delta, or as undone.
func intendedChecksums(in *Input) sets.Set[string] {
	checksums := sets.New[string]()
	for _, lease := range ObjectsOf[*coordinationv1.Lease](in, "") {
		intent := convert.RetainedLease(lease).Intent.Value
		checksums.Insert(intent.Checksum, intent.Origin.Parent.Checksum, convert.ElectionLease(lease).LegacyIntent.Value.Checksum)
		for _, entry := range intent.Undone() {
			checksums.Insert(entry.Checksum)
		}
	}
	return checksums
}

// olderCheckpoints returns the targets of an ordinary output's pointers, except for the newest. It returns none if a
// pointer does not match its target, because another checkpoint may then count as the newest.
func olderCheckpoints(in *Input, ordinary *v1alpha1.HAProxyCfg) (older []*v1alpha1.HAProxyCfg) {
	pointers, _ := convert.PointersAndPods(ordinary)
	for _, p := range pointers {
		cfg := in.CheckpointIn(ordinary.Namespace, p.Name)
		if cfg == nil || !p.SameTarget(checkpoint.Pointer{Name: cfg.Name, UID: string(cfg.UID), Checksum: cfg.Spec.Checksum}) {
			return nil
		}
		if p.Name != pointers[0].Name {
			older = append(older, cfg)
		}
	}
	return older
}
