package viewfeed

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

func TestObserve_NamesDamagedObjectsAndTheirWriters(t *testing.T) {
	for _, withoutSecrets := range []bool{false, true} {
		var last *inventory.Observation
		withFeed(t, func(c *fakeCluster, f *fixture, config *Config) {
			config.WithoutSecrets = withoutSecrets
			config.Observe = func(_, _ string, o *inventory.Observation) { last = o }
			c.putAll(f.all())
		}, func(p *pipeline) {
			name := p.fixture.checkpoint.Name
			check := func(want ...inventory.Damage) {
				p.Helper()
				if diff := cmp.Diff(want, last.Damage, cmpopts.IgnoreFields(inventory.Damage{}, "Reason", "Message", "Within")); diff != "" {
					p.Errorf("damage (-want +got):\n%s", diff)
				}
				if intact := want == nil; last.Intact[name] != intact || intact != (len(last.Checkpoints) == 1) {
					p.Fatalf("without Secrets %t: intact = %v with %d checkpoints, want %t", withoutSecrets, last.Intact, len(last.Checkpoints), intact)
				}
			}
			check()

			hosts := p.fixture.hosts.DeepCopy()
			hosts.Spec.Entries = "a.example evil\n"
			p.put(hosts)
			check(inventory.Damage{Object: inventory.File{Kind: v1alpha1.KindMapFile, Name: hosts.Name}, Path: "maps/hosts.map", Writers: "test"})
			p.put(p.fixture.hosts)
			check()

			cfg := p.fixture.checkpoint.DeepCopy()
			cfg.Spec.RetainedPlan += "A"
			p.put(cfg)
			self := inventory.File{Kind: v1alpha1.KindCfg, Name: name}
			check(inventory.Damage{Object: self, Writers: "test"})
			p.remove(cfg)
			check(inventory.Damage{Object: self, Deleted: true})
		})
	}
}

func TestFeed_PackedCheckpointHasCertificates(t *testing.T) {
	files := clitest.Certificates(t, 80)
	stored := clitest.Of(t, clitest.Unpacked(t, "a.example", files), clitest.Packed(t, "a.example", files))
	stored.Template = nil
	stored.Others = nil
	withFeed(t, func(c *fakeCluster, _ *fixture, _ *Config) {
		for _, o := range stored.Stored() {
			c.putAll([]object{o.(object)})
		}
	}, func(p *pipeline) {
		viewOf := func(cfg *v1alpha1.HAProxyCfg) *views.RetainedCheckpoint {
			short := p.views.Checkpoints.Get(namespace, checkpoint.ViewName(cfg.Name))
			complete := p.feed.CompleteView(namespace, short.Name)
			if diff := cmp.Diff(inventory.Shorten(complete), short); diff != "" {
				p.Errorf("served view (-want +got):\n%s", diff)
			}
			return complete
		}
		for _, cfg := range []*v1alpha1.HAProxyCfg{stored.Predecessor, stored.Newest} {
			v := viewOf(cfg)
			if count := len(inventory.Fingerprints(v)); count != len(files) || inventory.StateOf(v) != checkpoint.Verified {
				p.Errorf("the checkpoint is %s with %d fingerprints", inventory.StateOf(v), count)
			}
		}
		lastPack := stored.Secrets[len(stored.Secrets)-1].DeepCopy()
		lastPack.Data[v1alpha1.SecretKeyFile][40]++
		p.put(lastPack)
		if state := inventory.StateOf(viewOf(stored.Newest)); state != checkpoint.Damaged {
			p.Errorf("the checkpoint with a modified pack is %s", state)
		}
	})
}
