package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/plan"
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
			f := &Fleet{ResultsChanged: make(Signal, 1)}
			m := &member{}
			for i, err := range tc.errors {
				f.noteResult(m, &Prepared{Sequence: uint64(i + 1)}, err)
			}
			if m.result.Answered != tc.wantAnswered {
				t.Errorf("Answered = %d, want %d", m.result.Answered, tc.wantAnswered)
			}
		})
	}
}

func TestNoteResult_FirstReceiptWithdrawsPendingCanary(t *testing.T) {
	for name, tc := range map[string]struct {
		lastLoaded    uint64
		err           error
		running       bool
		wantWithdrawn bool
	}{
		"first receipt":        {wantWithdrawn: true},
		"later receipt":        {lastLoaded: 1},
		"rejection":            {err: &rejectedError{}},
		"the canary has begun": {running: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := New(Settings{}, Dependencies{}, nil)
			f.lastLoaded = tc.lastLoaded
			m := &member{wake: NewSignal()}
			f.members["uid"] = m
			f.StartCanary(Canary{Pod: Pod{UID: "uid"}, Output: &Prepared{Sequence: 3, Output: &checkpoint.Output{}}})
			if tc.running {
				f.takeCanary(m)
			}

			f.noteResult(m, &Prepared{Sequence: 2, Output: &checkpoint.Output{Plan: &plan.Plan{}}}, tc.err)

			result, ended := f.CanaryResult()
			if ended != tc.wantWithdrawn {
				t.Fatalf("the canary has ended = %t, want %t", ended, tc.wantWithdrawn)
			}
			if ended && (result.Outcome != fencing.CanaryNotStarted || f.takeCanary(m) != nil) {
				t.Errorf("the result is %+v, want a canary that never starts", result)
			}
		})
	}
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
