package fakeapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strings"

	"github.com/go-json-experiment/json"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const jsonType = "application/json"

// request is a parsed HTTP request.
type request struct {
	Call
	kind      *kind
	query     url.Values
	mediaType string
	userAgent string
	accept    string
	// named is true if the path includes an object name.
	named bool
	// tooLarge is true if the body exceeded maxRequestBytes and was truncated.
	tooLarge bool
}

func (r *request) lacksNamespace() bool { return r.kind.api.Namespaced && r.Namespace == "" }

func (s *Server) roundTrip(client string, req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	r, err := s.parseRequest(client, req)
	if err != nil {
		return nil, err
	}
	hooks := s.hooksFor(client)
	if hooks.Before != nil {
		if err := hooks.Before(ctx, r.Call); err != nil {
			if status := apierrors.APIStatus(nil); errors.As(err, &status) {
				return toHTTPResponse(req, errorResponse(err)), nil
			}
			return nil, err
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	a := s.serve(ctx, r, hooks)
	if hooks.After != nil {
		if err := hooks.After(ctx, r.Call, a.code); err != nil {
			return nil, errors.Join(err, a.close())
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, errors.Join(err, a.close())
	}
	return toHTTPResponse(req, a), nil
}

// parseRequest parses an HTTP request and reads its body up to the size limit.
func (s *Server) parseRequest(client string, req *http.Request) (*request, error) {
	r := &request{query: req.URL.Query(), userAgent: req.UserAgent(), accept: req.Header.Get("Accept")}
	r.Client = client
	r.mediaType, _, _ = mime.ParseMediaType(req.Header.Get("Content-Type"))
	if req.Body != nil {
		body, err := io.ReadAll(io.LimitReader(req.Body, maxRequestBytes+1))
		if err := errors.Join(err, req.Body.Close()); err != nil {
			return nil, fmt.Errorf("reading the request's body: %w", err)
		}
		r.Object = body
		r.tooLarge = len(body) > maxRequestBytes
	}
	s.route(r, req.Method, req.URL.Path)
	r.MetadataOnly = (r.Verb == "list" || r.Verb == "get") && strings.Contains(r.accept, jsonType+";as=PartialObjectMetadata")
	return r, nil
}

// route fills r from the URL path. r.kind stays nil if the resource is not served.
func (s *Server) route(r *request, method, path string) {
	segments := strings.Split(strings.Trim(path, "/"), "/")
	group := ""
	version := ""
	switch {
	case len(segments) >= 3 && segments[0] == "api":
		version = segments[1]
		segments = segments[2:]
	case len(segments) >= 4 && segments[0] == "apis":
		group = segments[1]
		version = segments[2]
		segments = segments[3:]
	default:
		r.Verb = "get"
		r.Name = path
		return
	}
	r.Group = group
	if len(segments) >= 3 && segments[0] == "namespaces" {
		r.Namespace = segments[1]
		segments = segments[2:]
	}
	r.Resource = segments[0]
	if len(segments) > 1 {
		r.Name = segments[1]
	}
	if len(segments) > 2 {
		r.Subresource = strings.Join(segments[2:], "/")
	}
	r.kind = s.kinds.find(group, version, r.Resource)
	r.Verb = verbOf(method, r)
	r.named = r.Name != ""
	if !r.named && r.Verb == "create" {
		r.Name = nameIn(r.Object)
	}
}

// nameIn returns the name of the object in a request body, so that hooks can see it. It returns ""
// if there is no name or the body is invalid.
func nameIn(body []byte) string {
	var object struct {
		Metadata struct {
			Name string `json:"name"`
		} `json:"metadata"`
	}
	if json.Unmarshal(body, &object) != nil {
		return ""
	}
	return object.Metadata.Name
}

func verbOf(method string, r *request) string {
	switch method {
	case http.MethodGet:
		if r.Name != "" {
			return "get"
		}
		if watch := r.query.Get("watch"); watch == "true" || watch == "1" {
			return "watch"
		}
		return "list"
	case http.MethodPost:
		return "create"
	case http.MethodPut:
		return "update"
	case http.MethodPatch:
		if r.mediaType == "application/apply-patch+yaml" {
			return "apply"
		}
		return "patch"
	case http.MethodDelete:
		return "delete"
	}
	return strings.ToLower(method)
}

// serve handles a request and adds it to the request log.
func (s *Server) serve(ctx context.Context, r *request, hooks Hooks) apiResponse {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, err := s.dispatch(ctx, r, hooks)
	if err != nil {
		a = errorResponse(err)
	}
	counted := Request{Call: r.Call, Code: a.code}
	counted.Object = nil
	s.requests = append(s.requests, counted)
	return a
}

func (s *Server) dispatch(ctx context.Context, r *request, hooks Hooks) (apiResponse, error) {
	if r.kind == nil || !s.isInstalled(r.kind) {
		return s.discover(r)
	}
	if r.Subresource != "" && (r.Subresource != "status" || !r.kind.hasStatus) {
		if r.kind.custom() {
			return apiResponse{}, notFound(r)
		}
		return apiResponse{}, unknownPath()
	}
	if r.tooLarge {
		return apiResponse{}, apierrors.NewRequestEntityTooLargeError(fmt.Sprintf("limit is %d", maxRequestBytes))
	}
	if err := rejectUnsupported(r); err != nil {
		return apiResponse{}, err
	}
	switch r.Verb {
	case "get":
		return s.get(r)
	case "list":
		return s.list(r)
	case "watch":
		return s.watch(ctx, r, hooks)
	}
	// For custom resources, kube-apiserver treats a POST to an object's path like a POST to the
	// collection.
	named := r.named || r.Verb == "create"
	if !named && r.Verb == "update" && r.kind.custom() {
		return apiResponse{}, apierrors.NewBadRequest("name is required")
	}
	if r.lacksNamespace() || !named || r.Verb == "create" && r.named && !r.kind.custom() {
		return apiResponse{}, apierrors.NewMethodNotSupported(r.kind.gvr.GroupResource(), r.Verb)
	}
	if err := checkOptions(r); err != nil {
		return apiResponse{}, err
	}
	switch r.Verb {
	case "create":
		return s.create(r)
	case "update":
		return s.update(r)
	case "patch", "apply":
		return s.patch(r)
	case "delete":
		return s.remove(r)
	}
	return apiResponse{}, apierrors.NewMethodNotSupported(r.kind.gvr.GroupResource(), r.Verb)
}

// rejectUnsupported returns an error for options and media types that the fake does not implement.
// If they were ignored, a test could assume that they had taken effect.
func rejectUnsupported(r *request) error {
	for option, allowed := range map[string]string{"dryRun": "", "continue": "", "fieldValidation": "Ignore Warn"} {
		if value := r.query.Get(option); value != "" && !strings.Contains(allowed, value) {
			return notImplemented(r, fmt.Sprintf("%s=%s is not supported", option, value))
		}
	}
	if r.MetadataOnly {
		return nil
	}
	for form := range strings.SplitSeq(r.accept, ",") {
		if form == "" || strings.Contains(form, "*/*") || strings.Contains(form, jsonType) && !strings.Contains(form, "as=") {
			return nil
		}
	}
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusNotAcceptable, Reason: metav1.StatusReasonNotAcceptable,
		Message: "only the following media types are accepted: " + jsonType,
	}}
}

// notImplemented returns a 501 error that names the fake, so that it is not mistaken for
// kube-apiserver's behavior.
func notImplemented(r *request, what string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusNotImplemented,
		Message: fmt.Sprintf("the fake API server does not implement this %s request: %s", r.Verb, what),
	}}
}
