package status

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// termCheckInterval is how long statuses may be written after checking that the term has not ended.
const termCheckInterval = time.Second

// patcher guards the writes to the status of tenants' objects.
type patcher struct {
	// check returns an error if the term has ended.
	check func(context.Context) error

	mu            sync.Mutex
	termCheckedAt time.Time
}

// write sends a merge patch with a resourceVersion precondition, so that it cannot apply to a modified or recreated object.
func (p *patcher) write(ctx context.Context, cached metav1.Object, status map[string]any, send func(context.Context, []byte) error) error {
	ctx, cancel := context.WithTimeout(ctx, WriteTimeout)
	defer cancel()
	if err := p.checkTerm(ctx); err != nil {
		return err
	}

	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"resourceVersion": cached.GetResourceVersion()}, "status": status})
	if err == nil {
		err = send(ctx, patch)
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("patching the status: %w", err)
	}
	return nil
}

func (p *patcher) checkTerm(ctx context.Context) error {
	p.mu.Lock()
	recent := time.Since(p.termCheckedAt) < termCheckInterval
	p.mu.Unlock()
	if recent {
		return nil
	}
	if err := p.check(ctx); err != nil {
		return err
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.termCheckedAt = time.Now()
	return nil
}
