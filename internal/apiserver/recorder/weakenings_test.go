package recorder

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// weaken records an output twice, as a leader does after a lost response.
func (w *world) weaken(tenant string, ingress int) {
	intent := fencing.Intent{Weakenings: w.state.Weakenings}
	entry := fencing.Weakening{Namespace: tenant, Objects: []fencing.WeakenedObject{{Name: fmt.Sprint(ingress)}}}
	for range 2 {
		intent.Record(fencing.IntentUpdate{PlanID: "plan", Checksum: checksumOf(tenant, ingress), Time: time.Now(), Weakenings: []fencing.Weakening{entry}})
	}
	w.state.Weakenings = intent.Weakenings
}

func TestWeakened_IsRecordedOnceInItsOwnChain(t *testing.T) {
	inWorld(t, func(w *world) {
		w.weaken("shop", 0)
		w.weaken("", 0)
		for _, got := range w.want("Weakened shop", "Gap AccessNotCompared") {
			if got.Link.Chain != views.ChainAccess {
				w.Errorf("the %s record is in the chain %s", got.Type, got.Link.Chain)
			}
		}
		w.stop()
		w.weaken("shop", 1)
		w.start()
		w.want("Weakened shop", "Gap RecorderStarted")

		w.state.Weakenings = nil // the Lease is lost
		w.weaken("shop", 2)
		w.want("Weakened shop", "Gap WeakeningsDropped")
	})
}

func TestWeakened_DefaultsGetOneRecord(t *testing.T) {
	inWorld(t, func(w *world) {
		w.weaken("*", 0)
		w.want("Weakened *")
		w.after(weakenedInterval)
		w.want()
	})
}

func TestWeakened_NoisyTenantDisplacesOnlyItself(t *testing.T) {
	inWorld(t, func(w *world) {
		w.weaken("shop", 0)
		for i := range 200 {
			w.weaken("noisy", i)
		}
		added := w.want(slices.Concat([]string{"Weakened shop"}, slices.Repeat([]string{"Weakened noisy"}, weakenedBurst), []string{"Gap WeakeningsDropped", "Weakened noisy"})...)
		w.weaken("shop", 1)
		w.want("Weakened shop")
		if got := added[len(added)-1].Reported; len(got.Weakened) != fencing.MaxChangeNames || !got.Incomplete {
			w.Errorf("the merged record reports %+v", got)
		}
		w.after(3 * time.Hour)
		w.want()
	})
}

func TestDeployed_ServiceChangeKeepsItsOutput(t *testing.T) {
	inWorld(t, func(w *world) {
		w.deploy("pay")
		w.intend("pay")
		w.state.Changes[1].Change.Routes = fencing.ChangeCounts{}
		w.state.Changes[1].Change.Causes[0].Kind = "Service"
		if got := w.want("Deployed to-pay [pay]", "Deployed to-pay [pay]")[1].Summary; got != "a Service changed" {
			w.Errorf("summary = %q", got)
		}
	})
}

func TestWeakened_SkippedNamespaceIsNamed(t *testing.T) {
	w := weakenings{tenants: map[string]*tenant{}}
	got := w.observe(time.Unix(1, 0), []fencing.Weakening{{Number: 1, Namespace: "large"}})
	if len(got) != 1 || got[0].Gap == nil || got[0].Reported.Namespace != "large" {
		t.Errorf("got %+v, want a gap of the namespace", got)
	}
}

func TestWeakened_LossAfterABurstIsListedWithinAMinute(t *testing.T) {
	inWorld(t, func(w *world) {
		for i := range weakenedBurst + 2 {
			w.weaken("shop", i)
		}
		got := w.want(slices.Repeat([]string{"Weakened shop"}, weakenedBurst+1)...)[weakenedBurst]
		if len(got.Reported.Weakened) != 2 {
			w.Errorf("the merged record reports %+v, want two losses", got.Reported)
		}
		if delay := got.Time.Sub(got.Reported.Time.Time); delay < 30*time.Second {
			w.Errorf("the merged record is dated %s after its first loss, want the time of its release", delay)
		}
	})
}

func TestWeakened_EndlessLossesAreBoundedAndAnnounceTheirDelay(t *testing.T) {
	const days = 2
	w := weakenings{tenants: map[string]*tenant{}}
	var records []views.Change
	for i := range days * 24 * 60 * 6 {
		entry := fencing.Weakening{Number: uint64(i + 1), Namespace: "noisy", Objects: []fencing.WeakenedObject{{Name: "web"}}}
		records = append(records, w.observe(time.Unix(int64(10*i), 0), []fencing.Weakening{entry})...)
	}
	if limit := 100 + days*96; len(records) > limit {
		t.Errorf("got %d records, want at most %d", len(records), limit)
	}
	for i, next := range records[1:] {
		if delay := next.Time.Sub(records[i].Time.Time); delay > time.Minute && records[i].Message == "" {
			t.Fatalf("record %d does not announce a delay of %s", i, delay)
		}
	}
}

func TestWeakened_MergedRecordListsEachCauseOnce(t *testing.T) {
	var reported views.ReportedChange
	for i := range fencing.MaxChangeNames + 1 {
		causes := []fencing.ChangeCause{{Kind: "Gateway", Name: "public"}, {Kind: "Secret", Name: fmt.Sprint(i)}}
		mergeWeakening(&reported, &fencing.Weakening{Objects: []fencing.WeakenedObject{{Name: "web"}}, Causes: causes}, i > 0)
	}

	if len(reported.Causes) != fencing.MaxChangeNames || reported.Causes[0].Kind != "Gateway" || reported.OmittedCauses != 2 {
		t.Errorf("got %+v, want the Gateway, nine Secrets and two omitted causes", reported)
	}
}
