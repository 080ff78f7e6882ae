package controller

import (
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
)

// reasonTermRefused means that LeaderElected is False: a controller is running but cannot
// become the leader, for example because it cannot write a Lease.
const reasonTermRefused = string(checkpoint.ReasonTermRefused)

// headStart is how long a replica that remembers no certificates leaves the election of a recreated template to the
// others. The previous leader remembers the served certificates, whose checkpoints are deleted with the template.
const headStart = 3 * time.Second

// candidate takes part in leader election for as long as the template's UID and settings
// stay the same. It keeps no state from one term to the next.
type candidate struct {
	controller *Controller
	// template is the version that the candidate started with.
	template *v1alpha1.HAProxyTemplateConfig
	status   *status.TemplateWriter

	mu sync.Mutex
	// startFailure says why no term can start. It is empty if nothing prevents one.
	startFailure string
}

// runElections runs one candidate after another until ctx ends. It waits while the template does not exist. The
// process reports itself as ready once runElections has started, unless a HAPTIC controller holds the template's
// Lease.
func (c *Controller) runElections(ctx context.Context) error {
	var previous *v1alpha1.HAProxyTemplateConfig
	for ctx.Err() == nil {
		template := c.templates.current()
		if template == nil {
			c.health.started()
			c.health.set(componentElection, "the template does not exist")
			klog.FromContext(ctx).Info("Waiting for the template to be created")
			select {
			case <-ctx.Done():
			case <-c.templates.changed:
			}
			continue
		}
		if err := c.checkLeaseHolder(ctx, template); err != nil {
			return err
		}
		c.health.started()
		if previous != nil && previous.UID != template.UID && c.certificates.Load() == nil {
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(headStart):
			}
		}
		previous = template
		writer := status.NewTemplateWriter(status.TemplateConfig{Client: c.templateClient, Template: template, Cached: c.templates.current})
		if err := (&candidate{controller: c, template: template, status: writer}).run(ctx); err != nil {
			return err
		}
	}
	return nil
}

// run takes part in leader election until ctx ends or the template's settings change. It
// drains a running term before it returns.
func (cand *candidate) run(ctx context.Context) error {
	c := cand.controller
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	background.Go(func() { cand.status.Run(ctx) })
	background.Go(func() {
		defer cancel()
		for cand.hasSettingsOf(c.templates.current()) {
			select {
			case <-ctx.Done():
				return
			case <-c.templates.changed:
			}
		}
		klog.FromContext(ctx).Info("Restarting leader election because the template was replaced or its settings changed")
	})
	settings := election.SettingsFor(cand.template, c.identity)
	settings.OnStartFailure = cand.reportStartFailure
	e, err := election.New(settings, c.kubernetes.CoordinationV1().Leases(c.options.Namespace), c.templateClient, cand, c.electionMetrics)
	cand.reportStartFailure(err)
	if err != nil {
		<-ctx.Done() // the settings are invalid, so wait for new ones
		return nil
	}
	return e.Run(ctx)
}

// hasSettingsOf reports whether t needs the same election settings and intervals.
func (cand *candidate) hasSettingsOf(t *v1alpha1.HAProxyTemplateConfig) bool {
	return t != nil && t.UID == cand.template.UID && equality.Semantic.DeepEqual(t.Spec.Controller, cand.template.Spec.Controller) &&
		equality.Semantic.DeepEqual(t.Spec.Dataplane, cand.template.Spec.Dataplane)
}

// reportStartFailure reports why no term can start, once per cause. A nil error clears it.
func (cand *candidate) reportStartFailure(cause error) {
	cand.mu.Lock()
	defer cand.mu.Unlock()
	condition := metav1.Condition{Type: v1alpha1.ConditionLeaderElected}
	text := ""
	if cause != nil {
		text = "No term can begin: " + cause.Error()
		condition = newCondition(condition.Type, false, reasonTermRefused, textutil.Truncate(text, maxMessageBytes))
		condition.ObservedGeneration = cand.template.Generation
	}
	cand.controller.health.set(componentElection, text)
	if text == cand.startFailure {
		return
	}
	cand.startFailure = text
	cand.status.Set(condition)
	if text != "" {
		cand.controller.events.Event(cand.template, corev1.EventTypeWarning, reasonTermRefused, text)
	}
}

// Announce sends the term's epoch to every discovered agent. It returns the epoch floors of
// the agents that reject it.
func (cand *candidate) Announce(ctx context.Context, term *election.Term) (floors []uint64) {
	pods, _ := cand.controller.pods.Pods()
	template := checkpoint.Template{Namespace: cand.template.Namespace, Name: cand.template.Name, UID: string(cand.template.UID)}
	return fleet.Announce(ctx, cand.controller.agents, term, template, pods)
}

// Lead runs one term. It returns when all of the term's goroutines have stopped.
func (cand *candidate) Lead(ctx context.Context, term *election.Term) {
	c := cand.controller
	t := newLeaderTerm(ctx, c, cand.template, term)
	c.term.Store(t)
	defer c.term.Store(nil)
	cand.reportStartFailure(nil)
	t.run(ctx)
}

// Drain drains the running term, if there is one.
func (cand *candidate) Drain(ctx context.Context, _ *election.Term) {
	if t := cand.controller.term.Load(); t != nil {
		t.drain(ctx)
	}
}
