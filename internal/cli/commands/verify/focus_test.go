package verify

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

func TestFocusOn_VerifiesOnlyNeededCheckpoints(t *testing.T) {
	stored := clitest.New(t).Predecessor.Name
	name := checkpoint.ViewName(stored)
	editIntent := func(e *clitest.Fixture, edit func(*fencing.Intent)) {
		intent := convert.RetainedLease(e.Retained).Intent.Value
		edit(&intent)
		owner := fencing.TemplateRef{Name: clitest.TemplateName, UID: clitest.TemplateUID}
		e.Retained.Annotations = convert.NewRetainedLease(clitest.Namespace, e.Retained.Name, owner, intent).Annotations
	}

	for _, tc := range []struct {
		name, ref string
		edit      func(*clitest.Fixture)
		want      int
	}{
		{name: "only the newest", want: 1},
		{name: "another name", ref: "other", want: 1},
		{name: "name", ref: name, want: 2},
		{name: "name with namespace", ref: clitest.Namespace + "/" + name, want: 2},
		{name: "stored name", ref: stored, want: 2},
		{name: "start of the hash", ref: name[len("web-"):][:6], want: 2},
		{name: "named and damaged", ref: name, edit: func(e *clitest.Fixture) { e.Predecessor.Spec.Content += "#" }, want: 2},
		{name: "the newest is damaged", edit: func(e *clitest.Fixture) { e.Newest.Spec.Content += "#" }, want: 2},
		{name: "the newest was replaced", edit: func(e *clitest.Fixture) { e.Ordinary.Status.RetainedConfigs[0].UID = "other" }, want: 2},
		{name: "intended", want: 2, edit: func(e *clitest.Fixture) {
			editIntent(e, func(i *fencing.Intent) { i.PlanID, i.Checksum = i.History[1].PlanID, i.History[1].Checksum })
		}},
		{name: "parent of the delta", want: 2, edit: func(e *clitest.Fixture) {
			editIntent(e, func(i *fencing.Intent) {
				i.Origin.Parent = checkpoint.OutputID{PlanID: i.History[1].PlanID, Checksum: i.History[1].Checksum}
			})
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			e := clitest.New(t)
			if tc.edit != nil {
				tc.edit(e)
			}

			cluster := clitest.ClusterOf(t, e.WithoutAPI(t), clitest.Namespace)
			complete, err := cluster.Verify(t.Context())
			if err != nil {
				t.Fatal(err)
			}

			cluster.FocusOn(tc.ref)
			focused, err := cluster.Verify(t.Context())
			if err != nil {
				t.Fatal(err)
			}

			if got := len(focused.Checkpoints); got != tc.want {
				t.Errorf("%d checkpoints were verified, want %d", got, tc.want)
			}
			if diff := cmp.Diff(complete.Notices, focused.Notices); diff != "" {
				t.Errorf("notices (-complete +focused):\n%s", diff)
			}
			if want, got := complete.Intents[0].Status.Checkpoint, focused.Intents[0].Status.Checkpoint; got != want {
				t.Errorf("the intended checkpoint is %q, want %q", got, want)
			}
			for _, c := range focused.Checkpoints {
				if want, _ := complete.Find(c.View.Name); !cmp.Equal(want.Verdict, c.Verdict) {
					t.Errorf("verdict of %s (-complete +focused):\n%s", c.View.Name, cmp.Diff(want.Verdict, c.Verdict))
				}
			}
		})
	}
}
