package status

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/holdfast-project/holdfast/internal/render/watches"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestGatewayWriter_ChecksTerm(t *testing.T) {
	for firstError, wantWrite := range map[error]bool{fencing.ErrFenced: false, errors.New("timeout"): true} {
		synctest.Test(t, func(t *testing.T) {
			config := &v1alpha1.GatewayAPI{Class: "holdfast"}
			class := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"controllerName": config.ControllerName()}}}
			class.SetGroupVersionKind(resourceOf(model.KindClass).GroupVersion().WithKind(model.KindClass))
			class.SetName(config.Class)
			class.SetResourceVersion("1")
			client := dynamicfake.NewSimpleDynamicClient(runtime.NewScheme(), class)

			results := make(chan error, 1)
			results <- firstError
			close(results)
			w := NewGatewayWriter(watches.New(t.Context(), watches.Config{Client: client}), nil, func(context.Context) error { return <-results })
			w.Set(&gateway.Status{Config: config})
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			w.Run(ctx)

			if got := slices.ContainsFunc(client.Actions(), func(a clienttesting.Action) bool { return a.GetVerb() == "patch" }); got != wantWrite {
				t.Errorf("after the error %q: written = %t, want %t", firstError, got, wantWrite)
			}
		})
	}
}
