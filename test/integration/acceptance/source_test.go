//go:build integration

package acceptance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// sourceName is the name of the template's critical httpResource.
	sourceName = "source"
	// sourceText is the response body while the source is available.
	sourceText = "the source"
)

// criticalSource serves a critical HTTP resource. While it is broken, a controller that has never
// fetched the resource cannot render. A controller that has fetched it keeps using its cached
// copy.
type criticalSource struct {
	server *httptest.Server
	broken atomic.Bool
}

// newCriticalSource starts the server on the loopback interface, which all pods of the development
// cluster share.
func newCriticalSource(t *testing.T) *criticalSource {
	t.Helper()
	c := &criticalSource{}
	c.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if c.broken.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		// If the write fails, the controller retries.
		_, _ = io.WriteString(w, sourceText)
	}))
	t.Cleanup(c.server.Close)
	return c
}

// patch returns a JSON patch that puts the server's URL into the template.
func (c *criticalSource) patch() string {
	return fmt.Sprintf(`[{"op": "replace", "path": "/spec/httpResources/%s/url", "value": %q}]`, sourceName, c.server.URL)
}

func (c *criticalSource) repair() { c.broken.Store(false) }

// cause returns the render error of a controller that has never fetched the resource.
func (c *criticalSource) cause() string {
	return fmt.Sprintf("critical httpResource %q (%s): never fetched: unexpected HTTP status 503", sourceName, c.server.URL)
}

// blockSource breaks the source and waits until the leader notices. The leader keeps rendering
// from its cached copy, but a controller that starts from now on cannot render.
func (s *scenario) blockSource() {
	s.t.Helper()
	leader := s.awaitLeader(nil)
	s.source.broken.Store(true)
	s.await("the leader reports that the HTTP resource is stale", func(ctx context.Context) error {
		template, err := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(s.namespace).Get(ctx, templateName, metav1.GetOptions{})
		if err == nil && !meta.IsStatusConditionFalse(template.Status.Conditions, v1alpha1.ConditionHTTPResources) {
			err = errors.New("the condition is not False")
		}
		return err
	})
	if err := s.wantSample(s.t.Context(), leader, blockedMetric+" 0"); err != nil {
		s.t.Errorf("the leader should keep rendering from its cached copy: %v", err)
	}
}

// setInput sets one key of the ConfigMap that the template reads.
func (s *scenario) setInput(key, value string) {
	s.t.Helper()
	s.setInputs(map[string]any{key: value})
}

// setInputs sets several keys at once. A nil value removes the key.
func (s *scenario) setInputs(data map[string]any) {
	s.t.Helper()
	patch, err := json.Marshal(map[string]any{"data": data})
	if err != nil {
		s.t.Fatal(err)
	}
	_, err = s.core.CoreV1().ConfigMaps(s.namespace).Patch(s.t.Context(), "inputs", types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
}
