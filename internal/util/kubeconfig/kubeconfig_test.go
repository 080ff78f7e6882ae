package kubeconfig

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// listCounter counts the list requests of informers, which are sent as watches with
// sendInitialEvents.
type listCounter struct {
	http.RoundTripper
	count atomic.Int64
}

func (l *listCounter) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.URL.Query().Get("sendInitialEvents") == "true" {
		l.count.Add(1)
	}
	return l.RoundTripper.RoundTrip(request)
}

// After an etcd restore, an informer must drop objects created after the backup and see new ones.
// Without an interruption it must not relist.
func TestWithRelistOnInterrupt_InformersRecoverFromEtcdRestore(t *testing.T) {
	for name, aged := range map[string]bool{"resourceVersions are lower after the restore": false, "resourceVersions have caught up": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := fakeapi.New(fakeapi.Options{})
				config := server.Config("informer")
				listed := &listCounter{}
				config.Wrap(func(next http.RoundTripper) http.RoundTripper {
					listed.RoundTripper = next
					return listed
				})
				factory := informers.NewSharedInformerFactory(kubernetes.NewForConfigOrDie(WithRelistOnInterrupt(config)), 0)
				pods := factory.Core().V1().Pods().Informer()
				ctx, stop := context.WithCancel(t.Context())
				factory.StartWithContext(ctx)
				defer factory.Shutdown()
				defer stop()
				create := func(name string) {
					t.Helper()
					pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "i"}}}}
					if _, err := kubernetes.NewForConfigOrDie(server.Config(fakeapi.Admin)).CoreV1().Pods("edge").Create(t.Context(), pod, metav1.CreateOptions{}); err != nil {
						t.Fatal(err)
					}
				}
				expect := func(lists int64, want ...string) {
					t.Helper()
					synctest.Wait()
					got := pods.GetStore().ListKeys()
					slices.Sort(got)
					if diff := cmp.Diff(want, got); diff != "" || listed.count.Load() != lists {
						t.Errorf("got %d list requests, want %d; pods (-want +got):\n%s", listed.count.Load(), lists, diff)
					}
				}
				create("a")
				backup := server.Snapshot()
				create("b")
				time.Sleep(24 * time.Hour)
				expect(1, "edge/a", "edge/b")

				server.Restore(backup)
				if aged {
					server.AdvanceVersion()
					server.AdvanceVersion()
				}
				time.Sleep(time.Minute)
				expect(listed.count.Load(), "edge/a")
				create("c")
				expect(listed.count.Load(), "edge/a", "edge/c")
			})
		})
	}
}

// failingStreamingLists accepts streaming lists and then fails them inside the stream, as
// kube-apiserver does on an etcd version without progress notifications.
type failingStreamingLists struct {
	http.RoundTripper
	count atomic.Int64
}

func (f *failingStreamingLists) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.URL.Query().Get("sendInitialEvents") != "true" {
		return f.RoundTripper.RoundTrip(request)
	}
	f.count.Add(1)
	const event = `{"type": "ERROR", "object": {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "InternalError", "code": 500}}`
	return &http.Response{
		StatusCode: http.StatusOK, Request: request, Header: http.Header{"Content-Type": {"application/json"}},
		Body: io.NopCloser(iotest.DataErrReader(strings.NewReader(event))),
	}, nil
}

func TestWithRelistOnInterrupt_FailedStreamingListFallsBackToListAndWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := fakeapi.New(fakeapi.Options{})
		config := server.Config("informer")
		failing := &failingStreamingLists{}
		config.Wrap(func(next http.RoundTripper) http.RoundTripper {
			failing.RoundTripper = next
			return failing
		})
		factory := informers.NewSharedInformerFactory(kubernetes.NewForConfigOrDie(WithRelistOnInterrupt(config)), 0)
		pods := factory.Core().V1().Pods().Informer()
		ctx, stop := context.WithCancel(t.Context())
		factory.StartWithContext(ctx)
		defer factory.Shutdown()
		defer stop()
		time.Sleep(time.Hour)
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "a"}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "i"}}}}
		if _, err := kubernetes.NewForConfigOrDie(server.Config(fakeapi.Admin)).CoreV1().Pods("edge").Create(ctx, pod, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got := pods.GetStore().ListKeys(); len(got) != 1 || failing.count.Load() != 1 {
			t.Errorf("got pods %v after %d streaming lists, want the new pod after 1", got, failing.count.Load())
		}
	})
}

func TestWatchBody_FindsEndMarkerAcrossReads(t *testing.T) {
	interrupted := false
	stream := iotest.OneByteReader(strings.NewReader(`{"annotations": {"k8s.io/initial-events-end": "true"}}`))
	if _, err := io.ReadAll(&watchBody{ReadCloser: io.NopCloser(stream), onEnd: func() { interrupted = true }}); err != nil || !interrupted {
		t.Errorf("ReadAll() = %v, interrupted = %t, want an interruption", err, interrupted)
	}
}
