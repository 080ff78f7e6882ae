package fakeagent

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

var target = client.Target{PodName: "p", PodUID: "uid", TemplateUID: "template", TemplateName: "web", Term: "term"}

func newAgent() (*Agent, Client) {
	a := New(target.PodName, target.PodUID, new(sync.Mutex))
	return a, func(string) *Agent { return a }
}

// apply reads the pod's state and sends config as the next output.
func apply(ctx context.Context, c Client, config string) (*api.Result, error) {
	state, err := c.State(ctx, target, client.StateOptions{})
	if err != nil {
		return nil, err
	}
	content := []byte(config)
	sequence := uint64(len(c("").Manifests) + 1)
	return c.Apply(ctx, target, client.ApplyRequest{Plan: content, Parts: map[string][]byte{api.ConfigPath: content}, Manifest: api.Manifest{
		IdentityVersion: api.IdentityVersion, PlanSchemaVersion: api.PlanSchemaVersion, Mode: api.ModeAuto,
		PlanID: plan.Digest(content), PlanProof: api.PlanProof(content), Token: api.Token{LeaderEpoch: 1, RenderSeq: sequence},
		ExpectedPrevPlanID: state.AppliedPlanID, ExpectedPrevPlanProof: state.AppliedPlanProof, ExpectedPrevToken: state.AppliedToken,
		Files: []api.File{api.Declare(api.File{Path: api.ConfigPath, Kind: plan.FileConfig, ReloadOnChange: true}, content)},
	}})
}

func TestAgent_RejectsByContent(t *testing.T) {
	a, c := newAgent()
	a.RejectContent("bind :81", "cannot bind socket")
	if result, err := apply(t.Context(), c, "bind :80"); err != nil || !result.OK {
		t.Fatalf("apply = %+v, %v, want success", result, err)
	}
	if result, err := apply(t.Context(), c, "bind :81"); err != nil || result.OK || result.Error.Message != "cannot bind socket" {
		t.Errorf("apply = %+v, %v, want a rejection", result, err)
	}
	if !a.Applied.Contains("bind :80") {
		t.Error("the pod did not keep the previous output")
	}
}

func TestAgent_ReportsVersionAfterReload(t *testing.T) {
	a, c := newAgent()
	a.SetVersion("3.4")
	if result, err := apply(t.Context(), c, "global"); err != nil || result.HAProxy.Version != "3.4" {
		t.Errorf("apply = %+v, %v, want version 3.4", result, err)
	}
}

func TestAgent_HangsUntilCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, c := newAgent()
		a.SetHang(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if _, err := apply(ctx, c, "global"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error = %v, want a timeout", err)
		}
	})
}

func TestAgent_KillInterruptsApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, c := newAgent()
		a.Delay = time.Minute
		time.AfterFunc(time.Second, a.Kill)
		_, err := apply(t.Context(), c, "global")
		if _, ok := errors.AsType[*client.NoResponseError](err); !ok || a.Applies != 0 {
			t.Errorf("error = %v after %d applies, want no response and no effect", err, a.Applies)
		}
		if _, err := apply(t.Context(), c, "global"); !errors.Is(err, errRefused) {
			t.Errorf("error = %v, want %v", err, errRefused)
		}
		a.Revive()
		if result, err := apply(t.Context(), c, "global"); err != nil || !result.OK {
			t.Errorf("apply = %+v, %v, want success", result, err)
		}
	})
}
