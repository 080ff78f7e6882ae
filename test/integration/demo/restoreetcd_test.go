//go:build integration

package demo

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/test/docs"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// TestRestore_EtcdSnapshot restores etcd from a snapshot while our API server, the controllers and
// the agents keep running. All of them must converge on the restored state.
func TestRestore_EtcdSnapshot(t *testing.T) {
	effort.Require(t, effort.Nightly)
	command := docs.Find(t, func(c docs.Command) bool { return strings.HasPrefix(c.Text, "etcdutl ") })[0].Text
	plain, _, _ := strings.Cut(command, " --bump-revision")
	for _, tc := range []struct {
		name, command string
		// restarted lists the control plane components to restart.
		restarted []string
	}{
		{"without a revision bump, restarting the control plane", plain, []string{"etcd", "kube-apiserver", "kube-controller-manager"}},
		{"as documented, restarting only etcd", command, []string{"etcd"}},
	} {
		t.Run(tc.name, func(t *testing.T) { checkEtcdRestore(t, tc.command, tc.restarted) })
	}
	t.Run("the outage demo starts a new pod from the restored checkpoint", checkOutageDemo)
}

// routesAfterSnapshot are the Ingresses that the test creates after taking the snapshot.
var routesAfterSnapshot = []string{"one", "two", "three"}

func checkEtcdRestore(t *testing.T, command string, restarted []string) {
	awaitTwoPods(t, fleet, "holdfast-controller")
	eventually(t, "the newest checkpoint is recoverable", recoverable)
	before := listCheckpoints(t)
	restore := owncluster.SnapshotEtcd(t, command, restarted...)
	advanceRevision(t)
	stale := map[string]bool{}
	for i, name := range routesAfterSnapshot {
		if i == 1 {
			changeLeader(t)
		}
		kube(t, "-n", web, "create", "ingress", name, "--class=holdfast", "--rule="+name+".example/*=blog:http")
		eventually(t, name+".example is served", func(ctx context.Context) error { return wantBackendPods(ctx, name+".example", 1) })
		stale[recordedIntent(t).PlanID] = true
	}
	eventually(t, "the last change is retained", recoverable)
	applied := countApplies(t, stale)

	restore()
	owncluster.Eventually(t, "the views match the restored state", 3*time.Minute, func(ctx context.Context) error {
		now, err := tryKube(ctx, listCheckpointsArgs...)
		if err == nil && now != before {
			err = fmt.Errorf("checkpoints are shown as\n%s, want\n%s", now, before)
		}
		return err
	})
	eventually(t, "every proxy runs the restored configuration", func(ctx context.Context) error {
		pods, err := proxies(ctx)
		if err != nil {
			return err
		}
		for _, p := range pods {
			for _, name := range routesAfterSnapshot {
				if body, err := fetch(ctx, p, name+".example"); err == nil {
					return fmt.Errorf("proxy %s still serves %s.example: %s", p.Name, name, body)
				}
			}
		}
		return wantBackendPods(ctx, "shop.example", 2)
	})
	for _, entry := range recordedIntent(t).History {
		if stale[entry.PlanID] {
			t.Errorf("the intent history has plan %s, whose inputs were lost in the restore", entry.PlanID)
		}
	}
	if now := countApplies(t, stale); now != applied {
		t.Errorf("agents applied %d outputs whose inputs were lost in the restore", now-applied)
	}
}

// listCheckpointsArgs are the kubectl arguments that list the checkpoint fields affected by a
// restore.
var listCheckpointsArgs = []string{"-n", fleet, "get", "retainedcheckpoints", "-o",
	`jsonpath={range .items[*]}{.metadata.name} {.status.position} {.status.conditions[?(@.type=="Recoverable")].status}{"\n"}{end}`}

func listCheckpoints(t *testing.T) string {
	t.Helper()
	return kube(t, listCheckpointsArgs...)
}

func recordedIntent(t *testing.T) fencing.Intent {
	t.Helper()
	intent, present, err := fencing.ParseIntent(intentRecord(t))
	if err != nil || !present {
		t.Fatalf("no intent is recorded: %v", err)
	}
	return intent
}

// countApplies counts how often agents applied the given plans.
func countApplies(t *testing.T, plans map[string]bool) int {
	t.Helper()
	count := 0
	for line := range strings.Lines(kube(t, "-n", fleet, "logs", "deployment/proxy", "--all-pods=true", "-c", "agent")) {
		_, rest, found := strings.Cut(line, `"Applied configuration"`)
		_, rest, _ = strings.Cut(rest, `plan="`)
		plan, _, _ := strings.Cut(rest, `"`)
		if found && plans[plan] {
			count++
		}
	}
	return count
}

// advanceRevision makes many writes, as days of operation would. After a restore, etcd then needs
// a long time to reach the same revision again.
func advanceRevision(t *testing.T) {
	t.Helper()
	namespaces := kubernetes.NewForConfigOrDie(realConfig(t)).CoreV1().Namespaces()
	for i := range 500 {
		annotation := fmt.Appendf(nil, `{"metadata":{"annotations":{"day":"%d"}}}`, i)
		if _, err := namespaces.Patch(t.Context(), fleet, types.MergePatchType, annotation, metav1.PatchOptions{}); err != nil {
			t.Fatal(err)
		}
	}
}

// changeLeader clears the Lease holder until the other controller acquires it. Both controllers
// keep running.
func changeLeader(t *testing.T) {
	t.Helper()
	leader := holder(t)
	eventually(t, "the other controller is the leader", func(context.Context) error {
		now := holder(t)
		if now == leader {
			kube(t, "-n", fleet, "patch", "lease", template+"-leader", "--type=merge", "-p", `{"spec":{"holderIdentity":""}}`)
		}
		if now == leader || now == "" {
			return fmt.Errorf("the holder is %q", now)
		}
		return nil
	})
}
