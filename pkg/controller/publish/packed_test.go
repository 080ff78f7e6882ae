package publish

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

// outputWithKeys returns an output with n certificates. Only the first depends on version.
func outputWithKeys(t testing.TB, n int, version string) *checkpoint.Output {
	files := map[string]string{"maps/hosts.map": "host backend\n", "lists/all.txt": "ssl/0.pem\n", "files/503.http": ""}
	for i := range n {
		files[fmt.Sprintf("ssl/%d.pem", i)] = fmt.Sprintln("-----BEGIN PRIVATE KEY-----\n", i)
	}
	files["ssl/0.pem"] += version
	return newOutput(t, "global\n", files)
}

func packed(t testing.TB, o *checkpoint.Output) *checkpoint.Output {
	t.Helper()
	var err error
	o.Plan.Files = o.PlanFiles()
	o.PlanJSON, err = o.Plan.AssignID()
	must(t, err)
	o, err = pack.Pack(o, 0, nil)
	must(t, err)
	return o
}

func TestPacked_IsPublishedRepairedAndRestored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPublisher(t, newAPI(t), &fakeFence{})
		defer r.stop()
		r.deploy(packed(t, outputWithKeys(t, 20, "a")), 1)
		pass(20 * time.Second)
		r.api.takeRequests()
		renewed := packed(t, outputWithKeys(t, 20, "b"))
		r.deploy(renewed, 2)
		synctest.Wait()
		if got := secretRequests(r.api)["create"]; got != 2 {
			t.Errorf("a renewal created %d Secrets, want one pack each for the checkpoint and the ordinary output", got)
		}

		cfg := read[v1alpha1.HAProxyCfg](r.api, checkpointKey(t, r.api, 0))
		restore := func() (checkpoint.Verification, *checkpoint.Output) {
			return pack.Restore(checkpoint.Bundle{Template: r.api.web, Checkpoint: convert.Checkpoint(cfg), Children: r.api.children()})
		}
		edit(r.api, objectKey{v1alpha1.KindSecret, cfg.Status.AuxiliaryFiles.SecretFiles[0].Name}, func(o *corev1.Secret) {
			o.Data[v1alpha1.SecretKeyFile][20]++
		})
		if verdict, _ := restore(); verdict.State != checkpoint.Damaged {
			t.Errorf("with a modified pack, the checkpoint is %s", verdict.State)
		}
		pass(verifyInterval)
		if reports := r.takeReports(); len(reports) != 2 {
			t.Errorf("reports = %q, want the damage and the repair", reports)
		}
		verdict, restored := restore()
		if restored == nil || restored.ID() != renewed.ID() {
			t.Fatalf("the output was not restored: %s %s", verdict.State, verdict.Message)
		}
		if diff := cmp.Diff(renewed.Artifacts, restored.Artifacts); diff != "" {
			t.Errorf("restored files (-want +got):\n%s", diff)
		}
	})
}

func TestPacked_ReadersShareThePublishedOutput(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPublisher(t, newAPI(t), &fakeFence{})
		defer r.stop()
		for i, version := range []string{"a", "b"} {
			published := packed(t, outputWithKeys(t, 20, version))
			r.deploy(published, uint64(i+1))
			pass(20 * time.Second)

			cfg := read[v1alpha1.HAProxyCfg](r.api, checkpointKey(t, r.api, 0))
			bundle := checkpoint.Bundle{
				Template:   r.api.web,
				Checkpoint: convert.Checkpoint(cfg),
				Children:   r.api.children(),
				Pointer:    &checkpoint.Pointer{Name: cfg.Name, UID: string(cfg.UID), Checksum: cfg.Spec.Checksum, Change: "web/shop"},
			}
			if verdict, got := r.clients.Verify(bundle); got != published {
				t.Errorf("version %s: got a second copy of the output, with the verdict %s", version, verdict.State)
			}

			bundle.Checkpoint = convert.Checkpoint(cfg)
			bundle.Children = nil
			if verdict := r.clients.verifyWithoutUnpacking(bundle, published); verdict.State != checkpoint.Damaged {
				t.Errorf("version %s: without its files, the checkpoint is %s", version, verdict.State)
			}
			if _, got := r.clients.Verify(bundle); got != nil {
				t.Errorf("version %s: got an output for a damaged checkpoint", version)
			}
		}
	})
}

// Both forms have the same checksum and files, and differ in their plan IDs.
func TestPacked_NewLeaderStoresTheSameOutputInAnotherForm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		api := newAPI(t)
		current := packed(t, outputWithKeys(t, 3, "a"))
		earlier := fleettest.AsVersion1(t, current)
		for term, o := range []*checkpoint.Output{earlier, current, earlier} {
			r := startPublisher(t, api, &fakeFence{})
			r.deploy(o, 1)
			pass(2 * verifyInterval)
			api.takeRequests()
			pass(3 * verifyInterval)
			wantNoWrites(t, api)
			if reports := r.takeReports(); len(reports) > 0 {
				t.Errorf("term %d: reports = %q, want none", term, reports)
			}
			r.stop()

			if got, want := len(verifiedPointers(t, api)), min(term+1, 2); got != want {
				t.Errorf("term %d: %d pointers, want %d", term, got, want)
			}
			newest := convert.Checkpoint(read[v1alpha1.HAProxyCfg](api, checkpointKey(t, api, 0)))
			summary, _, _ := checkpoint.InspectCheckpoint(newest)
			if got := summary.PlanID; got != o.PlanID() {
				t.Errorf("term %d: the newest checkpoint has the plan %s, want %s", term, got, o.PlanID())
			}
		}
	})
}
