package dryrun

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/jsonmergepatch"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/routes/standin"
)

// applyFiles returns the objects after applying the new manifests (r.Files), and deleting the objects that only the
// previous manifests (r.Base) have.
func (r *run) applyFiles(current map[objectID]*object) (proposed inputs, err error) {
	base := byID(r.Base.Objects)
	proposed = inputs{objects: maps.Clone(current), deleted: sets.KeySet(base)}
	for _, o := range r.Files.Objects {
		id := idOf(o)
		proposed.deleted.Delete(id)
		proposed.objects[id], err = applied(o, base[id], current[id], r.Now)
		if err != nil {
			return proposed, err
		}
	}

	maps.DeleteFunc(proposed.objects, func(id objectID, _ *object) bool { return proposed.isDeleted(id) })
	return proposed, nil
}

// serverFields are ignored in a manifest. For example, an early creationTimestamp must not win a host.
var serverFields = [][]string{
	{"status"}, {"metadata", "uid"}, {"metadata", "creationTimestamp"}, {"metadata", "deletionTimestamp"},
	{"metadata", "generation"}, {"metadata", "resourceVersion"},
}

// applied returns the object that applying a manifest would store. Like kubectl apply, it merges three versions:
//   - manifest is the new manifest. Its fields are set.
//   - base is the previous manifest, or nil. Fields that were applied before and are now omitted are removed (see lastApplied).
//   - live is the existing object, or nil for a new one. Its other fields are kept.
func applied(manifest, base, live *object, now time.Time) (*object, error) {
	merged, err := merge(manifest, base, cmp.Or(live, &object{Object: map[string]any{}}))
	if err != nil { // the error can quote a Secret
		return nil, fmt.Errorf("the fields of %s cannot be merged; check their types", display.Printable(idOf(manifest).String()))
	}
	return withServerFields(merged, live, now), nil
}

// withServerFields sets the fields of o that the API server owns or defaults. live is nil for a new object.
func withServerFields(o, live *object, now time.Time) *object {
	if live == nil {
		live = &object{}
		live.SetUID("00000000-0000-0000-0000-000000000000")
		live.SetCreationTimestamp(metav1.NewTime(now))
		live.SetGeneration(1)
	}

	for _, path := range serverFields {
		unstructured.RemoveNestedField(o.Object, path...)
		if value, found, _ := unstructured.NestedFieldNoCopy(live.Object, path...); found {
			_ = unstructured.SetNestedField(o.Object, value, path...) // the render reports malformed metadata
		}
	}

	if spec, ok := o.Object["spec"].(map[string]any); ok && o.GroupVersionKind() == serviceKind {
		setServiceDefaults(spec, live)
	}
	if o.GroupVersionKind() == namespaceKind {
		o.SetLabels(labels.Merge(o.GetLabels(), labels.Set{corev1.LabelMetadataName: o.GetName()}))
	}
	return o
}

// merge patches live as kubectl apply does for a custom resource. Lists are replaced.
func merge(manifest, base, live *object) (*object, error) {
	previous, previousErr := lastApplied(base, live)
	next, nextErr := json.Marshal(manifest.Object)
	current, currentErr := json.Marshal(live.Object)
	patch, patchErr := jsonmergepatch.CreateThreeWayJSONMergePatch(previous, next, current)
	raw, err := jsonpatch.MergePatch(current, patch)

	merged := &object{}
	return merged, cmp.Or(previousErr, nextErr, currentErr, patchErr, err, utiljson.Unmarshal(raw, &merged.Object))
}

// lastApplied returns the fields that were applied before: those in kubectl's last-applied annotation and those in base.
// If neither exists, it returns all fields of live, so that the removal of a protection is not missed.
func lastApplied(base, live *object) ([]byte, error) {
	recorded := []byte(live.GetAnnotations()[corev1.LastAppliedConfigAnnotation])
	var fields map[string]any
	isRecorded := json.Unmarshal(recorded, &fields) == nil && fields != nil
	if isRecorded && base == nil {
		return recorded, nil
	}

	previous, err := json.Marshal(cmp.Or(base, live).Object)
	if err != nil || !isRecorded {
		return previous, err
	}
	return jsonpatch.MergePatch(recorded, previous)
}

// setServiceDefaults sets the fields that the API server would.
func setServiceDefaults(spec map[string]any, live *object) {
	setDefault := func(in map[string]any, key string, value any) {
		if isUnset := in[key] == nil || in[key] == "" || in[key] == int64(0); isUnset && value != nil {
			in[key] = value
		}
	}
	liveSpec, _, _ := unstructured.NestedMap(live.Object, "spec")

	setDefault(spec, "type", string(corev1.ServiceTypeClusterIP))
	setDefault(spec, "sessionAffinity", string(corev1.ServiceAffinityNone))
	if spec["type"] != string(corev1.ServiceTypeExternalName) {
		setDefault(spec, "clusterIP", liveSpec["clusterIP"])
		setDefault(spec, "clusterIP", standin.ClusterIP)
		setDefault(spec, "internalTrafficPolicy", string(corev1.ServiceInternalTrafficPolicyCluster))
	}
	if spec["type"] == string(corev1.ServiceTypeLoadBalancer) {
		setDefault(spec, "allocateLoadBalancerNodePorts", true)
	}
	if spec["type"] == string(corev1.ServiceTypeLoadBalancer) || spec["type"] == string(corev1.ServiceTypeNodePort) || spec["externalIPs"] != nil {
		setDefault(spec, "externalTrafficPolicy", string(corev1.ServiceExternalTrafficPolicyCluster))
	}

	for _, assigned := range []string{"clusterIPs", "ipFamilies", "ipFamilyPolicy", "healthCheckNodePort", "sessionAffinityConfig"} {
		setDefault(spec, assigned, liveSpec[assigned])
	}

	nodePorts := map[string]any{} // by the name of the port
	for _, port := range portsOf(liveSpec) {
		nodePorts[fmt.Sprint(port["name"])] = port["nodePort"]
	}

	for _, port := range portsOf(spec) {
		setDefault(port, "protocol", string(corev1.ProtocolTCP))
		setDefault(port, "targetPort", port["port"])
		setDefault(port, "nodePort", nodePorts[fmt.Sprint(port["name"])])
	}
}

func portsOf(spec map[string]any) (ports []map[string]any) {
	items, _ := spec["ports"].([]any)
	for _, item := range items {
		if port, ok := item.(map[string]any); ok {
			ports = append(ports, port)
		}
	}
	return ports
}
