//go:build integration

package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// The names of two HAPTIC templates, of which only the newer was upgraded, and of their Leases.
// The older template uses HAPTIC's default Lease name.
const (
	olderTemplate, olderLease = "older", "haptic-leader"
	newerTemplate, newerLease = "newer", "newer-election"
	newerRetained             = "newer-retained-state"
)

// TestAuditOnly_ServesHAPTICObjectsWithoutWriting installs only the API server next to HAPTIC. It
// must serve checkpoints in both of HAPTIC's storage layouts. The audit log must show no writes
// outside the change log with one replica, and only writes to the server's own Lease and EndpointSlice with two.
func TestAuditOnly_ServesHAPTICObjectsWithoutWriting(t *testing.T) {
	effort.Require(t, effort.Nightly)
	onClusterWithHAPTIC(t, "create", "--field-manager=helm")
	kube(t, "create", "namespace", hapticNamespace)
	older := (&hapticRelease{t: t, template: olderTemplate}).store()
	newer := (&hapticRelease{t: t, template: newerTemplate, leaseName: newerLease, shared: true}).store()
	wanted := []wantedView{
		{template: olderTemplate, checkpoint: checkpoint.ViewName(older), source: views.LeaseReference{Name: olderLease, Role: "LeaderElection"}},
		{template: newerTemplate, checkpoint: checkpoint.ViewName(newer), shared: true, source: views.LeaseReference{Name: newerRetained, Role: "RetainedState"}},
	}
	before := hapticObjects(t)

	t.Run("one replica serves both layouts and writes only the change log", func(t *testing.T) {
		installAuditOnly(t)
		awaitViews(t, wanted)
		checkDamageDetected(t, wanted[1])
		awaitRecordTypes(t, newerTemplate, "Deployed", "Tampered", "Repaired")
		wantWrites(t, apiServerAccount)
	})
	t.Run("two replicas write their own Lease and EndpointSlice", func(t *testing.T) {
		installAuditOnly(t, "components/high-availability")
		runTwoReplicaMigration(t)
		awaitViews(t, wanted)
		kube(t, "-n", system, "rollout", "restart", "deployment/holdfast-apiserver")
		awaitRollout(t)
		awaitViews(t, wanted)
		checkDamageDetected(t, wanted[0])
		awaitRecordTypes(t, olderTemplate, "Deployed", "Gap", "Tampered", "Repaired")
		wantWrites(t, apiServerAccount,
			"update leases "+system+"/holdfast-apiserver", "update endpointslices "+system+"/holdfast-apiserver-active",
			"patch endpointslices "+system+"/holdfast-apiserver-active",
			"patch endpoints "+system+"/holdfast-apiserver", "update endpoints "+system+"/holdfast-apiserver")
	})
	// Check that the audit log records such requests at all. It must contain the test's own writes
	// and the server's SubjectAccessReviews, which are create requests.
	if reviewed := requestsBy(t, apiServerAccount).reviews; reviewed["subjectaccessreviews"] == 0 {
		t.Errorf("the audit log has no SubjectAccessReview by the API server: %v", reviewed)
	}
	if own := requestsBy(t, "devcluster-admin").writes; own["create leases "+hapticNamespace+"/"+newerRetained] != 1 {
		t.Errorf("the audit log lacks a write that the test made: %v", own)
	}
	if after := hapticObjects(t); after != before {
		t.Errorf("HAPTIC's objects changed from:\n%s\nto:\n%s", before, after)
	}
}

// awaitRecordTypes waits until the change log of one of HAPTIC's templates has a record of each type.
func awaitRecordTypes(t *testing.T, template string, want ...string) {
	t.Helper()
	for _, kind := range want {
		eventually(t, template+" has a "+kind+" record", func(ctx context.Context) error {
			out, err := tryKube(ctx, "-n", hapticNamespace, "get", "changerecords", "-o", "name", "--field-selector=status.type="+kind+",status.template.name="+template)
			if err == nil && out == "" {
				err = errors.New("there is none")
			}
			return err
		})
	}
}

// installAuditOnly applies the audit-only overlay with the given components, and waits until the
// APIService is available.
func installAuditOnly(t *testing.T, components ...string) {
	t.Helper()
	kube(t, "apply", "--server-side", "-k", writeKustomization(t, []string{"overlays/audit-only"}, components))
	awaitRollout(t)
	kube(t, "wait", "--for=create", "--timeout=60s", "apiservice/v1alpha1.retained.haproxy-haptic.org")
	kube(t, "wait", "--for=condition=Available", "--timeout=60s", "apiservice/v1alpha1.retained.haproxy-haptic.org")
}

// hapticObjects lists HAPTIC's objects with their resourceVersions. It omits map files, which the
// test itself damages and repairs.
func hapticObjects(t *testing.T) string {
	t.Helper()
	return kube(t, "-n", hapticNamespace, "get", "haproxytemplateconfigs,haproxycfgs,haproxygeneralfiles,haproxycrtlistfiles,secrets,leases",
		"-o", `jsonpath={range .items[*]}{.kind} {.metadata.name} {.metadata.resourceVersion}{"\n"}{end}`)
}

// wantedView describes the expected views of one template.
type wantedView struct {
	template, checkpoint string
	shared               bool
	source               views.LeaseReference
}

func awaitViews(t *testing.T, wanted []wantedView) {
	t.Helper()
	for _, w := range wanted {
		eventually(t, "the views of template "+w.template+" are correct", w.check)
	}
}

func hapticView(ctx context.Context, resource, name string, into any) error {
	out, err := tryKube(ctx, "-n", hapticNamespace, "get", resource, name, "-o", "json")
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(out), into)
}

func (w wantedView) check(ctx context.Context) error {
	found, err := completeCheckpoint(ctx, hapticNamespace, w.checkpoint)
	if err != nil {
		return err
	}
	var problems []error
	for _, kind := range []string{
		views.ConditionVerified, views.ConditionPromoted, views.ConditionAcknowledged, views.ConditionIntended, views.ConditionRecoverable,
	} {
		problems = append(problems, owncluster.CheckCondition(found.Status.Conditions, kind, metav1.ConditionTrue))
	}
	if found.Status.Template.Name != w.template || found.Status.Position != views.PositionNewest || found.Status.Evidence == "" || len(found.Status.StoredFiles) != 8 {
		problems = append(problems, fmt.Errorf("template %q, position %q, evidence %q, %d artifacts",
			found.Status.Template.Name, found.Status.Position, found.Status.Evidence, len(found.Status.StoredFiles)))
	}
	for _, a := range found.Status.StoredFiles {
		if a.Shared != w.shared || a.Verdict != "Verified" {
			problems = append(problems, fmt.Errorf("artifact %s: shared %t, verdict %s", a.Path, a.Shared, a.Verdict))
		}
	}
	return errors.Join(append(problems, w.checkIntent(ctx))...)
}

func (w wantedView) checkIntent(ctx context.Context) error {
	var found views.DeploymentIntent
	if err := hapticView(ctx, "deploymentintents", w.template, &found); err != nil {
		return err
	}
	problems := []error{
		owncluster.CheckCondition(found.Status.Conditions, views.ConditionRecoverable, metav1.ConditionTrue),
		// HAPTIC does not record whether it renders.
		owncluster.CheckCondition(found.Status.Conditions, views.ConditionRendering, metav1.ConditionUnknown),
	}
	if found.Status.Source == nil || *found.Status.Source != w.source || found.Status.Checkpoint != w.checkpoint {
		problems = append(problems, fmt.Errorf("source %+v and checkpoint %q, want %+v and %q",
			found.Status.Source, found.Status.Checkpoint, w.source, w.checkpoint))
	}
	return errors.Join(problems...)
}

// checkDamageDetected damages a map file and repairs it. The verdict must follow, which shows that
// the read-only server is really working.
func checkDamageDetected(t *testing.T, w wantedView) {
	t.Helper()
	found, err := completeCheckpoint(t.Context(), hapticNamespace, w.checkpoint)
	if err != nil {
		t.Fatal(err)
	}
	name := artifactOf(t, found, "Map").Object.Name
	raw := kube(t, "-n", hapticNamespace, "get", "haproxymapfile", name, "-o", "jsonpath={.spec.entries}")
	patch := func(entries string) {
		text, err := json.Marshal(map[string]any{"spec": map[string]any{"entries": entries}})
		if err != nil {
			t.Fatal(err)
		}
		kube(t, "-n", hapticNamespace, "patch", "haproxymapfile", name, "--type=merge", "-p", string(text))
	}
	patch("tampered 1\n")
	eventually(t, "the damage is detected", func(ctx context.Context) error {
		var damaged views.RetainedCheckpoint
		if err := hapticView(ctx, "retainedcheckpoints", w.checkpoint, &damaged); err != nil {
			return err
		}
		return errors.Join(
			owncluster.CheckCondition(damaged.Status.Conditions, views.ConditionVerified, metav1.ConditionFalse),
			owncluster.CheckCondition(damaged.Status.Conditions, views.ConditionRecoverable, metav1.ConditionFalse))
	})
	patch(raw)
	awaitViews(t, []wantedView{w})
}
