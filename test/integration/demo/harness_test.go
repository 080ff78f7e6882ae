//go:build integration

package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	fleet = "edge"
	web   = "web"
	// settleTimeout limits how long a test waits for the fleet to converge. Some steps wait for
	// the leader's verification, which runs once a minute, or for a proxy to drain.
	settleTimeout = 3 * time.Minute
)

func cluster(ctx context.Context, args ...string) *exec.Cmd {
	return owncluster.Command(ctx, "devcluster", args...)
}

func tryKube(ctx context.Context, args ...string) (string, error) {
	return owncluster.Output(cluster(ctx, append([]string{"kubectl"}, args...)...))
}

func kube(t *testing.T, args ...string) string {
	t.Helper()
	out, err := tryKube(t.Context(), args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// execInCluster runs a command in the cluster's network, where pod addresses are reachable.
func execInCluster(ctx context.Context, args ...string) (string, error) {
	return owncluster.Output(cluster(ctx, append([]string{"exec", "--"}, args...)...))
}

func eventually(t *testing.T, what string, check func(ctx context.Context) error) {
	t.Helper()
	owncluster.Eventually(t, what, settleTimeout, check)
}

// filesOf returns the JSON of a checkpoint with all its files and certificates.
func filesOf(ctx context.Context, namespace, name string) (string, error) {
	path := "/apis/" + views.SchemeGroupVersion.String() + "/namespaces/" + namespace + "/retainedcheckpoints/" + name + "/files"
	return tryKube(ctx, "get", "--raw", path)
}

// completeCheckpoint returns a checkpoint with all its files and certificates.
func completeCheckpoint(ctx context.Context, namespace, name string) (*views.RetainedCheckpoint, error) {
	out, err := filesOf(ctx, namespace, name)
	if err != nil {
		return nil, err
	}
	complete := &views.RetainedCheckpoint{}
	return complete, json.Unmarshal([]byte(out), complete)
}

// completeViews returns a JSON List of the intents and the complete checkpoints of a namespace.
func completeViews(ctx context.Context, namespace string) (string, error) {
	out, err := tryKube(ctx, "-n", namespace, "get", "retainedcheckpoints,deploymentintents", "-o", "json")
	if err != nil {
		return "", err
	}
	var list struct{ Items []json.RawMessage }
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		return "", fmt.Errorf("decoding views: %w", err)
	}

	for i, item := range list.Items {
		var view metav1.PartialObjectMetadata
		if err := json.Unmarshal(item, &view); err != nil {
			return "", fmt.Errorf("decoding a view: %w", err)
		}
		if view.Kind != "RetainedCheckpoint" {
			continue
		}
		complete, err := filesOf(ctx, namespace, view.Name)
		if err != nil {
			return "", err
		}
		list.Items[i] = json.RawMessage(complete)
	}
	encoded, err := json.Marshal(list)
	return string(encoded), err
}

func checkpoints(ctx context.Context) ([]views.RetainedCheckpoint, error) {
	out, err := tryKube(ctx, "-n", fleet, "get", "retainedcheckpoints", "-o", "json")
	if err != nil {
		return nil, err
	}
	var list views.RetainedCheckpointList
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		return nil, fmt.Errorf("decoding checkpoints: %w", err)
	}
	return list.Items, nil
}

func newest(ctx context.Context) (*views.RetainedCheckpoint, error) {
	items, err := checkpoints(ctx)
	if err != nil {
		return nil, err
	}
	for i := range items {
		if items[i].Status.Position == views.PositionNewest {
			return completeCheckpoint(ctx, fleet, items[i].Name)
		}
	}
	return nil, fmt.Errorf("none of %d checkpoints is the newest", len(items))
}

// verdictsKnown returns an error while the API server is still verifying a checkpoint. After a
// restart, it serves before it has all verdicts.
func verdictsKnown(ctx context.Context) error {
	items, err := checkpoints(ctx)
	for i := range items {
		if owncluster.Condition(items[i].Status.Conditions, views.ConditionVerified).Reason == "Verifying" {
			return fmt.Errorf("checkpoint %s is still being verified", items[i].Name)
		}
	}
	return err
}

// mustNewest returns the newest checkpoint, once it has been verified.
func mustNewest(t *testing.T) *views.RetainedCheckpoint {
	t.Helper()
	eventually(t, "all verdicts are known", verdictsKnown)
	found, err := newest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return found
}

type pod struct {
	Name, UID, IP string
	Ready         bool
}

func proxies(ctx context.Context) ([]pod, error) {
	out, err := tryKube(ctx, "-n", fleet, "get", "pods", "-l", "app.kubernetes.io/name=holdfast-proxy", "-o",
		`jsonpath={range .items[?(@.status.podIP)]}{.metadata.name} {.metadata.uid} {.status.podIP} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}`)
	if err != nil {
		return nil, err
	}
	var found []pod
	for line := range strings.Lines(out) {
		fields := strings.Fields(line)
		if len(fields) == 4 {
			found = append(found, pod{Name: fields[0], UID: fields[1], IP: fields[2], Ready: fields[3] == "True"})
		}
	}
	return found, nil
}

// fetch requests a host from a proxy, follows redirects to HTTPS, and returns the body.
func fetch(ctx context.Context, p pod, host string) (string, error) {
	return execInCluster(ctx, "curl", "-sS", "--fail", "--max-time", "5", "--insecure", "--location",
		"--connect-to", host+":80:"+p.IP+":8080", "--connect-to", host+":443:"+p.IP+":8443", "http://"+host+"/")
}
