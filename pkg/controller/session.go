package controller

import (
	"context"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// reasonTermRefused is the reason of the event and the condition on what keeps terms
// from beginning.
const reasonTermRefused = string(checkpoint.ReasonTermRefused)

// session is the time during which the settings of terms stay the same. It does the
// work of the template's terms, one after another, and keeps nothing from one to the
// next.
type session struct {
	*Controller
	// template is the object whose UID the terms are for; its settings are those
	// that the session began with.
	template *v1alpha1.HAProxyTemplateConfig
	status   *statusWriter

	mu sync.Mutex
	// refusal is what keeps terms from beginning, empty without anything.
	refusal string
}

// follow holds one session after another for the template as it is, until ctx ends.
// A template that is not there yet, or no longer, is waited for. The process is ready
// from here on, unless another controller leads the template.
func (c *Controller) follow(ctx context.Context) error {
	for ctx.Err() == nil {
		template := c.current()
		if template == nil {
			c.health.started()
			c.health.set(componentElection, "the template does not exist")
			klog.FromContext(ctx).Info("Waited for the template to be created")
			select {
			case <-ctx.Done():
			case <-c.templateChanged:
			}
			continue
		}
		if err := c.readHolder(ctx, template); err != nil {
			return err
		}
		c.health.started()
		s := &session{Controller: c, template: template}
		s.status = newStatusWriter(c.templates, template, c.current, func(context.Context) error { return nil })
		if err := s.run(ctx); err != nil {
			return err
		}
	}
	return nil
}

// run takes part in leader election until ctx ends or the template has other settings. Then the
// term under way is drained.
func (s *session) run(ctx context.Context) error {
	ctx, end := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer end()
	background.Go(func() { s.status.Run(ctx) })
	background.Go(func() {
		defer end()
		for s.serves(s.current()) {
			select {
			case <-ctx.Done():
				return
			case <-s.templateChanged:
			}
		}
		klog.FromContext(ctx).Info("Ended the session, the template is another or its settings are")
	})
	settings := election.SettingsFor(s.template, s.identity)
	settings.Refused = s.refused
	e, err := election.New(settings, s.kubernetes.CoordinationV1().Leases(s.options.Namespace), s.templates, s, s.electionMetrics)
	s.refused(err)
	if err != nil {
		<-ctx.Done() // only another template can help
		return nil
	}
	return e.Run(ctx)
}

// serves reports a template for which the same election and the same intervals are
// right.
func (s *session) serves(t *v1alpha1.HAProxyTemplateConfig) bool {
	return t != nil && t.UID == s.template.UID && equality.Semantic.DeepEqual(t.Spec.Controller, s.template.Spec.Controller) &&
		equality.Semantic.DeepEqual(t.Spec.Dataplane, s.template.Spec.Dataplane)
}

// refused reports why no term can begin, once for each cause: until one does, nothing
// is rendered, deployed or recovered, here or anywhere. With nil one has begun.
func (s *session) refused(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	condition, text := metav1.Condition{Type: v1alpha1.ConditionLeaderElected}, ""
	if cause != nil {
		text = "No term can begin: " + cause.Error()
		condition = newCondition(condition.Type, false, reasonTermRefused, fleet.Cut(text, maxMessageBytes))
		condition.ObservedGeneration = s.template.Generation
	}
	s.health.set(componentElection, text)
	if text == s.refusal {
		return
	}
	s.refusal = text
	s.status.set(condition)
	if text != "" {
		s.events.Event(s.template, corev1.EventTypeWarning, reasonTermRefused, text)
	}
}
