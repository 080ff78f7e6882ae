package publish

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
)

// The outcomes of makeRoom.
var (
	errMadeRoom = errors.New("dropped an earlier checkpoint to make room")
	errNoRoom   = errors.New("no earlier checkpoint can be dropped, so raise the ResourceQuota")
)

// isQuotaExceeded reports whether a ResourceQuota has refused a request. Only the message distinguishes that from a
// refusal by RBAC or an admission policy.
func isQuotaExceeded(err error) bool {
	return apierrors.IsForbidden(err) && strings.Contains(err.Error(), "exceeded quota")
}

// makeRoom frees objects after a ResourceQuota has refused a checkpoint. It drops the checkpoints that the settings no
// longer keep, or else the oldest one that is kept only for rollbacks. It returns errMadeRoom, errNoRoom or the error
// of a request. The publication must be retried later, because Kubernetes updates a quota's usage asynchronously.
//
// If kube-controller-manager does not update the usage of a full ResourceQuota, each retry drops another earlier
// checkpoint.
func (p *Publisher) makeRoom(ctx context.Context, pub *checkpointPublication) error {
	previous, entries := convert.PointersAndPods(pub.ordinary)
	if len(previous) == 0 {
		return errNoRoom
	}

	// Reading the intent also verifies that this term still leads.
	intent, err := p.fence.Intent(ctx)
	if err != nil {
		return fmt.Errorf("read the intent: %w", err)
	}

	policy := p.retentionPolicy(intent, entries)
	kept, _ := checkpoint.NextPointers(previous[0], previous[1:], policy)
	if len(kept) == len(previous) {
		kept = checkpoint.WithoutOldest(previous, policy)
	}

	// Write even an unchanged list. The write fails if the list is outdated, and it must then not guide a collection.
	if err := p.writePointers(ctx, pub.ordinary, kept); err != nil {
		return err
	}

	p.metrics.Pointers.Set(float64(len(kept)))

	// This also deletes the files of earlier attempts for other outputs.
	p.gcPending = true
	needed := pub.neededFiles()
	others := slices.DeleteFunc(slices.Clone(pub.files), func(c *storedObject) bool { return needed.Has(c.key()) })
	if err := p.collectGarbage(ctx, kept, intent.Checksum, others); err != nil {
		return fmt.Errorf("collect checkpoints: %w", err)
	}
	if len(kept) == len(previous) {
		return errNoRoom
	}
	return errMadeRoom
}
