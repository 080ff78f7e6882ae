package simulation

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/fencing"
)

// A tenant is a watched ConfigMap that describes one route. Its key is "namespace/name". The value
// of the route decides when it is invalid.
const (
	routeV1    = "v1"
	routeV2    = "v2"    // Valid, except with the template that inputsPartial selects.
	routeBad   = "bad"   // Always invalid.
	routeLeft  = "left"  // Invalid together with routeRight.
	routeRight = "right" // Invalid together with routeLeft.
	// routeLocal needs the ConfigMap "settings" in its own namespace. routeShared needs sharedKey.
	routeLocal  = "local"
	routeShared = "shared"
	routeLegacy = "legacy" // Invalid after HAProxy was upgraded.
	// routeDormant has no effect while holderKey exists, and is invalid otherwise.
	routeDormant = "dormant"
	// routeUnloadable passes HAProxy's check, but no pod can load it, like a port that is in use.
	routeUnloadable = "unloadable"
	// routeSlow makes HAProxy's check time out.
	routeSlow = "slow"
	// noRoute marks a ConfigMap that routes depend on.
	noRoute = "none"
	deleted = ""

	sharedKey = namespace + "/shared"
	holderKey = "n0/holder"
)

var (
	tenantKeys     = []string{"n0/t0", "n0/t1", "n1/t0", "n1/t1"}
	dependencyKeys = []string{"n0/settings", "n1/settings", sharedKey, holderKey}
	validRoutes    = []string{routeV1, routeV2, routeLocal, routeShared, routeLegacy}
)

func settingsKey(tenant string) string {
	ns, _, _ := strings.Cut(tenant, "/")
	return ns + "/settings"
}

// revision is one state of a ConfigMap.
type revision struct {
	// serial orders all revisions and other changes of a run.
	serial int
	route  string
}

// objects holds every revision of every watched ConfigMap, oldest first, by key.
type objects map[string][]revision

func (o objects) current(key string) revision {
	if len(o[key]) == 0 {
		return revision{}
	}
	return o[key][len(o[key])-1]
}

func (o objects) exists(key string) bool { return o.current(key).route != deleted }

// sinceCreation returns the revisions of the object that exists now.
func (o objects) sinceCreation(key string) []revision {
	first := len(o[key])
	for first > 0 && o[key][first-1].route != deleted {
		first--
	}
	return o[key][first:]
}

// after returns the revisions that are newer than serial.
func (o objects) after(key string, serial int) []revision {
	return slices.DeleteFunc(slices.Clone(o[key]), func(r revision) bool { return r.serial <= serial })
}

// routes returns the current revision of each tenant that exists.
func (o objects) routes() map[string]revision {
	routes := map[string]revision{}
	for _, key := range tenantKeys {
		if o.exists(key) {
			routes[key] = o.current(key)
		}
	}
	return routes
}

// isValid reports whether a template renders the tenants to an output that HAProxy accepts and loads
// now. It does not consider the endpoints.
func (w *world) isValid(template inputs, tenants map[string]revision) bool {
	used := map[string]bool{}
	for key, r := range tenants {
		if template.ignores(r.route) || r.route == routeDormant && w.objects.exists(holderKey) {
			continue
		}
		used[r.route] = true
		if template.breaks(r.route) || r.route == routeLocal && !w.objects.exists(settingsKey(key)) {
			return false
		}
	}
	switch {
	case template.state == inputsBroken, template.state == inputsRefused, template.state == inputsUnloadable:
	case used[routeBad], used[routeDormant], used[routeUnloadable], used[routeSlow]:
	case used[routeLeft] && used[routeRight]:
	case used[routeShared] && !w.objects.exists(sharedKey):
	case used[routeLegacy] && w.upgraded > 0:
	default:
		return true
	}
	return false
}

// createTenants creates the initial objects. Rarely, one of them is invalid from the start.
func (s *schedule) createTenants() {
	for _, key := range dependencyKeys {
		s.must(s.setRoute(key, noRoute))
	}
	for _, key := range tenantKeys[:3] {
		s.must(s.setRoute(key, validRoutes[s.rng.IntN(len(validRoutes))]))
	}
	if s.rng.IntN(8) == 0 {
		s.must(s.setRoute(tenantKeys[3], routeBad))
	}
	s.must(s.changeEndpoint(""))
	if s.profile.certificates {
		s.createSite()
	}
}

// tenantChanges returns the subjects of the "change tenant" fault, as "key route".
func tenantChanges(*schedule) (out []string) {
	for _, key := range tenantKeys {
		for _, route := range append([]string{routeBad, routeBad, routeLeft, routeRight, routeDormant, routeUnloadable, routeSlow, deleted}, validRoutes...) {
			out = append(out, key+" "+route)
		}
	}
	return out
}

func (s *schedule) changeTenant(subject string) error {
	key, route, _ := strings.Cut(subject, " ")
	return s.setRoute(key, route)
}

// setRoute creates, updates or deletes a ConfigMap.
func (s *schedule) setRoute(key, route string) error {
	ns, name, _ := strings.Cut(key, "/")
	client := s.core.CoreV1().ConfigMaps(ns)
	ctx := s.t.Context()
	existed := s.objects.exists(key)
	if route == deleted && !existed {
		return nil
	}
	serial := s.addRevision(key, route)
	object := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: ns},
		Data:       map[string]string{"route": route, "serial": fmt.Sprint(serial)},
	}
	var err error
	switch {
	case route == deleted:
		s.deletedUnder[key] = s.stored.warmClaim
		err = client.Delete(ctx, name, metav1.DeleteOptions{})
	case existed:
		object, err = client.Update(ctx, object, metav1.UpdateOptions{})
	default:
		object, err = client.Create(ctx, object, metav1.CreateOptions{})
	}
	if err != nil || route == deleted {
		return err
	}
	version, err := strconv.ParseUint(object.ResourceVersion, 10, 64)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resourceVersions[serial] = version
	return err
}

// isProven reports whether the resourceVersions of an intent cover a revision of a tenant.
func (w *world) isProven(r revision, intent fencing.Intent) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.resourceVersions[r.serial] <= intent.Inputs.ResourceVersions["tenants"]
}

// unprovenTenant describes a tenant that a new leader would take for changed, or returns "".
func (w *world) unprovenTenant() string {
	for _, key := range tenantKeys {
		if !w.restored && !w.isProven(w.objects.current(key), w.leases.intent()) {
			return "the intent's resourceVersions do not cover " + key
		}
	}
	return ""
}

// addRevision notes a change of an object, and returns the serial number of the new revision.
func (w *world) addRevision(key, route string) int {
	serial := w.inputsChanged()
	w.note("    %s is now %q, revision %d", key, route, serial)
	w.objects[key] = append(slices.Clip(w.objects[key]), revision{serial, route}) // A backup shares the slice.
	return serial
}

// toggleDependency deletes a ConfigMap that routes depend on, or creates it again.
func (s *schedule) toggleDependency(key string) error {
	if s.objects.exists(key) {
		return s.setRoute(key, deleted)
	}
	return s.setRoute(key, noRoute)
}

// The "conflict" fault creates these tenants in this order, which is not the order of their keys.
const olderTenant, newerTenant = "n1/t0", "n0/t1"

// createConflict recreates two tenants in different namespaces with routes that conflict.
func (s *schedule) createConflict(string) error {
	return errors.Join(
		s.setRoute(olderTenant, deleted), s.setRoute(newerTenant, deleted),
		s.setRoute(olderTenant, routeLeft), s.setRoute(newerTenant, routeRight))
}

// repairObjects does what the owners of the objects would do: it recreates deleted dependencies and
// replaces every route that is invalid or in conflict.
func (s *schedule) repairObjects() {
	if !s.profile.tenants {
		return
	}
	for _, key := range dependencyKeys {
		if !s.objects.exists(key) {
			s.must(s.setRoute(key, noRoute))
		}
	}
	routes := s.objects.routes()
	for _, key := range slices.Sorted(maps.Keys(routes)) {
		if routes[key].route == routeRight || routes[key].route == routeDormant || !s.isValid(inputs{state: inputsGood}, map[string]revision{key: routes[key]}) {
			s.must(s.setRoute(key, routeV1))
		}
	}
}
