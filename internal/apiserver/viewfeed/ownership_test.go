package viewfeed

import (
	"testing"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// The controller reference must match the template in group, kind, name and UID. Otherwise the
// pointers in the ordinary HAProxyCfg are ignored.
func TestFeed_IgnoresPointersOfForeignOutput(t *testing.T) {
	tests := []struct {
		name   string
		change func(o *metav1.OwnerReference)
	}{
		{name: "another UID", change: func(o *metav1.OwnerReference) { o.UID = "other" }},
		{name: "another kind", change: func(o *metav1.OwnerReference) { o.Kind = "ConfigMap" }},
		{name: "another group", change: func(o *metav1.OwnerReference) { o.APIVersion = "example.org/v1alpha1" }},
		{name: "another name", change: func(o *metav1.OwnerReference) { o.Name = "other" }},
		{name: "no controller", change: func(o *metav1.OwnerReference) { o.Controller = nil }},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			withFeed(t, nil, func(p *pipeline) {
				p.expect(recoverableStatus)
				changed := p.fixture.ordinary.DeepCopy()
				tc.change(&changed.OwnerReferences[0])
				p.put(changed)
				if position := p.checkpoint().Status.Position; position != views.PositionUnpromoted {
					t.Errorf("position %s, want %s", position, views.PositionUnpromoted)
				}
				p.put(p.fixture.ordinary)
				p.expect(recoverableStatus)
			})
		})
	}
}

// A checkpoint that moves to another template must no longer count for the first template's
// intent, also after it is deleted.
func TestFeed_CheckpointMovedToAnotherTemplate(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.expect(recoverableStatus)
		changed := p.fixture.checkpoint.DeepCopy()
		changed.OwnerReferences[0].Name = "other"
		p.put(changed)
		p.expectIntent("False")
		p.cluster.remove(changed)
		synctest.Wait()
		p.expectIntent("False")
		p.put(p.fixture.checkpoint)
		p.expect(recoverableStatus)
		p.expectIntent("True")
	})
}

// expectIntent checks the status of the intent's Recoverable condition.
func (p *pipeline) expectIntent(recoverable metav1.ConditionStatus) {
	p.Helper()
	intent := p.views.Intents.Peek(namespace, p.fixture.template.GetName())
	if got := meta.FindStatusCondition(intent.Status.Conditions, views.ConditionRecoverable); got.Status != recoverable {
		p.Errorf("intent condition Recoverable = %s, want %s: %+v", got.Status, recoverable, got)
	}
}
