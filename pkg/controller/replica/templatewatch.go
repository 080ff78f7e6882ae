package replica

import (
	"reflect"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// TemplateWatch holds the newest version of the controller's template.
type TemplateWatch struct {
	template atomic.Pointer[v1alpha1.HAProxyTemplateConfig]
	// Changed is raised when the template is created or deleted, or its spec or its pin changes.
	Changed wakeup.Signal
}

// Current returns the template, or nil if it does not exist.
func (w *TemplateWatch) Current() *v1alpha1.HAProxyTemplateConfig { return w.template.Load() }

// Set replaces the template. It does not raise Changed.
func (w *TemplateWatch) Set(template *v1alpha1.HAProxyTemplateConfig) { w.template.Store(template) }

// AffectsOutput reports whether two versions of the template differ in more than status and
// unrelated metadata. It compares specs, because an etcd restore can reuse a generation.
func AffectsOutput(before, after *v1alpha1.HAProxyTemplateConfig) bool {
	if before == nil || after == nil || before.UID != after.UID {
		return true
	}
	return !reflect.DeepEqual(before.Spec, after.Spec) ||
		before.Annotations[v1alpha1.AnnotationPin] != after.Annotations[v1alpha1.AnnotationPin] ||
		before.Annotations[v1alpha1.AnnotationOverride] != after.Annotations[v1alpha1.AnnotationOverride]
}

// HasSameSettings reports whether an election that started with one version of the template can continue with the
// current one, which may be nil.
func HasSameSettings(started, current *v1alpha1.HAProxyTemplateConfig) bool {
	return HasSameSettingsExceptPin(started, current) && current.Pin() == started.Pin()
}

// HasSameSettingsExceptPin is like HasSameSettings, but ignores the pin.
func HasSameSettingsExceptPin(started, current *v1alpha1.HAProxyTemplateConfig) bool {
	if current == nil || current.UID != started.UID {
		return false
	}
	return equality.Semantic.DeepEqual(current.Spec.Controller, started.Spec.Controller) &&
		equality.Semantic.DeepEqual(current.Spec.Dataplane, started.Spec.Dataplane)
}
