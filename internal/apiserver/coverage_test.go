package apiserver

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	restclient "k8s.io/client-go/rest"
)

// The tests in this file check that a response never looks empty or current when the server cannot
// know that.

func TestAPI_WarnsAboutNamespacesThatAreNotServed(t *testing.T) {
	const (
		notServed = `namespace \"other\" is not served by holdfast-apiserver; pass -n with the fleet's namespace or, if a fleet runs here`
		onlyThese = `holdfast-apiserver serves only these namespaces: edge, shop"`
	)
	check := func(s *testServer, path, want string) {
		t.Helper()
		client, err := restclient.HTTPClientFor(s.config)
		if err != nil {
			t.Fatal(err)
		}
		response, err := client.Get(s.config.Host + groupPath + path)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if got := response.Header.Get("Warning"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: Warning is %q, want %q", path, got, want)
		}
	}
	some := startServer(t, "127.0.0.1:0", "shop", "edge")
	all := startServer(t, "127.0.0.1:0")
	for _, resource := range []string{"/retainedcheckpoints", "/deploymentintents"} {
		for _, suffix := range []string{"", "/x", "?watch=true"} {
			check(some, "/namespaces/other"+resource+suffix, notServed)
			check(some, "/namespaces/edge"+resource+suffix, "")
		}
		check(some, resource, onlyThese)
		check(some, resource+"?watch=true", onlyThese)
		check(all, resource, "")
		check(all, "/namespaces/other"+resource, "")
	}
	check(some, "/namespaces/other/retainedcheckpoints/x/config", notServed)

	all.feed.omitted.Store(strings.Fields("l k j i h g f e d c b a"))
	for _, path := range []string{"/retainedcheckpoints", "/deploymentintents", "/deploymentintents?watch=true"} {
		check(all, path, "cannot read these namespaces, so their objects are omitted: a, b, c, d, e, f, g, h, i, j and 2 more;")
		check(all, "/namespaces/edge"+path, "")
	}
}

// See rancher/rancher#51830.
func TestWatch_EndsWithErrorWhenViewsBecomeStale(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	w, err := s.client.RetainedV1alpha1().RetainedCheckpoints("edge").Watch(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()
	s.feed.stale.Store(true)
	select {
	case event := <-w.ResultChan():
		if err := apierrors.FromObject(event.Object); event.Type != watch.Error || !apierrors.IsServiceUnavailable(err) {
			t.Fatalf("got event %s: %v, want an ERROR event with 503", event.Type, err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("the watch is still open")
	}
	if event, open := <-w.ResultChan(); open {
		t.Errorf("got event %s after the error", event.Type)
	}
}

func TestFieldSelector_RejectsValuesThatCanNeverMatch(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	for _, tc := range []struct{ resource, selector, want string }{
		{"retainedcheckpoints", "status.verified=false", "valid values are True, False, Unknown"},
		{"retainedcheckpoints", "status.recoverable!=true", "valid values are True, False, Unknown"},
		{"retainedcheckpoints", "status.state=", "Recoverable, Superseded, Pending, Unrecoverable, Damaged, Unknown"},
		{"retainedcheckpoints", "status.checksum=01234567", "16 lowercase hex digits"},
		{"retainedcheckpoints", "status.storedName=HAProxyCfg/x", "object names"},
		{"retainedcheckpoints", "metadata.name=web-haproxycfg-retained-0123", "status.storedName"},
		{"deploymentintents", "status.recovery=Damaged", "Recoverable, Recovering, Pending, Unrecoverable, Unknown"},
		{"deploymentintents", "status.template.name=Web", "object names"},
		{"deploymentintents", "status.verified=True", "supported fields are"},
	} {
		for _, suffix := range []string{"", "&watch=true&timeoutSeconds=1"} {
			code, _, body := s.get("tester", groupPath+"/"+tc.resource+"?fieldSelector="+url.QueryEscape(tc.selector)+suffix, "")
			if code != http.StatusBadRequest || !strings.Contains(body, tc.want) {
				t.Errorf("%s with %s%s: %d %s, want 400 and %q", tc.resource, tc.selector, suffix, code, body, tc.want)
			}
		}
	}
}

// "kubectl get --subresource" can only decode API objects.
func TestConfigSubresource_ExplainsThatItIsNotAnObject(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	s.views.Checkpoints.Set(newCheckpoint("x", metav1.ConditionTrue))
	s.feed.texts["HAProxyCfg/stored-x"] = "global\n"
	for accept, want := range map[string]int{
		"application/json": http.StatusNotAcceptable, "application/json;as=Table;v=v1;g=meta.k8s.io,application/json": http.StatusNotAcceptable,
		"application/json, */*": http.StatusOK, "*/*": http.StatusOK,
	} {
		code, _, body := s.get("tester", checkpointsPath+"/x/config", accept)
		if code != want || code != http.StatusOK && !strings.Contains(body, "kubectl retained config x -n edge") {
			t.Errorf("Accept %s: %d %s, want %d", accept, code, body, want)
		}
	}
}

// Namespace deletion stalls in the whole cluster until the only replica is ready.
func TestAPI_ServesWithWarningDuringInitialVerification(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	for _, verifying := range []bool{true, false} {
		s.feed.verifying.Store(verifying)
		s.eventually("the server is ready", func() bool {
			code, _, _ := s.get("", "/readyz", "")
			return code == http.StatusOK
		})
		result := s.client.RetainedV1alpha1().RESTClient().Get().AbsPath(checkpointsPath).Do(t.Context())
		warned := len(result.Warnings()) == 1 && strings.HasPrefix(result.Warnings()[0].Text, "holdfast-apiserver is still verifying checkpoints")
		if result.Error() != nil || warned != verifying {
			t.Errorf("verifying: %t, error %v, warnings %v", verifying, result.Error(), result.Warnings())
		}
	}
}
