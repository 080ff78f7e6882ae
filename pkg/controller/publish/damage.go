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

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
)

// damage is what was wrong with a checkpoint that had been promoted.
type damage struct{ checksum, cause string }

// damaged reports once what another client did to a promoted checkpoint: its repair
// leaves no other trace.
func (p *Publisher) damaged(ctx context.Context, r *retention) {
	found := damage{checksum: r.receipt.key.checksum, cause: r.cause + writerOf(r.wrong)}
	// What the next leader does is no damage.
	if found == p.damage || p.fence.Check(ctx) != nil {
		return
	}
	p.damage = found
	p.metrics.Damaged.Inc()
	klog.FromContext(ctx).Info("Found a promoted checkpoint damaged, will publish it again", "checksum", found.checksum, "cause", found.cause)
	p.sink.Damaged(fmt.Sprintf("Checkpoint with checksum %s: %s", found.checksum, found.cause))
}

// repaired reports that a checkpoint is sound which was damaged.
func (p *Publisher) repaired(ctx context.Context, r *retention) {
	was := p.damage
	if was.checksum != r.receipt.key.checksum {
		return
	}
	p.damage = damage{}
	p.metrics.Repaired.Inc()
	klog.FromContext(ctx).Info("Repaired a damaged checkpoint", "checkpoint", klog.KObj(r.checkpoint), "checksum", was.checksum)
	p.sink.Repaired(fmt.Sprintf("Checkpoint with checksum %s is complete and verified again. It was damaged: %s", was.checksum, was.cause))
}

// displaced tells whether a checkpoint was promoted and is not any more.
func (r *retention) displaced(name string) bool {
	r.wrong = r.ordinary
	named := slices.ContainsFunc(r.pointers, func(p checkpoint.Pointer) bool { return p.Name == name })
	switch {
	case named && r.checkpoint == nil:
		r.cause, r.wrong = fmt.Sprintf("HAProxyCfg/%s was deleted, and a pointer names it", name), nil
	case named:
		r.cause = fmt.Sprintf("HAProxyCfg/%s has another UID than the pointer to it", name)
	case r.receipt.stored:
		r.cause = fmt.Sprintf("HAProxyCfg/%s: status.retainedConfigs has no pointer to %s any more", r.ordinary.Name, name)
	default:
		return false
	}
	return true
}

// blame finds in a verdict what is wrong, and with which object.
func (r *retention) blame(verdict *checkpoint.Verdict) {
	r.cause, r.wrong = fmt.Sprintf("%s: %s", verdict.Reason, verdict.Message), r.checkpoint
	if verdict.State == checkpoint.Verified {
		r.cause = fmt.Sprintf("%s: HAProxyCfg/%s has no receipt", checkpoint.ReasonReceiptMissing, r.checkpoint.Name)
		return
	}
	i := slices.IndexFunc(verdict.Artifacts, func(a checkpoint.ArtifactVerdict) bool { return a.Message == verdict.Message })
	if i < 0 {
		return
	}
	a := &verdict.Artifacts[i]
	r.cause, r.wrong = fmt.Sprintf("file %s: %s", a.Path, r.cause), nil
	if at := slices.IndexFunc(r.found, func(c *child) bool { return c.key() == objectKey{a.Kind, a.Object} }); at >= 0 {
		r.wrong = r.found[at]
	}
}

// writerOf names the client that wrote an object last, unless it is this one. A client
// that only removes fields is not recorded.
func writerOf(object metav1.Object) string {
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
