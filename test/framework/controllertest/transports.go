package controllertest

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
)

// OpenAPIPath is the path of the CRDs' OpenAPI document.
const OpenAPIPath = "/openapi/v3/apis/haproxy-haptic.org/v1alpha1"

// config returns a controller's client configuration.
func (in *Installation) config(name string) *rest.Config {
	config := in.Server.Config(name)
	if in.EditOpenAPI != nil {
		config.Transport = openAPIEditor{next: config.Transport, edit: in.EditOpenAPI}
	}
	if in.StatusPatches != nil {
		config.Transport = statusRecorder{next: config.Transport, patches: in.StatusPatches}
	}
	if in.Pruned != nil {
		config.Transport = pruningTransport{next: config.Transport, field: in.Pruned}
	}
	return config
}

// openAPIEditor modifies the OpenAPI document in responses.
type openAPIEditor struct {
	next http.RoundTripper
	edit func(map[string]any)
}

func (d openAPIEditor) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Path == "/openapi/v3" {
		return d.index(req)
	}
	resp, err := d.next.RoundTrip(req)
	if err != nil || req.URL.Path != OpenAPIPath || resp.StatusCode != http.StatusOK {
		return resp, err
	}
	defer resp.Body.Close()
	document := map[string]any{}
	if err := json.NewDecoder(resp.Body).Decode(&document); err != nil {
		return nil, err
	}
	d.edit(document)
	changed, err := json.Marshal(document)
	if err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(changed))
	resp.ContentLength = int64(len(changed))
	return resp, nil
}

// index serves the OpenAPI index, whose URL for a document contains a hash of the content.
func (d openAPIEditor) index(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.URL.Path = OpenAPIPath
	resp, err := d.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	document, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}
	index := fmt.Sprintf(`{"paths": {"apis/haproxy-haptic.org/v1alpha1": {"serverRelativeURL": "%s?hash=%X"}}}`, OpenAPIPath, sha256.Sum256(document))
	resp.Body = io.NopCloser(strings.NewReader(index))
	resp.ContentLength = int64(len(index))
	return resp, nil
}

// pruningTransport removes a field from writes, like an API server whose CRD lacks that field.
type pruningTransport struct {
	next  http.RoundTripper
	field *atomic.Pointer[string]
}

func (p pruningTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	field := p.field.Load()
	if *field == "" || !strings.Contains(req.URL.Path, "/haproxycfgs") || req.Method != http.MethodPost && req.Method != http.MethodPut {
		return p.next.RoundTrip(req)
	}
	object := map[string]any{}
	if err := json.NewDecoder(req.Body).Decode(&object); err != nil {
		return nil, err
	}
	unstructured.RemoveNestedField(object, strings.Split(*field, ".")...)
	pruned, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	req = req.Clone(req.Context())
	req.Body = io.NopCloser(bytes.NewReader(pruned))
	req.ContentLength = int64(len(pruned))
	return p.next.RoundTrip(req)
}

// statusRecorder records the last patch of each Ingress's status, by namespace, and does not apply it.
type statusRecorder struct {
	next    http.RoundTripper
	patches *sync.Map
}

func (r statusRecorder) RoundTrip(request *http.Request) (*http.Response, error) {
	path, isStatus := strings.CutSuffix(request.URL.Path, "/ingresses/web/status")
	if !isStatus {
		return r.next.RoundTrip(request)
	}
	patch, err := io.ReadAll(request.Body)
	r.patches.Store(path[strings.LastIndex(path, "/")+1:], string(patch))
	return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody}, err
}
