package ingressfeed

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A view compares an Ingress in the cluster with its entry in each fleet's checkpoint:
//   - If both have the same UID and digest, the view shows the entry's state.
//   - If they differ, or a fleet of the Ingress's class watches its namespace but has no entry yet, the state is Pending.
//   - If only the entry exists, the state is Removing.
//
// A fleet can still serve an Ingress after its namespace was deleted, and another tenant may then get a namespace with
// the same name. That tenant must not see the old Ingress. Each name therefore has up to two views: "shop/web" for the
// current namespace, and "shop.deleted/web" for the entries of an earlier one.

// The callers of the methods in this file must hold f.mu.

// maxTrackedNamespaces bounds Feed.oldestDeleted in a cluster with short-lived namespaces.
const maxTrackedNamespaces = 10_000

// deletedSuffix follows the namespace in the views of a deleted namespace. No namespace can have such a name, so only
// readers of all namespaces see them.
const deletedSuffix = ".deleted"

// syncAll updates the views of a namespace, or of all namespaces if it is empty.
func (f *Feed) syncAll(namespace string) {
	keys := f.viewKeys.Clone()
	for _, source := range f.sources {
		keys.Insert(slices.Collect(maps.Keys(source.objects))...)
	}
	for _, fl := range f.fleets {
		keys.Insert(slices.Collect(maps.Keys(fl.entries))...)
	}
	for k := range keys {
		if namespace == "" || k.Namespace == namespace {
			f.sync(k)
		}
	}

	// A watch from an earlier resource version must not replay the views of a namespace's previous owner.
	for name, created := range f.oldestDeleted {
		if f.predatesNamespace(name, metav1.NewTime(created)) || len(f.oldestDeleted) > maxTrackedNamespaces {
			f.caches.dropHistory()
			clear(f.oldestDeleted)
		}
	}
}

// predatesNamespace reports whether an Ingress belonged to an earlier namespace with the same name.
func (f *Feed) predatesNamespace(name string, created metav1.Time) bool {
	namespace := f.namespaces.objects[key{Name: name}]
	return namespace != nil && created.Before(&namespace.CreationTimestamp)
}

// outlivesNamespace reports whether the namespace of an entry has been deleted, even if its name is in use again.
func (f *Feed) outlivesNamespace(e *served.Entry) bool {
	isMissing := f.namespaces.err == nil && f.namespaces.objects[key{Name: e.Namespace}] == nil
	return isMissing || f.predatesNamespace(e.Namespace, metav1.NewTime(e.Created))
}

// sync updates the views of one name, for the namespace's current and previous owners.
func (f *Feed) sync(k key) {
	k.Namespace = strings.TrimSuffix(k.Namespace, deletedSuffix)
	f.syncView(key{Namespace: k.Namespace + deletedSuffix, Name: k.Name})
	f.syncView(k)
}

// syncView creates, updates or deletes one view. A view whose UID changes is deleted first.
func (f *Feed) syncView(k key) {
	v := f.view(k)
	before := f.caches.peek(k)
	sameObject := before != nil && v != nil && v.UID == before.UID
	if sameObject {
		v.Status.Conditions = slices.Clone(before.Status.Conditions)
	} else if before != nil {
		f.deleteView(k, before.CreationTimestamp)
	}
	if v == nil {
		f.viewKeys.Delete(k)
		return
	}

	kind := objectOf(k).Kind
	setConditions(&v.Status, f.sources[kind])
	served.OmitRepeats(&v.Status)
	f.caches[kind].Set(v)
	f.viewKeys.Insert(k)
}

// deleteView removes a view from the cache. It stays in the history of watch events, so deleteView notes its age for syncAll.
func (f *Feed) deleteView(k key, created metav1.Time) {
	if earliest, found := f.oldestDeleted[k.Namespace]; !found || earliest.After(created.Time) {
		f.oldestDeleted[k.Namespace] = created.Time
	}
	o := objectOf(k)
	f.caches[o.Kind].Delete(o.Namespace, o.Name)
	if f.predatesNamespace(k.Namespace, created) { // the watch of Ingresses was behind that of namespaces
		f.caches.dropHistory()
	}
}

// view returns the view of an Ingress without conditions, or nil if it has none.
func (f *Feed) view(viewKey key) *views.ServedIngress {
	namespace, forDeletedNamespace := strings.CutSuffix(viewKey.Namespace, deletedSuffix)
	k := key{Namespace: namespace, Name: viewKey.Name}
	kind := objectOf(k).Kind
	current := f.currentIngress(k)
	ingress := current
	if forDeletedNamespace {
		ingress = nil // an existing Ingress belongs to the namespace's current owner
	}
	// identity provides the view's metadata. Without an Ingress, it comes from the entry with the lowest UID.
	identity := ingress
	classes := f.classesOf(ingress)
	ingressOutdated := f.sources[kind].err != nil && !forDeletedNamespace

	// 1. Collect the fleets that serve the Ingress, or that should.
	var fleets []views.IngressFleet
	var hasUnreadFleet, isUnwatched bool
	for _, fl := range f.fleets {
		if !fl.mayReportOn(k.Namespace) {
			continue
		}
		hasUnreadFleet = hasUnreadFleet || fl.unread
		entry := fl.entries[k]
		if f.isOrphan(entry, current) != forDeletedNamespace {
			entry = nil // the entry belongs to the other view of this name
		}
		// A nil ingress has no classes or parents, so after this check at least one of entry and ingress is set.
		if entry == nil && !classes.HasAny(fl.classes...) && !f.selectsParent(fl, ingress) {
			continue
		}
		if entry == nil && !fl.watches(k.Namespace) {
			isUnwatched = true // another fleet of the class may still serve it
			continue
		}
		status := fl.compareRevisions(k, entry, ingress, ingressOutdated)
		status.Namespace = fl.Namespace
		status.Name = fl.Name
		fleets = append(fleets, status)
		if ingress == nil && (identity == nil || entry.UID < string(identity.UID)) {
			identity = &object{ObjectMeta: metav1.ObjectMeta{UID: types.UID(entry.UID), CreationTimestamp: metav1.NewTime(entry.Created)}}
		}
	}
	if identity == nil {
		return nil
	}

	// 2. Merge them, or explain why there are none.
	status := views.ServedIngressStatus{IngressUID: identity.UID}
	switch {
	case len(fleets) > 0:
		status = served.Merge(identity.UID, fleets)
	case isUnwatched && !hasUnreadFleet:
		status.State = views.IngressClosed
		status.Reason = served.ReasonNamespaceNotWatched
		status.Message = "no fleet of this class watches this namespace; ask the operator to add it to spec.ingress.watch.namespaces"
		status.SetAccess(views.AccessUnknown) // it may be served before a checkpoint shows that
	default:
		status.IngressSummary = f.explainMissingFleet(ingress, classes)
		status.SetAccess(views.AccessUnknown) // it is not None, because a controller needs no IngressClass to serve an Ingress
	}
	if status.State == "" {
		return nil
	}
	// A fleet without a readable checkpoint may serve the Ingress with less protection, so only Public is certain.
	if hasUnreadFleet && status.Access != views.AccessPublic {
		status.SetAccess(views.AccessUnknown)
		status.Reason = cmp.Or(status.Reason, served.ReasonFleetUnknown)
		status.Message = cmp.Or(status.Message, "another fleet may serve this "+kind+" too, but has no readable checkpoint")
	}
	return &views.ServedIngress{Status: status, ObjectMeta: metav1.ObjectMeta{
		Namespace: viewKey.Namespace, Name: objectOf(k).Name, Labels: identity.Labels, CreationTimestamp: identity.CreationTimestamp,
		UID: types.UID(uuid.NewSHA1(uuid.NameSpaceURL, []byte("servedingresses/"+identity.UID)).String()),
	}}
}

// currentIngress returns an Ingress as the watch last delivered it, or nil if it does not exist.
func (f *Feed) currentIngress(k key) *object {
	source := f.sources[objectOf(k).Kind]
	ingress := source.objects[k]
	if ingress != nil && source.err != nil && f.predatesNamespace(k.Namespace, ingress.CreationTimestamp) {
		return nil // the failing watch has missed its deletion
	}
	return ingress
}

// isOrphan reports whether an entry is left over from a deleted namespace. current is the Ingress that now has the
// entry's name. Both may be nil.
func (f *Feed) isOrphan(entry *served.Entry, current *object) bool {
	if entry == nil {
		return false
	}
	stillExists := current != nil && entry.UID == string(current.UID)
	return !stillExists && f.outlivesNamespace(entry)
}

// compareRevisions returns the fleet's status for an Ingress. entry is the served revision, and ingress is the one in the
// cluster. One of them may be nil. ingressOutdated means that the watch fails, so the two cannot be compared.
func (fl *fleet) compareRevisions(k key, entry *served.Entry, ingress *object, ingressOutdated bool) views.IngressFleet {
	if entry == nil {
		var status views.IngressFleet
		status.Access = views.AccessUnknown // it may be served before a checkpoint shows that
		return fl.markWaiting(k, status, views.IngressPending)
	}
	if ingressOutdated {
		return entry.Status
	}
	if ingress == nil {
		return fl.markWaiting(k, entry.Status, views.IngressRemoving)
	}
	if entry.UID != string(ingress.UID) || entry.Digest != ingress.digest {
		return fl.markWaiting(k, entry.Status, views.IngressPending)
	}
	return entry.Status
}

// classesOf returns the class of an Ingress, or the cluster's default classes if it names none. ingress may be nil.
func (f *Feed) classesOf(ingress *object) sets.Set[string] {
	switch {
	case ingress == nil || ingress.isRoute():
		return nil
	case ingress.class != "":
		return sets.New(ingress.class)
	}
	defaults := sets.New[string]()
	for _, class := range f.classes.objects {
		if class.isDefault {
			defaults.Insert(class.Name)
		}
	}
	return defaults
}

// explainMissingFleet describes an Ingress on which no fleet reports. The result is empty if the Ingress may
// belong to another controller.
func (f *Feed) explainMissingFleet(ingress *object, classes sets.Set[string]) views.IngressSummary {
	if ingress.isRoute() {
		return f.explainMissingParent(ingress)
	}

	mayBeForeign := f.classes.objects == nil // IngressClasses are unreadable, so the class may be another controller's
	for name := range classes {
		class := f.classes.objects[key{Name: name}]
		if class == nil {
			continue
		}
		if !class.isForeign {
			return views.IngressSummary{
				State: views.IngressUnknown, Reason: served.ReasonFleetUnknown,
				Message: "no fleet of this class has a readable checkpoint and may report on this namespace; ask the operator to check the fleet and --ingress-fleets",
			}
		}
		mayBeForeign = true
	}
	if mayBeForeign {
		return views.IngressSummary{}
	}
	cause := fmt.Sprintf("IngressClass %.253q does not exist", ingress.class)
	if ingress.class == "" {
		cause = "the Ingress has no class, and there is no default"
	}
	return views.IngressSummary{
		State: views.IngressClosed, Reason: served.ReasonClassNotFound, Message: cause + "; set spec.ingressClassName to an existing class",
	}
}

func isWaiting(state views.IngressState) bool {
	return state == views.IngressPending || state == views.IngressRemoving
}

// markWaiting returns the status of the checkpoint's revision with a new state, and with the reason why the fleet has not
// applied the edit or the deletion.
func (fl *fleet) markWaiting(k key, status views.IngressFleet, state views.IngressState) views.IngressFleet {
	why := fl.live.WhyPending(k.Namespace, k.Name, status.Problems)
	wasServed := status.State == views.IngressServed || status.State == views.IngressDegraded
	isFrozen := why.Reason == served.ReasonFleetBlocked || why.Reason == served.ReasonPinned
	// If the intent is ahead of the checkpoint, the proxies may have the change already, so the checksums must match.
	if isFrozen && wasServed && fl.loaded.Status.Checksum == fl.live.Intent.Checksum {
		why.Message += ", and still serves the earlier revision of this " + objectOf(k).Kind
	}
	status.State = state
	status.Reason = why.Reason
	status.Message = why.Message + "; " + why.Fix
	return status
}

// setConditions derives the conditions from the state. source watches the view's object.
func setConditions(s *views.ServedIngressStatus, source *watchStore) {
	isServed := metav1.Condition{Status: metav1.ConditionFalse, Reason: cmp.Or(s.Reason, string(s.State)), Message: s.Message}
	pending := metav1.Condition{Status: metav1.ConditionFalse, Reason: "AsExpected"}
	switch lag := findProxyLag(s.Fleets); {
	case source.err != nil:
		pending = metav1.Condition{Status: metav1.ConditionUnknown, Reason: "WatchesFailing", Message: "holdfast-apiserver cannot watch " + source.resource}
		isServed = pending
	case isWaiting(s.State):
		pending = metav1.Condition{Status: metav1.ConditionTrue, Reason: isServed.Reason}
	case s.State == views.IngressUnknown:
		isServed.Status = metav1.ConditionUnknown
		pending = metav1.Condition{Status: metav1.ConditionUnknown, Reason: isServed.Reason}
	case s.State == views.IngressServed && lag != nil:
		isServed.Status = metav1.ConditionUnknown
		if lag.Reason != s.Reason {
			isServed.Reason = lag.Reason
			isServed.Message = lag.Message
		}
	case s.State == views.IngressServed:
		isServed.Status = metav1.ConditionTrue
	}
	isServed.Type = views.ConditionServed
	pending.Type = views.ConditionPending
	meta.SetStatusCondition(&s.Conditions, isServed)
	meta.SetStatusCondition(&s.Conditions, pending)
}

// findProxyLag returns the first problem that says that a proxy may not enforce the served revision, or nil.
func findProxyLag(fleets []views.IngressFleet) *views.IngressProblem {
	for _, f := range fleets {
		for _, p := range f.Problems {
			if p.Reason == served.ReasonAccessChanging || p.Reason == "ProxiesUnverified" {
				return &p
			}
		}
	}
	return nil
}
