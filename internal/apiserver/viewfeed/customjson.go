package viewfeed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/util/kubejson"
)

// customTypes holds an empty object and an empty list of a custom resource.
//
// Custom resources are served only as JSON. client-go parses each watch event five times to find
// its end, its kinds and its fields, which costs more than verifying the content. The functions in
// this file know the type in advance.
type customTypes struct{ object, list runtime.Object }

// decodeResult is like result.Get for a response with the type of empty.
func decodeResult(result rest.Result, empty runtime.Object) (runtime.Object, error) {
	obj := empty.DeepCopyObject()
	if err := kubejson.DecodeResult(result, obj); err != nil {
		return nil, err
	}
	return obj, nil
}

// watchJSON is like request.Watch for objects with the type of empty.
func watchJSON(ctx context.Context, request *rest.Request, empty runtime.Object) (watch.Interface, error) {
	body, err := request.Throttle(nil).Stream(ctx) // client-go does not throttle watches either
	if err != nil {
		return nil, err
	}
	decoder := &eventDecoder{body: body, events: jsontext.NewDecoder(body, kubejson.LikeClientGo), empty: empty}
	reporter := apierrors.NewClientErrorReporter(http.StatusInternalServerError, http.MethodGet, "ClientWatchDecoding")
	return watch.NewStreamWatcherWithLogger(klog.FromContext(ctx), decoder, reporter), nil
}

// eventDecoder reads the events of one watch.
type eventDecoder struct {
	body   io.Closer
	events *jsontext.Decoder
	empty  runtime.Object
}

// Decode implements watch.Decoder.
func (d *eventDecoder) Decode() (watch.EventType, runtime.Object, error) {
	var event struct {
		Type   watch.EventType `json:"type"`
		Object jsontext.Value  `json:"object"`
	}
	if err := json.UnmarshalDecode(d.events, &event); err != nil {
		// The StreamWatcher recognizes a closed connection only by the unwrapped error.
		for errors.Unwrap(err) != nil {
			err = errors.Unwrap(err)
		}
		return "", nil, err
	}

	empty := d.empty
	switch event.Type {
	case watch.Added, watch.Modified, watch.Deleted, watch.Bookmark:
	case watch.Error:
		empty = &metav1.Status{}
	default:
		return "", nil, fmt.Errorf("invalid watch event type %q", event.Type)
	}

	obj := empty.DeepCopyObject()
	err := kubejson.Decode(event.Object, obj)
	return event.Type, obj, err
}

// Close implements watch.Decoder.
func (d *eventDecoder) Close() { _ = d.body.Close() }
