package fakeapi

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// apiResponse is the response to a request. It has a body or, for a watch, a stream.
type apiResponse struct {
	code        int
	contentType string
	// retryAfter is the Retry-After header in seconds. If it is set, client-go retries
	// automatically.
	retryAfter int32
	body       []byte
	stream     io.ReadCloser
}

// unknownPath is the error for an unknown path in a built-in API group.
func unknownPath() error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusNotFound, Reason: metav1.StatusReasonNotFound,
		Details: &metav1.StatusDetails{}, Message: "the server could not find the requested resource",
	}}
}

// notServed is the response for an unknown API group, or an unknown path in a CRD's group.
func notServed() apiResponse {
	return apiResponse{code: http.StatusNotFound, contentType: "text/plain; charset=utf-8", body: []byte("404 page not found\n")}
}

func errorResponse(err error) apiResponse {
	status := statusOf(err)
	a := apiResponse{code: int(status.Code), contentType: jsonType, body: mustEncode(status)}
	if status.Details != nil {
		a.retryAfter = status.Details.RetryAfterSeconds
	}
	return a
}

// statusOf converts an error to the Status that the server returns.
func statusOf(err error) metav1.Status {
	var known apierrors.APIStatus
	if !errors.As(err, &known) {
		return metav1.Status{
			TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"},
			Status:   metav1.StatusFailure, Code: http.StatusInternalServerError, Message: err.Error(),
		}
	}
	status := known.Status()
	status.Kind = "Status"
	status.APIVersion = "v1"
	if status.Code == 0 {
		status.Code = http.StatusInternalServerError
	}
	return status
}

func (a apiResponse) close() error {
	if a.stream == nil {
		return nil
	}
	return a.stream.Close()
}

func toHTTPResponse(req *http.Request, a apiResponse) *http.Response {
	body := a.stream
	length := int64(-1)
	if body == nil {
		body = io.NopCloser(bytes.NewReader(a.body))
		length = int64(len(a.body))
	}
	header := http.Header{"Content-Type": {a.contentType}}
	if a.retryAfter > 0 {
		header.Set("Retry-After", strconv.Itoa(int(a.retryAfter)))
	}
	return &http.Response{
		Status: http.StatusText(a.code), StatusCode: a.code,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header:        header,
		Body:          body,
		ContentLength: length,
		Request:       req,
	}
}
