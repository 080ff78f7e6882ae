//go:build integration

package demo

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/docs"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// TestFleetCA_ManualRotationNeedsNoRestart replaces the fleet's CA with the command in
// docs/tasks/keys.md. Controllers and agents must both get new certificates, and changes must reach
// every proxy again, without any restart.
func TestFleetCA_ManualRotationNeedsNoRestart(t *testing.T) {
	effort.Require(t, effort.Nightly)
	bundle := func(ctx context.Context, secret string) (string, error) {
		return tryKube(ctx, "-n", fleet, "get", "secret", secret, "-o", `jsonpath={.data.ca\.crt}`)
	}
	earlier, err := bundle(t.Context(), "holdfast-agent-identity")
	if err != nil {
		t.Fatal(err)
	}
	before := restartCounts(t)
	began := time.Now()
	for _, c := range documentedCommands(t, docs.UnderHeading("keys.md", "Replace a CA")) {
		runDocumented(t, "../../..", c.Text)
	}
	eventually(t, "controllers and agents trust the same new CA", func(ctx context.Context) error {
		agents, err := bundle(ctx, "holdfast-agent-identity")
		controllers, problem := bundle(ctx, "holdfast-controller-identity")
		if err := errors.Join(err, problem); err != nil {
			return err
		}
		if agents == earlier || agents != controllers {
			return errors.New("the CA bundles differ or are unchanged")
		}
		return nil
	})
	kube(t, "-n", web, "create", "ingress", "rotated", "--class=holdfast", "--rule=rotated.example/*=blog:http")
	defer func() {
		kube(t, "-n", web, "delete", "ingress", "rotated")
		awaitNotServed(t, "rotated.example")
	}()
	for _, blogs := range []int{2, 1} {
		kube(t, "-n", web, "scale", "deployment/blog", fmt.Sprintf("--replicas=%d", blogs))
		eventually(t, "a change is served by every proxy", func(ctx context.Context) error { return wantBackendPods(ctx, "rotated.example", blogs) })
	}
	fmt.Printf("fleet CA rotation: replaced the CA and served two changes within %.0f s\n", time.Since(began).Seconds())
	if after := restartCounts(t); after != before {
		t.Errorf("pods were replaced or restarted:\n%s\nbefore:\n%s", after, before)
	}
}

// restartCounts lists the UIDs of the controller and proxy pods with their containers' restart
// counts.
func restartCounts(t *testing.T) string {
	t.Helper()
	return kube(t, "-n", fleet, "get", "pods", "-l", "app.kubernetes.io/name in (holdfast-controller,holdfast-recovery,holdfast-proxy)", "-o",
		`go-template={{range .items}}{{.metadata.uid}}{{range .status.initContainerStatuses}} {{.restartCount}}{{end}}{{range .status.containerStatuses}} {{.restartCount}}{{end}}{{"\n"}}{{end}}`)
}
