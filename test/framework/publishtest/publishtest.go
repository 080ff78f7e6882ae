// Package publishtest stores checkpoints with the real publisher, for tests that run no controller.
package publishtest

import (
	"context"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
)

// Store publishes an output and its checkpoint, as the leader with that intent does after a pod's receipt.
func Store(t testing.TB, settings publish.Settings, clients publish.Clients, intent fencing.Intent, output *checkpoint.Output) {
	t.Helper()
	term := uncontestedTerm{intent}
	publisher := publish.New(settings, clients, term, term, publish.NewMetrics(prometheus.NewRegistry()))
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { publisher.Run(ctx) })
	defer running.Wait()
	defer stop()

	publisher.EnqueueOutput(output, output.ID(), 1)
	publisher.EnqueueReceipt(output, output.ID(), 1, checkpoint.PodEntry{
		PodName: "gone", PodUID: "gone", PodRuntimeID: "1-1", Mode: v1alpha1.ModeReload,
		Checksum: output.Checksum(), AppliedPlanID: output.PlanID(), RunningPlanID: output.PlanID(),
	})
	if err := publisher.Flush(ctx); err != nil {
		t.Fatal(err)
	}
}

// uncontestedTerm is a fake term that never loses leadership.
type uncontestedTerm struct{ intent fencing.Intent }

func (uncontestedTerm) Check(context.Context) error                       { return nil }
func (q uncontestedTerm) Intent(context.Context) (fencing.Intent, error)  { return q.intent, nil }
func (uncontestedTerm) OnCheckpointDamaged(*v1alpha1.HAProxyCfg, string)  {}
func (uncontestedTerm) OnCheckpointRepaired(*v1alpha1.HAProxyCfg, string) {}
func (uncontestedTerm) OnCheckpointResult(error)                          {}
