package apiserver

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizerfactory"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"
	restclient "k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/apiserver/recorder"
	"github.com/holdfast-project/holdfast/internal/apiserver/routefeed"
	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakesecrets"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// watchingFeed is a testFeed whose watches never fail.
type watchingFeed struct{ *testFeed }

func (watchingFeed) FailingSince(string) time.Time { return time.Time{} }

// historyServer has a real recorder and real ServedRoutes. The fleet edge may report on all namespaces, and partner only on shared.
type historyServer struct {
	*testing.T
	cluster  *fake.Clientset
	secrets  *fakesecrets.Secrets
	isActive atomic.Bool
	handler  http.Handler
}

func namespaceOf(name string, created time.Time) *corev1.Namespace {
	return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name), CreationTimestamp: metav1.NewTime(created)}}
}

func startHistoryServer(t *testing.T, created time.Time) *historyServer {
	h := &historyServer{T: t, secrets: fakesecrets.New()}
	h.cluster = fake.NewSimpleClientset(namespaceOf("web", created), namespaceOf("edge", created), namespaceOf("partner", created))
	lists := map[schema.GroupVersionResource]string{}
	for _, kind := range model.GatewayKinds {
		lists[kind.GroupVersionResource()] = kind.Name + "List"
	}

	allowed, err := routefeed.ParseAllowedNamespaces([]string{"edge", "partner=shared"})
	h.must(err)
	feed := watchingFeed{&testFeed{}}
	feed.ready.Store(true)
	s := &server{config: newConfig(), feed: feed, views: viewfeed.NewViews(time.Now(), viewfeed.NewMetrics(prometheus.NewRegistry()))}
	s.routes = routefeed.New(h.cluster, dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), lists), allowed, s.views)
	s.recorder = recorder.New(recorder.Config{
		Secrets: h.secrets, Leases: h.cluster.CoordinationV1().Leases("log"), Namespaces: h.cluster.CoreV1().Namespaces(),
		Limits: record.DefaultLimits(), Cache: s.views.Records, Output: io.Discard, Metrics: prometheus.NewRegistry(),
	})

	serving := NewOptions().SecureServing
	serving.Listener, err = net.Listen("tcp", "127.0.0.1:0")
	h.must(err)
	t.Cleanup(func() { _ = serving.Listener.Close() })
	serving.ServerCert.CertKey = servingFiles(t)
	h.must(serving.SecureServingOptions.ApplyTo(&s.config.SecureServing))
	s.config.LoopbackClientConfig = &restclient.Config{}
	s.config.Authorization.Authorizer = authorizerfactory.NewAlwaysAllowAuthorizer()
	s.config.Authentication.Authenticator = authenticator.RequestFunc(func(*http.Request) (*authenticator.Response, bool, error) {
		return &authenticator.Response{User: &user.DefaultInfo{Name: "team"}}, true, nil
	})

	generic, err := s.install()
	h.must(err)
	generic.PrepareRun() // adds the OpenAPI documents
	h.handler = generic.Handler

	var running sync.WaitGroup
	running.Go(func() { s.routes.Run(t.Context(), feed) })
	running.Go(func() { s.recorder.Run(t.Context(), feed, h.isActive.Load) })
	t.Cleanup(running.Wait)
	return h
}

func (h *historyServer) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

// record stores a deployment that edited an Ingress of the namespace web, and one of another.
func (h *historyServer) record(fleet string, at time.Time, ingress string) {
	log := store.New(store.Options{Secrets: h.secrets, Limits: record.DefaultLimits(), Now: time.Now})
	h.must(log.Sync(h.Context()))
	h.must(log.Append(h.Context(), record.Fleet{Namespace: fleet, NamespaceUID: types.UID(fleet), Template: "web"}, store.Entry{Change: views.Change{
		Type: views.ChangeDeployed, Time: metav1.NewMicroTime(at), Template: views.TemplateReference{Name: "web"},
		Reported: &views.ReportedChange{Time: metav1.NewTime(at), Causes: []views.ChangedObject{
			{Kind: "Ingress", Namespace: "bank", Name: "vault"}, {Kind: "Ingress", Namespace: "web", Name: ingress},
		}},
	}}))
}

// await waits for a response with a status code and texts. A text that begins with "!" must be absent.
func (h *historyServer) await(path string, code int, texts ...string) (body []byte) {
	h.Helper()
	polling.Fast.Eventually(h, "GET "+path, 30*time.Second, func() error {
		response := httptest.NewRecorder()
		h.handler.ServeHTTP(response, httptest.NewRequestWithContext(h.Context(), http.MethodGet, path, nil))
		body = response.Body.Bytes()

		matches := response.Code == code
		for _, text := range texts {
			text, isUnwanted := strings.CutPrefix(text, "!")
			matches = matches && strings.Contains(string(body), text) != isUnwanted
		}
		return polling.Expect(matches, "got %d, want %d and %q: %.2000s", response.Code, code, texts, body)
	})
	return body
}

func TestHistory_ServesANamespaceItsOwnChanges(t *testing.T) {
	group := "/apis/" + views.SchemeGroupVersion.String()
	whole := group + "/namespaces/web/servedroutes/-/history"
	created := time.Now().Add(-time.Hour).Truncate(time.Second)
	edited := created.Add(time.Minute)
	h := startHistoryServer(t, created)
	h.record("edge", edited, "shop")
	h.record("partner", edited, "forged")

	// 1. A log that is not loaded is not an empty one.
	h.await(whole, http.StatusServiceUnavailable, "the history is not available")
	h.isActive.Store(true)

	// 2. Only the fleets that may report on the namespace count.
	var got views.RouteHistory
	h.must(json.Unmarshal(h.await(whole, http.StatusOK, `"kind":"RouteHistory"`, "shop", "!bank", "!vault"), &got))
	want := []views.RouteChange{{Time: metav1.NewTime(edited), Fleet: "edge/web", Causes: []views.ChangedObject{{Kind: "Ingress", Namespace: "web", Name: "shop"}}}}
	if diff := cmp.Diff(want, got.Changes); diff != "" {
		t.Errorf("changes (-want +got):\n%s", diff)
	}

	h.await(group+"/namespaces/web/servedroutes/shop/history", http.StatusOK, "changes")
	h.await(group+"/namespaces/web/servedroutes/vault/history", http.StatusOK, "!changes")
	h.await(group, http.StatusOK, `"servedroutes/history"`)
	h.await("/openapi/v3"+group, http.StatusOK, "/servedroutes/{name}/history", "v1alpha1.RouteHistoryGap")

	// 3. Requests free their slots, and cost kube-apiserver nothing.
	readsOfNamespaces := func() (count int) {
		for _, action := range h.cluster.Actions() {
			if action.Matches("get", "namespaces") {
				count++
			}
		}
		return count
	}
	const requests = 100
	for range requests {
		h.await(whole, http.StatusOK, "shop")
	}
	if reads := readsOfNamespaces(); reads >= requests {
		t.Errorf("%d requests caused %d reads of namespaces", requests, reads)
	}

	// 4. The next owner of the name gets nothing.
	h.must(h.cluster.CoreV1().Namespaces().Delete(t.Context(), "web", metav1.DeleteOptions{}))
	h.await(whole, http.StatusNotFound)
	_, err := h.cluster.CoreV1().Namespaces().Create(t.Context(), namespaceOf("web", time.Now()), metav1.CreateOptions{})
	h.must(err)
	h.await(whole, http.StatusOK, "!shop")
}
