package viewfeed

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"
	restfake "k8s.io/client-go/rest/fake"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned/scheme"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const expiredStatus = `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Expired","code":410}`

// cannedRequest returns a request whose response has the body, followed by the read error end.
func cannedRequest(code int, body string, end error) *rest.Request {
	client := &restfake.RESTClient{
		NegotiatedSerializer: scheme.Codecs.WithoutConversion(), GroupVersion: v1alpha1.SchemeGroupVersion,
		Resp: &http.Response{StatusCode: code, Body: io.NopCloser(io.MultiReader(strings.NewReader(body), iotest.ErrReader(end)))},
	}
	return client.Get()
}

func encodedCheckpoint(t testing.TB, marker string) string {
	cfg := newFixture(t, marker).checkpoint
	cfg.SetGroupVersionKind(v1alpha1.SchemeGroupVersion.WithKind(v1alpha1.KindCfg))
	cfg.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: "m", Time: &metav1.Time{Time: time.Unix(1e9, 0)}, FieldsV1: metav1.NewFieldsV1(`{"f:spec":{}}`)}}
	text, err := json.Marshal(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func encodedEvent(kind watch.EventType, object string) string {
	return fmt.Sprintf(`{"type":%q,"object":%s}`+"\n", kind, object)
}

// drainWatch returns all events, with each error reduced to its code and reason.
func drainWatch(w watch.Interface, err error) (events []watch.Event) {
	if err != nil {
		return []watch.Event{{Object: &metav1.Status{Reason: apierrors.ReasonForError(err)}}}
	}
	for event := range w.ResultChan() {
		if status, ok := event.Object.(*metav1.Status); ok {
			event.Object = &metav1.Status{Code: status.Code, Reason: status.Reason}
		}
		events = append(events, event)
	}
	return events
}

func TestWatchJSON_AgreesWithClientGo(t *testing.T) {
	object := encodedCheckpoint(t, "<é>")
	added := encodedEvent(watch.Added, object)
	for _, tc := range []struct {
		name string
		code int
		body string
		end  error
	}{
		{"events", 200, added + encodedEvent(watch.Modified, object) + encodedEvent(watch.Bookmark, object) + encodedEvent(watch.Deleted, object), io.EOF},
		{"unknown fields", 200, strings.Replace(added, `"auxiliaryFiles":{`, `"DeployedToPods":1,"auxiliaryFiles":{"newFiles":[{"name":"a"}],`, 1), io.EOF},
		{"error event", 200, encodedEvent(watch.Error, expiredStatus), io.EOF},
		{"refused", 410, expiredStatus, io.EOF},
		{"truncated", 200, added + added[:100], io.EOF},
		{"connection closed", 200, added + added[:100], io.ErrUnexpectedEOF},
		{"read error", 200, added, io.ErrNoProgress},
		{"unknown type", 200, encodedEvent("OTHER", object), io.EOF},
		{"null object", 200, encodedEvent(watch.Added, "null"), io.EOF},
	} {
		t.Run(tc.name, func(t *testing.T) {
			want := drainWatch(cannedRequest(tc.code, tc.body, tc.end).Watch(t.Context()))
			got := drainWatch(watchJSON(t.Context(), cannedRequest(tc.code, tc.body, tc.end), &v1alpha1.HAProxyCfg{}))
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("events (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecodeResult_AgreesWithClientGo(t *testing.T) {
	list := fmt.Sprintf(`{"kind":"HAProxyCfgList","apiVersion":%q,"metadata":{"continue":"c"},"items":[%s]}`, v1alpha1.SchemeGroupVersion, encodedCheckpoint(t, ""))
	for _, body := range []string{list, list[:200], expiredStatus, "{}", ""} {
		result := cannedRequest(http.StatusOK, body, io.EOF).Do(t.Context())
		want, wantErr := result.Get()
		got, err := decodeResult(result, &v1alpha1.HAProxyCfgList{})
		if diff := cmp.Diff(want, got); diff != "" || (err == nil) != (wantErr == nil) {
			t.Errorf("body %.40q: error %v, want %v; list (-want +got):\n%s", body, err, wantErr, diff)
		}
	}
}
