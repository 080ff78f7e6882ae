package source

import (
	"bytes"
	"reflect"
	"slices"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// absence returns a function that says why an object is not in the input. Only Missing is evidence of damage.
// The function's referencedBy is the checkpoint that needs the object, or nil if none does.
func (in *Input) absence(namespace string) inventory.AbsenceFunc {
	if in.Live {
		return in.absenceInCluster(namespace)
	}
	return in.absenceInFiles(namespace)
}

// absenceInCluster treats an object as Missing, unless the user may not read it or it was replaced during the read.
func (in *Input) absenceInCluster(namespace string) inventory.AbsenceFunc {
	return func(kind, name string, referencedBy *checkpoint.Meta) checkpoint.Presence {
		id := ObjectKey{kind, namespace, name}
		// The files of checkpoints were fetched individually if they could not be listed, so only forbiddenObjects counts for them.
		hiddenByForbiddenList := in.forbiddenKinds[kind] && (referencedBy == nil || !ResourceOf(kind).StoresFiles())
		switch {
		case hiddenByForbiddenList, in.forbiddenObjects[id]:
			return checkpoint.Forbidden
		case in.outOfFocus.Has(id):
			return checkpoint.NotInInput
		case in.replacedFiles[id] && referencedBy == nil:
			return checkpoint.Pending
		}
		return checkpoint.Missing
	}
}

// absenceInFiles distinguishes an object that the cluster lacked (Missing) from one that the backup omits (NotInInput).
func (in *Input) absenceInFiles(namespace string) inventory.AbsenceFunc {
	coversKind := in.coveredKinds(namespace)
	changedDuringBackup := in.isInconsistentSnapshot(namespace, coversKind)
	return func(kind, name string, referencedBy *checkpoint.Meta) checkpoint.Presence {
		wasStripped := in.objects[ObjectKey{kind, namespace, name}] != nil // inventoryOf skips stripped objects, so they count as absent
		if !coversKind[kind] {
			return checkpoint.NotInInput
		}

		switch {
		case kind == inventory.KindPod, kind == inventory.KindEvent:
			return checkpoint.Missing
		case wasStripped:
			return checkpoint.NotInInput
		case kind == inventory.KindLease:
			return checkpoint.Missing
		case referencedBy == nil:
			return checkpoint.NotInInput
		case changedDuringBackup:
			return checkpoint.InconsistentInput
		}
		return checkpoint.Missing
	}
}

// coveredKinds returns the kinds that a backup covers.
//
// A backup covers a kind if it has an unstripped object of that kind, and not just one page of a List. It is then assumed
// to have all of them. For example, a backup without Secrets says nothing about certificates, but a backup with two of a
// checkpoint's three Secrets shows that the third is missing.
func (in *Input) coveredKinds(namespace string) map[string]bool {
	coversKind := map[string]bool{}
	for _, id := range in.keysIn(namespace) {
		coversKind[id.Kind] = coversKind[id.Kind] || !isStripped(in.objects[id].object)
	}
	for kind := range in.partialKinds {
		coversKind[kind] = false
	}
	return coversKind
}

// isStripped reports whether essential content was removed from an object: the data of a Secret,
// the content of a CA bundle, or the status of an ordinary output.
func isStripped(object metav1.Object) bool {
	switch o := object.(type) {
	case *corev1.Secret:
		return isRedacted(o.Data)
	case *v1alpha1.HAProxyGeneralFile:
		return o.Spec.CAFile && o.Spec.Content == "" && !o.Spec.Empty
	case *v1alpha1.HAProxyCfg:
		return !convert.IsCheckpoint(o) && reflect.DeepEqual(o.Status, v1alpha1.HAProxyCfgStatus{})
	}
	return false
}

// isRedacted reports whether a backup tool has hidden the values of a Secret. An intact Secret has a file's path and its
// content, which differ. A redacted Secret has one of these forms:
//   - It has no values.
//   - It has several values that are all the same placeholder, such as "REDACTED".
//   - Its values are replaced with their lengths, such as "42 bytes long", as must-gather does.
func isRedacted(data map[string][]byte) bool {
	path := data[v1alpha1.SecretKeyPath]
	for _, value := range data {
		if !bytes.Equal(value, path) {
			return bytes.HasSuffix(path, []byte(" bytes long")) // the values differ, so only the last form is possible
		}
	}
	// The Secret is empty, or all its values are equal. Equality means nothing if there is only one value.
	return len(data) != 1
}

// isInconsistentSnapshot reports whether the output changed while the input was being written, so
// that its objects are from different points in time.
func (in *Input) isInconsistentSnapshot(namespace string, coversKind map[string]bool) bool {
	for _, cfg := range ObjectsOf[*v1alpha1.HAProxyCfg](in, namespace) {
		if convert.IsCheckpoint(cfg) {
			continue
		}
		if in.isOutdated(cfg) || in.disagreesWithFiles(cfg, coversKind) {
			return true
		}
	}
	return false
}

// disagreesWithFiles reports whether an ordinary output references an absent file, or owns one that it does not reference.
func (in *Input) disagreesWithFiles(cfg *v1alpha1.HAProxyCfg, coversKind map[string]bool) bool {
	referenced := ReferencesOf(cfg)
	if referenced == nil {
		return false
	}
	isMissing := func(id ObjectKey) bool { return coversKind[id.Kind] && in.objects[id] == nil }
	isUnreferenced := func(id ObjectKey) bool {
		owner := metav1.GetControllerOf(in.objects[id].object)
		return owner != nil && owner.UID == cfg.UID && !slices.Contains(referenced, id)
	}
	return slices.ContainsFunc(referenced, isMissing) || slices.ContainsFunc(in.keysIn(cfg.Namespace), isUnreferenced)
}

// isOutdated reports whether the intent names a different output than the ordinary HAProxyCfg. The
// documented kubectl command reads Leases last, so the intent is the newer of the two. This
// detects a change to the configuration alone, which leaves the file references intact.
func (in *Input) isOutdated(cfg *v1alpha1.HAProxyCfg) bool {
	template, _ := convert.TemplateOf(cfg)
	entry := in.objects[ObjectKey{inventory.KindLease, cfg.Namespace, checkpoint.RetainedStateLeaseName(template)}]
	if entry == nil || cfg.Name != checkpoint.OrdinaryName(template) {
		return false
	}
	intent := convert.RetainedLease(entry.object.(*coordinationv1.Lease)).Intent.Value
	return intent.HasPlan() && intent.Checksum != cfg.Spec.Checksum
}
