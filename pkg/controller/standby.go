package controller

import (
	"context"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
)

const (
	// firstStandbyCheck leaves the CPU to a new process that is about to be elected, as in a rolling update.
	firstStandbyCheck = 30 * time.Second
	// standbyCheckInterval bounds the cost of a standby while the fleet keeps changing.
	standbyCheckInterval = 5 * time.Minute
	// followInterval bounds how far the host owners that a standby remembers lag behind the newest checkpoint.
	followInterval = 10 * time.Second
)

// checkWhileStandby validates the newest checkpoint from time to time, unless this process leads. The first check of its
// next term then loads only the certificates that are new. It writes nothing, and returns when ctx ends.
//
// It runs 30 seconds after the start, and then every five minutes if the checkpoint has changed. It keeps only digests
// of the accepted certificates and TLS settings. With --allow-unsafe-directives, no certificate is skipped, so it runs
// no check.
func (c *Controller) checkWhileStandby(ctx context.Context) {
	checked := ""
	for delay := firstStandbyCheck; backoff.Sleep(ctx, delay) == nil; delay = standbyCheckInterval {
		template := c.replica.Templates.Current()
		if template == nil || c.term.Load() != nil {
			continue
		}

		name, output, err := recovery.ReadNewest(ctx, recovery.Config{
			Template: publish.SettingsFor(template).Template, Haptic: c.replica.Haptic, Core: c.replica.Kubernetes,
			Mode: template.Spec.Mode,
		}, checked)
		if err != nil {
			klog.FromContext(ctx).V(2).Info("Could not read the newest checkpoint, will retry", "err", err)
		}
		if output == nil {
			continue
		}

		verdict, err := c.replica.Checker.Check(ctx, output, check.Standby)
		if err == nil && verdict.Outcome != check.Unknown {
			checked = name
		}
	}
}

// followWhileStandby keeps the host owners of the newest checkpoint in memory, unless this process leads. They then survive
// if the checkpoints and the leader are lost together. It writes nothing, and returns when ctx ends.
func (c *Controller) followWhileStandby(ctx context.Context) {
	for delay := time.Second; backoff.Sleep(ctx, delay) == nil; delay = followInterval {
		template := c.replica.Templates.Current()
		if template == nil || c.term.Load() != nil {
			continue
		}

		config := recovery.Config{Template: publish.SettingsFor(template).Template, Haptic: c.replica.Haptic, Core: c.replica.Kubernetes}
		if err := c.rendering.Served.Owners.Follow(ctx, config); err != nil {
			klog.FromContext(ctx).V(2).Info("Could not read the owners of hosts, will retry", "err", err)
		}
	}
}
