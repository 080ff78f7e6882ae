package viewfeed

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-project/holdfast/internal/render/routing"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// FailingSince returns since when changes in a namespace may have been missed, or zero if all its watches work.
func (f *Feed) FailingSince(namespace string) (since time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, src := range f.sourcesOf(namespace) {
		if !src.failingSince.IsZero() && (since.IsZero() || src.failingSince.Before(since)) {
			since = src.failingSince
		}
	}
	if since.IsZero() && (!f.started || !f.isSynced(namespace)) {
		return time.Now()
	}
	return since
}

// Routes fetches the plan of a checkpoint and returns its sorted routes.
func (f *Feed) Routes(ctx context.Context, v *views.RetainedCheckpoint) ([]routing.Route, error) {
	obj, err := f.config.Client.Get(ctx, v1alpha1.KindCfg, v.Namespace, v.Status.StoredName)
	if err != nil {
		return nil, err
	}
	cfg, ok := obj.(*v1alpha1.HAProxyCfg)
	if !ok {
		return nil, fmt.Errorf("checkpoint %s has unexpected type %T", v.Name, obj)
	}
	// The name of a verified checkpoint has a digest of its plan.
	if checkpoint.CheckpointName(v.Status.Template.Name, v.Status.Checksum, cfg.Spec.RetainedPlan) != cfg.Name {
		return nil, inventory.ErrChanged
	}
	records, err := inventory.ReadRecords(v, func(object inventory.File, size int64) ([]byte, error) {
		return f.Content(ctx, v.Namespace, object.Kind, object.Name, size)
	})
	if err != nil {
		return nil, err
	}
	decodeMu.Lock()
	defer decodeMu.Unlock()
	p, _, err := inventory.UnpackedPlan(cfg, records)
	if err != nil {
		return nil, fmt.Errorf("decoding the plan of checkpoint %s: %w", v.Name, err)
	}
	// Compared with nothing, all routes count as added.
	return routing.Diff(nil, routing.New(p, nil, nil)).Routes.Added, nil
}
