//go:build integration

package aggregation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
	"github.com/holdfast-project/holdfast/test/framework/publishtest"
)

const certificate = "ssl/site.pem"

// TestPlugin_AuditorRolesSeeSameOutputAsAdmin runs the plugin as ServiceAccounts that each have a
// single ClusterRole, and compares the output with a cluster administrator's.
func TestPlugin_AuditorRolesSeeSameOutputAsAdmin(t *testing.T) {
	serveWithLog(t)
	retain(t)
	awaitRecords(t, views.ChangeDeployed, 1)
	admin := os.Getenv("KUBECONFIG")
	viewer := serviceAccountKubeconfig(t, "retained-viewer")
	reader := serviceAccountKubeconfig(t, "retained-config-reader")
	auditor := serviceAccountKubeconfig(t, "retained-auditor")
	eventually(t, "the checkpoint is recoverable", settleTimeout, func(ctx context.Context) error {
		_, err := tryKube(ctx, "wait", "-n", edge, "--for=condition=Recoverable", "--timeout=1s", "dintent/"+template)
		return err
	})

	checkSameAsAdmin := func(user string, args ...string) {
		t.Helper()
		want, wantCode := runPlugin(t, admin, args...)
		got, code := runPlugin(t, user, args...)
		if args[0] == "history" && normalize(want) != normalize(got) {
			want, wantCode = runPlugin(t, admin, args...) // a Health record may have been added in between
		}
		if diff := cmp.Diff(normalize(want), normalize(got)); code != wantCode || diff != "" {
			t.Errorf("%q exited with %d, want %d (-administrator +%s):\n%s", args, code, wantCode, filepath.Base(user), diff)
		}
	}
	checkViewerOutput := func(want string) {
		t.Helper()
		var pages []string
		for _, user := range []string{admin, viewer} {
			output, code := runPlugin(t, user, "status", "-o", "json")
			page, pageCode := runPlugin(t, user, "report", "-o", "-")
			var got struct{ DeploymentIntents []views.DeploymentIntent }
			err := json.Unmarshal([]byte(output), &got)
			if err != nil || len(got.DeploymentIntents) != 1 ||
				inventory.FindCondition(got.DeploymentIntents[0].Status.Conditions, views.ConditionRecoverable).Reason != want {
				t.Errorf("status as %s exited with %d, %v: %s; want %s", filepath.Base(user), code, err, output, want)
			}
			shown := regexp.MustCompile(`<h4>.*</h4>|<summary>.*</summary>`).FindAllString(page, -1)
			if pages = append(pages, strings.Join(shown, "\n")); pageCode != 0 || len(shown) != 2 {
				t.Errorf("report as %s exited with %d, want a page that shows one checkpoint:\n%s", filepath.Base(user), pageCode, page)
			}
		}
		if diff := cmp.Diff(pages[0], pages[1]); diff != "" {
			t.Errorf("report differs (-administrator +viewer):\n%s", diff)
		}
		checkSameAsAdmin(viewer, "history")
	}
	checkViewerOutput("Recoverable")
	checkSameAsAdmin(reader, "config")
	checkSameAsAdmin(reader, "config", "--path", hostsMap)
	checkSameAsAdmin(reader, "history", "-p")
	name := kube(t, "get", "dintent", template, "-n", edge, "-o", "jsonpath={.status.checkpoint}")
	checkSameAsAdmin(reader, "diff", name, name)
	checkSameAsAdmin(reader, "diff", name)
	checkVerifyAsAuditor := func(wantCode int, want string) {
		t.Helper()
		if output, code := runPlugin(t, auditor, "verify"); code != wantCode || !strings.Contains(output, want) {
			t.Errorf("verify as an auditor exited with %d, want %d and %q:\n%s", code, wantCode, want, output)
		}
	}
	checkVerifyAsAuditor(2, "NotPermitted")

	t.Run("permission errors explain the remedy", func(t *testing.T) {
		for _, tc := range []struct{ user, path, want string }{
			{viewer, "", "--clusterrole=retained-config-reader"},
			{viewer, certificate, "are never served"},
			{reader, certificate, "are never served"},
			{admin, certificate, "are never served"},
		} {
			output, code := runPlugin(t, tc.user, "config", "--path", tc.path)
			if code != 3 || !strings.Contains(output, tc.want) || tc.path == certificate && strings.Contains(output, "role") {
				t.Errorf("config --path %q as %s exited with %d, want %q:\n%s", tc.path, filepath.Base(tc.user), code, tc.want, output)
			}
		}
		if output, code := runPlugin(t, viewer, "verify"); code != 3 || !strings.Contains(output, "retained-auditor") {
			t.Errorf("verify as a viewer exited with %d, want 3 and the name of the required role:\n%s", code, output)
		}
	})

	tamper(t, sharedMap(t), "tampered 1\n")
	eventually(t, "the damage is detected", settleTimeout, func(ctx context.Context) error {
		_, err := tryKube(ctx, "wait", "-n", edge, "--for=condition=Recoverable=False", "--timeout=1s", "dintent/"+template)
		return err
	})
	checkViewerOutput("NotVerified")
	checkVerifyAsAuditor(1, "ContentModified")
}

// serviceAccountKubeconfig creates a ServiceAccount that is bound to one ClusterRole in one
// namespace, and returns the path of its kubeconfig.
func serviceAccountKubeconfig(t *testing.T, role string) string {
	t.Helper()
	kube(t, "-n", edge, "create", "serviceaccount", role)
	kube(t, "-n", edge, "create", "rolebinding", role, "--clusterrole="+role, "--serviceaccount="+edge+":"+role)
	t.Cleanup(func() {
		if _, err := tryKube(context.WithoutCancel(t.Context()), "-n", edge, "delete", "serviceaccount/"+role, "rolebinding/"+role); err != nil {
			t.Error(err)
		}
	})
	config := owncluster.Config(t)
	kubeconfig := clientcmdapi.NewConfig()
	kubeconfig.Clusters["c"] = &clientcmdapi.Cluster{Server: config.Host, CertificateAuthority: config.CAFile, CertificateAuthorityData: config.CAData}
	kubeconfig.AuthInfos["u"] = &clientcmdapi.AuthInfo{Token: strings.TrimSpace(kube(t, "-n", edge, "create", "token", role))}
	kubeconfig.Contexts["c"] = &clientcmdapi.Context{Cluster: "c", AuthInfo: "u"}
	kubeconfig.CurrentContext = "c"
	file := filepath.Join(t.TempDir(), role)
	if err := clientcmd.WriteToFile(*kubeconfig, file); err != nil {
		t.Fatal(err)
	}
	return file
}

// runPlugin runs "kubectl retained" in the edge namespace and returns its combined output and exit
// code.
func runPlugin(t *testing.T, kubeconfig string, args ...string) (printed string, code int) {
	t.Helper()
	cmd := owncluster.Command(t.Context(), "kubectl", append([]string{"retained", "-n", edge}, args...)...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig, "PATH="+os.Getenv(owncluster.BinVariable)+":"+os.Getenv("PATH"))
	var out bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &out
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return out.String(), cmd.ProcessState.ExitCode()
}

// retain records an output with a map and a certificate as the intent, and stores its checkpoint
// with the real publisher. Its causes are the Ingress web/pay and moreCauses.
func retain(t *testing.T, moreCauses ...fencing.ChangeCause) *checkpoint.Output {
	t.Helper()
	o := newOutput(t, "audited")
	uid := string(templateUID(t, edge))
	content := []byte("-----BEGIN CERTIFICATE-----\n")
	o.Artifacts = append(o.Artifacts, checkpoint.Artifact{
		Descriptor: checkpoint.Descriptor{Family: checkpoint.Certificate, Name: "site.pem", Path: certificate, RuntimePath: certificate}, Content: content,
	})
	o.SortArtifacts()
	o.Plan.Files = append(o.Plan.Files, plan.File{Path: certificate, Kind: plan.FileCert, Digest: plan.Digest(content), Size: int64(len(content))})
	id, err := o.Plan.ComputeID()
	if err != nil {
		t.Fatal(err)
	}
	o.Plan.ID = id
	now := time.Now().UTC().Truncate(time.Second)
	intent := fencing.Intent{
		UID: uid, Epoch: 1, Claim: "c", PlanID: id, Checksum: o.Checksum(), Holder: "leader",
		History: fencing.History{{PlanID: id, Checksum: o.Checksum(), First: now, Last: now, Epoch: 1, Change: &fencing.Change{
			Number: 1, Checksum: o.Checksum(), Routes: fencing.ChangeCounts{Added: 1},
			Causes: append([]fencing.ChangeCause{{Kind: "Ingress", Namespace: "web", Name: "pay", FieldManager: "argocd-controller"}}, moreCauses...),
		}}},
	}
	t.Cleanup(func() {
		if _, err := tryKube(context.WithoutCancel(t.Context()), "-n", edge, "delete", "leases,hpcfg,hpmap,secrets", "--all"); err != nil {
			t.Error(err)
		}
	})
	leader := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: template + "-leader"}, Spec: coordinationv1.LeaseSpec{
		HolderIdentity: ptr.To("leader"), LeaseDurationSeconds: ptr.To[int32](3600), RenewTime: ptr.To(metav1.NowMicro()), AcquireTime: ptr.To(metav1.NowMicro()),
	}}
	templateRef := fencing.TemplateRef{Name: template, UID: uid}
	for _, lease := range []*coordinationv1.Lease{convert.WithEpoch(leader, 1, templateRef), convert.NewRetainedLease(edge, checkpoint.RetainedStateLeaseName(template), templateRef, intent)} {
		if _, err := core(t).CoordinationV1().Leases(edge).Create(t.Context(), lease, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	config := owncluster.Config(t)
	clients := publish.NewClients(versioned.NewForConfigOrDie(config), core(t), edge)
	settings := publish.SettingsFor(&v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: template, Namespace: edge, UID: templateUID(t, edge)}})
	publishtest.Store(t, settings, clients, intent, o)
	return o
}

// sharedMap returns the name of the only checkpoint's HAProxyMapFile.
func sharedMap(t *testing.T) string {
	t.Helper()
	maps, err := hapticClient(t).HAProxyMapFiles(edge).List(t.Context(), metav1.ListOptions{LabelSelector: v1alpha1.LabelRetainedFor + "=" + string(templateUID(t, edge))})
	if err != nil || len(maps.Items) != 1 {
		t.Fatalf("found %d checkpoint map files, want 1: %v", len(maps.Items), err)
	}
	return maps.Items[0].Name
}
