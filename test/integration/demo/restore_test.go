//go:build integration

package demo

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/test/docs"
)

// derivedResources are the resources that Kubernetes recreates from other objects.
var derivedResources = []string{"pods", "replicasets.apps", "endpoints", "endpointslices.discovery.k8s.io", "events", "events.events.k8s.io", "controllerrevisions.apps"}

// TestRestore_NamespaceAsDocumented deletes the fleet's namespace and restores it as the Velero
// command in docs/tasks/backup-and-restore.md would. It emulates Velero, which would need object storage and
// container images.
func TestRestore_NamespaceAsDocumented(t *testing.T) {
	excluded, selector := veleroFilters(t)
	backup := backUp(t, append(excluded, derivedResources...), selector)
	kube(t, "delete", "namespace", fleet)
	kube(t, "create", "namespace", fleet)
	kube(t, "create", "-f", backup)
	eventually(t, "the newest checkpoint is recoverable", recoverable)
	for _, c := range documentedCommands(t, docs.UnderHeading("backup-and-restore.md", "Check the result")) {
		eventually(t, c.Line, func(ctx context.Context) error { return tryDocumented(ctx, "../../..", c.Line) })
	}
	// One proxy is enough for a checkpoint, but the next test needs the whole fleet.
	awaitTwoPods(t, fleet, "holdfast-proxy")
}

// veleroFilters returns the excluded resources and the label selector of the documented Velero
// command.
func veleroFilters(t *testing.T) (excluded []string, selector string) {
	t.Helper()
	const restore = "velero restore create "
	command := docs.Find(t, func(c docs.Command) bool { return strings.HasPrefix(c.Line, restore) })[0]
	flags := pflag.NewFlagSet("velero", pflag.ContinueOnError)
	flags.String("from-backup", "", "")
	flags.String("include-namespaces", "", "")
	flags.StringVar(&selector, "selector", "", "")
	flags.StringSliceVar(&excluded, "exclude-resources", nil, "")
	if err := flags.Parse(strings.Fields(strings.ReplaceAll(strings.TrimPrefix(command.Line, restore), "'", ""))); err != nil {
		t.Fatal(err)
	}
	return excluded, selector
}

// backUp writes the objects of the fleet's namespace to a file, in the form in which Velero
// restores them: without UIDs, owner references and status.
func backUp(t *testing.T, excluded []string, selector string) string {
	t.Helper()
	kinds := strings.Fields(kube(t, "api-resources", "--namespaced", "--verbs=list,create", "-o", "name"))
	kinds = slices.DeleteFunc(kinds, func(kind string) bool { return slices.Contains(excluded, kind) })
	var list unstructured.UnstructuredList
	if err := json.Unmarshal([]byte(kube(t, "get", strings.Join(kinds, ","), "-n", fleet, "-l", selector, "-o", "json")), &list); err != nil {
		t.Fatal(err)
	}
	list.Items = slices.DeleteFunc(list.Items, func(item unstructured.Unstructured) bool {
		// Kubernetes creates these in every namespace.
		return item.GetName() == "kube-root-ca.crt" || item.GetKind() == "ServiceAccount" && item.GetName() == "default"
	})
	for _, item := range list.Items {
		if item.GetKind() == "Lease" {
			t.Fatalf("the documented command restores Lease %s, so a former leader or its report would come back", item.GetName())
		}
		for _, field := range []string{"uid", "resourceVersion", "creationTimestamp", "generation", "ownerReferences", "managedFields"} {
			unstructured.RemoveNestedField(item.Object, "metadata", field)
		}
		unstructured.RemoveNestedField(item.Object, "status")
		for _, field := range []string{"clusterIP", "clusterIPs"} {
			unstructured.RemoveNestedField(item.Object, "spec", field)
		}
	}
	raw, err := list.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "backup.json")
	if err := os.WriteFile(file, raw, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
