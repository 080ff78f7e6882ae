package controller_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/pkg/controller"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func TestPreflight_RefusesNamespaceWithHAPTICController(t *testing.T) {
	Install(t, func(t *testing.T, in *Installation) {
		_, err := in.Core.CoreV1().Pods(Namespace).Create(t.Context(), &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: "haptic-controller-0", Namespace: Namespace, Labels: map[string]string{
				controller.LabelName: "haptic", controller.LabelComponent: "controller", controller.LabelChart: "haptic-0.7.0",
			}},
			Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "controller", Image: "haptic"}}},
		}, metav1.CreateOptions{})
		in.Must(err)
		in.Set(Version(1))
		if found := in.Refusal(in.Start("c1")).Found; !strings.Contains(found, "haptic-controller-0") {
			t.Errorf("found %q", found)
		}
	})
}

// The template can name HAPTIC's Lease before or after the controller starts. A Lease that is no
// longer renewed is taken over regardless of its timestamps, which is how an upgrade works.
func TestPreflight_DetectsForeignLeaseHolderByRenewals(t *testing.T) {
	effort.SkipIfShort(t)
	Install(t, func(t *testing.T, in *Installation) {
		left := abandonedLease(1, 15)
		renew := func() {
			ahead := metav1.NewMicroTime(time.Now().Add(time.Hour))
			left.Spec.RenewTime = &ahead
		}
		*left.Spec.HolderIdentity = "haptic-controller-7d9f"
		renew()
		in.CreateLease(left)
		p := in.Start("c1")
		Pass(10 * time.Second)
		in.Set(Version(1))
		Pass(time.Second)
		left = in.Lease("web-leader")
		renew()
		in.Update(left)
		if found := in.Refusal(p).Found; !strings.Contains(found, *left.Spec.HolderIdentity) {
			t.Errorf("found %q", found)
		}
		in.Start("c2")
		Pass(time.Minute)
		if !in.Leading("c2") {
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
		// EditOpenAPI modifies the document, in case it can be read.
		editOpenAPI func(map[string]any)
		// requestErr returns the error of a request, or nil to allow it.
		requestErr func(c fakeapi.Call, since time.Duration) error
		within     time.Duration
	}{
		{
			name: "reading OpenAPI is forbidden", editOpenAPI: controller.AsHAPTIC,
			requestErr: func(c fakeapi.Call, _ time.Duration) error {
				if c.Name == OpenAPIPath {
					return apierrors.NewForbidden(schema.GroupResource{}, c.Name, nil)
				}
				return nil
			},
			within: 5 * time.Second,
		},
		{
			name: "OpenAPI is never available", editOpenAPI: controller.AsHAPTIC,
			requestErr: func(c fakeapi.Call, _ time.Duration) error {
				if c.Name == OpenAPIPath {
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
			Install(t, func(t *testing.T, in *Installation) {
				in.EditOpenAPI = tc.editOpenAPI
				began := time.Now()
				in.Server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
					return tc.requestErr(c, time.Since(began))
				}})
				in.Set(Version(1))
				p := in.Start("c1")
				Pass(tc.within)
				select {
				case <-p.Done:
					t.Fatalf("the controller ended: %v", p.Err)
				default:
				}
				if !in.Leading("c1") {
					t.Errorf("the controller does not lead after %s", tc.within)
				}
			})
		})
	}
}

// The OpenAPI schema is published a moment after the CRD is created.
func TestPreflight_WaitsForOpenAPISchema(t *testing.T) {
	effort.SkipIfShort(t)
	Install(t, func(t *testing.T, in *Installation) {
		began := time.Now()
		in.EditOpenAPI = func(document map[string]any) {
			if time.Since(began) < 12*time.Second {
				document["components"] = map[string]any{}
				return
			}
			controller.AsHAPTIC(document)
		}
		in.AddPod()
		in.Set(Version(1))
		if found := in.Refusal(in.Start("c1")).Found; !strings.Contains(found, "haproxytemplateconfigs.haproxy-haptic.org prune unknown fields") {
			t.Errorf("found %q", found)
		}
	})
}
