package viewfeed

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestFeed_RelistSkipsUnchangedObjects(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		p.remove(p.fixture.template) // a relisted template is always evaluated
		before := testutil.ToFloat64(p.feed.config.Metrics.Evaluations)
		p.cluster.breakWatches()
		advance(time.Minute)
		if after := testutil.ToFloat64(p.feed.config.Metrics.Evaluations); after != before {
			t.Errorf("the relist caused %v evaluations, want 0", after-before)
		}
	})
}

func TestFeed_RelistFindsFieldsThatTheCRDPrunes(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		key := keyOf(p.fixture.checkpoint)
		p.cluster.mu.Lock()
		pruned := p.cluster.objects[v1alpha1.KindCfg][key].(*v1alpha1.HAProxyCfg).DeepCopy()
		pruned.Spec.RetainedPlan = ""
		p.cluster.objects[v1alpha1.KindCfg][key] = pruned // the resourceVersion stays the same
		p.cluster.mu.Unlock()
		p.cluster.breakWatches()
		advance(time.Minute)
		if got := inventory.StateOf(p.checkpoint()); got != checkpoint.Damaged {
			p.Errorf("state = %s, want Damaged", got)
		}
	})
}

func TestFeed_DecodesCheckpointOnlyIfItsSpecChanged(t *testing.T) {
	type cfg = v1alpha1.HAProxyCfg
	for name, change := range map[string]func(*cfg){
		"status":     func(c *cfg) { c.Status.DeployedToPods = nil },
		"path":       func(c *cfg) { c.Spec.Path = "" },
		"checksum":   func(c *cfg) { c.Spec.Checksum += "0" },
		"content":    func(c *cfg) { c.Spec.Content = "!" + c.Spec.Content[1:] },
		"compressed": func(c *cfg) { c.Spec.Compressed = !c.Spec.Compressed },
		"plan":       func(c *cfg) { c.Spec.RetainedPlan += "A" },
	} {
		t.Run(name, func(t *testing.T) {
			withFeed(t, nil, func(p *pipeline) {
				verdict := func() (found checkpoint.Verification) {
					p.feed.withInventory(namespace, func(stored *inventory.Namespace) {
						stored.MarkAll()
						stored.Update(func(e *inventory.Evaluation) *views.RetainedCheckpoint {
							found = e.Verdict
							return e.View
						}, func(string, *views.DeploymentIntent) {})
					})
					return found
				}
				before := verdict()
				changed := p.fixture.checkpoint.DeepCopy()
				change(changed)
				p.put(changed)
				after := verdict()
				// Decoding allocates the configuration's digests, so their address identifies it.
				if decoded := after.Configuration != before.Configuration; decoded != (name != "status") {
					p.Errorf("decoded again: %t", decoded)
				}
				if after.State == checkpoint.Verified && after.Acknowledged {
					p.Error("the change was not noticed")
				}
			})
		})
	}
}
