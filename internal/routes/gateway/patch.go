package gateway

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// These are the CRDs' limits for the entries of all controllers together.
const maxParents, maxAncestors = 32, 16

// ownConditions are the types that are removed when they no longer apply.
var ownConditions = []any{accepted, programmed, resolvedRefs, "PartiallyInvalid", "Conflicted", "OverlappingTLSConfig"}

// tree is a JSON object. Statuses are merged as JSON, so that foreign entries keep the fields that this release lacks.
type tree = map[string]any

// Watched has the Gateways and ListenerSets that a fleet can see, including those of other fleets.
type Watched struct {
	// Namespaces is as in Parents.
	Namespaces []string
	// Get returns an object, or nil.
	Get func(model.Object) *unstructured.Unstructured
}

// Patch returns a merge patch for the status of a stored object. It is empty if nothing must be written.
func (s *Status) Patch(stored *unstructured.Unstructured, watched Watched, now time.Time) map[string]any {
	name := model.Object{Kind: stored.GetKind(), Namespace: stored.GetNamespace(), Name: stored.GetName()}
	p := patcher{stored: stored, now: now}
	desired := s.Objects[name]
	isOutdated := desired != nil && (desired.UID != stored.GetUID() || desired.Generation != stored.GetGeneration())
	switch {
	case s.Waiting.Has(name), isOutdated:
		return nil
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

// mayWriteEntry reports whether the fleet is responsible for the entry that a route's status has for a parent. Fleets that
// share a class also share their controllerName, so that does not tell.
func (s *Status) mayWriteEntry(parent model.Object, watched Watched) bool {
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
	gw := fromTree[v1.Gateway](stored.Object)
	isCurrent := func(c metav1.Condition) bool { return c.Type == accepted && c.ObservedGeneration == gw.Generation }
	hasClass := string(gw.Spec.GatewayClassName) == s.Config.Class
	return hasClass && !s.Config.Selects(gw.Namespace, gw.Name) && !slices.ContainsFunc(gw.Status.Conditions, isCurrent)
}

// ReleasePatch is like Status.Patch, for a Gateway or a ListenerSet that has left the fleet. o is its last status.
// The patch is empty if another controller or fleet has already taken over.
func (o *ObjectStatus) ReleasePatch(stored *unstructured.Unstructured, now time.Time) map[string]any {
	status := fromTree[v1.GatewayStatus](stored.Object["status"])
	written := meta.FindStatusCondition(o.Gateway.Conditions, accepted)
	hasNewWriter := slices.ContainsFunc(status.Conditions, func(c metav1.Condition) bool {
		// A ListenerSet can leave without a new generation, together with its Gateway.
		isRewritten := c.ObservedGeneration == o.Generation && (c.Reason != written.Reason || c.Message != written.Message)
		return c.Type == accepted && (isRewritten || c.ObservedGeneration > o.Generation)
	})
	if stored.GetUID() != o.UID || hasNewWriter || !reflect.DeepEqual(status.Addresses, o.Gateway.Addresses) {
		return nil
	}

	var pending v1.GatewayStatus
	for _, kind := range []string{accepted, programmed} {
		pending.Conditions = append(pending.Conditions, metav1.Condition{
			Type:    kind,
			Status:  metav1.ConditionUnknown,
			Reason:  string(v1.GatewayReasonPending),
			Message: "the " + stored.GetKind() + " has left its fleet, and waits for a controller",
		})
	}
	return patcher{stored: stored, now: now}.gateway(&ObjectStatus{Gateway: &pending})
}

// patcher merges a desired status into that of one object.
type patcher struct {
	stored *unstructured.Unstructured
	now    time.Time
}

// class depends only on the name of the served class, so all fleets that share it agree.
func (p patcher) class(s *Status) tree {
	class := fromTree[v1.GatewayClass](p.stored.Object)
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

	revision := Revision{ObjectMeta: class.ObjectMeta}
	status.Conditions = []metav1.Condition{revision.unless(accepted, refusal)}
	next := toTree(&status)
	p.mergeConditions(p.status(), next)
	return p.changed(next, "conditions", "supportedFeatures")
}

func (p patcher) gateway(desired *ObjectStatus) tree {
	next := toTree(desired.Gateway)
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
// no later render can confirm.
func (p patcher) route(s *Status, watched Watched, desired *ObjectStatus) tree {
	isReplaced := func(entry tree) bool {
		parent := parentOf(p.stored.GetNamespace(), fromTree[v1.ParentReference](entry["parentRef"]))
		if entry["controllerName"] != s.Config.ControllerName() || !s.mayWriteEntry(parent, watched) {
			return false
		}

		isInFleet := s.Objects[parent] != nil || s.Waiting.Has(parent)
		isNamed := slices.ContainsFunc(items(p.stored.Object["spec"], "parentRefs"), func(ref tree) bool {
			return reflect.DeepEqual(ref, entry["parentRef"])
		})
		return desired != nil || !isInFleet || !isNamed
	}

	stored := items(p.status(), "parents")
	var entries []tree
	for _, parent := range cmp.Or(desired, &ObjectStatus{}).Parents {
		entry := toTree(&parent)
		p.mergeConditions(find(stored, entry, "controllerName", "parentRef"), entry)
		entries = append(entries, entry)
	}

	merged := mergeList(stored, entries, isReplaced, "controllerName", "parentRef")
	return p.changed(tree{"parents": merged[:min(len(merged), maxParents)]}, "parents")
}

// policy merges the fleet's entries. desired is nil if the policy was not an input.
func (p patcher) policy(s *Status, watched Watched, desired *ObjectStatus) tree {
	isReplaced := func(entry tree) bool {
		ancestor := parentOf(p.stored.GetNamespace(), fromTree[v1.ParentReference](entry["ancestorRef"]))
		return entry["controllerName"] == s.Config.ControllerName() && s.mayWriteEntry(ancestor, watched)
	}

	stored := items(p.status(), "ancestors")
	var entries []tree
	for _, ancestor := range cmp.Or(desired, &ObjectStatus{}).Ancestors {
		entry := toTree(&ancestor)
		p.mergeConditions(find(stored, entry, "controllerName", "ancestorRef"), entry)
		entries = append(entries, entry)
	}

	merged := mergeList(stored, entries, isReplaced, "controllerName", "ancestorRef")
	return p.changed(tree{"ancestors": merged[:min(len(merged), maxAncestors)]}, "ancestors")
}

// mergeConditions gives the conditions of next their timestamps, and adds the foreign conditions of stored, which may be nil.
func (p patcher) mergeConditions(stored, next tree) {
	before := items(stored, "conditions")
	desired := items(next, "conditions")
	for _, c := range desired {
		c["lastTransitionTime"] = p.now.UTC().Format(time.RFC3339)
		if unchanged := find(before, c, "type", "status"); unchanged != nil {
			c["lastTransitionTime"] = unchanged["lastTransitionTime"]
		}
	}
	next["conditions"] = mergeList(before, desired, func(c tree) bool { return slices.Contains(ownConditions, c["type"]) }, "type")
}

func (p patcher) status() tree {
	status, _ := p.stored.Object["status"].(tree)
	return status
}

// changed returns those of the named lists of next that differ from the stored ones.
func (p patcher) changed(next tree, lists ...string) tree {
	patch := tree{}
	for _, name := range lists {
		if !reflect.DeepEqual(items(next, name), items(p.status(), name)) {
			patch[name] = next[name]
		}
	}
	return patch
}

// mergeList updates or removes the replaced items in place, and appends the new ones. keys identify an item.
func mergeList(stored, desired []tree, isReplaced func(tree) bool, keys ...string) []any {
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
func find(list []tree, like tree, keys ...string) tree {
	for _, item := range list {
		if !slices.ContainsFunc(keys, func(key string) bool { return !reflect.DeepEqual(item[key], like[key]) }) {
			return item
		}
	}
	return nil
}

// items returns the objects in a list field, or nil if there are none.
func items(parent any, field string) (all []tree) {
	list, _ := fieldOf(parent, field).([]any)
	for _, item := range list {
		if object, ok := item.(tree); ok {
			all = append(all, object)
		}
	}
	return all
}

func toTree(pointer any) tree {
	out, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(pointer) // API types always convert
	return out
}

func fromTree[T any](value any) (out T) {
	fields, _ := value.(tree)
	_ = runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &out) // the API server has checked the types
	return out
}
