package controller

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
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// throttled deploys two outputs. The checkpoint of the second is still delayed by the publish
// interval. The between functions run before the second output.
func throttled(in *installation, between ...func()) (leader *process, pod *proxyPod, before, now fencing.Intent) {
	in.t.Helper()
	pod = in.addPod()
	in.set(version(1))
	leader = in.start("c1")
	pass(20 * time.Second)
	before = in.intent()
	if got := in.newest().Checksum; got != before.Checksum || got == "" {
		in.t.Fatalf("the newest checkpoint is %q, want the first intent's, %q", got, before.Checksum)
	}
	for _, do := range between {
		do()
	}
	in.set(version(2))
	pass(5 * time.Second)
	now = in.intent()
	if now.PlanID == before.PlanID {
		in.t.Fatal("the second output is not the intent yet")
	}
	if got := in.newest().Checksum; got != before.Checksum {
		in.t.Fatalf("the newest checkpoint is %q, want the first output's, %q: publishing was not throttled", got, before.Checksum)
	}
	want := []string{"rendered " + before.PlanID, "rendered " + now.PlanID}
	if diff := cmp.Diff(want, pod.loaded()); diff != "" {
		in.t.Fatalf("what the pod loaded (-want +got):\n%s", diff)
	}
	return leader, pod, before, now
}

// writesOf returns a client's writes, except those to Leases.
func (in *installation) writesOf(client string) (writes []string) {
	for _, r := range in.server.Requests() {
		if r.Client == client && r.Writes() && r.Resource != "leases" {
			writes = append(writes, strings.TrimSuffix(strings.Join([]string{r.Verb, r.Resource, r.Name, r.Subresource}, " "), " "))
		}
	}
	return writes
}

// ADR-0033, "Graceful stop".
func TestGracefulLeaderStopLeavesTheNextLeaderAUsableCheckpoint(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		leader, old, _, intent := throttled(in)
		leader.end()
		in.must(leader.err)
		newest := in.newest()
		if newest.Checksum != intent.Checksum {
			t.Errorf("after the stop the newest checkpoint is %s, want the intent's, %s", newest.Checksum, intent.Checksum)
		}
		if holder := convert.ElectionLease(in.lease("web-leader")).Holder; holder != "" {
			t.Errorf("the lease is still held by %s", holder)
		}

		before := old.loaded()
		in.set(broken())
		fresh := in.addPod()
		in.start("c2")
		pass(30 * time.Second)
		if diff := cmp.Diff([]string{"recovered " + intent.PlanID}, fresh.loaded()); diff != "" {
			t.Errorf("what the new pod loaded (-want +got):\n%s", diff)
		}
		if diff := cmp.Diff(before, old.loaded()); diff != "" {
			t.Errorf("what the configured pod loaded (-want +got):\n%s", diff)
		}
		if active := in.intent().Active; active == nil || active.Checksum != intent.Checksum {
			t.Errorf("the recovery marker is %+v, want one for %s", active, intent.Checksum)
		}
	})
}

// takeLease makes another replica the holder, in the same way as client-go's leader election.
func (in *installation) takeLease() {
	in.t.Helper()
	lease := in.lease("web-leader")
	other := "c9_other"
	transitions := *lease.Spec.LeaseTransitions + 1
	lease.Spec.HolderIdentity = &other
	lease.Spec.LeaseTransitions = &transitions
	l := convert.ElectionLease(lease)
	in.update(convert.WithEpoch(lease, l.Epoch+1, l.Template))
}

// claimRetained claims the retained-state Lease for another replica's term.
func (in *installation) claimRetained() {
	in.t.Helper()
	lease := in.lease(retainedName)
	intent := convert.RetainedLease(lease).Intent.Value
	intent.Epoch = intent.Epoch + 1
	intent.Claim = "another"
	intent.Holder = "c9_other"
	in.update(convert.WithIntent(lease, intent))
}

// ADR-0033, "Graceful stop": a replica that lost its Lease publishes nothing.
func TestDrainPublishesNothingAfterAnotherReplicaTookTheLease(t *testing.T) {
	tests := []struct {
		name string
		// take runs just before the stop, so the leader has not noticed it yet.
		take func(in *installation)
	}{
		{"the leader-election lease", (*installation).takeLease},
		{"both leases", func(in *installation) {
			in.takeLease()
			in.claimRetained()
		}},
		{"the retained-state lease of a term that is late to notice", (*installation).claimRetained},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			install(t, func(t *testing.T, in *installation) {
				leader, _, before, _ := throttled(in)
				in.server.ResetRequests()
				tc.take(in)
				leader.end()
				in.must(leader.err)
				if writes := in.writesOf(leader.name); len(writes) > 0 {
					t.Errorf("after another replica took over it wrote\n%s", strings.Join(writes, "\n"))
				}
				if got := in.newest().Checksum; got != before.Checksum {
					t.Errorf("the newest checkpoint is %s, want still %s", got, before.Checksum)
				}
			})
		})
	}
}

// The Lease is taken while the drain waits for the last dispatched output.
func TestDrain_PublishesNothingIfLeaseIsLostMeanwhile(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		leader, pod, before, _ := throttled(in)
		pod.setDelay(time.Second)
		in.set(version(3))
		pass(500 * time.Millisecond)
		in.server.ResetRequests()
		leader.stop()
		pass(10 * time.Millisecond)
		in.takeLease()
		<-leader.done
		in.must(leader.err)
		for _, write := range in.writesOf(leader.name) {
			t.Errorf("after another replica took over it wrote %s", write)
		}
		if got := in.newest().Checksum; got != before.Checksum {
			t.Errorf("the newest checkpoint is %s, want still %s", got, before.Checksum)
		}
	})
}

// A restart of the election within one process drains the term, like a graceful stop.
func TestDrain_PrecedesElectionWithNewSettings(t *testing.T) {
	tests := []struct {
		name   string
		change func(in *installation)
	}{
		{name: "another retry period", change: func(in *installation) {
			spec := version(2)
			spec.Controller.LeaderElection.RetryPeriod = &metav1.Duration{Duration: time.Second}
			in.set(spec)
		}},
		{name: "another template of the same name", change: func(in *installation) {
			in.must(in.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Delete(in.t.Context(), tplName, metav1.DeleteOptions{}))
			in.set(version(2))
		}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			install(t, func(t *testing.T, in *installation) {
				_, _, _, intent := throttled(in)
				story := in.follow(intent)
				tc.change(in)
				pass(30 * time.Second)
				want := []string{"promoted the held receipt", "released web-leader", "took web-leader"}
				if diff := cmp.Diff(want, story()); diff != "" {
					t.Errorf("what happened (-want +got):\n%s", diff)
				}
				fresh := in.addPod()
				pass(10 * time.Second)
				if got := fresh.loaded(); len(got) != 1 || !strings.HasPrefix(got[0], "rendered ") {
					t.Errorf("a new pod loaded %v, want one output of the next term", got)
				}
			})
		})
	}
}

// follow starts recording the steps of a handover.
func (in *installation) follow(intent fencing.Intent) (story func() []string) {
	var lines []string
	add := func(line string) {
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	in.server.Observe(func(c fakeapi.Change) {
		switch {
		case c.GVR.Resource == "haproxycfgs" && c.Name == "web-haproxycfg":
			pointers, _ := convert.PointersAndPods(decode[v1alpha1.HAProxyCfg](in.t, c.New))
			if len(pointers) > 0 && pointers[0].Checksum == intent.Checksum {
				add("promoted the held receipt")
			}
		case c.GVR.Resource == "leases" && c.Name != retainedName:
			before := convert.ElectionLease(decode[coordinationv1.Lease](in.t, c.Old)).Holder
			switch now := convert.ElectionLease(decode[coordinationv1.Lease](in.t, c.New)).Holder; {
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
	install(t, func(t *testing.T, in *installation) {
		in.addPod() // the first pod gets the canary
		hanging := in.addPod()
		leader, _, _, intent := throttled(in, func() { hanging.Delay = time.Minute })
		stopped := time.Now()
		leader.end()
		in.must(leader.err)
		if took := time.Since(stopped); took > election.DrainTimeout {
			t.Errorf("the stop took %s, the bound is %s", took, election.DrainTimeout)
		}
		if got := in.newest().Checksum; got != intent.Checksum {
			t.Errorf("the newest checkpoint is %q, want the intent's, %q", got, intent.Checksum)
		}
		if got := hanging.loaded(); len(got) != 1 {
			t.Errorf("the pod that hangs loaded %v, want the first output alone", got)
		}
	})
}

// A drain waits for recoveries that are in progress, but starts no new ones.
func TestDrain_StartsNoNewRecovery(t *testing.T) {
	effort.SkipIfShort(t)
	install(t, func(t *testing.T, in *installation) {
		first, _, _, intent := throttled(in)
		first.end()
		in.set(broken())
		slow := in.addPod()
		slow.Delay = 5 * time.Second
		leader := in.start("c2")
		pass(3 * time.Second)
		if in.intent().Active == nil {
			t.Fatal("recovery is not active yet")
		}
		leader.stop()
		pass(100 * time.Millisecond)
		late := in.addPod()
		<-leader.done
		in.must(leader.err)
		if diff := cmp.Diff([]string{"recovered " + intent.PlanID}, slow.loaded()); diff != "" {
			t.Errorf("what the pod had loaded when the process ended (-want +got):\n%s", diff)
		}
		pass(time.Minute)
		if diff := cmp.Diff([]string{}, late.loaded()); diff != "" {
			t.Errorf("outputs of the pod that was added during the drain (-want +got):\n%s", diff)
		}
	})
}

// An input that changes while the drain waits for a pod must not become the intent, because no pod
// would acknowledge it.
func TestDrain_RecordsNoNewerPlan(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		leader, pod, _, _ := throttled(in)
		pod.setDelay(5 * time.Second)
		in.set(version(3))
		pass(time.Second)
		last := in.intent()
		leader.stop()
		pass(time.Second)
		in.set(version(4))
		<-leader.done
		if intent, newest := in.intent().Checksum, in.newest().Checksum; intent != last.Checksum || newest != last.Checksum {
			t.Errorf("the intent is %s and the newest checkpoint is %s, want both to be %s", intent, newest, last.Checksum)
		}
	})
}

// Another leader may have deployed since this process last led, so its old output must be gone.
func TestTerm_StartsWithoutOutputOfEarlierTerm(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		_, _, _, intent := throttled(in)
		pass(2 * throttle)
		spec := broken()
		spec.Controller.LeaderElection.RetryPeriod = &metav1.Duration{Duration: time.Second} // starts a new term in the same process
		in.set(spec)
		pass(30 * time.Second)
		fresh := in.addPod()
		pass(10 * time.Second)
		if diff := cmp.Diff([]string{"recovered " + intent.PlanID}, fresh.loaded()); diff != "" {
			t.Errorf("what the new pod loaded (-want +got):\n%s", diff)
		}
	})
}
