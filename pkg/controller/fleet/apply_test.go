package fleet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func TestApply_RetriesAfterStateChange(t *testing.T) {
	move := func(a *fakeAgent) { a.State.AppliedToken.RenderSeq++ }
	t.Run("once", func(t *testing.T) {
		f := newEnvWithPods(t, "a")
		a := f.agent("a")
		a.Before = func() { move(a) }
		inTerm(t, f, func(t *testing.T, d *Fleet) {
			d.Deploy(rendered(t, 1, "one"))
			synctest.Wait()
			if diff := cmp.Diff(map[string]string{"a": "reload receipt"}, f.entries()); diff != "" {
				t.Errorf("reports (-want +got):\n%s", diff)
			}
		})
	})
	t.Run("gives up after maxAttempts", func(t *testing.T) {
		f := newEnvWithPods(t, "a")
		a := f.agent("a")
		var again func()
		again = func() {
			move(a)
			a.Before = again
		}
		a.Before = again
		inTerm(t, f, func(t *testing.T, d *Fleet) {
			d.Deploy(rendered(t, 1, "one"))
			synctest.Wait()
			if got := f.entries()["a"]; !strings.Contains(got, "gave up after 3 attempts") {
				t.Errorf("report = %q, want one that gave up", got)
			}
		})
	})
}

func TestApply_ResolvesLostResponseFromState(t *testing.T) {
	f := newEnvWithPods(t, "a")
	f.agent("a").DropResponse = true
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		if diff := cmp.Diff(map[string]string{"a": "reload receipt"}, f.entries()); diff != "" {
			t.Errorf("reports (-want +got):\n%s", diff)
		}
		if applies := f.agent("a").applyCount(); applies != 1 {
			t.Errorf("%d applies, want 1", applies)
		}
	})
}

// Sending the same output again would cost another reload.
func TestApply_ResolvesLostRejectionFromState(t *testing.T) {
	f := newEnvWithPods(t, "a")
	f.agent("a").DropResponse = true
	f.agent("a").Rejects = fakeagent.RejectAll("cannot bind socket")
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		if diff := cmp.Diff(map[string]string{"a": "rejected: rejected at stage reload: cannot bind socket"}, f.entries()); diff != "" {
			t.Errorf("reports (-want +got):\n%s", diff)
		}
		if applies := f.agent("a").applyCount(); applies != 1 {
			t.Errorf("%d applies, want 1", applies)
		}
	})
}

func TestApply_RetriesRejectionAtNextDriftCheck(t *testing.T) {
	f := newEnvWithPods(t, "a", "b")
	f.agent("a").Rejects = fakeagent.RejectAll("cannot bind socket")
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		advanceTime(DefaultDriftInterval - time.Second)
		want := map[string]string{"a": "rejected: rejected at stage reload: cannot bind socket", "b": "reload receipt"}
		if diff := cmp.Diff(want, f.entries()); diff != "" {
			t.Errorf("reports (-want +got):\n%s", diff)
		}
		if applies := f.agent("a").applyCount(); applies != 1 {
			t.Errorf("%d applies before the drift check, want 1", applies)
		}
		a := f.agent("a")
		a.With(func() { a.Rejects = nil }) // the port is free again
		advanceTime(DefaultDriftInterval)
		if diff := cmp.Diff("reload receipt", f.entries()["a"]); diff != "" {
			t.Errorf("report after HAProxy accepts the output (-want +got):\n%s", diff)
		}
	})
}

func TestApply_FailureKeepsLastSuccessfulEntry(t *testing.T) {
	f := newEnvWithPods(t, "a")
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		first := rendered(t, 1, "one")
		d.Deploy(first)
		synctest.Wait()
		a := f.agent("a")
		a.With(func() { a.Down = errors.New("connection refused") })
		d.Deploy(rendered(t, 2, "two"))
		synctest.Wait()
		report := f.lastReport()
		want := checkpoint.PodEntry{
			PodName: "a", PodUID: "a-uid", PodRuntimeID: "2000-11", Checksum: first.Checksum(),
			AppliedPlanID: first.Plan.ID, RunningPlanID: first.Plan.ID, Mode: "reload", LastError: "connection refused",
		}
		if diff := cmp.Diff(want, report.Entry); diff != "" || report.Receipt {
			t.Errorf("entry (-want +got), receipt %t:\n%s", report.Receipt, diff)
		}
	})
}

// A pod that was unreachable when the term started has the same epoch from another term.
func TestEpoch_RaisedAboveEqualFloor(t *testing.T) {
	f := newEnvWithPods(t, "a")
	f.agent("a").Fence.Token = api.Token{LeaderEpoch: f.epoch}
	f.agent("a").Fence.Term = "another claim"
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		if got, want := f.agent("a").token(), (api.Token{LeaderEpoch: f.reclaims[0] + 1, RenderSeq: 1}); got != want {
			t.Errorf("the pod is at token %+v, want %+v", got, want)
		}
	})
}

func TestEpoch_AnnouncedToAllPodsBeforeUse(t *testing.T) {
	f := newEnvWithPods(t, "a", "b", "c")
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		synctest.Wait()
		b := f.agent("b")
		c := f.agent("c")
		b.With(func() { b.AnnounceDelay = 2 * time.Second })
		f.add("d", fleettest.BootstrapState()).Fence.Token = api.Token{LeaderEpoch: 20}
		d.Wake()
		synctest.Wait()
		d.Deploy(rendered(t, 1, "one"))
		advanceTime(time.Second)
		if got := c.applyCount(); got > 0 {
			t.Errorf("%d applies to pod c before the epoch was announced to pod b", got)
		}
		advanceTime(5 * time.Second)
		if got := c.token(); got != (api.Token{LeaderEpoch: 21, RenderSeq: 1}) {
			t.Errorf("pod c is at token %+v, want epoch 21", got)
		}
	})
}

// A pod with an excessive floor is ignored and does not hide a valid floor, whether that is
// reported for an announcement or for an apply.
func TestEpoch_ExcessiveFloorDoesNotHideValidFloor(t *testing.T) {
	f := newEnvWithPods(t, "a", "b")
	f.agent("a").Fence.Token = api.Token{LeaderEpoch: 1 << 40}
	f.agent("b").Fence.Token = api.Token{LeaderEpoch: 20}
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		if diff := cmp.Diff([]uint64{20}, f.reclaims); diff != "" {
			t.Errorf("reclaims (-want +got):\n%s", diff)
		}
		if got := f.agent("b").token(); got != (api.Token{LeaderEpoch: 21, RenderSeq: 1}) {
			t.Errorf("pod b is at token %+v, want epoch 21", got)
		}
		b := f.agent("b")
		b.With(func() { b.Fence.Token = api.Token{LeaderEpoch: 30} })
		d.Deploy(rendered(t, 2, "two"))
		advanceTime(5 * initialRetryDelay)
		if diff := cmp.Diff([]uint64{20, 30}, f.reclaims); diff != "" {
			t.Errorf("reclaims (-want +got):\n%s", diff)
		}
	})
}

// The address may have been reused by a pod of another template, whose epochs are unrelated.
func TestAnnounce_IgnoresFloorOfWrongPod(t *testing.T) {
	f := newEnvWithPods(t, "a")
	meant := f.agent("a").pod
	other := meant
	other.UID = "another-uid"
	f.join(other, fleettest.BootstrapState()).Fence.Token = api.Token{LeaderEpoch: 20}
	if floors := Announce(t.Context(), f, f, web, []Pod{meant}); len(floors) > 0 {
		t.Errorf("Announce() = %v, want no floors", floors)
	}
	if diff := cmp.Diff([]uint64{20}, Announce(t.Context(), f, f, web, []Pod{other})); diff != "" {
		t.Errorf("Announce() (-want +got):\n%s", diff)
	}
}

func TestApply_FailsForWrongPodUID(t *testing.T) {
	f := newEnvWithPods(t, "a")
	a := f.agent("a")
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		a.With(func() { a.State.PodUID = "new-uid" })
		synctest.Wait()
		stale := &member{pod: Pod{Name: "a", UID: "old-uid", Address: a.pod.Address}}
		_, err := d.applyOutput(t.Context(), &podWorker{member: stale}, stale.pod, rendered(t, 1, "one"), nil)
		if err == nil || !strings.Contains(err.Error(), string(api.ReasonWrongPod)) {
			t.Errorf("applyOutput() error = %v, want %s", err, api.ReasonWrongPod)
		}
	})
}

func TestPrepare_RejectsInvalidOutput(t *testing.T) {
	c := rendered(t, 1, "one")
	c.Plan.Files[0].Digest = "0000000000000000"
	if _, err := Prepare(c.Output, nil, nil); err == nil {
		t.Error("Prepare() accepted a plan with a wrong file digest")
	}
	big := rendered(t, 1, "one")
	big.Output.Artifacts[0].RuntimePath = strings.Repeat("a", 300)
	big.Plan.Files[1].Path = strings.Repeat("a", 300)
	if _, err := Prepare(big.Output, nil, nil); !errors.Is(err, errTooLarge) {
		t.Errorf("Prepare() error = %v, want %v", err, errTooLarge)
	}
}

// Agents cannot distinguish two terms with the same epoch, which can happen after both Leases were
// deleted. The later term must raise its epoch.
func TestEpoch_RaisedIfAnotherTermUsedIt(t *testing.T) {
	f := newEnvWithPods(t, "a")
	f.agent("a").Fence.Token = api.Token{LeaderEpoch: f.epoch, RenderSeq: 9}
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		advanceTime(2 * initialRetryDelay)
		if diff := cmp.Diff([]uint64{7}, f.reclaims); diff != "" {
			t.Errorf("reclaims (-want +got):\n%s", diff)
		}
		if diff := cmp.Diff(map[string]string{"a": "reload receipt"}, f.entries()); diff != "" {
			t.Errorf("reports (-want +got):\n%s", diff)
		}
	})
}

// One extra apply repairs drift. A violation that persists is caused by the output itself, and
// reloading on every drift check would only drop connections.
func TestApply_RepairsInvariantViolationOnce(t *testing.T) {
	f := newEnvWithPods(t, "a")
	a := f.agent("a")
	violate := func(what string) { a.With(func() { a.State.InvariantViolation = what }) }
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		violate("worker_maps_are_the_files")
		advanceTime(5 * DefaultDriftInterval)
		if a.applyCount() != 2 {
			t.Errorf("%d applies in five drift intervals, want 2", a.applyCount())
		}
		if got := f.entries()["a"]; !strings.Contains(got, "worker_maps_are_the_files") || f.lastReport().Receipt {
			t.Errorf("report = %q, want the violation and no receipt", got)
		}
		violate("")
		advanceTime(2 * DefaultDriftInterval)
		violate("disk_is_the_desired_set")
		advanceTime(DefaultDriftInterval)
		if a.applyCount() != 3 {
			t.Errorf("%d applies after another violation, want one more", a.applyCount())
		}
	})
}

// The term can raise its epoch because of one pod while an announcement or apply to another pod is
// in flight. The rejection of that request must not raise the epoch again.
func TestEpoch_NotRaisedAboveOwnFloor(t *testing.T) {
	f := newEnvWithPods(t, "a")
	a := f.agent("a")
	a.AnnounceDelay = time.Second
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		synctest.Wait()
		f.with(func() { f.epoch = 8 })
		a.With(func() {
			a.Fence.Token = api.Token{LeaderEpoch: 8}
			a.Fence.Term = ownClaim
		})
		advanceTime(5 * time.Second)
		a.Before = func() {
			f.with(func() { f.epoch = 9 })
			a.Fence.Token = api.Token{LeaderEpoch: 9}
		}
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		if len(f.reclaims) > 0 {
			t.Errorf("reclaims = %v, want none", f.reclaims)
		}
		if got := a.token(); got != (api.Token{LeaderEpoch: 9, RenderSeq: 1}) {
			t.Errorf("pod a is at token %+v, want epoch 9 and sequence 1", got)
		}
	})
}

func TestApply_RetriesReloadCanceledByNewerEpoch(t *testing.T) {
	f := newEnvWithPods(t, "a")
	a := f.agent("a")
	a.Schedule = time.Second
	a.CancelReload = true
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		a.With(func() { a.Schedule = 0 })
		advanceTime(2 * time.Second)
		if diff := cmp.Diff(map[string]string{"a": "reload receipt"}, f.entries()); diff != "" || a.applyCount() != 2 {
			t.Errorf("%d applies, want 2; reports (-want +got):\n%s", a.applyCount(), diff)
		}
	})
}

// Reusing digests from the previous output must give the same result as computing them.
func TestPrepare_ReusesDigestsOfUnchangedFiles(t *testing.T) {
	before := rendered(t, 1, "one")
	next := rendered(t, 2, "two")
	again, err := Prepare(next.Output, before, nil)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(next.files, again.files); diff != "" {
		t.Errorf("files (-computed +reused):\n%s", diff)
	}
}

func TestDescribeError_OmitsVariableDetails(t *testing.T) {
	dial := func(port int) error {
		return fmt.Errorf("GET /v1/state: %w", &net.OpError{
			Op: "read", Net: "tcp", Source: &net.TCPAddr{Port: port}, Err: syscall.ECONNRESET,
		})
	}
	tests := []struct {
		name string
		err  error
		want string
	}{
		{name: "the local port is omitted", err: dial(40001), want: "read: connection reset by peer"},
		{name: "a different local port gives the same text", err: dial(40002), want: "read: connection reset by peer"},
		{name: "a timeout", err: fmt.Errorf("x: %w", context.DeadlineExceeded), want: "request timed out"},
		{name: "an error response",
			err:  fmt.Errorf("x: %w", &client.StatusError{Status: 503, Detail: api.ErrorDetail{Stage: "startup", Message: "not yet"}}),
			want: `status 503 at stage "startup": not yet`},
		{name: "any other error is unwrapped", err: fmt.Errorf("after 3.14 s: %w", errors.New("handshake")), want: "handshake"},
		{name: "no error", want: "no response"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if got := DescribeError(tc.err); got != tc.want {
				t.Errorf("DescribeError() = %q, want %q", got, tc.want)
			}
		})
	}
}
