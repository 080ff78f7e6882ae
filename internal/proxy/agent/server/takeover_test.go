package server

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// lead makes the client act as a term of the given template and announces its epoch.
func (p *pod) lead(name, uid string, epoch uint64) error {
	p.target.TemplateName = name
	p.target.TemplateUID = uid
	p.target.Term = "term-of-" + uid
	_, err := p.client.Announce(p.t.Context(), p.target, epoch)
	return err
}

func (p *pod) wantTemplate(name, uid string) {
	p.t.Helper()
	if s := p.state(true); s.TemplateName != name || s.TemplateUID != uid {
		p.t.Fatalf("pod belongs to template %q (%s), want %q (%s)", s.TemplateName, s.TemplateUID, name, uid)
	}
}

// A GitOps tool may delete a template and create it again, which also restarts the epochs.
func TestTakeover_RecreatedTemplate(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	must(t, p.lead("web", "old", 7))
	p.mustLoad(p.output("old"))
	p.restartAgent()
	oldLeader := p.target
	paused := p.request(p.output("paused"))

	// The new template can read the state, but it must get above the floor to change anything.
	for _, epoch := range []uint64{1, 7} {
		wantConflict(t, p.lead("web", "new", epoch), api.ReasonStaleEpoch)
	}
	_, err := p.client.Apply(t.Context(), p.target, p.request(p.output("new")))
	wantConflict(t, err, api.ReasonStaleEpoch)
	must(t, p.lead("web", "new", 8))
	_, err = p.client.Apply(t.Context(), oldLeader, paused)
	wantConflict(t, err, api.ReasonStaleEpoch)

	// Neither a recovery nor a rejected output changes the owner.
	recovery := p.request(p.output("checkpoint"))
	recovery.Manifest.ExpectedPhase = api.PhaseBootstrap
	_, err = p.client.Apply(t.Context(), p.target, recovery)
	wantConflict(t, err, api.ReasonWrongTemplate)
	invalid := output{api.ConfigPath: p.config("invalid") + "    no-such-keyword\n"}
	if result := p.apply(invalid); result.OK {
		t.Fatal("HAProxy accepted the invalid output")
	}
	p.wantTemplate("web", "old")

	if result := p.apply(p.output("old")); result.Mode != api.OutcomeNoop {
		t.Errorf("takeover with the running output: outcome %s, want %s", result.Mode, api.OutcomeNoop)
	}
	p.restartAgent()
	p.wantTemplate("web", "new")
	oldLeader.Address = p.target.Address
	_, err = p.client.Apply(t.Context(), oldLeader, paused)
	wantConflict(t, err, api.ReasonStaleEpoch)
}

func TestTakeover_WaitsForScheduledReload(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t, func(p *pod) { p.reloadInterval = time.Minute })
	must(t, p.lead("web", "old", 1))
	p.mustLoad(p.output("old"))
	must(t, p.lead("web", "new", 2))
	p.mustSchedule(p.output("new"))
	p.restartAgent()
	p.wantTemplate("web", "old")
	p.rescheduleAndWait(0)
	p.wantTemplate("web", "new")
}

func TestTakeover_NeedsSameName(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	must(t, p.lead("web", "old", 1))
	p.mustLoad(p.output("old"))
	p.wantTemplate("web", "old")

	for _, name := range []string{"", "other"} {
		wantConflict(t, p.lead(name, "new", 4), api.ReasonWrongTemplate)
		_, err := p.client.State(t.Context(), p.target, client.StateOptions{})
		wantConflict(t, err, api.ReasonWrongTemplate)
	}
	if err := p.lead(strings.Repeat("x", api.MaxTemplateNameBytes+1), "old", 4); err == nil {
		t.Error("the agent accepted a template name that is too long")
	}
	must(t, p.lead("web", "new", 4))
	p.mustLoad(p.output("new"))
	p.wantTemplate("web", "new")
}
