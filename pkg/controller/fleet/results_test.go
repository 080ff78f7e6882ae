package fleet

import (
	"context"
	"io"
	"testing"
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
