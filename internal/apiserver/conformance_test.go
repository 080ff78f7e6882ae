package apiserver

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/util/typedinformer"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// The tests in this file check that views follow the API conventions of built-in resources.

// An empty list needs a resource version too, so that clients can watch from it.
func TestList_EmptyListHasItemsAndVersion(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	code, _, body := s.get("tester", checkpointsPath, "")
	if code != http.StatusOK {
		t.Fatalf("code %d: %s", code, body)
	}
	mustContain(t, body, `"items":[]`, `"resourceVersion":"1`)
}

func TestList_SelectorsAndOptions(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	s.views.Checkpoints.Set(newCheckpoint("sound", metav1.ConditionTrue))
	s.views.Checkpoints.Set(newCheckpoint("broken", metav1.ConditionFalse))
	tests := []struct {
		name, query string
		code        int
		want        []string
	}{
		{"all are sorted", "", 200, []string{"broken", "sound"}},
		{"by verdict", "?fieldSelector=status.verified%3DTrue", 200, []string{"sound"}},
		{"by recoverability and template", "?fieldSelector=status.recoverable%3DFalse,status.template.name%3Dweb", 200, []string{"broken"}},
		{"by name", "?fieldSelector=metadata.name%3Dsound", 200, []string{"sound"}},
		{"by stored name", "?fieldSelector=status.storedName%3Dstored-sound", 200, []string{"sound"}},
		{"by state", "?fieldSelector=status.state%3DRecoverable", 200, []string{"broken", "sound"}},
		{"by a state that no view has", "?fieldSelector=status.state%3DSuperseded", 200, nil},
		{"by label", "?labelSelector=haproxy-haptic.org/template-config%3Dother", 200, nil},
		{"by an unknown field", "?fieldSelector=status.planID%3Dx", 400, nil},
		{"a malformed version", "?resourceVersion=abc", 400, nil},
		{"a version from before this process", "?resourceVersion=1", 410, nil},
		{"a version from the future", "?resourceVersion=9999999999999999999", 504, nil},
		{"a limit", "?limit=1", 200, []string{"broken"}},
		{"a malformed continue token", "?continue=abc", 400, nil},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			code, _, body := s.get("tester", checkpointsPath+tc.query, "")
			if code != tc.code {
				t.Fatalf("code %d, want %d: %s", code, tc.code, body)
			}
			var list views.RetainedCheckpointList
			if err := json.Unmarshal([]byte(body), &list); err != nil {
				t.Fatal(err)
			}
			var got []string
			for i := range list.Items {
				got = append(got, list.Items[i].Name)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("names (-want +got):\n%s", diff)
			}
		})
	}
}

// kubectl asks for tables in pages, and would miss rows if a table had no continue token.
func TestList_PagesTables(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	s.views.Checkpoints.Set(newCheckpoint("a", metav1.ConditionTrue))
	s.views.Checkpoints.Set(newCheckpoint("b", metav1.ConditionTrue))
	var pages [][]any
	for token := ""; token != "" || pages == nil; {
		code, _, body := s.get("tester", checkpointsPath+"?limit=1&continue="+token, "application/json;as=Table;v=v1;g=meta.k8s.io")
		var table metav1.Table
		if err := json.Unmarshal([]byte(body), &table); err != nil || code != 200 || len(table.Rows) != 1 {
			t.Fatalf("code %d, error %v, want a table with one row: %s", code, err, body)
		}
		pages = append(pages, table.Rows[0].Cells[:1])
		token = table.Continue
	}
	if diff := cmp.Diff([][]any{{"a"}, {"b"}}, pages); diff != "" {
		t.Errorf("names on each page (-want +got):\n%s", diff)
	}
}

// firstWatchEvent returns the first event of a watch that the server is expected to close.
func (s *testServer) firstWatchEvent(query string) string {
	s.Helper()
	_, _, body := s.get("tester", checkpointsPath+"?watch=true&timeoutSeconds=30&"+query, "")
	first, _, _ := strings.Cut(body, "\n")
	return first
}

const streamingListQuery = "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"

// A resource version that cannot be resumed must fail immediately, with the same ERROR event that
// kube-apiserver sends.
func TestWatch_RejectsUnknownResourceVersions(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	mustContain(t, s.firstWatchEvent("resourceVersion=17"), `"type":"ERROR"`, `"code":410`, `"reason":"Expired"`)
	mustContain(t, s.firstWatchEvent("resourceVersion=9999999999999999999&"+streamingListQuery), `"type":"ERROR"`, `"code":504`, "ResourceVersionTooLarge")
}

func TestTable_ColumnsAndCells(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	const table = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"
	_, _, empty := s.get("tester", checkpointsPath, table)
	mustContain(t, empty, `"kind":"Table"`, `"columnDefinitions":[{"name":"Name"`, `"resourceVersion":"1`, `"rows":[]`)

	v := newCheckpoint("x", metav1.ConditionTrue)
	v.Status.Configuration = &views.ConfigurationSummary{}
	v.Status.Routes = 14
	v.Status.ReplacedAt = new(metav1.NewTime(time.Now().Add(-5 * time.Hour)))
	v.Status.Pinned = true
	v.Status.Change = "web/shop"
	s.views.Checkpoints.Set(v)
	_, _, list := s.get("tester", checkpointsPath, table)
	var parsed metav1.Table
	if err := json.Unmarshal([]byte(list), &parsed); err != nil {
		t.Fatal(err)
	}
	var columns []string
	for _, column := range parsed.ColumnDefinitions {
		columns = append(columns, fmt.Sprintf("%s/%d", column.Name, column.Priority))
	}
	want := []string{
		"Name/0", "State/0", "Routes/0", "Change/0", "Replaced/0", "Reason/0", "Age/0",
		"Files/1", "Template/1", "Position/1", "Checksum/1", "Plan/1", "Stored Name/1",
	}
	if diff := cmp.Diff(want, columns); diff != "" {
		t.Errorf("columns (-want +got):\n%s", diff)
	}
	cells := parsed.Rows[0].Cells
	if age := cells[6]; age == "<unknown>" || age == "" {
		t.Errorf("age = %v", age)
	}
	cells[6] = "AGE"
	wantCells := []any{
		"x", "Recoverable,Pinned", "14", "web/shop", "5h", "", "AGE",
		"2/3", "web", "Newest", "0123456789abcdef", "fedcba9876543210", "stored-x",
	}
	if diff := cmp.Diff(wantCells, cells); diff != "" {
		t.Errorf("cells (-want +got):\n%s", diff)
	}
	_, _, one := s.get("tester", checkpointsPath+"/x", table)
	mustContain(t, one, `"kind":"Table"`, `"fedcba9876543210"`)
	_, _, beta := s.get("tester", checkpointsPath, "application/json;as=Table;v=v1beta1;g=meta.k8s.io")
	mustContain(t, beta, `"apiVersion":"meta.k8s.io/v1beta1"`)
	_, _, intents := s.get("tester", groupPath+"/deploymentintents", table)
	mustContain(t, intents, `"name":"Ready"`, `"name":"Proxies"`, `"name":"Recovery"`)
}

func TestTable_OnlyRowsAreSortedLikeAHistory(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	older := newCheckpoint("a", metav1.ConditionTrue)
	older.Status.Position = views.PositionPredecessor
	s.views.Checkpoints.Set(older)
	s.views.Checkpoints.Set(newCheckpoint("b", metav1.ConditionTrue))

	_, _, table := s.get("tester", checkpointsPath, "application/json;as=Table;v=v1;g=meta.k8s.io")
	mustContain(t, table, `"rows":[{"cells":["b",`)
	_, _, list := s.get("tester", checkpointsPath, "application/json")
	mustContain(t, list, `"items":[{"metadata":{"name":"a",`)
}

func TestList_PartialObjectMetadata(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	s.views.Checkpoints.Set(newCheckpoint("x", metav1.ConditionTrue))
	client, err := metadata.NewForConfig(s.config)
	if err != nil {
		t.Fatal(err)
	}
	// The metadata client prefers protobuf.
	list, err := client.Resource(views.SchemeGroupVersion.WithResource("retainedcheckpoints")).List(t.Context(), metav1.ListOptions{})
	if err != nil || len(list.Items) != 1 || list.Items[0].Name != "x" {
		t.Errorf("metadata list = %v, %v", list, err)
	}
	_, contentType, body := s.get("tester", checkpointsPath, "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io")
	if !strings.HasPrefix(contentType, "application/json") || strings.Contains(body, "planID") {
		t.Errorf("metadata as JSON: %s %s", contentType, body)
	}
}

// After a server restart, an informer must converge without being restarted itself.
func TestInformer_SurvivesServerRestart(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	s.views.Checkpoints.Set(newCheckpoint("a", metav1.ConditionTrue))
	s.views.Checkpoints.Set(newCheckpoint("gone", metav1.ConditionTrue))
	informer := typedinformer.New(s.client.RetainedV1alpha1().RetainedCheckpoints(metav1.NamespaceAll), &views.RetainedCheckpoint{}, "")
	ctx, cancel := context.WithCancel(context.Background())
	var informing sync.WaitGroup
	informing.Go(func() { informer.RunWithContext(ctx) })
	defer informing.Wait()
	defer cancel()
	if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
		t.Fatal("the informer never synced")
	}
	holds := func(want map[string]metav1.ConditionStatus) func() bool {
		return func() bool {
			got := map[string]metav1.ConditionStatus{}
			for _, obj := range informer.GetStore().List() {
				v := obj.(*views.RetainedCheckpoint)
				got[v.Name] = v.Status.Conditions[0].Status
			}
			return cmp.Equal(want, got)
		}
	}
	s.eventually("the informer has the initial objects", holds(map[string]metav1.ConditionStatus{"a": "True", "gone": "True"}))
	s.views.Checkpoints.Set(newCheckpoint("a", metav1.ConditionFalse))
	s.views.Checkpoints.Set(newCheckpoint("b", metav1.ConditionTrue))
	s.views.Checkpoints.Delete("edge", "gone")
	s.eventually("the informer has the changes", holds(map[string]metav1.ConditionStatus{"a": "False", "b": "True"}))

	address := strings.TrimPrefix(s.config.Host, "https://")
	if err := s.stop(); err != nil {
		t.Fatal(err)
	}
	again := startServer(t, address)
	again.views.Checkpoints.Set(newCheckpoint("b", metav1.ConditionFalse))
	again.views.Checkpoints.Set(newCheckpoint("c", metav1.ConditionTrue))
	began := time.Now()
	again.eventually("the informer has resynced after the restart", holds(map[string]metav1.ConditionStatus{"b": "False", "c": "True"}))
	if took := time.Since(began); took > 30*time.Second {
		t.Errorf("the informer resynced %s after the restart, want at most 30s", took)
	}
}

func TestShutdown_ClosesOpenWatches(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	for range 10 {
		w, err := s.client.RetainedV1alpha1().RetainedCheckpoints("").Watch(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Stop()
	}
	began := time.Now()
	if err := s.stop(); err != nil {
		t.Errorf("Run = %v", err)
	}
	if took := time.Since(began); took > watchTerminationGracePeriod+3*time.Second {
		t.Errorf("shutdown took %s", took)
	}
}

// Discovery must keep working, because its failure would block namespace deletion in the whole cluster.
func TestAPI_ServesDiscoveryWhileViewsAreUnavailable(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	for _, tc := range []struct {
		name         string
		ready, stale bool
		readyz       int
	}{
		{name: "not ready", readyz: 500},
		{name: "stale", ready: true, stale: true, readyz: 200},
	} {
		s.feed.ready.Store(tc.ready)
		s.feed.stale.Store(tc.stale)
		for path, want := range map[string]int{
			groupPath: 200, "/apis": 200, "/openapi/v3": 200, "/livez": 200, "/readyz": tc.readyz,
			checkpointsPath: 503, checkpointsPath + "/x": 503, checkpointsPath + "?watch=true": 503, checkpointsPath + "/x/config": 503,
			groupPath + "/deploymentintents": 503,
		} {
			if code, _, body := s.get("tester", path, ""); code != want {
				t.Errorf("%s: %s: code %d, want %d: %.200s", tc.name, path, code, want, body)
			}
		}
	}
}
