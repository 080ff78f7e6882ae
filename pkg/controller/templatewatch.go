package controller

import (
	"context"
	"reflect"
	"sync/atomic"

	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// templateWatch holds the newest version of the controller's template.
type templateWatch struct {
	template atomic.Pointer[v1alpha1.HAProxyTemplateConfig]
	// changed is raised when the template is created or deleted, or its spec changes.
	changed wakeup.Signal
}

// current returns the template, or nil if it does not exist.
func (w *templateWatch) current() *v1alpha1.HAProxyTemplateConfig { return w.template.Load() }

// templateHandler keeps c.templates up to date, and starts the watches and fetches that the template declares.
func (c *Controller) templateHandler(ctx context.Context) cache.ResourceEventHandler {
	update := func(template *v1alpha1.HAProxyTemplateConfig) {
		defer c.resyncTemplateStatus()
		if !affectsOutput(c.templates.current(), template) {
			c.templates.template.Store(template)
			return
		}
		// Start the watches first, so that the loop never sees a template without them.
		var spec *v1alpha1.HAProxyTemplateConfigSpec
		if template != nil {
			spec = &template.Spec
		}
		c.inputs.setNewest(ctx, spec)
		c.templates.template.Store(template)
		c.templates.changed.Raise()
		c.inputsChanged.Raise()
		c.wakeFleet()
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc:    func(object any) { update(object.(*v1alpha1.HAProxyTemplateConfig)) },
		UpdateFunc: func(_, object any) { update(object.(*v1alpha1.HAProxyTemplateConfig)) },
		DeleteFunc: func(any) { update(nil) },
	}
}

// affectsOutput reports whether two versions of the template differ in more than status and
// unrelated metadata. It compares specs, because an etcd restore can reuse a generation.
func affectsOutput(before, after *v1alpha1.HAProxyTemplateConfig) bool {
	return before == nil || after == nil || before.UID != after.UID || !reflect.DeepEqual(before.Spec, after.Spec) ||
		before.Annotations[v1alpha1.AnnotationOverride] != after.Annotations[v1alpha1.AnnotationOverride]
}
