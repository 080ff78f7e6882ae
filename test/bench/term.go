package main

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
)

// termTimeout limits the duration of a benchmark's leadership term.
const termTimeout = 2 * time.Minute

// newTemplate creates a template. The benchmarks only use its name and UID.
func (c *cluster) newTemplate(ctx context.Context, o *outputs, name string) (*v1alpha1.HAProxyTemplateConfig, error) {
	template := o.template.DeepCopy()
	template.Namespace = termNamespace
	template.Name = name
	template, err := c.stored.HapticV1alpha1().HAProxyTemplateConfigs(termNamespace).Create(ctx, template, metav1.CreateOptions{})
	if err != nil {
		return nil, fmt.Errorf("storing template %s: %w", name, err)
	}
	return template, nil
}

// lead runs a real leader election for the template and calls do during the term. Its client
// records requests; see recordingConfig.
func (c *cluster) lead(ctx context.Context, template *v1alpha1.HAProxyTemplateConfig, do func(context.Context, *election.Term) error) error {
	core, err := kubernetes.NewForConfig(recordingConfig(c.config))
	if err != nil {
		return fmt.Errorf("creating Kubernetes client: %w", err)
	}
	ctx, stop := context.WithTimeout(ctx, termTimeout)
	defer stop()
	l := &leader{do: do, stop: stop, err: fmt.Errorf("leadership was not acquired within %s", termTimeout)}
	e, err := election.New(election.SettingsFor(template, election.NewIdentity("bench")),
		core.CoordinationV1().Leases(termNamespace), c.stored.HapticV1alpha1().HAProxyTemplateConfigs(termNamespace),
		l, election.NewMetrics(prometheus.NewRegistry()))
	if err != nil {
		return err
	}
	// Discard the election's logs, which are irrelevant to the measurement.
	if err := e.Run(klog.NewContext(ctx, klog.Logger{})); err != nil {
		return err
	}
	return l.err
}

// leader runs one function in its first term and then stops the election.
type leader struct {
	do   func(context.Context, *election.Term) error
	stop context.CancelFunc
	err  error
}

// Announce does nothing, because there are no agents.
func (*leader) Announce(context.Context, *election.Term) []uint64 { return nil }

// Drain does nothing, because no work is pending.
func (*leader) Drain(context.Context, *election.Term) {}

// Lead runs the function and stops the election.
func (l *leader) Lead(ctx context.Context, term *election.Term) {
	defer l.stop()
	l.err = l.do(ctx, term)
}
