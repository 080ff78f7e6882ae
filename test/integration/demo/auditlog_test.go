//go:build integration

package demo

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// maxEntryBytes limits the length of one line of the audit log.
const maxEntryBytes = 1 << 20

// reviews are the resources used for delegated authentication and authorization. Creating them
// stores nothing, so they are not counted as writes.
var reviews = []string{"tokenreviews", "subjectaccessreviews"}

// auditedRequests counts one user's requests in kube-apiserver's audit log. The log contains every
// request except reads, whether it was allowed or denied.
type auditedRequests struct {
	// writes is keyed by verb and object. reviews is keyed by resource.
	writes, reviews map[string]int
}

// requestsBy reads a user's requests from the cluster's audit log. kube-apiserver writes each
// entry before it responds, so no completed request is missing.
func requestsBy(t *testing.T, user string) auditedRequests {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(owncluster.StateDir(), "logs", "audit*.log"))
	if err != nil || len(files) == 0 {
		t.Fatalf("the cluster has no audit log: %v", err)
	}
	found := auditedRequests{writes: map[string]int{}, reviews: map[string]int{}}
	for _, name := range files {
		file, err := os.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(file)
		lines.Buffer(nil, maxEntryBytes)
		for lines.Scan() {
			found.add(t, lines.Bytes(), user)
		}
		if err := lines.Err(); err != nil {
			t.Fatalf("reading %s: %v", name, err)
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return found
}

func (a auditedRequests) add(t *testing.T, line []byte, user string) {
	t.Helper()
	var entry struct {
		Verb, RequestURI string
		User             struct{ Username string }
		ObjectRef        *struct{ Resource, Subresource, Namespace, Name string }
	}
	if err := json.Unmarshal(line, &entry); err != nil {
		t.Fatalf("decoding an audit log entry: %v: %s", err, line)
	}
	if entry.User.Username != user {
		return
	}
	ref := entry.ObjectRef
	switch {
	case ref == nil:
		a.writes[entry.Verb+" "+entry.RequestURI]++
	case entry.Verb == "create" && ref.Subresource == "" && slices.Contains(reviews, ref.Resource):
		a.reviews[ref.Resource]++
	default:
		resource := strings.TrimSuffix(ref.Resource+"/"+ref.Subresource, "/")
		a.writes[fmt.Sprintf("%s %s %s/%s", entry.Verb, resource, ref.Namespace, ref.Name)]++
	}
}

// wantWrites checks that the audit log shows exactly the given writes by the user, apart from those
// in the change log's namespace.
func wantWrites(t *testing.T, user string, want ...string) {
	t.Helper()
	got := []string{}
	found := requestsBy(t, user)
	for write := range found.writes {
		if !strings.Contains(write, " "+changeLogNamespace+"/") {
			got = append(got, write)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if diff := cmp.Diff(append([]string{}, want...), got); diff != "" {
		t.Errorf("writes of %s in the audit log of kube-apiserver (-want +got):\n%s", user, diff)
	}
	t.Logf("%s made the writes %v and the reviews %v", user, found.writes, found.reviews)
}
