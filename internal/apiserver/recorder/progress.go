package recorder

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	progressLease      = "holdfast-recorder"
	progressAnnotation = views.GroupName + "/recorded-until"
	// progressKeptFor is how long the Lease remembers a template that is no longer recorded.
	progressKeptFor = 24 * time.Hour
)

// LeaseClient accesses the Leases of the log's namespace.
type LeaseClient interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*coordinationv1.Lease, error)
	Create(ctx context.Context, lease *coordinationv1.Lease, opts metav1.CreateOptions) (*coordinationv1.Lease, error)
	Update(ctx context.Context, lease *coordinationv1.Lease, opts metav1.UpdateOptions) (*coordinationv1.Lease, error)
}

// logProgress holds the Unix time up to which each template's log is complete, and shares it with the next recorder in a
// Lease. Without it, the Gap record of a restart would reach back to the last record, which can be weeks old.
type logProgress struct {
	mu    sync.Mutex
	until map[types.UID]int64
}

func (p *logProgress) get(template types.UID) (until time.Time, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	seconds, known := p.until[template]
	return time.Unix(seconds, 0), known
}

func (p *logProgress) set(template types.UID, until time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until[template] = until.Unix()
}

// sync merges the Lease and the times in memory.
func (p *logProgress) sync(ctx context.Context, leases LeaseClient) error {
	lease, err := leases.Get(ctx, progressLease, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		lease, err = leases.Create(ctx, &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: progressLease}}, metav1.CreateOptions{})
	}
	if err == nil {
		metav1.SetMetaDataAnnotation(&lease.ObjectMeta, progressAnnotation, p.merge(lease.Annotations[progressAnnotation], time.Now()))
		_, err = leases.Update(ctx, lease, metav1.UpdateOptions{})
	}
	if err != nil {
		return fmt.Errorf("updating the Lease %s: %w", progressLease, err)
	}
	return nil
}

// merge keeps the later of the stored and the in-memory time of each template, and returns the new annotation.
// It ignores stored times in the future, which would hide a gap.
func (p *logProgress) merge(annotation string, now time.Time) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var stored map[types.UID]int64
	_ = json.Unmarshal([]byte(annotation), &stored) // a malformed annotation only makes gaps longer
	for template, until := range stored {
		if until <= now.Unix() {
			p.until[template] = max(p.until[template], until)
		}
	}

	maps.DeleteFunc(p.until, func(_ types.UID, until int64) bool { return now.Sub(time.Unix(until, 0)) > progressKeptFor })
	merged, _ := json.Marshal(p.until) // a map of numbers always encodes
	return string(merged)
}
