package dryrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// This file has all requests to the cluster. The manifests cannot make it read other objects, except the CRDs of the Gateway API.

// readCluster reads the installed template, the objects that it watches, and the served checkpoint.
func (r *run) readCluster(ctx context.Context) (id objectID, current inputs, err error) {
	installed, err := r.installedTemplate(ctx)
	if err != nil {
		return id, current, err
	}

	id = idOf(installed)
	current.objects = map[objectID]*object{id: installed}
	current.template, err = decodeTemplate(installed)
	if err != nil {
		return id, current, err
	}

	for _, w := range watchesOf(current.template) {
		if w.hasStandIns() {
			continue
		}
		if err := r.readWatch(ctx, w, current.objects); err != nil {
			r.report.Skip("watched resource %q: %v", w.name, err)
			r.lacksInputs = true
		}

		r.readWatches = append(r.readWatches, w)
	}

	if err := r.readServed(ctx, current.template); err != nil {
		r.report.Skip("the served routes and the owners of their hosts: %v", err)
		r.lacksInputs = true
	}

	r.noteAbsentKinds()
	return id, current, nil
}

func (r *run) installedTemplate(ctx context.Context) (*object, error) {
	templates, err := r.list(ctx, templateKind, "haproxytemplateconfigs", r.Namespace, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	return r.chooseTemplate(templates, "namespace "+r.Namespace)
}

func (r *run) readWatch(ctx context.Context, w watch, into map[objectID]*object) error {
	described, err := r.discover(ctx, w)
	watched, _ := model.WatchedKind(w.name)
	switch {
	case apierrors.IsNotFound(err) && gateway.IsPolicyWatch(w.name):
		return nil
	case apierrors.IsNotFound(err) && watched.Optional:
		r.absentKinds = append(r.absentKinds, watched)
		return nil
	}
	if err != nil {
		return fmt.Errorf("API discovery: %w", err)
	}

	r.resources[w.resource] = described
	namespaces := w.Namespaces
	if !described.Namespaced || w.hasNamespace(anyNamespace) {
		namespaces = []string{metav1.NamespaceAll}
	}

	kind := schema.GroupVersionKind{Group: w.resource.Group, Version: cmp.Or(described.Version, w.resource.Version), Kind: described.Kind}
	for _, namespace := range namespaces {
		objects, err := r.list(ctx, kind, w.Resources, namespace, metav1.ListOptions{
			LabelSelector: w.LabelSelector,
			FieldSelector: w.FieldSelector,
		})
		if err != nil {
			return err
		}

		for _, o := range objects {
			into[idOf(o)] = o
		}
	}
	return nil
}

// discover finds a policy in any version, as the controller does.
func (r *run) discover(ctx context.Context, w watch) (metav1.APIResource, error) {
	if gateway.IsPolicyWatch(w.name) {
		return r.Cluster.DiscoverAnyVersion(ctx, w.resource)
	}
	return r.Cluster.Discover(ctx, w.resource)
}

func (r *run) list(
	ctx context.Context, kind schema.GroupVersionKind, resource, namespace string, options metav1.ListOptions,
) ([]*object, error) {
	items, err := r.Cluster.ListSelected(ctx, kind.GroupVersion(), namespace, resource, options)
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", resource, err)
	}

	objects := make([]*object, len(items))
	for i, item := range items {
		o := &object{}
		if err := utiljson.Unmarshal(item, &o.Object); err != nil {
			return nil, fmt.Errorf("decoding %s: %w", resource, manifests.DecodeError(err))
		}

		o.SetGroupVersionKind(kind)
		o.SetManagedFields(nil)
		objects[i] = o
	}
	return objects, nil
}

// removeCRDDefaults removes the fields that a newer CRD of the Gateway API adds to every object, as the controller does.
func (r *run) removeCRDDefaults(ctx context.Context, all ...inputs) {
	for _, kind := range model.InputKinds {
		var objects []*object
		for _, in := range all {
			for id, o := range in.objects {
				if id.Group == model.GatewayGroup && id.Kind == kind.Name && len(gateway.UnknownFields(o.Object)) > 0 {
					objects = append(objects, o)
				}
			}
		}
		if r.Cluster == nil || len(objects) == 0 {
			continue
		}

		var crd map[string]any
		name := kind.GroupVersionResource().GroupResource().String()
		raw, err := r.Cluster.GetRaw(ctx, apiextensionsv1.SchemeGroupVersion, "", "customresourcedefinitions", name)
		if err := cmp.Or(err, utiljson.Unmarshal(raw, &crd)); err != nil {
			r.report.Skip("the %s objects with unknown fields, which seem closed but may only have the defaults of a newer CRD: %v", kind.Name, err)
			r.lacksInputs = true
			continue
		}

		openAPI := gateway.SchemaOf(crd, kind.Version)
		for _, o := range objects {
			gateway.RemoveDefaults(o.Object, openAPI)
		}
	}
}

// readServed sets r.served and r.owners from the intent's checkpoint or, until that is stored, from the newest one.
func (r *run) readServed(ctx context.Context, template *v1alpha1.HAProxyTemplateConfig) error {
	defer r.Cluster.FocusOn()()
	stored, err := r.Cluster.VerifyWithoutSecrets(ctx, r.Namespace)
	if err != nil {
		return err
	}

	for _, intent := range stored.Intents {
		checkpoints := stored.CheckpointsOf(intent)
		if intent.Name != template.Name || len(checkpoints) == 0 {
			continue
		}

		found, err := stored.Find(cmp.Or(intent.Status.Checkpoint, checkpoints[0].Name))
		if err != nil {
			return err
		}

		r.servedView = found.View
		restored, err := content.Restore(ctx, stored, found.View.Name)
		if err != nil {
			return err
		}

		r.served = restored.Output
		r.servedIsIntended = intent.Status.Checkpoint != ""
		lease := stored.Leases[intent].Intent
		r.rolledBack = lease.Inputs.Release == ""
		undone, isLast, err := newestUndone(ctx, stored, intent, template.Pin() != "")
		if err != nil {
			r.report.Skip("the owners of the hosts that a rollback has removed: %v", err)
			r.lacksInputs = true
		}

		// On resuming, the controller lets the owners in the undone output keep their hosts.
		r.owners = routes.OwnersOf(undone).With(routes.OwnersOf(r.served))
		r.undone = undone
		hasStoredObjects := lease.Inputs.Index != "" || lease.Inputs.KeptIndex() != ""
		switch {
		case lease.PinnedInputs() != nil:
			r.rendered = r.served
		case hasStoredObjects && isLast:
			r.rendered = cmp.Or(undone, r.served)
		}
		return nil
	}
	return errors.New("the fleet has no checkpoint")
}

// newestUndone returns the newest checkpoint that a rollback has undone, or nil. isLast is false if the rollback has also
// undone a later output, which has no checkpoint.
func newestUndone(
	ctx context.Context, stored *source.Report, view *views.DeploymentIntent, pinned bool,
) (_ *checkpoint.Output, isLast bool, _ error) {
	intent := stored.Leases[view].Intent
	if pinned && !intent.HasPlan() {
		return nil, false, errors.New("the intent cannot be read (requires permission to list leases)")
	}

	undone := intent.Undone()
	for i, entry := range undone {
		for _, c := range stored.CheckpointsOf(view) {
			if c.Status.Checksum != entry.Checksum || c.Status.Position == views.PositionUnpromoted {
				continue
			}

			restored, err := content.Restore(ctx, stored, c.Name)
			if err != nil {
				return nil, false, err
			}
			return restored.Output, i == 0, nil
		}
	}
	return nil, len(undone) == 0, nil
}

// noteStatus reports if the fleet does not run its installed template.
func (r *run) noteStatus(installed *v1alpha1.HAProxyTemplateConfig) {
	if installed.Pin() != "" {
		r.report.assume("The fleet is resumed. While it is pinned, no change takes effect.")
	}
	validated := meta.FindStatusCondition(installed.Status.Conditions, v1alpha1.ConditionValidated)
	if validated != nil && validated.Status == metav1.ConditionFalse {
		r.report.Skip("the effect on the running configuration, because the installed template is not validated (%s)", validated.Reason)
	}
}
