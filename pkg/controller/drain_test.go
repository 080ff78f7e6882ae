package controller_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// throttled deploys two outputs. The checkpoint of the second is still delayed by the publish
// interval. The between functions run before the second output.
func throttled(in *Installation, between ...func()) (leader *Process, pod *ProxyPod, before, now fencing.Intent) {
	in.T.Helper()
	pod = in.AddPod()
	in.Set(Version(1))
	leader = in.Start("c1")
	Pass(20 * time.Second)
	before = in.Intent()
	if got := in.Newest().Checksum; got != before.Checksum || got == "" {
		in.T.Fatalf("the newest checkpoint is %q, want the first intent's, %q", got, before.Checksum)
	}
	for _, do := range between {
		do()
	}
	in.Set(Version(2))
	Pass(5 * time.Second)
	now = in.Intent()
	if now.PlanID == before.PlanID {
		in.T.Fatal("the second output is not the intent yet")
	}
	if got := in.Newest().Checksum; got != before.Checksum {
		in.T.Fatalf("the newest checkpoint is %q, want the first output's, %q: publishing was not throttled", got, before.Checksum)
	}
	want := []string{"rendered " + before.PlanID, "rendered " + now.PlanID}
	if diff := cmp.Diff(want, pod.Loaded()); diff != "" {
		in.T.Fatalf("what the pod loaded (-want +got):\n%s", diff)
	}
	return leader, pod, before, now
}

// writesOf returns a client's writes, except those to Leases.
func writesOf(in *Installation, client string) (writes []string) {
	for _, r := range in.Server.Requests() {
		if r.Client == client && r.Writes() && r.Resource != "leases" {
			writes = append(writes, strings.TrimSuffix(strings.Join([]string{r.Verb, r.Resource, r.Name, r.Subresource}, " "), " "))
		}
	}
	return writes
}

// ADR-0033, "Graceful stop".
func TestGracefulLeaderStopLeavesTheNextLeaderAUsableCheckpoint(t *testing.T) {
	Install(t, func(t *testing.T, in *Installation) {
		leader, old, _, intent := throttled(in)
		leader.End()
		in.Must(leader.Err)
		newest := in.Newest()
		if newest.Checksum != intent.Checksum {
			t.Errorf("after the stop the newest checkpoint is %s, want the intent's, %s", newest.Checksum, intent.Checksum)
		}
		if holder := convert.ElectionLease(in.Lease("web-leader")).Holder; holder != "" {
			t.Errorf("the lease is still held by %s", holder)
		}

		before := old.Loaded()
		in.Set(Broken())
		fresh := in.AddPod()
		in.Start("c2")
		Pass(30 * time.Second)
		if diff := cmp.Diff([]string{"recovered " + intent.PlanID}, fresh.Loaded()); diff != "" {
			t.Errorf("what the new pod loaded (-want +got):\n%s", diff)
		}
		if diff := cmp.Diff(before, old.Loaded()); diff != "" {
			t.Errorf("what the configured pod loaded (-want +got):\n%s", diff)
		}
		if active := in.Intent().Active; active == nil || active.Checksum != intent.Checksum {
			t.Errorf("the recovery marker is %+v, want one for %s", active, intent.Checksum)
		}
	})
}

// takeLease makes another replica the holder, in the same way as client-go's leader election.
func takeLease(in *Installation) {
	in.T.Helper()
	lease := in.Lease("web-leader")
	other := "c9_other"
	transitions := *lease.Spec.LeaseTransitions + 1
	lease.Spec.HolderIdentity = &other
	lease.Spec.LeaseTransitions = &transitions
	l := convert.ElectionLease(lease)
	in.Update(convert.WithEpoch(lease, l.Epoch+1, l.Template))
}

// claimRetained claims the retained-state Lease for another replica's term.
func claimRetained(in *Installation) {
	in.T.Helper()
	lease := in.Lease(RetainedName)
	intent := convert.RetainedLease(lease).Intent.Value
	intent.Epoch = intent.Epoch + 1
	intent.Claim = "another"
	intent.Holder = "c9_other"
	in.Update(convert.WithIntent(lease, intent))
}

// ADR-0033, "Graceful stop": a replica that lost its Lease publishes nothing.
func TestDrainPublishesNothingAfterAnotherReplicaTookTheLease(t *testing.T) {
	tests := []struct {
		name string
		// take runs just before the stop, so the leader has not noticed it yet.
		take func(in *Installation)
	}{
		{"the leader-election lease", takeLease},
		{"both leases", func(in *Installation) {
			takeLease(in)
			claimRetained(in)
		}},
		{"the retained-state lease of a term that is late to notice", claimRetained},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			Install(t, func(t *testing.T, in *Installation) {
				leader, _, before, _ := throttled(in)
				in.Server.ResetRequests()
				tc.take(in)
				leader.End()
				in.Must(leader.Err)
				if writes := writesOf(in, leader.Name); len(writes) > 0 {
					t.Errorf("after another replica took over it wrote\n%s", strings.Join(writes, "\n"))
				}
				if got := in.Newest().Checksum; got != before.Checksum {
					t.Errorf("the newest checkpoint is %s, want still %s", got, before.Checksum)
				}
			})
		})
	}
}

// The Lease is taken while the drain waits for the last dispatched output.
func TestDrain_PublishesNothingIfLeaseIsLostMeanwhile(t *testing.T) {
	Install(t, func(t *testing.T, in *Installation) {
		leader, pod, before, _ := throttled(in)
		pod.SetDelay(time.Second)
		in.Set(Version(3))
		Pass(500 * time.Millisecond)
		in.Server.ResetRequests()
		leader.Stop()
		Pass(10 * time.Millisecond)
		takeLease(in)
		<-leader.Done
		in.Must(leader.Err)
		for _, write := range writesOf(in, leader.Name) {
			t.Errorf("after another replica took over it wrote %s", write)
		}
		if got := in.Newest().Checksum; got != before.Checksum {
			t.Errorf("the newest checkpoint is %s, want still %s", got, before.Checksum)
		}
	})
}

// A restart of the election within one process drains the term, like a graceful stop.
func TestDrain_PrecedesElectionWithNewSettings(t *testing.T) {
	tests := []struct {
		name   string
		change func(in *Installation)
	}{
		{name: "another retry period", change: func(in *Installation) {
			spec := Version(2)
			spec.Controller.LeaderElection.RetryPeriod = &metav1.Duration{Duration: time.Second}
			in.Set(spec)
		}},
		{name: "another template of the same name", change: func(in *Installation) {
			in.Must(in.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).Delete(in.T.Context(), TemplateName, metav1.DeleteOptions{}))
			in.Set(Version(2))
		}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			Install(t, func(t *testing.T, in *Installation) {
				_, _, _, intent := throttled(in)
				story := follow(in, intent)
				tc.change(in)
				Pass(30 * time.Second)
				want := []string{"promoted the held receipt", "released web-leader", "took web-leader"}
				if diff := cmp.Diff(want, story()); diff != "" {
					t.Errorf("what happened (-want +got):\n%s", diff)
				}
				fresh := in.AddPod()
				Pass(10 * time.Second)
				if got := fresh.Loaded(); len(got) != 1 || !strings.HasPrefix(got[0], "rendered ") {
					t.Errorf("a new pod loaded %v, want one output of the next term", got)
				}
			})
		})
	}
}

// follow starts recording the steps of a handover.
func follow(in *Installation, intent fencing.Intent) (story func() []string) {
	var lines []string
	add := func(line string) {
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	in.Server.Observe(func(c fakeapi.Change) {
		switch {
		case c.GVR.Resource == "haproxycfgs" && c.Name == "web-haproxycfg":
			pointers, _ := convert.PointersAndPods(Decode[v1alpha1.HAProxyCfg](in.T, c.New))
			if len(pointers) > 0 && pointers[0].Checksum == intent.Checksum {
				add("promoted the held receipt")
			}
		case c.GVR.Resource == "leases" && c.Name != RetainedName:
			before := convert.ElectionLease(Decode[coordinationv1.Lease](in.T, c.Old)).Holder
			switch now := convert.ElectionLease(Decode[coordinationv1.Lease](in.T, c.New)).Holder; {
			case now == "":
				add("released " + c.Name)
			case before == "":
				add("took " + c.Name)
			}
		}
	})
	return func() []string { return lines }
}

// A pod that hangs beyond the drain timeout must not prevent the other pods' receipts from being
// published.
func TestDrain_PublishesReceiptsDespiteHungPod(t *testing.T) {
	effort.SkipIfShort(t)
	Install(t, func(t *testing.T, in *Installation) {
		in.AddPod() // the first pod gets the canary
		hanging := in.AddPod()
		leader, _, _, intent := throttled(in, func() { hanging.Delay = time.Minute })
		stopped := time.Now()
		leader.End()
		in.Must(leader.Err)
		if took := time.Since(stopped); took > election.DrainTimeout {
			t.Errorf("the stop took %s, the bound is %s", took, election.DrainTimeout)
		}
		if got := in.Newest().Checksum; got != intent.Checksum {
			t.Errorf("the newest checkpoint is %q, want the intent's, %q", got, intent.Checksum)
		}
		if got := hanging.Loaded(); len(got) != 1 {
			t.Errorf("the pod that hangs loaded %v, want the first output alone", got)
		}
	})
}

// A drain waits for recoveries that are in progress, but starts no new ones.
func TestDrain_StartsNoNewRecovery(t *testing.T) {
	effort.SkipIfShort(t)
	Install(t, func(t *testing.T, in *Installation) {
		first, _, _, intent := throttled(in)
		first.End()
		in.Set(Broken())
		slow := in.AddPod()
		slow.Delay = 5 * time.Second
		leader := in.Start("c2")
		Pass(3 * time.Second)
		if in.Intent().Active == nil {
			t.Fatal("recovery is not active yet")
		}
		leader.Stop()
		Pass(100 * time.Millisecond)
		late := in.AddPod()
		<-leader.Done
		in.Must(leader.Err)
		if diff := cmp.Diff([]string{"recovered " + intent.PlanID}, slow.Loaded()); diff != "" {
			t.Errorf("what the pod had loaded when the process ended (-want +got):\n%s", diff)
		}
		Pass(time.Minute)
		if diff := cmp.Diff([]string{}, late.Loaded()); diff != "" {
			t.Errorf("outputs of the pod that was added during the drain (-want +got):\n%s", diff)
		}
	})
}

// An input that changes while the drain waits for a pod must not become the intent, because no pod
// would acknowledge it.
func TestDrain_RecordsNoNewerPlan(t *testing.T) {
	Install(t, func(t *testing.T, in *Installation) {
		leader, pod, _, _ := throttled(in)
		pod.SetDelay(5 * time.Second)
		in.Set(Version(3))
		Pass(time.Second)
		last := in.Intent()
		leader.Stop()
		Pass(time.Second)
		in.Set(Version(4))
		<-leader.Done
		if intent, newest := in.Intent().Checksum, in.Newest().Checksum; intent != last.Checksum || newest != last.Checksum {
			t.Errorf("the intent is %s and the newest checkpoint is %s, want both to be %s", intent, newest, last.Checksum)
		}
	})
}

// Another leader may have deployed since this process last led, so its old output must be gone.
func TestTerm_StartsWithoutOutputOfEarlierTerm(t *testing.T) {
	Install(t, func(t *testing.T, in *Installation) {
		_, _, _, intent := throttled(in)
		Pass(2 * Throttle)
		spec := Broken()
		spec.Controller.LeaderElection.RetryPeriod = &metav1.Duration{Duration: time.Second} // starts a new term in the same process
		in.Set(spec)
		Pass(30 * time.Second)
		fresh := in.AddPod()
		Pass(10 * time.Second)
		if diff := cmp.Diff([]string{"recovered " + intent.PlanID}, fresh.Loaded()); diff != "" {
			t.Errorf("what the new pod loaded (-want +got):\n%s", diff)
		}
	})
}
