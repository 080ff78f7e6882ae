//go:build integration

package aggregation

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const logNamespace = "holdfast-log"

// serveWithLog starts a server that records an empty change log, and installs the roles for users.
func serveWithLog(t *testing.T, flags ...string) *server {
	t.Helper()
	// Helm refuses to install over these ClusterRoles, so they must not outlive the test.
	roles, err := os.ReadFile("../../../manifests/base/apiserver/viewer-roles.yaml")
	if err != nil {
		t.Fatal(err)
	}
	applyForTest(t, string(roles))
	// A namespace cannot be deleted once the server is gone, so every test has its own.
	namespace := kube(t, "create", "namespace", fmt.Sprint("log-", time.Now().UnixNano()), "-o", "jsonpath={.metadata.name}")
	return serve(t, "", append(flags, "--change-log-namespace="+namespace)...)
}

// awaitRecords waits for a number of records of one type, and returns the last one.
func awaitRecords(t *testing.T, kind views.ChangeType, count int) (last *views.ChangeRecord) {
	t.Helper()
	records := versioned.NewForConfigOrDie(owncluster.Config(t)).RetainedV1alpha1().ChangeRecords(edge)
	eventually(t, fmt.Sprintf("there are %d %s records", count, kind), time.Minute, func(ctx context.Context) error {
		list, err := records.List(ctx, metav1.ListOptions{FieldSelector: fmt.Sprintf("status.type=%s,status.template.name=%s", kind, template)})
		if err != nil {
			return err
		}
		if len(list.Items) != count {
			return fmt.Errorf("found %d", len(list.Items))
		}
		last = &list.Items[count-1]
		return nil
	})
	return last
}

// TestChangeLog_RecordsAndServesBehindTheAggregator has steps that build on each other.
func TestChangeLog_RecordsAndServesBehindTheAggregator(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	kube(t, "-n", edge, "delete", "--ignore-not-found", "haproxytemplateconfig", template)
	s := serveWithLog(t)
	o := retain(t)
	deployed := awaitRecords(t, views.ChangeDeployed, 1)
	as := func(role string) client {
		config, err := clientcmd.BuildConfigFromFlags("", serviceAccountKubeconfig(t, role))
		if err != nil {
			t.Fatal(err)
		}
		return aggregator(t, config)
	}
	viewer := as("retained-viewer")
	reader := as("retained-config-reader")
	get := func(c client, path string, wantCode int) []byte {
		t.Helper()
		got, err := c.get(t.Context(), groupPath+"/namespaces/"+edge+"/"+path)
		if err != nil || got.Status != wantCode {
			t.Fatalf("GET %s = %d, %v, want %d: %s", path, got.Status, err, wantCode, got.Body)
		}
		return []byte(got.Body)
	}

	// 1. A watch reports damage that is repaired with the next request.
	records := versioned.NewForConfigOrDie(owncluster.Config(t)).RetainedV1alpha1().ChangeRecords(edge)
	tampered, err := records.Watch(t.Context(), metav1.ListOptions{FieldSelector: "status.type=Tampered", TimeoutSeconds: new(int64(60))})
	if err != nil {
		t.Fatal(err)
	}
	defer tampered.Stop()
	modifyBriefly := func() {
		name := sharedMap(t)
		for _, entries := range []string{"audited.example evil\n", string(o.Artifacts[0].Content)} {
			patch := fmt.Appendf(nil, `{"spec": {"entries": %q}}`, entries)
			if _, err := hapticClient(t).HAProxyMapFiles(edge).Patch(t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: "intruder"}); err != nil {
				t.Fatal(err)
			}
		}
	}
	modifyBriefly()
	event := <-tampered.ResultChan()
	if r, ok := event.Object.(*views.ChangeRecord); !ok || !strings.Contains(r.Status.Object.FieldManager, "intruder") {
		t.Fatalf("the watch reported %+v", event)
	}
	awaitRecords(t, views.ChangeRepaired, 1)
	table := kube(t, "-n", edge, "get", "changerecords", "--chunk-size=1")
	for _, want := range []string{"1 route added", " web/pay (argocd-controller)", "map hosts.map was modified", "intruder", "map hosts.map was repaired"} {
		if !strings.Contains(table, want) {
			t.Errorf("the table lacks %q:\n%s", want, table)
		}
	}

	// 2. Only a reader gets content. A viewer can verify records and attestations.
	recordName := "changerecords/" + deployed.Name
	get(viewer, recordName+"/content", http.StatusForbidden)
	get(viewer, recordName+"/config", http.StatusForbidden)
	get(reader, recordName+"/config?path="+certificate, http.StatusNotFound)
	if got := get(reader, recordName+"/config", http.StatusOK); string(got) != string(o.Configuration) {
		t.Errorf("the recorded configuration is %q", got)
	}
	if _, err := record.DecodeContent(get(reader, recordName+"/content", http.StatusOK), deployed.Status.Content.Digest); err != nil {
		t.Error(err)
	}
	keys, err := record.ParseKeys(get(viewer, "deploymentintents/any/publickey", http.StatusOK))
	if err != nil {
		t.Fatal(err)
	}
	attestation := "retainedcheckpoints/" + kube(t, "-n", edge, "get", "dintent", template, "-o", "jsonpath={.status.checkpoint}") + "/attestation?subject="
	get(viewer, attestation+"text", http.StatusBadRequest)
	subject := record.Digest(nil)
	var envelope views.Envelope
	if err := json.Unmarshal(get(viewer, attestation+subject, http.StatusOK), &envelope); err != nil {
		t.Fatal(err)
	}
	if a, err := keys.OpenAttestation(envelope); err != nil || a.Subject != subject || a.Checksum != o.Checksum() {
		t.Errorf("the attestation is %+v, %v", a, err)
	}

	// 3. The ordinary output is covered too.
	kube(t, "-n", edge, "patch", "hpcfg", checkpoint.OrdinaryName(template), "--type=merge", "-p", `{"spec": {"content": "global\n"}}`)
	if got := awaitRecords(t, views.ChangeTampered, 2).Status.Object; got.Name != checkpoint.OrdinaryName(template) || got.FieldManager != "kubectl-patch" {
		t.Errorf("the tampered object is %+v", got)
	}

	// 4. The next process continues the chains, after a gap.
	s.kill()
	s.start()
	s.awaitServing()
	awaitRecords(t, views.ChangeGap, 1)
	awaitRecords(t, views.ChangeDeployed, 1)
	awaitRecords(t, views.ChangeTampered, 2)
	var list struct{ Items []*views.ChangeRecord }
	if err := json.Unmarshal(get(viewer, "changerecords", http.StatusOK), &list); err != nil {
		t.Fatal(err)
	}
	if problems := record.Verify(keys, list.Items, nil).Problems; len(problems) > 0 {
		t.Error(problems)
	}
	if !strings.Contains(s.log.String(), `"name":"`+deployed.Name+`"`) {
		t.Error("the server did not print the record")
	}
}

func TestChangeLog_FailureAffectsNothingElse(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	serve(t, "", "--change-log-namespace=missing")
	admin := aggregator(t, owncluster.Config(t))
	for path, want := range map[string]int{
		groupPath + "/namespaces/" + edge + "/changerecords": http.StatusServiceUnavailable,
		groupPath + "/changerecords":                         http.StatusOK,
		groupPath:                                            http.StatusOK,
		checkpointsPath:                                      http.StatusOK,
	} {
		if got, err := admin.get(t.Context(), path); err != nil || got.Status != want {
			t.Errorf("GET %s = %d, %v, want %d: %s", path, got.Status, err, want, got.Body)
		}
	}
	checkNamespaceDeletion(t)
}
