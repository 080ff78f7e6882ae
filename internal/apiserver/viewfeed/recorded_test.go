package viewfeed

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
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
			view := last.Checkpoints[0]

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
			if _, err := p.feed.Routes(p.Context(), view); !errors.Is(err, inventory.ErrChanged) {
				p.Errorf("reading the routes of a modified plan: %v", err)
			}
			p.remove(cfg)
			check(inventory.Damage{Object: self, Deleted: true})
		})
	}
}
