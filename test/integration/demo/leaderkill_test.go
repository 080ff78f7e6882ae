//go:build integration

package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	stored "github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/agenttest"
)

const (
	// leaderKillName is the name of the test's namespace and of its template.
	leaderKillName = "leaderkill"
	// killRounds is the number of leaders that are killed. The nth leader is killed at its nth
	// write.
	killRounds = 40
	// killLimit is the timeout of the whole test.
	killLimit = 20 * time.Minute
	// changeInterval is the time between two changes to the template's input.
	changeInterval = 900 * time.Millisecond
)

// TestLeaderKill_PointersNameCompleteCheckpoints kills leaders with SIGKILL while the output keeps
// changing. The nth leader is killed at its nth write, alternately before and after that write
// reaches kube-apiserver. At every revision, each pointer must name a complete checkpoint.
func TestLeaderKill_PointersNameCompleteCheckpoints(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), killLimit)
	defer cancel()
	k := newLeaderKillTest(t)
	k.install(ctx)
	verifier := k.startVerifier(ctx)
	handle := k.startSupervisor(ctx)
	changing, stopChanging := context.WithCancel(ctx)
	changed := k.changeInputs(changing)

	eventually(t, "the first checkpoint exists", k.hasCheckpoint)
	rounds, err := handle.runRounds()
	stopChanging()
	changes := <-changed
	if err != nil {
		t.Errorf("killing leaders: %v\n%s", err, handle.log())
	}
	eventually(t, "the newest checkpoint matches the intent", k.newestMatchesIntent)
	seen := verifier.stop()
	if err := handle.stop(); err != nil {
		t.Errorf("stopping the controllers: %v\n%s", err, handle.log())
	}
	for _, problem := range seen.problems {
		t.Error(problem)
	}
	fmt.Printf("leaderkill rounds %d writes %d changes %d checkpoints %d revisions %d verifications %d problems %d\n",
		rounds.kills, rounds.writes, changes, len(seen.checkpoints), seen.revisions, seen.verifications, len(seen.problems))
	if rounds.kills < killRounds || seen.verifications < 10*killRounds {
		t.Errorf("only %d leaders were killed and %d pointers verified, too few for a meaningful result", rounds.kills, seen.verifications)
	}
}

// leaderKillTest holds the state of one run of the test.
type leaderKillTest struct {
	t        *testing.T
	dir      string
	haptic   versioned.Interface
	core     kubernetes.Interface
	dynamic  dynamic.Interface
	template checkpoint.Template
}

func newLeaderKillTest(t *testing.T) *leaderKillTest {
	t.Helper()
	config := realConfig(t)
	return &leaderKillTest{
		t: t, dir: t.TempDir(), haptic: versioned.NewForConfigOrDie(config),
		core: kubernetes.NewForConfigOrDie(config), dynamic: dynamic.NewForConfigOrDie(config),
	}
}

// install creates a namespace with the proxies from the manifests, the mTLS certificates, the
// input ConfigMap and the template.
func (k *leaderKillTest) install(ctx context.Context) {
	t := k.t
	t.Helper()
	kube(t, "create", "namespace", leaderKillName)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
		defer cancel()
		if _, err := tryKube(ctx, "delete", "namespace", leaderKillName, "--wait=true"); err != nil {
			t.Error(err)
		}
	})
	authority := agenttest.NewCA(t)
	authority.Issue(t, filepath.Join(k.dir, "controller"), api.ControllerName)
	authority.Issue(t, filepath.Join(k.dir, "agent"), api.AgentName)
	kube(t, "-n", leaderKillName, "create", "secret", "generic", "holdfast-agent-identity", "--from-file="+filepath.Join(k.dir, "agent"))
	kube(t, "-n", leaderKillName, "create", "configmap", "site", "--from-literal=n=0")

	// Shorten the minimum reload interval, because outputs change faster than its default. Also
	// shorten the preStop delay, because no load balancer has to notice terminating pods.
	manifest := strings.NewReplacer("- --tls-dir=/etc/holdfast/tls", "- --tls-dir=/etc/holdfast/tls\n        - --min-reload-interval=100ms",
		"seconds: 35", "seconds: 1").Replace(kube(t, "kustomize", "../../../manifests/base/proxy"))
	path := filepath.Join(k.dir, "proxy.yaml")
	if err := os.WriteFile(path, []byte(manifest), 0o600); err != nil {
		t.Fatal(err)
	}
	kube(t, "-n", leaderKillName, "apply", "-f", path)
	template, err := k.haptic.HapticV1alpha1().HAProxyTemplateConfigs(leaderKillName).Create(ctx, leaderKillTemplate(), metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	k.template = checkpoint.Template{Namespace: leaderKillName, Name: leaderKillName, UID: string(template.UID)}
}

// leaderKillTemplate returns a template with three kinds of files, whose contents repeat after
// two, three and five changes. Files that were garbage-collected are therefore needed again.
func leaderKillTemplate() *stored.HAProxyTemplateConfig {
	text := func(text string) stored.Template {
		return stored.Template{Template: `{{ $n := (resource "site" "` + leaderKillName + `" "site").data.n | atoi -}}` + "\n" + text}
	}
	seconds := func(n float64) *metav1.Duration {
		return &metav1.Duration{Duration: time.Duration(n * float64(time.Second))}
	}
	template := &stored.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Namespace: leaderKillName, Name: leaderKillName}}
	spec := &template.Spec
	spec.PodSelector.MatchLabels = map[string]string{"app.kubernetes.io/name": "holdfast-proxy"}
	spec.WatchedResources = map[string]stored.WatchedResource{"site": {APIVersion: "v1", Resources: "configmaps", FieldSelector: "metadata.name=site"}}
	spec.Maps = map[string]stored.Template{"hosts.map": text("host-{{ mod $n 5 }} x\n"), "other.map": text("host-{{ mod $n 3 }} y\n")}
	spec.Files = map[string]stored.Template{"503.http": text("HTTP/1.1 503 Service Unavailable\r\n\r\n{{ mod $n 2 }}\n")}
	spec.SSLCertificates = map[string]stored.Template{"site.pem": text("in place of a certificate: {{ mod $n 3 }}\n")}
	spec.HAProxyConfig = text(`global
    default-path config
    hard-stop-after 1s
defaults
    mode http
    timeout connect 5s
    timeout client 30s
    timeout server 30s
frontend status
    bind "${POD_IP}:8404"
    http-request return status 200 content-type text/plain string "{{ mod $n 7 }}"
`)
	election := &spec.Controller.LeaderElection
	// These are the shortest durations that a two-core machine can sustain.
	election.LeaseDuration = seconds(2)
	election.RenewDeadline = seconds(1.5)
	election.RetryPeriod = seconds(0.3)
	spec.Dataplane.MinDeploymentInterval = seconds(0.2)
	spec.Dataplane.ConfigPublishInterval = seconds(0.3)
	return template
}

// changeInputs changes the input ConfigMap until ctx is canceled, and then sends the number of
// changes.
func (k *leaderKillTest) changeInputs(ctx context.Context) <-chan int {
	done := make(chan int, 1)
	go func() {
		n := 0
		for ; ctx.Err() == nil; n++ {
			patch := fmt.Appendf(nil, `{"data":{"n":"%d"}}`, n+1)
			_, err := k.core.CoreV1().ConfigMaps(leaderKillName).Patch(ctx, "site", types.MergePatchType, patch, metav1.PatchOptions{})
			if err != nil && ctx.Err() == nil {
				k.t.Errorf("changing the input ConfigMap: %v", err)
				break
			}
			select {
			case <-ctx.Done():
			case <-time.After(changeInterval):
			}
		}
		done <- n
	}()
	return done
}

// newestMatchesIntent returns an error unless the newest checkpoint has the recorded intent's
// checksum.
func (k *leaderKillTest) newestMatchesIntent(ctx context.Context) error {
	lease, err := k.core.CoordinationV1().Leases(leaderKillName).Get(ctx, checkpoint.RetainedStateLeaseName(leaderKillName), metav1.GetOptions{})
	if err != nil {
		return err
	}
	newest, err := k.newest(ctx)
	if err != nil {
		return err
	}
	if intent := convert.RetainedLease(lease).Intent.Intent; newest.Checksum != intent.Checksum {
		return fmt.Errorf("the intent is %s, the newest checkpoint %s", intent.Checksum, newest.Checksum)
	}
	return nil
}

func (k *leaderKillTest) hasCheckpoint(ctx context.Context) error {
	_, err := k.newest(ctx)
	return err
}

func (k *leaderKillTest) newest(ctx context.Context) (checkpoint.Pointer, error) {
	ordinary, err := k.haptic.HapticV1alpha1().HAProxyCfgs(leaderKillName).Get(ctx, checkpoint.OrdinaryName(leaderKillName), metav1.GetOptions{})
	if err != nil {
		return checkpoint.Pointer{}, err
	}
	pointers, _ := convert.PointersAndPods(ordinary)
	if len(pointers) == 0 {
		return checkpoint.Pointer{}, errors.New("there is no checkpoint")
	}
	return pointers[0], nil
}
