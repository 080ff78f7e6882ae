package apiserver

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/registry/retainedcheckpoint"
)

func TestSubresources_UseTheCompleteLists(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	for _, name := range []string{"x", "deleted"} {
		short := newCheckpoint(name, metav1.ConditionTrue)
		short.Status.StoredFiles = nil
		short.Status.OmittedStoredFiles = 3
		s.views.Checkpoints.Set(short)
	}
	complete := newCheckpoint("x", metav1.ConditionTrue)
	complete.Status.Certificates = &views.Certificates{ExpiringFirst: []views.Certificate{{Path: "ssl/packed.pem"}}}
	s.feed.complete = map[string]*views.RetainedCheckpoint{"x": complete}
	s.feed.texts = map[string]string{"HAProxyMapFile/hosts": "a b\n"}
	for _, tc := range []struct {
		path string
		code int
		want string
	}{
		{"/x/files", http.StatusOK, "ssl/packed.pem"},
		{"/x/files", http.StatusOK, `"kind":"RetainedCheckpoint"`},
		{"/x/config?path=maps/hosts.map", http.StatusOK, "a b"},
		{"/x/config?path=ssl/packed.pem", http.StatusForbidden, "never served"},
		{"/deleted/files", http.StatusNotFound, "not found"},
	} {
		if code, _, body := s.get("tester", checkpointsPath+tc.path, ""); code != tc.code || !strings.Contains(body, tc.want) {
			t.Errorf("%s: code %d, want %d and %q in: %s", tc.path, code, tc.code, tc.want, body)
		}
	}
	const likeKubectl = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"
	if code, _, body := s.get("tester", checkpointsPath+"/x/files", likeKubectl); code != http.StatusOK {
		t.Errorf("a request that prefers a table: code %d: %s", code, body)
	}
}

func TestFilesSubresource_BoundsConcurrentResponses(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	large := newCheckpoint("x", metav1.ConditionTrue)
	large.Status.StoredFiles[0].Message = strings.Repeat("x", 6<<20)
	s.views.Checkpoints.Set(large)
	checkpoints := retainedcheckpoint.NewStorage(s.views.Checkpoints, registry.Coverage{CheckFresh: s.feed.CheckFresh, CheckVerified: s.feed.CheckVerified})
	ctx := request.WithNamespace(t.Context(), "edge")
	found, err := retainedcheckpoint.NewFilesStorage(retainedcheckpoint.NewCompleteGetter(checkpoints, nil)).Get(ctx, "x", nil)
	if err != nil {
		t.Fatal(err)
	}
	streamer := found.(rest.ResourceStreamer)
	for range 2 {
		held, _, _, err := streamer.InputStream(ctx, "", "")
		if err != nil {
			t.Fatal(err)
		}
		if _, _, _, err := streamer.InputStream(ctx, "", ""); !apierrors.IsTooManyRequests(err) {
			t.Errorf("a second response: error = %v, want 429", err)
		}
		asUser := func(name string) context.Context { return request.WithUser(ctx, &user.DefaultInfo{Name: name}) }
		other, _, _, err := streamer.InputStream(asUser("second"), "", "")
		if err != nil {
			t.Fatalf("a second user: %v", err)
		}
		if _, _, _, err := streamer.InputStream(asUser("third"), "", ""); !apierrors.IsTooManyRequests(err) {
			t.Errorf("a third user: error = %v, want 429", err)
		}
		if err := errors.Join(held.Close(), other.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
