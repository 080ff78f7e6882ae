//go:build integration

package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/pack"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// verdictLimit is how soon a watcher must see the verdict change after an object is modified. The
// test prints the actual latency; the product's target is much lower.
const verdictLimit = 10 * time.Second

func TestViews_IntentNamesNewestCheckpoint(t *testing.T) {
	effort.Require(t, effort.Nightly)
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
		if err := owncluster.CheckCondition(status.Conditions, kind, metav1.ConditionTrue); err != nil {
			t.Error(err)
		}
	}
	if status.Recovery != views.IntentRecoverable || status.Leader == "" {
		t.Errorf("recovery %s and leader %q, want Recoverable and a leader", status.Recovery, status.Leader)
	}
}

// See kubernetes-retired/service-catalog#711.
func TestViews_DescribeAndReportShowDamageAndRepair(t *testing.T) {
	effort.Require(t, effort.Nightly)
	found := mustNewest(t)
	auditor := bindRole(t, auditorRole, fleet)
	file := artifactOf(t, found, "Map")
	kube(t, "-n", fleet, "patch", "hpmap", file.Object.Name, "--field-manager=it-intruder", "--type=merge", "-p", `{"spec":{"entries":"tampered 1"}}`)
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
	eventually(t, "the report shows the repair", func(context.Context) error {
		_, events := runAs(t, auditor, fleet, "get events --field-selector reason=CheckpointRepaired")
		if !strings.Contains(events, "it-intruder") {
			return fmt.Errorf("no event reports the repair: %s", events)
		}
		_, page := runAs(t, auditor, fleet, "retained report -o OUT")
		if !strings.Contains(page, "CheckpointRepaired") || !strings.Contains(page, "it-intruder") || !strings.Contains(page, `Recoverable: <span class="state True">`) {
			return errors.New("the report does not show the repair and a recoverable fleet")
		}
		return nil
	})
}

func TestViews_ExplainDescribesEveryField(t *testing.T) {
	effort.Require(t, effort.Nightly)
	for _, resource := range []string{"retainedcheckpoints", "deploymentintents", "servedroutes"} {
		for _, path := range []string{resource, resource + ".status"} {
			out := kube(t, "explain", path, "--recursive=false", "--api-version=retained.haproxy-haptic.org/v1alpha1")
			if strings.Contains(out, "<no description>") || !strings.Contains(out, "FIELDS:") {
				t.Errorf("kubectl explain %s has a field without a description:\n%s", path, out)
			}
		}
	}
}

func artifactOf(t *testing.T, c *views.RetainedCheckpoint, family string) views.ArtifactStatus {
	t.Helper()
	for _, a := range c.Status.StoredFiles {
		if string(a.Family) == family && a.Object != nil {
			return a
		}
	}
	t.Fatalf("checkpoint %s has no stored artifact of family %s", c.Name, family)
	return views.ArtifactStatus{}
}

// demoCertificate returns the certificate from the Secret web-tls, and the pack that stores it.
func demoCertificate(t *testing.T, c *views.RetainedCheckpoint) (views.Certificate, views.ArtifactStatus) {
	t.Helper()
	for _, certificate := range c.Status.Certificates.ExpiringFirst {
		for _, a := range c.Status.StoredFiles {
			if strings.Contains(certificate.Path, "web-tls") && strings.HasPrefix(a.Path, pack.BucketPrefix(certificate.Path)) {
				return certificate, a
			}
		}
	}
	t.Fatalf("checkpoint %s has no pack with the certificate web-tls", c.Name)
	return views.Certificate{}, views.ArtifactStatus{}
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
