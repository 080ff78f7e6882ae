package publish

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// queueFromScript builds a queue from a script of space-separated commands:
//
//	a1  acknowledge output a with sequence 1
//	!a  make a the intended output
//	=a  promote a, if toPublish returns it
//	-a  reject a permanently
func queueFromScript(script string) (q *receiptQueue, dropped int) {
	q = &receiptQueue{}
	key := func(name string) checkpoint.OutputID {
		return checkpoint.OutputID{PlanID: "plan-" + name, Checksum: name}
	}
	for word := range strings.FieldsSeq(script) {
		var name string
		var sequence uint64
		if _, err := fmt.Sscanf(strings.TrimLeft(word, "!=-"), "%1s%d", &name, &sequence); err != nil {
			name = strings.TrimLeft(word, "!=-")
		}
		switch word[0] {
		case '!':
			q.intended = key(name)
		case '-':
			q.markFailed(key(name), true)
		case '=':
			for _, r := range q.toPublish() {
				if r.key == key(name) {
					q.markPromoted(r, name, []checkpoint.Pointer{{Name: name}})
				}
			}
		default:
			dropped += q.add(receipt{key: key(name), sequence: sequence})
		}
	}
	return q, dropped
}

func TestReceiptQueue_SelectsReceiptsToPublish(t *testing.T) {
	t.Parallel()
	many := func(from, to int) string {
		var b strings.Builder
		for i := from; i <= to; i++ {
			fmt.Fprintf(&b, "%c%d ", 'a'+i, i)
		}
		return b.String()
	}
	tests := []struct {
		name, script, wanted string
		fresh                bool
		dropped              int
	}{
		{name: "empty queue"},
		{name: "render order wins over arrival order", script: "b2 a1", wanted: "b2", fresh: true},
		{name: "receipts for one output are merged", script: "a1 a1 a1", wanted: "a1", fresh: true},
		{name: "stored receipt is verified again", script: "a1 =a", wanted: "a1"},
		{name: "second pod's receipt for a stored output changes nothing", script: "a1 =a a1", wanted: "a1"},
		{name: "later render of the newest output stays stored", script: "a1 =a a2", wanted: "a2"},
		{name: "late receipt for an older output is not published", script: "b2 =b a1", wanted: "b2"},
		{name: "late receipt is published if the intent names it", script: "b2 =b !a a1", wanted: "a1", fresh: true},
		{name: "superseded receipt is published when the intent returns to it", script: "a1 b2 =b !a", wanted: "a1", fresh: true},
		{name: "receipt is not published after the intent moves on", script: "a1 b2 =b !a !c c4 =c", wanted: "c4"},
		{name: "output acknowledged in a later render moves to the front", script: "a1 =a b2 =b a3", wanted: "a3", fresh: true},
		{name: "rejected receipt falls back to the previous one", script: "a1 b2 -b", wanted: "a1", fresh: true},
		{name: "rejected receipt is never retried", script: "a1 =a b2 -b b3", wanted: "a1"},
		{name: "rejected receipt is not retried for the intent", script: "a1 b2 !a -a", wanted: "b2", fresh: true},
		{name: "all receipts rejected", script: "a1 b2 -a -b"},
		{name: "four receipts fit", script: many(0, 3), wanted: "d3", fresh: true},
		{name: "oldest receipt is dropped", script: many(0, 5), wanted: "f5", fresh: true, dropped: 2},
		{name: "intended receipt is never dropped", script: "!a " + many(0, 8), wanted: "a0 i8", fresh: true, dropped: 5},
		{name: "late receipt can be dropped immediately", script: many(5, 8) + "z1", wanted: "i8", fresh: true, dropped: 1},
		{name: "evicting a stored receipt does not count as a drop", script: "!a a1 =a b2 =b !z " + many(3, 5), wanted: "f5", fresh: true},
		{name: "receipt of the newest checkpoint is never dropped", script: "a1 =a " + many(2, 5), wanted: "f5", fresh: true, dropped: 1},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			q, dropped := queueFromScript(tc.script)
			var wanted []string
			for _, r := range q.toPublish() {
				wanted = append(wanted, fmt.Sprintf("%s%d", r.key.Checksum, r.sequence))
			}
			if diff := cmp.Diff(tc.wanted, strings.Join(wanted, " ")); diff != "" {
				t.Errorf("toPublish() (-want +got):\n%s", diff)
			}
			if q.hasUnstored() != tc.fresh || dropped != tc.dropped {
				t.Errorf("hasUnstored() = %v, dropped = %d, want %v and %d", q.hasUnstored(), dropped, tc.fresh, tc.dropped)
			}
			if len(q.queue) > maxReceipts {
				t.Errorf("%d receipts are queued", len(q.queue))
			}
		})
	}
}

// A receipt can arrive while the checkpoint of another output is being written.
func TestReceiptQueue_ReceiptDuringPublicationMovesPointer(t *testing.T) {
	t.Parallel()
	q, _ := queueFromScript("a1 =a b2")
	b := q.toPublish()[0]
	place := q.position([]checkpoint.Pointer{{Name: "a"}}, b.sequence)
	q.add(receipt{key: checkpoint.OutputID{PlanID: "plan-a", Checksum: "a"}, sequence: 3})
	q.markPromoted(b, "b", slices.Insert([]checkpoint.Pointer{{Name: "a"}}, place, checkpoint.Pointer{Name: "b"}))
	if wanted := q.toPublish(); !q.hasUnstored() || len(wanted) != 1 || wanted[0].key.Checksum != "a" {
		t.Errorf("toPublish() = %+v, hasUnstored() = %v, want a to move to the front", wanted, q.hasUnstored())
	}
}

func setIntent(o *checkpoint.Output) func(*fakeFence) {
	return func(f *fakeFence) { f.intent = fencing.Intent{PlanID: o.Plan.ID, Checksum: o.Checksum()} }
}

func metricValue(t *testing.T, m prometheus.Metric) float64 {
	t.Helper()
	var written dto.Metric
	must(t, m.Write(&written))
	return written.GetCounter().GetValue() + written.GetGauge().GetValue()
}

// ADR-0033 requires a test for reordered acknowledgements.
func TestReceipts_LateIntendedReceiptIsStoredAfterNewest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fakeFence{}
		r := startPublisher(t, newAPI(t), f)
		defer r.stop()
		r.deploy(sampleOutput(t, "b"), 2)
		synctest.Wait()
		a := sampleOutput(t, "a")
		r.EnqueueReceipt(a, a.ID(), 1, entryFor(a, "pod-2"))
		time.Sleep(time.Minute)
		synctest.Wait()
		wantPointers(t, r.api, "b")

		f.set(setIntent(a))
		r.EnqueueOutput(a, a.ID(), 3) // a is the intent again.
		time.Sleep(time.Minute)
		synctest.Wait()
		wantPointers(t, r.api, "b", "a")

		r.EnqueueReceipt(a, a.ID(), 3, entryFor(a, "pod-2"))
		time.Sleep(time.Minute)
		synctest.Wait()
		wantPointers(t, r.api, "a", "b")
	})
}

func TestReceipts_SurviveBlockButNotEndOfTerm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fakeFence{}
		intended := sampleOutput(t, "intended")
		r := startPublisher(t, newAPI(t), f)
		f.set(setIntent(intended))
		r.Block()
		r.deploy(intended, 1)
		for i := range 20 {
			if i == 2 {
				r.EnqueueOutput(intended, intended.ID(), 100)
			}
			r.deploy(sampleOutput(t, fmt.Sprint("other", i)), uint64(i+2))
			synctest.Wait()
		}
		time.Sleep(time.Hour)
		wantPointers(t, r.api)
		if got := metricValue(t, r.metrics.DroppedReceipts); got != 17 {
			t.Errorf("%v receipts were dropped, want 17", got)
		}
		r.Unblock()
		time.Sleep(time.Minute)
		synctest.Wait()
		wantPointers(t, r.api, "other19", "intended")
		r.stop()

		next := startPublisher(t, r.api, f)
		defer next.stop()
		time.Sleep(time.Hour)
		synctest.Wait()
		wantPointers(t, r.api, "other19", "intended")
	})
}

func TestFlush_StoresNewestAndIntendedReceipts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fakeFence{}
		r := startPublisher(t, newAPI(t), f)
		defer r.stop()
		r.deploy(sampleOutput(t, "a"), 1)
		synctest.Wait()
		for i, version := range []string{"b", "c", "d"} {
			r.deploy(sampleOutput(t, version), uint64(i+2))
		}
		f.set(setIntent(sampleOutput(t, "b")))
		r.accept(sampleOutput(t, "b"), 5)
		must(t, r.Flush(t.Context()))
		// The intended output b was acknowledged before d, so it is promoted first and ends up
		// second.
		wantPointers(t, r.api, "d", "b")
	})
}

func TestReceipts_RejectedCheckpointFallsBackToPrevious(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPublisher(t, newAPI(t), &fakeFence{})
		defer r.stop()
		r.deploy(sampleOutput(t, "a"), 1)
		synctest.Wait()
		e, err := encode(sampleOutput(t, "c"), testSettings(), nil)
		must(t, err)
		refused := checkpoint.CheckpointName("web", e.checksum, e.payload)
		tries := 0
		r.api.setHooks(func(q request) error {
			if q.Verb == "create" && q.Name == refused {
				tries++
				return statusError(500, "rpc error: code = ResourceExhausted desc = trying to send message larger than max")
			}
			return nil
		}, nil)
		r.deploy(sampleOutput(t, "b"), 2)
		r.deploy(sampleOutput(t, "c"), 3)
		time.Sleep(time.Hour)
		synctest.Wait()
		wantPointers(t, r.api, "b", "a")
		r.deploy(sampleOutput(t, "c"), 4)
		time.Sleep(time.Hour)
		if tries != 1 {
			t.Errorf("%d attempts, want 1", tries)
		}
		if err := r.Flush(t.Context()); !errors.Is(err, errRejected) {
			t.Errorf("Flush() = %v, want errRefused", err)
		}
		wantPointers(t, r.api, "b", "a")
	})
}

// ADR-0033 requires a test for a newer apply without a saved checkpoint. The intent names an
// output that no pod acknowledged, so no checkpoint is stored for it and the pointer list stays
// unchanged.
func TestCheckpoint_NotStoredWithoutReceipt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fakeFence{}
		r := startPublisher(t, newAPI(t), f)
		defer r.stop()
		r.deploy(sampleOutput(t, "a"), 1)
		time.Sleep(time.Minute)
		f.set(setIntent(sampleOutput(t, "b")))
		r.accept(sampleOutput(t, "b"), 2)
		time.Sleep(time.Hour)
		must(t, r.Flush(t.Context()))
		wantPointers(t, r.api, "a")
		if got := r.ordinary(); got != sampleOutput(t, "b").Checksum() {
			t.Errorf("ordinary output %s, want b", got)
		}
		if n := len(r.api.names(v1alpha1.KindCfg)); n != 2 {
			t.Errorf("%d outputs are stored, want the ordinary one and a's checkpoint", n)
		}
	})
}
