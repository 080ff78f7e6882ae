package controller

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// openAPIPath is the path of the CRDs' OpenAPI document.
const openAPIPath = "/openapi/v3/apis/haproxy-haptic.org/v1alpha1"

// config returns a controller's client configuration.
func (in *installation) config(name string) *rest.Config {
	config := in.server.Config(name)
	if in.editOpenAPI != nil {
		config.Transport = openAPIEditor{next: config.Transport, edit: in.editOpenAPI}
	}
	if in.statusPatches != nil {
		config.Transport = statusRecorder{next: config.Transport, patches: in.statusPatches}
	}
	if in.pruned != nil {
		config.Transport = pruningTransport{next: config.Transport, field: in.pruned}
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
	if err != nil || req.URL.Path != openAPIPath || resp.StatusCode != http.StatusOK {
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
	req.URL.Path = openAPIPath
	resp, err := d.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	document, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}
	index := fmt.Sprintf(`{"paths": {"apis/haproxy-haptic.org/v1alpha1": {"serverRelativeURL": "%s?hash=%X"}}}`, openAPIPath, sha256.Sum256(document))
	resp.Body = io.NopCloser(strings.NewReader(index))
	resp.ContentLength = int64(len(index))
	return resp, nil
}

// refusal waits for a process to exit, verifies that it wrote nothing, and returns its error.
func (in *installation) refusal(p *process) *RefusalError {
	in.t.Helper()
	pass(2 * time.Minute)
	select {
	case <-p.done:
	default:
		in.t.Fatal("the controller still runs")
	}
	var refused *RefusalError
	if !errors.As(p.err, &refused) {
		in.t.Fatalf("the controller ended with %v", p.err)
	}
	for _, r := range in.server.Requests() {
		if r.Client == p.name && r.Writes() {
			in.t.Errorf("the controller that refused wrote: %s", text(r))
		}
	}
	return refused
}

// leading reports whether the named process holds the Lease.
func (in *installation) leading(name string) bool {
	in.t.Helper()
	lease, err := in.core.CoordinationV1().Leases(namespace).Get(in.t.Context(), "web-leader", metav1.GetOptions{})
	return err == nil && lease.Spec.HolderIdentity != nil && strings.HasPrefix(*lease.Spec.HolderIdentity, name+"_")
}

func TestPreflight_RefusesNamespaceWithHAPTICController(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		_, err := in.core.CoreV1().Pods(namespace).Create(t.Context(), &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: "haptic-controller-0", Namespace: namespace, Labels: map[string]string{
				labelName: "haptic", labelComponent: "controller", labelChart: "haptic-0.7.0",
			}},
			Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "controller", Image: "haptic"}}},
		}, metav1.CreateOptions{})
		in.must(err)
		in.set(version(1))
		if found := in.refusal(in.start("c1")).Found; !strings.Contains(found, "haptic-controller-0") {
			t.Errorf("found %q", found)
		}
	})
}

// The template can name HAPTIC's Lease before or after the controller starts. A Lease that is no
// longer renewed is taken over regardless of its timestamps, which is how an upgrade works.
func TestPreflight_DetectsForeignLeaseHolderByRenewals(t *testing.T) {
	effort.SkipIfShort(t)
	install(t, func(t *testing.T, in *installation) {
		left := abandonedLease(1, 15)
		renew := func() {
			ahead := metav1.NewMicroTime(time.Now().Add(time.Hour))
			left.Spec.RenewTime = &ahead
		}
		*left.Spec.HolderIdentity = "haptic-controller-7d9f"
		renew()
		in.createLease(left)
		p := in.start("c1")
		pass(10 * time.Second)
		in.set(version(1))
		pass(time.Second)
		left = in.lease("web-leader")
		renew()
		in.update(left)
		if found := in.refusal(p).Found; !strings.Contains(found, *left.Spec.HolderIdentity) {
			t.Errorf("found %q", found)
		}
		in.start("c2")
		pass(time.Minute)
		if !in.leading("c2") {
			t.Error("a Lease that is not renewed was not taken over")
		}
	})
}

// A refusal needs positive evidence. A fleet must not lose its controller because a request
// failed.
func TestPreflight_StartsWithoutOpenAPI(t *testing.T) {
	effort.SkipIfShort(t)
	down := errors.New("connection refused")
	tests := []struct {
		name string
		// editOpenAPI modifies the document, in case it can be read.
		editOpenAPI func(map[string]any)
		// requestErr returns the error of a request, or nil to allow it.
		requestErr func(c fakeapi.Call, since time.Duration) error
		within     time.Duration
	}{
		{
			name: "reading OpenAPI is forbidden", editOpenAPI: asHAPTIC,
			requestErr: func(c fakeapi.Call, _ time.Duration) error {
				if c.Name == openAPIPath {
					return apierrors.NewForbidden(schema.GroupResource{}, c.Name, nil)
				}
				return nil
			},
			within: 5 * time.Second,
		},
		{
			name: "OpenAPI is never available", editOpenAPI: asHAPTIC,
			requestErr: func(c fakeapi.Call, _ time.Duration) error {
				if c.Name == openAPIPath {
					return apierrors.NewServiceUnavailable("not now")
				}
				return nil
			},
			within: time.Minute,
		},
		{
			name: "the API server is down for ten minutes",
			requestErr: func(_ fakeapi.Call, since time.Duration) error {
				if since < 10*time.Minute {
					return down
				}
				return nil
			},
			within: 10*time.Minute + 30*time.Second,
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			install(t, func(t *testing.T, in *installation) {
				in.editOpenAPI = tc.editOpenAPI
				began := time.Now()
				in.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
					return tc.requestErr(c, time.Since(began))
				}})
				in.set(version(1))
				p := in.start("c1")
				pass(tc.within)
				select {
				case <-p.done:
					t.Fatalf("the controller ended: %v", p.err)
				default:
				}
				if !in.leading("c1") {
					t.Errorf("the controller does not lead after %s", tc.within)
				}
			})
		})
	}
}

// The OpenAPI schema is published a moment after the CRD is created.
func TestPreflight_WaitsForOpenAPISchema(t *testing.T) {
	effort.SkipIfShort(t)
	install(t, func(t *testing.T, in *installation) {
		began := time.Now()
		in.editOpenAPI = func(document map[string]any) {
			if time.Since(began) < 12*time.Second {
				document["components"] = map[string]any{}
				return
			}
			asHAPTIC(document)
		}
		in.addPod()
		in.set(version(1))
		if found := in.refusal(in.start("c1")).Found; !strings.Contains(found, "haproxytemplateconfigs.haproxy-haptic.org prune unknown fields") {
			t.Errorf("found %q", found)
		}
	})
}
