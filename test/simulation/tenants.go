package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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
	// routeKeyed needs the Secret, in schedules with certificates.
	routeKeyed = "keyed"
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
	validRoutes    = []string{routeV1, routeV2, routeLocal, routeShared, routeLegacy, routeKeyed}
	configMapKeys  = slices.Concat(tenantKeys, dependencyKeys)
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

// existing returns the current revision of each ConfigMap that exists.
func (o objects) existing() map[string]revision {
	revisions := map[string]revision{}
	for _, key := range configMapKeys {
		if o.exists(key) {
			revisions[key] = o.current(key)
		}
	}
	return revisions
}

// isValid reports whether a template renders the ConfigMaps to an output that HAProxy accepts and loads
// now. It does not consider the endpoints.
func (w *world) isValid(template inputs, tenants map[string]revision) bool {
	has := func(key string) bool { return !isDeletion(tenants[key]) }
	used := map[string]bool{}
	for key, r := range tenants {
		if isDeletion(r) || r.route == noRoute || template.ignores(r.route) || r.route == routeDormant && has(holderKey) {
			continue
		}
		used[r.route] = true
		if template.breaks(r.route) || r.route == routeLocal && !has(settingsKey(key)) {
			return false
		}
	}
	switch {
	case template.state == inputsBroken, template.state == inputsRefused, template.state == inputsUnloadable:
	case used[routeBad], used[routeDormant], used[routeUnloadable], used[routeSlow]:
	case used[routeLeft] && used[routeRight]:
	case used[routeShared] && !has(sharedKey):
	case used[routeKeyed] && w.profile.certificates && !w.objects.exists(secretKey):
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
func tenantChanges(s *schedule) []string {
	out := s.siteChanges()
	for _, key := range tenantKeys {
		for _, route := range append([]string{routeBad, routeBad, routeLeft, routeRight, routeDormant, routeUnloadable, routeSlow, deleted}, validRoutes...) {
			out = append(out, key+" "+route)
		}
	}
	return out
}

func (s *schedule) changeTenant(subject string) error {
	key, route, _ := strings.Cut(subject, " ")
	switch key {
	case ingressKey:
		return s.setSite(route)
	case nextServiceKey:
		return s.setNextService(route)
	}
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
		err = client.Delete(ctx, name, metav1.DeleteOptions{})
	case existed:
		_, err = client.Update(ctx, object, metav1.UpdateOptions{})
	default:
		_, err = client.Create(ctx, object, metav1.CreateOptions{})
	}
	return err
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

// createConflict recreates two tenants in different namespaces with routes that conflict.
func (s *schedule) createConflict(string) error {
	return errors.Join(s.setRoute("n1/t0", deleted), s.setRoute("n0/t1", deleted), s.setRoute("n1/t0", routeLeft), s.setRoute("n0/t1", routeRight))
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
	for _, key := range tenantKeys {
		switch r := s.objects.current(key); r.route {
		case routeLocal, routeShared:
		case routeRight:
			s.must(s.setRoute(key, routeV1))
		default:
			if !s.isValid(inputs{state: inputsGood}, map[string]revision{key: r}) {
				s.must(s.setRoute(key, routeV1))
			}
		}
	}
}
