package integration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/test/docs"
	"github.com/holdfast-project/holdfast/test/owncluster"
)

// TestP60AllIsTrueAfterARestoreOfEtcd: etcd goes back to a snapshot under API server,
// controllers and agents that run on.
func TestP60AllIsTrueAfterARestoreOfEtcd(t *testing.T) {
	command := docs.Find(t, func(c docs.Command) bool { return c.Document == "restore.md" && strings.HasPrefix(c.Line, "etcdutl ") })[0].Line
	plain, _, _ := strings.Cut(command, " --bump-revision")
	for _, tc := range []struct {
		name, command string
		// restarted are parts of the control plane.
		restarted []string
	}{
		{"versions go back, and Kubernetes is restarted", plain, []string{"etcd", "kube-apiserver", "kube-controller-manager"}},
		{"as documented, and only etcd is restarted", command, []string{"etcd"}},
	} {
		t.Run(tc.name, func(t *testing.T) { goBack(t, tc.command, tc.restarted) })
	}
	t.Run("a new pod starts from what was restored", TestTheSecondActOfTheDemoShowsARecoveryAndLeavesTheDemoAsItWas)
}

// later are routes that are created after the snapshot.
var later = []string{"one", "two", "three"}

func goBack(t *testing.T, command string, restarted []string) {
	eventually(t, "a checkpoint would be used", recoverable)
	before := shown(t)
	restore := snapshot(t, command, restarted)
	age(t)
	stale := map[string]bool{}
	for i, name := range later {
		if i == 1 {
			changeLeader(t)
		}
		kube(t, "-n", web, "create", "ingress", name, "--class=holdfast", "--rule="+name+".example/*=blog:http")
		eventually(t, name+".example is served", func(ctx context.Context) error { return answeredBy(ctx, name+".example", 1) })
		stale[intended(t).PlanID] = true
	}
	eventually(t, "the last change is retained", recoverable)
	applied := applies(t, stale)

	restore()
	owncluster.Eventually(t, "views say what is stored", 3*time.Minute, func(ctx context.Context) error {
		now, err := tryKube(ctx, shownBy...)
		if err == nil && now != before {
			err = fmt.Errorf("checkpoints are shown as\n%s, want\n%s", now, before)
		}
		return err
	})
	eventually(t, "every proxy runs what is stored", func(ctx context.Context) error {
		pods, err := proxies(ctx)
		if err != nil {
			return err
		}
		for _, p := range pods {
			for _, name := range later {
				if body, err := fetch(ctx, p, name+".example"); err == nil {
					return fmt.Errorf("proxy %s still serves %s.example: %s", p.Name, name, body)
				}
			}
		}
		return answeredBy(ctx, "shop.example", 2)
	})
	for _, entry := range intended(t).History {
		if stale[entry.PlanID] {
			t.Errorf("plan %s was recorded, whose inputs are not stored", entry.PlanID)
		}
	}
	if now := applies(t, stale); now != applied {
		t.Errorf("agents applied %d outputs whose inputs are not stored", now-applied)
	}
}

// shownBy lists checkpoints with what the restore changes.
var shownBy = []string{"-n", fleet, "get", "retainedcheckpoints", "-o",
	`jsonpath={range .items[*]}{.metadata.name} {.status.position} {.status.conditions[?(@.type=="Recoverable")].status}{"\n"}{end}`}

func shown(t *testing.T) string {
	t.Helper()
	return kube(t, shownBy...)
}

func intended(t *testing.T) fencing.Intent {
	t.Helper()
	intent, present, err := fencing.ParseIntent(intentRecord(t))
	if err != nil || !present {
		t.Fatalf("no intent is recorded: %v", err)
	}
	return intent
}

// applies counts how often agents applied these plans.
func applies(t *testing.T, plans map[string]bool) int {
	t.Helper()
	count := 0
	for line := range strings.Lines(kube(t, "-n", fleet, "logs", "deployment/proxy", "--all-pods=true", "-c", "agent")) {
		_, rest, found := strings.Cut(line, `"Applied an output"`)
		_, rest, _ = strings.Cut(rest, `plan="`)
		plan, _, _ := strings.Cut(rest, `"`)
		if found && plans[plan] {
			count++
		}
	}
	return count
}

// age uses up versions that are not reached again for long, as after days.
func age(t *testing.T) {
	t.Helper()
	namespaces := kubernetes.NewForConfigOrDie(realConfig(t)).CoreV1().Namespaces()
	for i := range 500 {
		annotation := fmt.Appendf(nil, `{"metadata":{"annotations":{"day":"%d"}}}`, i)
		if _, err := namespaces.Patch(t.Context(), fleet, types.MergePatchType, annotation, metav1.PatchOptions{}); err != nil {
			t.Fatal(err)
		}
	}
}

// changeLeader takes the Lease from the leader until the other controller has it. Both
// run on.
func changeLeader(t *testing.T) {
	t.Helper()
	leader := holder(t)
	eventually(t, "the other controller leads", func(context.Context) error {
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

// snapshot saves what etcd has, and returns a function that puts it back by a documented
// command and has parts of the control plane started again.
func snapshot(t *testing.T, command string, restarted []string) (restore func()) {
	t.Helper()
	state, dir := os.Getenv("HOLDFAST_DEVCLUSTER"), t.TempDir()
	pki, data := filepath.Join(state, "pki"), filepath.Join(state, "etcd")
	run := func(command string) {
		t.Helper()
		script := `cd "$1" && PATH=$HOLDFAST_BIN:$PATH && ` + command
		if out, err := inside(t.Context(), "bash", "-c", script, "bash", dir); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	run("etcdctl --endpoints=https://127.0.0.1:2379 --cacert=" + pki + "/etcd-ca.crt --cert=" + pki + "/etcd-client.crt --key=" + pki + "/etcd-client.key snapshot save snapshot.db")
	return func() {
		t.Helper()
		run(command)
		if err := errors.Join(os.Rename(data, filepath.Join(dir, "before")), os.Rename(filepath.Join(dir, "restored"), data)); err != nil {
			t.Fatal(err)
		}
		for _, component := range restarted {
			signalComponent(t, component, syscall.SIGKILL) // and the cluster starts it again
		}
	}
}

// signalComponent signals a process of the control plane. One that ends is started again.
func signalComponent(t *testing.T, component string, signal syscall.Signal) {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		line, _ := os.ReadFile(file) // it may have ended
		if strings.HasPrefix(string(line), "devcluster\x00component\x00"+component+"\x00"+os.Getenv("HOLDFAST_DEVCLUSTER")) {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			if err == nil {
				err = syscall.Kill(pid, signal)
			}
			if err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("%s does not run", component)
}
