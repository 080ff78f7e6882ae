//go:build integration

package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// TestPublished_ReportsTamperingButNotChurn follows every version of the DeploymentIntent with a
// watch, so it also sees a condition that is False only for a moment.
func TestPublished_ReportsTamperingButNotChurn(t *testing.T) {
	effort.Require(t, effort.Nightly)
	eventually(t, "earlier changes are retained", recoverable)
	next := watchIntent(t)
	await := func(status metav1.ConditionStatus) *views.DeploymentIntentStatus {
		t.Helper()
		for {
			if s := next(); owncluster.Condition(s.Conditions, views.ConditionPublished).Status == status {
				return s
			}
		}
	}
	setID := await(metav1.ConditionTrue).Published.SetID

	file := kube(t, "-n", fleet, "get", "haproxycfg", checkpoint.OrdinaryName(template), "-o", "jsonpath={.status.auxiliaryFiles.mapFiles[0].name}")
	patched := patchEntries(t, file, "tampered 1\n")
	damaged := await(metav1.ConditionFalse)
	checkWatchLatency(t, "a tampered map of the ordinary output reached the watcher", patched, time.Now())
	if c := owncluster.Condition(damaged.Conditions, views.ConditionPublished); !strings.Contains(c.Message, file) || damaged.Published == nil {
		t.Errorf("got message %q and status.published %+v, want the name %s and the previous set", c.Message, damaged.Published, file)
	}
	// The demo's driftPreventionInterval is 20 seconds.
	await(metav1.ConditionTrue)
	if took := time.Since(patched); took > 20*time.Second+verdictLimit {
		t.Errorf("the leader repaired the file after %s, want within one drift interval", took)
	}

	// Each change replaces a map. The last one restores the first set, whose files were deleted.
	t.Cleanup(func() {
		if _, err := tryKube(context.WithoutCancel(t.Context()), "-n", web, "delete", "ingress", "churn", "--ignore-not-found"); err != nil {
			t.Error(err)
		}
	})
	for _, change := range []string{
		"create ingress churn --class=holdfast --rule=churn1.example/*=blog:http",
		`patch ingress churn --type=json -p [{"op":"replace","path":"/spec/rules/0/host","value":"churn2.example"}]`,
		`patch ingress churn --type=json -p [{"op":"replace","path":"/spec/rules/0/host","value":"churn3.example"}]`,
		"delete ingress churn",
	} {
		kube(t, append([]string{"-n", web}, strings.Fields(change)...)...)
		for before := setID; setID == before; {
			s := next()
			if c := owncluster.Condition(s.Conditions, views.ConditionPublished); c.Status == metav1.ConditionFalse {
				t.Fatalf("Published is False after %q: %s: %s", change, c.Reason, c.Message)
			}
			setID = s.Published.SetID
		}
	}
	eventually(t, "the fleet is recoverable", recoverable)
}

// watchIntent returns a function that waits for the next version of the demo's DeploymentIntent.
// The watch ends after settleTimeout.
func watchIntent(t *testing.T) func() *views.DeploymentIntentStatus {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), settleTimeout)
	cmd := cluster(ctx, "kubectl", "-n", fleet, "get", "dintent", template, "-w", "-o", "json", fmt.Sprint("--request-timeout=", settleTimeout))
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		cancel()
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // always reports that kubectl was killed
	})
	decoder := json.NewDecoder(stdout)
	last := metav1.Condition{}
	return func() *views.DeploymentIntentStatus {
		t.Helper()
		var intent views.DeploymentIntent
		if err := decoder.Decode(&intent); err != nil {
			t.Fatalf("the watch ended with the condition %+v: %v", last, err)
		}
		last = owncluster.Condition(intent.Status.Conditions, views.ConditionPublished)
		return &intent.Status
	}
}
