package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
)

func TestNoteResult_OneLostRequestIsNotAnAnswer(t *testing.T) {
	lost := io.ErrUnexpectedEOF
	for name, tc := range map[string]struct {
		errors       []error
		wantAnswered uint64
	}{
		"one failure":               {errors: []error{lost}},
		"failures of three outputs": {errors: []error{lost, lost, lost}, wantAnswered: 3},
		"a timeout":                 {errors: []error{context.DeadlineExceeded}, wantAnswered: 1},
		"a response in between":     {errors: []error{lost, lost, &rejectedError{}, lost}, wantAnswered: 3},
	} {
		t.Run(name, func(t *testing.T) {
			f := &Fleet{ResultsChanged: wakeup.New()}
			m := &member{}
			for i, err := range tc.errors {
				f.noteResult(&podWorker{member: m}, &Prepared{Sequence: uint64(i + 1)}, err)
			}
			if m.result.Answered != tc.wantAnswered {
				t.Errorf("Answered = %d, want %d", m.result.Answered, tc.wantAnswered)
			}
		})
	}
}

func TestStartCanary_IsWithdrawnIfItPredatesTheFirstReceipt(t *testing.T) {
	for name, tc := range map[string]struct {
		// schedule and delay postpone the pod's reload and its response. The canary starts after wait.
		schedule, delay, wait time.Duration
		reported              bool
		want                  fencing.CanaryOutcome
	}{
		"the caller has seen the receipt":     {reported: true, want: fencing.CanaryPassed},
		"the caller has not seen the receipt": {want: fencing.CanaryNotStarted},
		"the apply is in flight":              {delay: time.Second, reported: true, want: fencing.CanaryNotStarted},
		"only the pod knows of its reload":    {schedule: time.Millisecond, wait: 2 * time.Millisecond, reported: true, want: fencing.CanaryNotStarted},
	} {
		t.Run(name, func(t *testing.T) {
			env := newEnvWithPods(t, "a")
			a := env.agent("a")
			a.Schedule = tc.schedule
			a.Delay = tc.delay
			inTerm(t, env, func(t *testing.T, f *Fleet) {
				f.Deploy(rendered(t, 1, "intended"))
				advanceTime(tc.wait)
				if tc.reported {
					f.Results()
				}
				startCanary(t, f)
				wantCanaryOutcome(t, f, tc.want)
				if got := f.Results()[0].Loaded; got != 1 {
					t.Errorf("got a receipt for output %d, want 1", got)
				}
			})
		})
	}
}

func TestStartCanary_RunsAfterUnreportedRejection(t *testing.T) {
	env := newEnvWithPods(t, "a")
	a := env.agent("a")
	a.Rejects = fakeagent.RejectAll("cannot bind socket")
	inTerm(t, env, func(t *testing.T, f *Fleet) {
		f.Deploy(rendered(t, 1, "rejected"))
		synctest.Wait()
		a.With(func() { a.Rejects = nil })
		startCanary(t, f)
		wantCanaryOutcome(t, f, fencing.CanaryPassed)
	})
}

// A rejection makes the controller revert. If the pod loaded the rejected output in the meantime, that revert
// would take it back to older routes and endpoints.
func TestStartCanary_FailureDoesNotHastenRetryOfRejectedOutput(t *testing.T) {
	env := newEnvWithPods(t, "a")
	a := env.agent("a")
	a.Rejects = fakeagent.RejectAll("cannot bind socket")
	inTerm(t, env, func(t *testing.T, f *Fleet) {
		f.Deploy(rendered(t, 1, "rejected"))
		synctest.Wait()
		startCanary(t, f)
		advanceTime(time.Second)
		if got := a.applyCount(); got != 2 {
			t.Errorf("got %d applies, want one for the output and one for the canary", got)
		}

		a.With(func() { a.Rejects = nil })
		advanceTime(f.settings.DriftInterval)
		if got := f.Results()[0].Loaded; got != 1 {
			t.Errorf("got a receipt for output %d after the drift interval, want 1", got)
		}
	})
}

func TestStartCanary_ContinuesIfTheFirstReceiptArrivesLater(t *testing.T) {
	env := newEnvWithPods(t, "a", "b")
	a := env.agent("a")
	a.Rejects = fakeagent.RejectAll("cannot bind socket")
	env.agent("b").Delay = time.Second
	inTerm(t, env, func(t *testing.T, f *Fleet) {
		f.Deploy(rendered(t, 1, "intended"))
		synctest.Wait()
		a.With(func() {
			a.Rejects = nil
			a.Delay = 2 * time.Second
		})
		startCanary(t, f)
		wantCanaryOutcome(t, f, fencing.CanaryPassed)
	})
}

// Without this receipt, the rejection would take the fleet back to an output that lacks routes of the pod.
func TestResults_IncludeOutputLoadedWhileUnreachable(t *testing.T) {
	for name, delayReceipt := range map[string]func(*fakeAgent){
		"scheduled reload": func(a *fakeAgent) { a.Schedule = time.Second },
		"lost response": func(a *fakeAgent) {
			a.Delay = time.Second
			a.DropResponse = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			env := newEnvWithPods(t, "a")
			a := env.agent("a")
			delayReceipt(a)
			inTerm(t, env, func(t *testing.T, f *Fleet) {
				f.Deploy(rendered(t, 1, "loaded"))
				synctest.Wait()
				a.With(func() { a.Down = errors.New("connection refused") })
				for sequence := uint64(2); sequence < 10; sequence++ {
					f.Deploy(rendered(t, sequence, fmt.Sprint("missed", sequence)))
					advanceTime(time.Second)
				}
				a.With(func() {
					a.Down = nil
					a.Rejects = fakeagent.RejectAll("cannot bind socket")
				})
				f.Deploy(rendered(t, 10, "rejected"))
				advanceTime(5 * time.Second)
				if got := f.Results()[0]; got.Loaded != 1 || got.Rejected != 10 {
					t.Errorf("the result is %+v, want output 1 loaded and output 10 rejected", got)
				}
			})
		})
	}
}

func TestWithdraw_StopsAppliesUntilTheNextOutput(t *testing.T) {
	env := newEnvWithPods(t, "a")
	a := env.agent("a")
	a.Down = errors.New("connection refused")
	inTerm(t, env, func(t *testing.T, f *Fleet) {
		f.Deploy(rendered(t, 1, "rejected"))
		synctest.Wait()
		f.Withdraw()
		a.With(func() { a.Down = nil })
		advanceTime(f.settings.DriftInterval)
		if got := a.applyCount(); got != 0 {
			t.Errorf("got %d applies of the withdrawn output, want none", got)
		}

		f.Deploy(rendered(t, 2, "proven"))
		synctest.Wait()
		if got := f.Results()[0].Loaded; got != 2 {
			t.Errorf("got a receipt for output %d, want 2", got)
		}
	})
}

// startCanary starts a canary of output 2 on the first pod.
func startCanary(t *testing.T, f *Fleet) {
	t.Helper()
	pods, _ := f.deps.Pods()
	f.StartCanary(Canary{Pod: pods[0], Output: rendered(t, 2, "canary")})
}

// wantCanaryOutcome gives the canary time to end, and checks its outcome.
func wantCanaryOutcome(t *testing.T, f *Fleet, want fencing.CanaryOutcome) {
	t.Helper()
	advanceTime(10 * time.Second)
	if got, _ := f.CanaryResult(); got.Outcome != want {
		t.Errorf("the result is %+v, want %v", got, want)
	}
}
