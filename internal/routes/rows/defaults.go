package rows

import (
	"reflect"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

const (
	// DefaultsID starts the keys of the rows that hold the fleet's defaults. It is not a valid namespace.
	DefaultsID = "_defaults"
	// exemptSuffix ends the ID of an exempt route, whose settings differ from those of the object's other routes.
	exemptSuffix = "/exempt"
	// defaultClientMode names the row for model.Defaults.ClientMode. Only the readers of an output use it.
	defaultClientMode = "auth-tls-verify-client"
)

func (s *settings) addAppliedDefaults(d model.AppliedDefaults) {
	s.flagIf(d.Allow || d.Deny, "client")
	s.flagIf(d.Allow, "default-allow")
	s.flagIf(d.Deny, "default-deny")
	s.flagIf(d.AuthFirst, "auth-first")
	s.flagIf(d.Exempt != "", "exempt")
	s.flagIf(d.Exempt == model.ExemptChallenge, "challenge")
}

// addDefaults writes the fleet's defaults, if it has any, under DefaultsID. The row "revision" is a digest of d.Revision
// and the access settings.
func (w *writer) addDefaults(d *model.Defaults) {
	if d.Revision == "" {
		return
	}

	w.defaults = &settings{route: &d.Route, isDefault: true}
	w.defaults.addAccess(&d.Route.Access)
	revision := d.Revision
	for _, row := range w.defaults.rows {
		revision = model.Digest(revision, row.Value)
	}

	w.defaults.set("revision", revision)
	if d.ClientMode != "" {
		w.defaults.set(defaultClientMode, d.ClientMode)
	}

	w.defaults.addTraffic(&d.Route.Traffic)
	w.addSettings(w.defaults)
}

// inheritDefaults drops each setting and allow list that equals the default. It adds the flag _NAME_ instead, which makes the
// HAProxy rules read the row "_defaults|NAME" instead of the route's own row "ID|NAME". Deny lists are always kept.
func (s *settings) inheritDefaults(defaults *settings) {
	if defaults == nil || s.route == nil {
		return
	}
	id := s.id()
	s.inheritSettings(id, defaults)
	if len(s.filters) > 0 {
		s.inheritSettings(s.pathID, defaults)
	}
	s.inheritLists(id, defaults)
}

func (s *settings) inheritSettings(id string, defaults *settings) {
	s.rows = slices.DeleteFunc(s.rows, func(row plan.MapEntry) bool {
		name := strings.TrimPrefix(row.Key, id+"|")
		var equalsDefault bool
		if strings.HasPrefix(name, "origin:") {
			// The rows of all CORS origins share one flag, so they are dropped together or not at all.
			name = "origin"
			equalsDefault = reflect.DeepEqual(s.route.Traffic.CORS, defaults.route.Traffic.CORS)
		} else {
			equalsDefault = slices.Contains(defaults.rows, plan.MapEntry{Key: DefaultsID + "|" + name, Value: row.Value})
		}

		s.flagIf(equalsDefault, "_"+name+"_")
		return equalsDefault
	})
}

func (s *settings) inheritLists(id string, defaults *settings) {
	s.lists = slices.DeleteFunc(s.lists, func(list networkList) bool {
		name := strings.Trim(strings.TrimPrefix(list.key, id), "|")
		equalsDefault := name != "deny" && slices.ContainsFunc(defaults.lists, func(other networkList) bool {
			return other.key == DefaultsID+"|"+name+"|" && slices.Equal(other.networks, list.networks)
		})
		s.flagIf(equalsDefault, "_"+name+"_")
		return equalsDefault
	})
}

// idForSetting returns the ID under which a setting or a list of the route is stored.
func (r Route) idForSetting(name string) string {
	if strings.Contains(r.flags, ",_"+name+"_,") {
		return DefaultsID
	}
	return r.ID
}

// IsExempt reports whether the route skips the fleet's default protections.
func (r Route) IsExempt() bool { return r.hasFlag("exempt") }

// Revision identifies the protections that the route's object declares. It is empty if there are none.
func (r Route) Revision() string {
	// The ID is "namespace/name" or "namespace/name/revision".
	_, afterNamespace, _ := strings.Cut(strings.TrimSuffix(r.ID, exemptSuffix), "/")
	_, afterName, _ := strings.Cut(afterNamespace, "/")
	revision, _, _ := strings.Cut(afterName, "/")
	return revision
}

// Defaults returns the revision that addDefaults wrote, and the networks of the default allow list and deny list.
func (r *CheckReader) Defaults() (revision string, allow, deny []string) {
	return r.setting(DefaultsID, "revision"), r.networks(DefaultsID, "allow|", "pass"), r.networks(DefaultsID, "deny|", "deny")
}

// DefaultChecks returns the checks of a route that inherits all defaults. The client CA is unknown.
func (r *CheckReader) DefaultChecks() Checks {
	_, allow, deny := r.Defaults()
	c := Checks{Allow: allow, HasAllow: len(allow) > 0, Deny: deny, ClientMode: r.setting(DefaultsID, defaultClientMode)}
	if len(allow)+len(deny) > 0 {
		c.Proxies = r.networks("", "", "proxy")
	}
	if p, err := policy.Decode(r.setting(DefaultsID, "auth")); err == nil {
		c.Policy = p
	}
	return c
}
