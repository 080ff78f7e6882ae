//go:build integration

package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	stored "github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// verdictLimit is how soon a watcher must see the verdict change after an object is modified. The
// test prints the actual latency; the product's target is much lower.
const verdictLimit = 10 * time.Second

func TestViews_NewestCheckpointIsRecoverable(t *testing.T) {
	found := mustNewest(t)
	for _, kind := range []string{
		views.ConditionVerified, views.ConditionPromoted, views.ConditionAcknowledged,
		views.ConditionIntended, views.ConditionRecoverable,
	} {
		if err := wantCondition(found.Status.Conditions, kind, metav1.ConditionTrue); err != nil {
			t.Error(err)
		}
	}
	families := map[string]bool{}
	for _, a := range found.Status.StoredFiles {
		families[a.Family] = true
	}
	for _, family := range []string{"Map", "General", "Certificate"} {
		if !families[family] {
			t.Errorf("the checkpoint has no artifact of family %s: %+v", family, found.Status.StoredFiles)
		}
	}
	table := kube(t, "get", "retainedcheckpoints", "-A")
	for _, want := range []string{"NAMESPACE", "NAME", "STATE", "Recoverable", "AGE", found.Name} {
		if !strings.Contains(table, want) {
			t.Errorf("kubectl get retainedcheckpoints -A shows no %q:\n%s", want, table)
		}
	}
}

func TestViews_IntentNamesNewestCheckpoint(t *testing.T) {
	found := mustNewest(t)
	var list views.DeploymentIntentList
	if err := json.Unmarshal([]byte(kube(t, "get", "deploymentintents", "-A", "-o", "json")), &list); err != nil {
		t.Fatal(err)
	}
	if len(list.Items) != 1 {
		t.Fatalf("got %d deployment intents, want the demo's one", len(list.Items))
	}
	status := list.Items[0].Status
	if status.Intent == nil || status.Intent.PlanID != found.Status.PlanID || status.Intent.Checksum != found.Status.Checksum {
		t.Errorf("intent %+v does not name checkpoint %s (plan %s, checksum %s)",
			status.Intent, found.Name, found.Status.PlanID, found.Status.Checksum)
	}
	for _, kind := range []string{views.ConditionReady, views.ConditionRendering, views.ConditionServing, views.ConditionRecoverable} {
		if err := wantCondition(status.Conditions, kind, metav1.ConditionTrue); err != nil {
			t.Error(err)
		}
	}
	if status.State != views.IntentRecoverable || status.Leader == "" {
		t.Errorf("state %s and leader %q, want Recoverable and a leader", status.State, status.Leader)
	}
}

func TestViews_WatchReportsTamperingAndRepair(t *testing.T) {
	found := mustNewest(t)
	artifact := artifactOf(t, found, "Map")
	var file stored.HAProxyMapFile
	raw := kube(t, "-n", fleet, "get", "haproxymapfile", artifact.Object.Name, "-o", "json")
	if err := json.Unmarshal([]byte(raw), &file); err != nil {
		t.Fatal(err)
	}

	events := watchCheckpoint(t, found.Name)
	patched := patchEntries(t, file.Name, "tampered 1\n")
	damaged := awaitVerdict(t, events, metav1.ConditionFalse)
	checkWatchLatency(t, "a tampered map reached the watcher", patched, damaged.at)
	verified := condition(damaged.Status.Conditions, views.ConditionVerified)
	if verified.Reason == "" || !strings.Contains(verified.Message, file.Name) && !strings.Contains(verified.Message, artifact.Path) {
		t.Errorf("reason %q, message %q does not name the file %s (%s)", verified.Reason, verified.Message, file.Name, artifact.Path)
	}
	if err := wantCondition(damaged.Status.Conditions, views.ConditionRecoverable, metav1.ConditionFalse); err != nil {
		t.Error(err)
	}

	patched = patchEntries(t, file.Name, file.Spec.Entries)
	repaired := awaitVerdict(t, events, metav1.ConditionTrue)
	checkWatchLatency(t, "the repair reached the watcher", patched, repaired.at)
}

// See kubernetes-retired/service-catalog#711.
func TestViews_DescribeShowsDamageAndRepair(t *testing.T) {
	found := mustNewest(t)
	patchEntries(t, artifactOf(t, found, "Map").Object.Name, "tampered 1\n")
	// Wait a minute longer than usual, because the leader verifies its checkpoint only once a
	// minute.
	owncluster.Eventually(t, "both views show the events", time.Minute+settleTimeout, func(ctx context.Context) error {
		for _, object := range []string{"rckpt/" + found.Name, "dintent/" + template} {
			out, err := tryKube(ctx, "-n", fleet, "describe", object)
			if err != nil {
				return err
			}
			_, events, _ := strings.Cut(out, "\nEvents:")
			if !strings.Contains(events, "CheckpointDamaged") || !strings.Contains(events, "CheckpointRepaired") {
				return fmt.Errorf("the events of %s are:%s", object, events)
			}
		}
		return nil
	})
}

func TestViews_ExplainDescribesEveryField(t *testing.T) {
	for _, resource := range []string{"retainedcheckpoints", "deploymentintents", "servedingresses"} {
		for _, path := range []string{resource, resource + ".status"} {
			out := kube(t, "explain", path, "--recursive=false", "--api-version=retained.haproxy-haptic.org/v1alpha1")
			if strings.Contains(out, "<no description>") || !strings.Contains(out, "FIELDS:") {
				t.Errorf("kubectl explain %s has a field without a description:\n%s", path, out)
			}
		}
	}
	for _, field := range []string{"state", "storedName", "storedFiles", "storedFiles.verdict", "configuration.sha256", "receipt.pod", "conditions", "position"} {
		out := kube(t, "explain", "retainedcheckpoints.status."+field, "--api-version=retained.haproxy-haptic.org/v1alpha1")
		if strings.Contains(out, "<no description>") || strings.Contains(out, "<empty>") {
			t.Errorf("kubectl explain retainedcheckpoints.status.%s has no description:\n%s", field, out)
		}
	}
}

func artifactOf(t *testing.T, c *views.RetainedCheckpoint, family string) views.ArtifactStatus {
	t.Helper()
	for _, a := range c.Status.StoredFiles {
		if a.Family == family && a.Object != nil {
			return a
		}
	}
	t.Fatalf("checkpoint %s has no stored artifact of family %s", c.Name, family)
	return views.ArtifactStatus{}
}

// patchEntries overwrites the entries of a map file and returns the time at which kubectl
// finished.
func patchEntries(t *testing.T, name, entries string) time.Time {
	t.Helper()
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"entries": entries}})
	if err != nil {
		t.Fatal(err)
	}
	kube(t, "-n", fleet, "patch", "haproxymapfile", name, "--type=merge", "-p", string(patch))
	return time.Now()
}

// watchEvent is a checkpoint that a watch delivered, and the time at which it arrived.
type watchEvent struct {
	views.RetainedCheckpoint
	at time.Time
}

// watchCheckpoint streams the output of "kubectl get -w" for one checkpoint.
func watchCheckpoint(t *testing.T, name string) <-chan watchEvent {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cmd := cluster(ctx, "kubectl", "-n", fleet, "get", "rckpt", name, "-w", "-o", "json")
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	events := make(chan watchEvent, 64)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer close(events)
		decoder := json.NewDecoder(stdout)
		for {
			var c views.RetainedCheckpoint
			if err := decoder.Decode(&c); err != nil {
				if err != io.EOF && ctx.Err() == nil {
					t.Errorf("reading the watch: %v", err)
				}
				return
			}
			select {
			case events <- watchEvent{RetainedCheckpoint: c, at: time.Now()}:
			case <-ctx.Done():
				return
			}
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-done
		_ = cmd.Wait() // always reports that kubectl was killed
	})
	awaitVerdict(t, events, metav1.ConditionTrue)
	return events
}

func awaitVerdict(t *testing.T, events <-chan watchEvent, status metav1.ConditionStatus) watchEvent {
	t.Helper()
	timeout := time.NewTimer(settleTimeout)
	defer timeout.Stop()
	last := error(nil)
	for {
		select {
		case c, open := <-events:
			if !open {
				t.Fatalf("the watch ended while waiting for Verified=%s: %v", status, last)
			}
			if last = wantCondition(c.Status.Conditions, views.ConditionVerified, status); last == nil {
				return c
			}
		case <-timeout.C:
			t.Fatalf("no event with Verified %s within %s: %v", status, settleTimeout, last)
		}
	}
}

// checkWatchLatency prints and checks the time from the end of the patch to the watch event. It is
// negative if the event arrived first.
func checkWatchLatency(t *testing.T, what string, patched, received time.Time) {
	t.Helper()
	took := received.Sub(patched)
	fmt.Printf("integration: %s %d ms after the patch returned\n", what, took.Milliseconds())
	if took > verdictLimit {
		t.Errorf("%s %s after the patch returned, want within %s", what, took, verdictLimit)
	}
}
