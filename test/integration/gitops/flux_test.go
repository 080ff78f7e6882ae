//go:build integration

package gitops

import (
	"slices"
	"testing"
	"time"

	"github.com/fluxcd/cli-utils/pkg/kstatus/polling"
	"github.com/fluxcd/cli-utils/pkg/kstatus/polling/clusterreader"
	"github.com/fluxcd/cli-utils/pkg/kstatus/polling/engine"
	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/normalize"
	"github.com/fluxcd/pkg/ssa/utils"
	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	fluxGroup         = "kustomize.toolkit.fluxcd.io"
	fluxManager       = "kustomize-controller"
	fluxNamespace     = "flux-system"
	kustomizationName = "holdfast"
)

var waitOptions = ssa.WaitOptions{Interval: 3 * time.Second, Timeout: waitLimit, FailFast: true}

// flux makes the calls that kustomize-controller makes for a Kustomization with wait and prune enabled.
type flux struct{ manager *ssa.ResourceManager }

func newFlux(t *testing.T) flux {
	t.Helper()
	log.SetLogger(logr.Discard())
	c, err := client.New(owncluster.Config(t), client.Options{})
	must(t, err)
	poller := polling.NewStatusPoller(c, c.RESTMapper(), polling.Options{
		ClusterReaderFactory: engine.ClusterReaderFactoryFunc(clusterreader.NewDirectClusterReader),
	})
	return flux{ssa.NewResourceManager(c, poller, ssa.Owner{Field: fluxManager, Group: fluxGroup})}
}

// apply applies the objects, and undoes manual edits of them. It returns the names of the objects that it changed.
func (f flux) apply(t *testing.T, objects ...*unstructured.Unstructured) []string {
	t.Helper()
	must(t, normalize.UnstructuredList(objects))
	f.manager.SetOwnerLabels(objects, kustomizationName, fluxNamespace)
	options := ssa.DefaultApplyOptions()
	options.IfNotPresentSelector = map[string]string{fluxGroup + "/ssa": "IfNotPresent"}
	options.Cleanup.Annotations = []string{corev1.LastAppliedConfigAnnotation}
	// Each name is a prefix, so "kubectl" would also match a field manager "kubectl-retained".
	options.Cleanup.FieldManagers = []ssa.FieldManager{
		{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationApply},
		{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationUpdate},
		{Name: "before-first-apply", OperationType: metav1.ManagedFieldsOperationUpdate},
		{Name: fluxManager, OperationType: metav1.ManagedFieldsOperationUpdate},
	}
	result, err := f.manager.ApplyAllStaged(t.Context(), objects, options)
	must(t, err)
	var changed []string
	for _, entry := range result.Entries {
		if entry.Action != ssa.UnchangedAction && entry.Action != ssa.SkippedAction {
			changed = append(changed, entry.Subject)
		}
	}
	return changed
}

// wait returns nil once all objects are healthy, and an error as soon as one has stalled.
func (f flux) wait(objects ...*unstructured.Unstructured) error {
	return f.manager.Wait(objects, waitOptions)
}

// prune deletes objects that were removed from Git, unless they forbid that, and waits until they are gone.
func (f flux) prune(t *testing.T, objects ...*unstructured.Unstructured) {
	t.Helper()
	options := ssa.DefaultDeleteOptions()
	options.Inclusions = f.manager.GetOwnerLabels(kustomizationName, fluxNamespace)
	options.Exclusions = map[string]string{fluxGroup + "/prune": "disabled"}
	changes, err := f.manager.DeleteAll(t.Context(), objects, options)
	must(t, err)

	actions := changes.ToMap()
	isSkipped := func(o *unstructured.Unstructured) bool { return actions[utils.FmtUnstructured(o)] == ssa.SkippedAction }
	must(t, f.manager.WaitForTermination(slices.DeleteFunc(slices.Clone(objects), isSkipped), waitOptions))
}
