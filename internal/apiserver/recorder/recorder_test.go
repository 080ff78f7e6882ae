package recorder

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestDeployed_BriefRedirectionHasItsOwnRecord(t *testing.T) {
	inWorld(t, func(w *world) {
		w.deploy("pay")
		redirectedAt := time.Now()
		w.intend("evil")
		w.after(3 * time.Second)
		w.intend("pay")
		got := w.want("Deployed to-pay [pay]", "Deployed to-evil", "Deployed to-pay [pay]")[1]
		if !got.Time.Time.Equal(redirectedAt) || got.Summary != "1 route changed" || got.NoContent == "" {
			w.Errorf("the redirection at %s has the record %+v", redirectedAt, got.Change)
		}
	})
}

func TestDeployed_KeepsContentButIgnoresEndpoints(t *testing.T) {
	inWorld(t, func(w *world) {
		var want []string
		for i := range maxDeployments + 5 {
			backend := fmt.Sprint("v", i)
			w.intend(backend)
			w.state.Changes = w.state.Changes[max(0, len(w.state.Changes)-50):]
			for endpoint := 1; endpoint < 6; endpoint++ {
				w.merge(backend, endpoint)
				if endpoint > 1 {
					w.promote(backend, endpoint-1) // checkpoints lag behind the intent
				}
				w.after(2 * time.Second)
			}
			want = append(want, fmt.Sprintf("Deployed to-%s [%[1]s]", backend))
		}
		w.want(want...)
	})
}

func TestDeployed_MatchesCheckpointsWithChanges(t *testing.T) {
	for name, body := range map[string]func(w *world){
		"checkpoint before the Lease": func(w *world) {
			w.promote("b", 0)
			w.after(2 * time.Second)
			w.intend("b")
			w.want("Deployed to-b [b]")
		},
		"checkpoint after the next change": func(w *world) {
			w.intend("b")
			w.intend("c")
			w.after(2 * time.Second)
			w.promote("b", 0)
			w.want("Deployed to-b [b]", "Deployed to-c")
		},
		"checkpoint long after the next change": func(w *world) {
			w.intend("b")
			w.intend("a")
			w.want("Deployed to-b", "Deployed to-a [a]")
			w.promote("b", 0)
			w.want()
		},
		"checkpoint after the timeout": func(w *world) {
			w.intend("b")
			w.want("Deployed to-b")
			w.promote("b", 0)
			w.want("Deployed ContentAdded [b]")
		},
		"controller hides a change": func(w *world) {
			w.merge("evil", 1)
			w.promote("evil", 1)
			w.want("Deployed NotReported [evil]")
		},
		"controller hides a return to the previous output": func(w *world) {
			w.deploy("b")
			w.merge("a", 0)
			w.promote("a", 0)
			w.want("Deployed to-b [b]", "Deployed NotReported [a]")
		},
		"start with the checkpoint of an earlier output": func(w *world) {
			w.stop()
			w.intend("b")
			w.promote("b", 1)
			w.merge("b", 2)
			w.intend("c")
			w.start()
			w.promote("c", 0)
			w.want("Deployed to-b", "Deployed to-c [c]", "Gap RecorderStarted")
		},
		"unreported checkpoint is replaced before it can be read": func(w *world) {
			w.promote("evil", 0)
			w.objects.Store(checksumOf("evil", 0), "modified")
			w.after(time.Second)
			w.promote("a", 1)
			w.want("Gap CheckpointUnread")
		},
		"unreported checkpoints stay unreadable": func(w *world) {
			for endpoint := range 3 {
				w.promote("b", endpoint)
				w.objects.Store(checksumOf("b", endpoint), "modified")
				w.after(time.Minute)
			}
			w.want("Gap CheckpointUnread")
		},
		"unreported checkpoint is read at the second attempt": func(w *world) {
			w.promote("b", 0)
			w.objects.Store(checksumOf("b", 0), "modified")
			w.after(time.Second)
			w.promote("b", 0)
			w.want("Deployed NotReported [b]")
		},
		"file modified before it is read": func(w *world) {
			w.intend("b")
			w.promote("b", 0)
			w.objects.Store(checksumOf("b", 0)+hostsMap, "pay.example evil")
			w.want("Deployed to-b")
		},
		"newest pointer removed": func(w *world) {
			older := w.state.Checkpoints
			w.deploy("b")
			w.after(2 * publishLag)
			w.state.Checkpoints = older
			w.want("Deployed to-b [b]")
		},
		"fleet restored from a recent backup": func(w *world) {
			backup := w.state
			w.deploy("b")
			w.state = backup
			w.status.Checkpoint = backup.Checkpoints[0].Name
			w.want("Deployed to-b [b]", "Deployed NotReported [a]")
		},
		"history rewritten": func(w *world) {
			before := w.records()
			e := &w.state.Changes[0]
			e.First = e.First.AddDate(-1, 0, 0)
			e.Change = new(*e.Change)
			e.Change.Causes = nil
			w.want()
			if diff := cmp.Diff(before, w.records()); diff != "" {
				w.Errorf("records (-before +after):\n%s", diff)
			}
		},
		"many entries for one checkpoint": func(w *world) {
			for range maxUnwrittenContent + 1 {
				w.intend("a")
			}
			w.want(append([]string{"Deployed to-a"}, slices.Repeat([]string{"Deployed to-a [a]"}, maxUnwrittenContent)...)...)
		},
		"history lost": func(w *world) {
			w.state.Changes = nil
			w.deploy("b")
			w.want("Deployed to-b [b]", "Gap HistoryIncomplete")
		},
		"control characters in the history": func(w *world) {
			w.intend("\x1b[2J\n")
			w.want("Deployed to-?[2J?")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.deploy("a")
				w.want("Deployed to-a [a]")
				body(w)
			})
		})
	}
}

func TestDeployed_BesideHAPTICFollowsCheckpoints(t *testing.T) {
	inWorld(t, func(w *world) {
		w.promote("a", 0)
		w.want("Deployed NotReported [a]")
		w.stop()
		w.promote("a", 1)
		w.start()
		w.want("Gap RecorderStarted")
		w.promote("b", 1)
		if got := w.want("Deployed NotReported [b]")[0]; got.Summary != "1 route changed" {
			w.Errorf("summary = %q", got.Summary)
		}
	})
}

// setDamage damages a map that two checkpoints share, or repairs it if reason is empty.
func (w *world) setDamage(reason checkpoint.Reason) {
	w.state.Damage = nil
	w.state.Intact = map[string]bool{"one": reason == "", "two": reason == ""}
	for within, intact := range w.state.Intact {
		if !intact {
			w.state.Damage = append(w.state.Damage, inventory.Damage{
				Object: inventory.File{Kind: checkpoint.KindMapFile, Name: "hosts"}, Path: hostsMap, Within: within,
				Reason: string(reason), Writers: "kubectl", Deleted: reason == checkpoint.ReasonObjectMissing,
			})
		}
	}
	w.observe()
}

func TestTampered_RecordsDamageThatIsRepairedAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		for reason, summary := range map[checkpoint.Reason]string{
			checkpoint.ReasonContentModified: "map hosts.map was modified", checkpoint.ReasonObjectMissing: "map hosts.map was deleted",
		} {
			w.setDamage(reason)
			w.setDamage("")
			if got := w.want("Tampered "+string(reason)+" kubectl", "Repaired Verified")[0]; got.Summary != summary {
				w.Errorf("summary = %q, want %q", got.Summary, summary)
			}
		}
	})
}

func TestTampered_IgnoresGarbageCollection(t *testing.T) {
	inWorld(t, func(w *world) {
		w.setDamage(checkpoint.ReasonObjectMissing)
		w.after(time.Second)
		w.state.Damage = nil
		w.state.Intact = nil
		w.want()
	})
}

func TestHealth_IgnoresMomentsAndTenants(t *testing.T) {
	inWorld(t, func(w *world) {
		set := func(conditionType string, status metav1.ConditionStatus, reason string) {
			w.status.Conditions = []metav1.Condition{{Type: conditionType, Status: status, Reason: reason}}
		}
		set(views.ConditionRendering, metav1.ConditionFalse, "NoLeader")
		w.after(5 * time.Second)
		set(views.ConditionRendering, metav1.ConditionTrue, "Rendering")
		w.want()
		w.status.Recovery = views.IntentPending
		set(views.ConditionRecoverable, metav1.ConditionFalse, "NoCheckpoint")
		w.want()
		w.status.Recovery = views.IntentUnrecoverable
		w.want("Health NoCheckpoint")

		w.status.StartFrom = views.SourceProvenInputs
		w.status.Held = []views.HeldChange{{Input: views.InputReference{Type: views.InputObject, Resource: "ingresses", Namespace: "web", Name: "pay"}}}
		w.want()
		w.status.Held = []views.HeldChange{{Input: views.InputReference{Type: views.InputTemplate}}}
		w.want("Health ProvenInputs")
		w.status.StartFrom = views.SourceFreshRender
		set(views.ConditionRendering, metav1.ConditionTrue, "Rendering")
		w.want("Health FreshRender")
	})
}

func TestRecorder_RestartBridgesChangesAndRepeatsNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.deploy("a")
		drift := fleetstatus.Drift{Pod: "proxy-1", PodUID: "p1", Found: time.Now()}
		w.state.Drift = []fleetstatus.Drift{drift}
		w.status.Conditions = []metav1.Condition{{Type: views.ConditionServing, Status: metav1.ConditionFalse, Reason: "NoPods"}}
		w.setDamage(checkpoint.ReasonContentModified)
		w.want("Deployed to-a [a]", "Tampered ContentModified kubectl", "Tampered DriftDetected", "Health NoPods")
		w.after(10 * time.Minute)

		w.stop()
		stoppedAt := time.Now()
		w.deploy("b")
		w.deploy("c")
		startedAt := time.Now()
		w.start()
		gap := w.want("Deployed to-b", "Deployed to-c [c]", "Gap RecorderStarted")[2].Gap
		if early := stoppedAt.Sub(gap.From.Time); early < 0 || early > 70*time.Second || !gap.To.Time.Equal(startedAt) {
			w.Errorf("gap = %v, but no recorder ran from %s to %s", gap, stoppedAt, startedAt)
		}

		drift.Repaired = time.Now()
		w.state.Drift = []fleetstatus.Drift{drift}
		w.setDamage("")
		w.want("Repaired Verified", "Repaired DriftDetected")
		w.stop()
		w.start()
		w.want("Gap RecorderStarted")
	})
}

// The process dies before or after each write of a deployment and of a repair.
func TestRecorder_KilledAtEachWriteLosesNoChange(t *testing.T) {
	for killAt, survived := 0, false; !survived && !t.Failed(); killAt++ {
		inWorld(t, func(w *world) {
			w.deploy("a")
			step := 0
			w.intercept.Store(new(func(apply func() error) (err error) {
				if step < killAt {
					err = apply()
				}
				step += 2
				if step > killAt {
					return errors.New("killed")
				}
				return err
			}))
			w.deploy("b")
			damagedAt := time.Now()
			w.setDamage(checkpoint.ReasonContentModified)
			w.after(time.Second)
			w.setDamage("")
			w.after(5 * time.Minute)
			w.stop()
			survived = step <= killAt
			w.intercept.Store(nil)
			w.start()
			w.after(time.Minute)

			var deployed []string
			accounted := false
			for _, r := range w.records() {
				if r.Status.Type == views.ChangeDeployed {
					deployed = append(deployed, w.describe(r))
				}
				accounted = accounted || r.Status.Type == views.ChangeTampered || r.Status.Gap != nil && !r.Status.Gap.From.After(damagedAt)
			}
			if !slices.Equal(deployed, []string{"Deployed to-a [a]", "Deployed to-b [b]"}) || !accounted {
				w.Errorf("killed at step %d: %q; the damage has a record or a gap: %t", killAt, deployed, accounted)
			}
		})
	}
}

func TestRecorder_TwoActiveReplicasRecordEachChangeOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start()
		both := w.replicas
		for i, backend := range []string{"a", "b"} {
			w.replicas = both[i : i+1] // each replica sees one change first
			w.deploy(backend)
			w.replicas = both
			w.after(time.Second)
		}
		w.want("Deployed to-a [a]", "Deployed to-b [b]")
	})
}

func TestRecorder_StandbyWritesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.deploy("a")
		w.replicas[0].standby.Store(true)
		w.after(time.Second)
		before := w.secrets.Snapshot()
		w.deploy("b")
		if !cmp.Equal(before, w.secrets.Snapshot()) {
			w.Error("the standby has written to the log")
		}
		w.replicas[0].standby.Store(false)
		w.want("Deployed to-a [a]", "Deployed to-b [b]", "Gap RecorderStarted")
	})
}

func TestRecorder_FailuresEndWithGap(t *testing.T) {
	inWorld(t, func(w *world) {
		failing := w.replicas[0].metrics.failing
		w.intercept.Store(new(func(func() error) error { return errors.New("etcd is full") }))
		w.deploy("a")
		w.want()
		during := testutil.ToFloat64(failing)
		w.intercept.Store(nil)
		w.want("Deployed to-a [a]", "Gap WriteFailed")
		if after := testutil.ToFloat64(failing); during != 1 || after != 0 {
			w.Errorf("the metric was %v during the failure and %v after it", during, after)
		}

		w.failingSince.Store(new(time.Now()))
		w.want()
		w.failingSince.Store(&time.Time{})
		w.want("Gap WatchFailed")

		w.intercept.Store(new(func(apply func() error) error {
			time.Sleep(2 * time.Second)
			return apply()
		}))
		w.intend("b")
		w.promote("b", 0)
		w.after(time.Second)
		for range maxQueued + 1 {
			w.observe()
		}
		w.want("Deployed to-b [b]", "Gap Overloaded")
	})
}

func TestRecorder_LogBelongsToTheNamespaceUID(t *testing.T) {
	inWorld(t, func(w *world) {
		w.deploy("a")
		version := w.records()[0].ResourceVersion
		w.status.Template.UID = "t2"
		w.state = inventory.Observation{Created: time.Now()}
		w.want("Deployed to-a [a]", "Health TemplateDeleted")

		w.namespaceUID.Store(types.UID("second-owner"))
		if records := w.records(); len(records) > 0 {
			w.Errorf("the next owner of the name sees %d records", len(records))
		}
		replay, err := w.replicas[0].config.Cache.Watch(w.Context(), namespace, &metainternalversion.ListOptions{ResourceVersion: version}, func() error { return nil })
		if err == nil {
			defer replay.Stop()
			if event := <-replay.ResultChan(); event.Type != watch.Error {
				w.Errorf("a watch from an old version replays %v", event)
			}
		}
	})
}

func TestRecorder_RevealsNoSecretsOrRouteKeys(t *testing.T) {
	inWorld(t, func(w *world) {
		w.deploy("a")
		r := w.replicas[0]
		var printed views.ChangeRecord
		if err := json.Unmarshal(r.stdout.Bytes(), &printed); err != nil || strings.Count(r.stdout.String(), "\n") != 1 {
			w.Fatalf("the output is not one line of JSON: %v\n%s", err, &r.stdout)
		}
		signed, err := r.store.Keys().Open(printed.Status.Envelope)
		if err != nil {
			w.Fatal(err)
		}
		content, err := r.Content(w.Context(), signed)
		if err != nil {
			w.Fatal(err)
		}
		attestation, err := r.Attest(w.state.Checkpoints[0], "")
		if err != nil {
			w.Fatal(err)
		}
		public := r.stdout.String() + string(printed.Status.Envelope.Payload) + string(attestation.Payload)
		if strings.Contains(public+string(content), secretText) || strings.Contains(public, "pay.example") {
			w.Errorf("found a secret or a route key in:\n%s\n%s", public, content)
		}
		if n := strings.Count(public, checkpoint.FileChecksum([]byte(secretText))); n != 1 {
			w.Errorf("%d files in Secrets have a digest, want only the certificate", n)
		}
	})
}

func TestContent_HasAVersionOfEachSecretFile(t *testing.T) {
	inWorld(t, func(w *world) {
		read := func() map[string]string {
			content, err := readContent(w.Context(), w, &contentRequest{checkpoint: w.state.Checkpoints[0]}, maxContentBytes, func() *record.Content { return nil })
			if err != nil {
				w.Fatal(err)
			}
			return content.Versions
		}
		w.promote("a", 0)
		before := read()
		w.state.Checkpoints[0].Status.StoredFiles[2].Checksum = "other users"
		if after := read(); len(after) != 3 || after["users"] == before["users"] || after["site.pem"] != before["site.pem"] {
			w.Errorf("the versions changed from %v to %v", before, after)
		}
	})
}

func TestContent_JoinsChunks(t *testing.T) {
	inWorld(t, func(w *world) {
		read := func() *record.Content {
			content, err := readContent(w.Context(), w, &contentRequest{checkpoint: w.state.Checkpoints[0]}, maxContentBytes, func() *record.Content { return nil })
			if err != nil {
				w.Fatal(err)
			}
			content.Shape = ""
			return content
		}
		w.promote("a", 0)
		whole := read()

		s := &w.state.Checkpoints[0].Status
		s.StoredFiles = s.StoredFiles[1:]
		for i, text := range []string{"pay.exa", "mple a"} {
			path := fmt.Sprintf("%s.holdfast-chunk-%03d", hostsMap, i)
			w.objects.Store(path, text)
			s.StoredFiles = append(s.StoredFiles, views.ArtifactStatus{
				Family: views.FamilyMap, Path: path, Checksum: checkpoint.FileChecksum([]byte(text)), Object: &views.ObjectReference{Name: path},
			})
		}
		if diff := cmp.Diff(whole, read()); diff != "" {
			w.Errorf("content (-whole +chunks):\n%s", diff)
		}
	})
}

func TestContent_DoesNotDependOnPacking(t *testing.T) {
	inWorld(t, func(w *world) {
		read := func() *record.Content {
			content, err := readContent(w.Context(), w, &contentRequest{checkpoint: w.state.Checkpoints[0]}, maxContentBytes, func() *record.Content { return nil })
			if err != nil {
				w.Fatal(err)
			}
			return content
		}
		w.promote("a", 0)
		s := &w.state.Checkpoints[0].Status
		site := views.Certificate{Path: "site.pem", Names: []string{"pay.example"}, Fingerprint: "leaf", Checksum: s.StoredFiles[1].Checksum}
		s.Certificates = &views.Certificates{Count: 1, ExpiringFirst: []views.Certificate{site}}
		unpacked := read()

		s.StoredFiles[1] = views.ArtifactStatus{Family: views.FamilySecret, Path: pack.BucketPrefix(site.Path) + "0", Checksum: "seal"}
		s.StoredFiles = append(s.StoredFiles, views.ArtifactStatus{Family: views.FamilyGeneral, Path: pack.RecordsPath})
		if diff := cmp.Diff(unpacked, read()); diff != "" {
			w.Errorf("content (-unpacked +packed):\n%s", diff)
		}
		s.Certificates.ExpiringFirst[0].Checksum = "another chain"
		if after := read(); after.Shape == unpacked.Shape || after.Versions[site.Path] == unpacked.Versions[site.Path] {
			w.Error("the change of a packed certificate was lost")
		}
	})
}

func TestShape_IgnoresOnlyEndpoints(t *testing.T) {
	shape := func(lines string) string { return shapeOf("backend b\n"+lines+"\nbackend c\n", nil) }
	for lines, same := range map[string]bool{
		"server b [fd00::1]:81 weight 3 ssl disabled\nserver c 10.0.0.2:80 ssl": true,
		"server a 10.0.0.1:80 guid srv:a ssl # pod-1":                           true,
		"server a 10.0.0.1:80":                        false,
		"server a evil.example:80 ssl":                false,
		"server a 10.0.0.1:80 ssl\nhttp-request deny": false,
	} {
		if got := shape(lines) == shape("server a 10.0.0.1:80 ssl"); got != same {
			t.Errorf("%q has the same shape: %t, want %t", lines, got, same)
		}
	}
}

// Stored content has shapes, which a later release compares with its own.
func TestShape_IsStable(t *testing.T) {
	const want = "4390cbeb9aa4d0f01d30830859df7af2d0d1b1a71087efdd649f476bb3e45882"
	if got := shapeOf("backend b\nserver a 10.0.0.1:80 check ssl\nbackend c", nil); got != want {
		t.Errorf("shapeOf() = %s, want %s", got, want)
	}
}

func TestRollback_IsRecordedWithoutReorderedPointers(t *testing.T) {
	inWorld(t, func(w *world) {
		w.deploy("a")
		earlier := w.state.Checkpoints[0].DeepCopy()
		earlier.Status.Position = views.PositionPredecessor
		w.deploy("b")
		w.want("Deployed to-a [a]", "Deployed to-b [b]")

		w.status.Pin = &views.Pin{Value: earlier.Name}
		w.want("Health Pinned")
		w.state.Checkpoints = []*views.RetainedCheckpoint{earlier, w.state.Checkpoints[len(w.state.Checkpoints)-1]}
		w.status.Checkpoint = earlier.Name
		change := &fencing.Change{Number: 3, Checksum: earlier.Status.Checksum, Causes: []fencing.ChangeCause{{Kind: fencing.KindPinned, FieldManager: "to-a"}}}
		w.state.Changes = append(slices.Clone(w.state.Changes), fencing.HistoryEntry{Checksum: change.Checksum, First: time.Now(), Change: change})
		if got := w.want("Deployed to-a [a]")[0].Summary; !strings.HasPrefix(got, "rollback: ") {
			w.Errorf("the summary is %q", got)
		}

		// A new recorder must not take the first pointer for a deployment.
		w.after(2 * publishLag)
		w.stop()
		w.start()
		w.want("Gap RecorderStarted")
		w.status.Pin = nil
		w.want("Health AsExpected")
	})
}

func TestReportedChange_BoundsAndCleansHosts(t *testing.T) {
	hosts := slices.Repeat([]string{"a\x1b.example"}, fencing.MaxChangeNames+1)
	diff := reportedChange(time.Now(), &fencing.HistoryEntry{Change: &fencing.Change{Hosts: hosts}}).Reported.Diff
	if len(diff.Hosts) != fencing.MaxChangeNames || !diff.HasMoreHosts || diff.Hosts[0] != "a?.example" {
		t.Errorf("got %+v, want ten printable hosts, and more", diff)
	}
}
