package queue

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// split divides a failed batch of several changes, to find those that are at fault. The first rule that fits applies:
//
//  1. A template is tried again alone.
//  2. The changes of several namespaces are divided in two, without dividing a namespace.
//  3. The changes of one namespace are sorted with compareChanges, and divided in two.
//
// named are the objects that the error names. They go into the second batch, so that the others need not wait for them.
// They are only a hint, which another tenant can influence, so they decide no verdict.
func (m *Machine) split(b batch, named []Key) []batch {
	if b.hasTemplate() {
		return []batch{{template: b.template}} // without the held changes
	}

	var first, second []Key
	if namespaces := sets.List(namespacesOf(b.keys)); len(namespaces) > 1 {
		_, later := halve(namespaces, namespacesOf(named).Has)
		isLater := sets.New(later...).Has
		second, first = sliceutil.Partition(b.keys, func(key Key) bool { return isLater(key.Namespace) })
	} else {
		first, second = halve(slices.SortedFunc(slices.Values(b.keys), m.compareChanges), sets.New(named...).Has)
	}
	return []batch{{keys: first, needsCanary: b.needsCanary}, {keys: second, needsCanary: b.needsCanary}}
}

// halve divides at least two elements into two parts that are not empty. If it can, it puts the named ones second.
func halve[T any](all []T, isNamed func(T) bool) (first, second []T) {
	second, first = sliceutil.Partition(all, isNamed)
	if len(first) == 0 || len(second) == 0 {
		return all[:len(all)/2], all[len(all)/2:]
	}
	return first, second
}

// compareChanges orders the changes of a namespace so that an Ingress never lacks a Service or a Secret that exists
// before or after the whole batch, and so that the newer of two conflicting objects is held. For example, if a
// route moves to another Service, the order is the new Service, the Ingress, and the deletion of the old Service.
func (m *Machine) compareChanges(a, b Key) int {
	const dependencies, gateways, routes, deletions = 0, 1, 2, 3
	rank := func(key Key) (stage int, created int64) {
		o := m.changes[key].New
		switch {
		case o == nil:
			return deletions, 0
		case render.TraitsOf(o).Role == model.RoleGateways, render.TraitsOf(o).Role == model.RolePolicies:
			return gateways, o.GetCreationTimestamp().Unix()
		case render.TraitsOf(o).Role == model.RoleRoutes:
			return routes, o.GetCreationTimestamp().Unix()
		}
		return dependencies, o.GetCreationTimestamp().Unix()
	}
	aStage, aCreated := rank(a)
	bStage, bCreated := rank(b)
	return cmp.Or(cmp.Compare(aStage, bStage), cmp.Compare(aCreated, bCreated), a.Compare(b))
}
