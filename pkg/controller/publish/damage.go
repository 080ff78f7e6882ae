package publish

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// damage identifies a promoted checkpoint that another client modified or deleted, and describes
// the change.
type damage struct{ checksum, cause string }

// reportDamage reports that a promoted checkpoint was modified or deleted, because the repair
// would otherwise leave no trace. The same damage is reported only once.
//
// An earlier checkpoint is not repaired. Its view and the alert report the damage until it expires.
func (p *Publisher) reportDamage(ctx context.Context, r *checkpointPublication) {
	found := damage{checksum: r.receipt.key.Checksum, cause: r.cause + lastWriterSuffix(r.damagedObject)}
	// If the term has ended, the change may be the next leader's, which is not damage.
	if found == p.damage || p.fence.Check(ctx) != nil {
		return
	}
	p.damage = found
	p.metrics.Damaged.Inc()
	klog.FromContext(ctx).Info("Promoted checkpoint is damaged, will publish it again", "checksum", found.checksum, "cause", found.cause)
	p.sink.OnCheckpointDamaged(r.checkpoint, fmt.Sprintf("Checkpoint with checksum %s: %s", found.checksum, found.cause))
}

// reportRepair reports the repair if the checkpoint that was just verified had been reported as
// damaged.
func (p *Publisher) reportRepair(ctx context.Context, r *checkpointPublication) {
	was := p.damage
	if was.checksum != r.receipt.key.Checksum {
		return
	}
	p.damage = damage{}
	klog.FromContext(ctx).Info("Repaired a damaged checkpoint", "checkpoint", klog.KObj(r.checkpoint), "checksum", was.checksum)
	p.sink.OnCheckpointRepaired(r.checkpoint,
		fmt.Sprintf("Checkpoint with checksum %s was repaired and verified again. The damage was: %s", was.checksum, was.cause))
}

// detectLostPromotion reports whether the named checkpoint, which is not promoted now, was
// promoted earlier. If so, it records the cause in r.
func (r *checkpointPublication) detectLostPromotion(name string) bool {
	r.damagedObject = r.ordinary
	hasPointer := slices.ContainsFunc(r.pointers, func(p checkpoint.Pointer) bool { return p.Name == name })
	switch {
	case hasPointer && r.checkpoint == nil:
		r.cause = fmt.Sprintf("HAProxyCfg/%s was deleted, but status.retainedConfigs still points to it", name)
		r.damagedObject = nil
	case hasPointer:
		r.cause = fmt.Sprintf("the UID of HAProxyCfg/%s does not match its pointer in status.retainedConfigs", name)
	case r.receipt.stored:
		r.cause = fmt.Sprintf("HAProxyCfg/%s: the pointer to %s was removed from status.retainedConfigs", r.ordinary.Name, name)
	default:
		return false
	}
	return true
}

// recordVerifyFailure records in r why verification failed and which object is at fault.
func (r *checkpointPublication) recordVerifyFailure(verdict *checkpoint.Verification) {
	r.cause = fmt.Sprintf("%s: %s", verdict.Reason, verdict.Message)
	r.damagedObject = r.checkpoint

	// An intact checkpoint fails if no pod has acknowledged it.
	if verdict.State == checkpoint.Verified {
		r.cause = fmt.Sprintf("%s: HAProxyCfg/%s has no receipt", checkpoint.ReasonReceiptMissing, r.checkpoint.Name)
		return
	}

	// If the message is about a file, blame the object of that file instead of the checkpoint.
	i := slices.IndexFunc(verdict.Artifacts, func(a checkpoint.ArtifactVerdict) bool { return a.Message == verdict.Message })
	if i < 0 {
		return
	}

	a := &verdict.Artifacts[i]
	r.cause = fmt.Sprintf("file %s: %s", a.Path, r.cause)
	r.damagedObject = nil
	if at := slices.IndexFunc(r.files, func(c *storedObject) bool { return c.key() == objectKey{a.Kind, a.Object} }); at >= 0 {
		r.damagedObject = r.files[at]
	}
}

// lastWriterSuffix returns a message suffix that names the field manager that last wrote the
// object. It returns "" if that is this process or unknown. Managed fields do not record a client
// that only removed fields.
func lastWriterSuffix(object metav1.Object) string {
	if object == nil {
		return ""
	}

	var last metav1.ManagedFieldsEntry
	for _, entry := range object.GetManagedFields() {
		if entry.Time != nil && (last.Time == nil || entry.Time.After(last.Time.Time)) {
			last = entry
		}
	}

	self, _, _ := strings.Cut(rest.DefaultKubernetesUserAgent(), "/")
	if last.Time == nil || last.Manager == self {
		return ""
	}
	return fmt.Sprintf(" (last written by %s at %s)", last.Manager, last.Time.UTC().Format(time.RFC3339))
}
