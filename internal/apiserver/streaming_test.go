package apiserver

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	restclient "k8s.io/client-go/rest"
)

// hangTimeout ends a test that would otherwise wait forever. It is not a limit on latency.
const hangTimeout = 2 * time.Minute

// event holds the fields that tests need from a watch event, for objects, tables and metadata.
type event struct {
	Type   string `json:"type"`
	Object struct {
		Kind     string            `json:"kind"`
		Metadata metav1.ObjectMeta `json:"metadata"`
		Columns  []any             `json:"columnDefinitions"`
		Rows     []struct {
			Object struct {
				Metadata metav1.ObjectMeta `json:"metadata"`
			} `json:"object"`
		} `json:"rows"`
	} `json:"object"`
}

// objectMeta returns the metadata of the event's object. For a table, it is taken from the only
// row.
func (e *event) objectMeta() metav1.ObjectMeta {
	if e.Object.Kind == "Table" && len(e.Object.Rows) == 1 {
		return e.Object.Rows[0].Object.Metadata
	}
	return e.Object.Metadata
}

func (e *event) isEndBookmark() bool {
	return e.Type == "BOOKMARK" && e.objectMeta().Annotations[metav1.InitialEventsAnnotationKey] == "true"
}

// stream opens a watch and returns functions to read the next event and to stop the watch.
func (s *testServer) stream(path, accept string) (next func() event, stop func()) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), hangTimeout)
	transport, err := restclient.TransportFor(s.config)
	if err != nil {
		s.Fatal(err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.config.Host+path, nil)
	if err != nil {
		s.Fatal(err)
	}
	req.Header.Set("Accept", accept)
	response, err := transport.RoundTrip(req)
	if err != nil || response.StatusCode != http.StatusOK {
		s.Fatal(path, response, err)
	}
	lines := bufio.NewReader(response.Body)
	next = func() event {
		s.Helper()
		line, err := lines.ReadBytes('\n')
		if err != nil {
			s.Fatalf("the watch ended unexpectedly: %v", err)
		}
		var e event
		if err := json.Unmarshal(line, &e); err != nil {
			s.Fatalf("%v: %.300s", err, line)
		}
		return e
	}
	return next, func() { cancel(); response.Body.Close() }
}

// A streaming list must end its initial events with an annotated bookmark, or clients wait
// forever. This is checked for several object counts, scopes and response formats. See
// kubernetes/kubernetes #140890 and antrea-io/antrea #8124.
func TestStreamingList_SendsEndBookmark(t *testing.T) {
	const all = groupPath + "/retainedcheckpoints"
	forms := map[string]string{
		"RetainedCheckpoint":    "application/json",
		"Table":                 "application/json;as=Table;v=v1;g=meta.k8s.io",
		"PartialObjectMetadata": "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io",
	}
	for _, count := range []int{0, 1, 200} {
		s := startServer(t, "127.0.0.1:0")
		for i := range count {
			s.views.Checkpoints.Set(newCheckpoint(fmt.Sprintf("c%03d", i), metav1.ConditionTrue))
		}
		for form, accept := range forms {
			for _, path := range []string{checkpointsPath, all} {
				t.Run(fmt.Sprintf("%d %s at %s", count, form, path), func(t *testing.T) {
					s.T = t
					s.checkStreamingList(path, form, accept, count)
				})
			}
		}
	}
}

// checkStreamingList expects the initial objects, exactly one end bookmark, and then live events.
func (s *testServer) checkStreamingList(path, form, accept string, count int) {
	s.Helper()
	next, stop := s.stream(path+"?watch=true&"+streamingListQuery, accept)
	defer stop()
	for i := range count {
		e := next()
		if i == 0 && form == "Table" && len(e.Object.Columns) == 0 {
			s.Error("the first table has no columns")
		}
		if e.Type != "ADDED" || e.objectMeta().Name != fmt.Sprintf("c%03d", i) {
			s.Fatalf("event %d is %s of %q", i, e.Type, e.objectMeta().Name)
		}
	}
	end := next()
	if !end.isEndBookmark() || end.Object.Kind != form {
		s.Errorf("after %d objects, got %+v, want the initial-events-end bookmark", count, end)
	}
	if version := end.objectMeta().ResourceVersion; version == "" || version == "0" {
		s.Errorf("the bookmark has version %q", version)
	}
	if end.Object.Kind == "Table" && len(end.Object.Metadata.Annotations) > 0 {
		s.Errorf("the table has annotations, unlike a table from kube-apiserver: %v", end.Object.Metadata.Annotations)
	}
	s.views.Checkpoints.Set(newCheckpoint("zz-live", metav1.ConditionTrue))
	defer s.views.Checkpoints.Delete("edge", "zz-live")
	for {
		e := next()
		if e.isEndBookmark() {
			s.Error("got a second initial-events-end bookmark")
		}
		if e.Type != "BOOKMARK" {
			if e.Type != "ADDED" || e.objectMeta().Name != "zz-live" {
				s.Errorf("after the initial events, got %s for %q, want ADDED for zz-live", e.Type, e.objectMeta().Name)
			}
			return
		}
	}
}

// Invalid streaming list options must fail immediately with 422, as on kube-apiserver, so that
// clients fall back to a regular list.
func TestStreamingList_RejectsInvalidOptions(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	for _, query := range []string{
		"?watch=true&sendInitialEvents=true&allowWatchBookmarks=true",
		"?watch=true&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=Exact&resourceVersion=1",
		"?sendInitialEvents=true",
		"?sendInitialEvents=true&resourceVersionMatch=NotOlderThan",
	} {
		code, _, body := s.get("tester", checkpointsPath+query, "")
		if code != http.StatusUnprocessableEntity {
			t.Errorf("%s: %d, want 422: %.200s", query, code, body)
		}
	}
}

// A watch without a resource version starts with the existing objects. A watch from a list's
// version gets exactly the changes after that list, including those made before the watch was
// opened. See cozystack/cozystack PR #1860 and kyverno/kyverno #11574.
func TestWatch_SendsExistingObjectsAndMissesNoChanges(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	names := []string{"a", "b", "c"}
	for _, name := range names {
		s.views.Checkpoints.Set(newCheckpoint(name, metav1.ConditionTrue))
	}
	next, stop := s.stream(checkpointsPath+"?watch=true", "application/json")
	defer stop()
	for _, name := range names {
		if e := next(); e.Type != "ADDED" || e.objectMeta().Name != name {
			t.Errorf("a watch without version sends %s of %q, want ADDED of %q", e.Type, e.objectMeta().Name, name)
		}
	}

	list, err := s.client.RetainedV1alpha1().RetainedCheckpoints("edge").List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	s.views.Checkpoints.Set(newCheckpoint("b", metav1.ConditionFalse))
	resumed, stopResumed := s.stream(checkpointsPath+"?watch=true&resourceVersion="+list.ResourceVersion, "application/json")
	defer stopResumed()
	version := s.views.Checkpoints.Get("edge", "b").ResourceVersion
	s.views.Checkpoints.Delete("edge", "c") // sentinel: any unexpected event would arrive before this one
	for watch, next := range map[string]func() event{"without version": next, "at the list's version": resumed} {
		if change, last := next(), next(); change.Type != "MODIFIED" || change.objectMeta().Name != "b" || change.objectMeta().ResourceVersion != version || last.Type != "DELETED" {
			t.Errorf("watch %s: got %+v and %+v, want MODIFIED for b and then DELETED", watch, change, last)
		}
	}
}
