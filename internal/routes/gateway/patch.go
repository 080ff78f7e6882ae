package gateway

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// These are the CRDs' limits for the entries of all controllers together.
const maxParents, maxAncestors = 32, 16

// ownConditions are the types that are removed when they no longer apply.
var ownConditions = []any{accepted, programmed, resolvedRefs, "PartiallyInvalid", "Conflicted", "OverlappingTLSConfig"}

// jsonObject is a JSON object. Statuses are merged as JSON, so that foreign entries keep the fields that this release lacks.
type jsonObject = map[string]any

// Watched has the Gateways and ListenerSets that a fleet can see, including those of other fleets.
type Watched struct {
	// Namespaces is as in Parents.
	Namespaces []string
	// Get returns an object, or nil.
	Get func(model.Object) *unstructured.Unstructured
}

// Patch returns a merge patch for the status of a stored object. It is empty if nothing must be written.
//
// A fleet owns the entries in status.parents that have its controller name and a watched parent that gateways selects,
// or a ListenerSet of one. Status.Patch preserves all other entries and conditions, with their order and timestamps.
//
// A Gateway that leaves the fleet while there is no leader, or while the fleet is pinned, keeps its status. So do
// objects that are no longer watched, and the routes of a Gateway that an edit of gateways or class drops in that time.
func (s *Status) Patch(stored *unstructured.Unstructured, watched Watched, now time.Time) map[string]any {
	name := model.Object{Kind: stored.GetKind(), Namespace: stored.GetNamespace(), Name: stored.GetName()}
	p := patcher{stored: stored, now: now}
	desired := s.Objects[name]
	isOutdated := desired != nil && (desired.UID != stored.GetUID() || desired.Generation != stored.GetGeneration())
	switch {
	case s.Waiting.Has(name), isOutdated:
		return nil // the computed status does not describe the newest revision
	case name.Kind == model.KindClass:
		return p.class(s)
	case model.RoleOf(name.Kind) == model.RoleRoutes:
		return p.route(s, watched, desired)
	case model.RoleOf(name.Kind) == model.RoleGateways && desired != nil:
		return p.gateway(desired)
	case model.RoleOf(name.Kind) == model.RolePolicies:
		return p.policy(s, watched, desired)
	}
	return nil
}

// mayWriteEntry reports whether the fleet is responsible for the entry that a route's status has for a parent. The
// entry's controllerName is not enough to decide that, because all fleets of a class share it. No fleet serves a released
// parent, so any may remove its entries, which after an edit of the class have another controllerName.
func (s *Status) mayWriteEntry(entry jsonObject, parent model.Object, watched Watched) bool {
	controller, _ := entry["controllerName"].(string)
	if strings.HasPrefix(controller, v1alpha1.GatewayControllerPrefix) && isReleased(parent, watched) {
		return true
	}
	if controller != s.Config.ControllerName() {
		return false
	}

	byName := Parents{Config: s.Config, Namespaces: watched.Namespaces} // an entry stays the fleet's if its Gateway gets another class
	if parent.Kind != model.KindListenerSet {
		return byName.Has(parent)
	}

	set := watched.Get(parent)
	if set == nil {
		return byName.Has(parent)
	}

	// If a set has moved to a Gateway of another class, no fleet of this class would remove the entry otherwise.
	return slices.ContainsFunc(LinkOf(set.Object).Parents, func(name model.Object) bool {
		gw := watched.Get(name)
		hasOtherClass := gw != nil && LinkOf(gw.Object).Class != s.Config.Class
		return hasOtherClass || byName.Has(name)
	})
}

// IsUnclaimed reports whether a stored Gateway has the fleet's class but is not selected, and no controller has written
// the status for its current spec.
func (s *Status) IsUnclaimed(stored *unstructured.Unstructured) bool {
	gw := fromJSONObject[v1.Gateway](stored.Object)
	isCurrent := func(c metav1.Condition) bool { return c.Type == accepted && c.ObservedGeneration == gw.Generation }
	hasClass := string(gw.Spec.GatewayClassName) == s.Config.Class
	return hasClass && !s.Config.Selects(gw.Namespace, gw.Name) && !slices.ContainsFunc(gw.Status.Conditions, isCurrent)
}

// ReleasePatch is like Status.Patch, for a Gateway or a ListenerSet that has left the fleet. o is its last status.
// The patch is empty if another controller or fleet has already taken over.
func (o *ObjectStatus) ReleasePatch(stored *unstructured.Unstructured, now time.Time) map[string]any {
	status := fromJSONObject[v1.GatewayStatus](stored.Object["status"])
	written := meta.FindStatusCondition(o.Gateway.Conditions, accepted)
	hasNewWriter := slices.ContainsFunc(status.Conditions, func(c metav1.Condition) bool {
		// A ListenerSet can leave without a new generation, together with its Gateway.
		isRewritten := c.ObservedGeneration == o.Generation && (c.Reason != written.Reason || c.Message != written.Message)
		return c.Type == accepted && (isRewritten || c.ObservedGeneration > o.Generation)
	})
	isRecreated := stored.GetUID() != o.UID
	hasOtherAddresses := !reflect.DeepEqual(status.Addresses, o.Gateway.Addresses)
	if isRecreated || hasNewWriter || hasOtherAddresses {
		return nil
	}

	var pending v1.GatewayStatus
	for _, kind := range []string{accepted, programmed} {
		pending.Conditions = append(pending.Conditions, metav1.Condition{
			Type:    kind,
			Status:  metav1.ConditionUnknown,
			Reason:  string(v1.GatewayReasonPending),
			Message: releasedMessage(stored.GetKind()),
		})
	}
	return patcher{stored: stored, now: now}.gateway(&ObjectStatus{Gateway: &pending})
}

func releasedMessage(kind string) string {
	return "the " + kind + " has left its fleet, and waits for a controller"
}

// isReleased reports whether a parent still has the status of ReleasePatch. Only the message tells it from the CRD's default,
// which a recreated Gateway has while its fleet is pinned.
func isReleased(parent model.Object, watched Watched) bool {
	if model.RoleOf(parent.Kind) != model.RoleGateways {
		return false
	}

	stored := watched.Get(parent)
	released := jsonObject{"type": accepted, "message": releasedMessage(parent.Kind)}
	return stored != nil && find(items(stored.Object["status"], "conditions"), released, "type", "message") != nil
}

// patcher merges a desired status into that of one object.
type patcher struct {
	stored *unstructured.Unstructured
	now    time.Time
}

// class returns the patch for a GatewayClass. It uses no setting of the fleet but the name of its class, so that all
// fleets that share the class write the same status.
func (p patcher) class(s *Status) jsonObject {
	class := fromJSONObject[v1.GatewayClass](p.stored.Object)
	var status v1.GatewayClassStatus
	var refusal fault
	switch {
	case string(class.Spec.ControllerName) != s.Config.ControllerName():
		return nil
	case class.Name != s.Config.Class:
		refusal = newFault(v1.GatewayClassReasonUnsupported, "this controllerName belongs to the class %s; use that class", s.Config.Class)
	case class.Spec.ParametersRef != nil:
		refusal = newFault(v1.GatewayClassReasonInvalidParameters, "parametersRef is not supported, and Gateways are served without it; use the fleet's spec.ingress")
	default:
		for _, name := range SupportedFeatures {
			status.SupportedFeatures = append(status.SupportedFeatures, v1.SupportedFeature{Name: v1.FeatureName(name)})
		}
	}

	info := ObjectInfo{ObjectMeta: class.ObjectMeta}
	status.Conditions = []metav1.Condition{info.unless(accepted, refusal)}
	next := toJSONObject(&status)
	p.mergeConditions(p.status(), next)
	return p.changed(next, "conditions", "supportedFeatures")
}

// gateway returns the patch for a Gateway or a ListenerSet.
func (p patcher) gateway(desired *ObjectStatus) jsonObject {
	next := toJSONObject(desired.Gateway)
	p.mergeConditions(p.status(), next)
	for _, l := range items(next, "listeners") {
		p.mergeConditions(find(items(p.status(), "listeners"), l, "name"), l)
	}
	if desired.KeepsAddresses {
		next["addresses"] = p.status()["addresses"]
	}

	patch := p.changed(next, "conditions", "listeners", "addresses")
	if count := next["attachedListenerSets"]; count != p.status()["attachedListenerSets"] {
		patch["attachedListenerSets"] = count
	}
	return patch
}

// route merges the fleet's entries. desired is nil if the route was not an input. It then loses only the entries that
// no later render can confirm: those whose parent is not in the fleet, or is no longer in the route's parentRefs.
func (p patcher) route(s *Status, watched Watched, desired *ObjectStatus) jsonObject {
	isReplaced := func(entry jsonObject) bool {
		parent := parentOf(p.stored.GetNamespace(), fromJSONObject[v1.ParentReference](entry["parentRef"]))
		if !s.mayWriteEntry(entry, parent, watched) {
			return false
		}

		isInFleet := s.Objects[parent] != nil || s.Waiting.Has(parent)
		isInParentRefs := slices.ContainsFunc(items(p.stored.Object["spec"], "parentRefs"), func(ref jsonObject) bool {
			return reflect.DeepEqual(ref, entry["parentRef"])
		})
		return desired != nil || !isInFleet || !isInParentRefs
	}

	stored := items(p.status(), "parents")
	var entries []jsonObject
	for _, parent := range cmp.Or(desired, &ObjectStatus{}).Parents {
		entry := toJSONObject(&parent)
		p.mergeConditions(find(stored, entry, "controllerName", "parentRef"), entry)
		entries = append(entries, entry)
	}

	merged := mergeList(stored, entries, isReplaced, "controllerName", "parentRef")
	return p.changed(jsonObject{"parents": merged[:min(len(merged), maxParents)]}, "parents")
}

// policy merges the fleet's entries. desired is nil if the policy was not an input.
func (p patcher) policy(s *Status, watched Watched, desired *ObjectStatus) jsonObject {
	isReplaced := func(entry jsonObject) bool {
		ancestor := parentOf(p.stored.GetNamespace(), fromJSONObject[v1.ParentReference](entry["ancestorRef"]))
		return s.mayWriteEntry(entry, ancestor, watched)
	}

	stored := items(p.status(), "ancestors")
	var entries []jsonObject
	for _, ancestor := range cmp.Or(desired, &ObjectStatus{}).Ancestors {
		entry := toJSONObject(&ancestor)
		p.mergeConditions(find(stored, entry, "controllerName", "ancestorRef"), entry)
		entries = append(entries, entry)
	}

	merged := mergeList(stored, entries, isReplaced, "controllerName", "ancestorRef")
	return p.changed(jsonObject{"ancestors": merged[:min(len(merged), maxAncestors)]}, "ancestors")
}

// mergeConditions gives the conditions of next their timestamps, and adds the foreign conditions of stored, which may be nil.
func (p patcher) mergeConditions(stored, next jsonObject) {
	before := items(stored, "conditions")
	desired := items(next, "conditions")
	for _, c := range desired {
		c["lastTransitionTime"] = p.now.UTC().Format(time.RFC3339)
		if unchanged := find(before, c, "type", "status"); unchanged != nil {
			c["lastTransitionTime"] = unchanged["lastTransitionTime"]
		}
	}

	isOwn := func(c jsonObject) bool { return slices.Contains(ownConditions, c["type"]) }
	next["conditions"] = mergeList(before, desired, isOwn, "type")
}

func (p patcher) status() jsonObject {
	status, _ := p.stored.Object["status"].(jsonObject)
	return status
}

// changed returns those of the named lists of next that differ from the stored ones.
func (p patcher) changed(next jsonObject, lists ...string) jsonObject {
	patch := jsonObject{}
	for _, name := range lists {
		if !reflect.DeepEqual(items(next, name), items(p.status(), name)) {
			patch[name] = next[name]
		}
	}
	return patch
}

// mergeList updates or removes the replaced items in place, and appends the new ones. keys identify an item.
func mergeList(stored, desired []jsonObject, isReplaced func(jsonObject) bool, keys ...string) []any {
	merged := []any{}
	for _, item := range stored {
		if isReplaced(item) {
			item = find(desired, item, keys...)
		}
		if item != nil {
			merged = append(merged, item)
		}
	}

	for _, item := range desired {
		if find(stored, item, keys...) == nil {
			merged = append(merged, item)
		}
	}
	return merged
}

// find returns the first item that equals like in all keys, or nil.
func find(list []jsonObject, like jsonObject, keys ...string) jsonObject {
	for _, item := range list {
		if !slices.ContainsFunc(keys, func(key string) bool { return !reflect.DeepEqual(item[key], like[key]) }) {
			return item
		}
	}
	return nil
}

// items returns the objects in a list field, or nil if there are none.
func items(parent any, field string) (all []jsonObject) {
	list, _ := fieldOf(parent, field).([]any)
	for _, item := range list {
		if object, ok := item.(jsonObject); ok {
			all = append(all, object)
		}
	}
	return all
}

func toJSONObject(pointer any) jsonObject {
	out, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(pointer) // API types always convert
	return out
}

func fromJSONObject[T any](value any) (out T) {
	fields, _ := value.(jsonObject)
	_ = runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &out) // the API server has checked the types
	return out
}
