package runtimeops

import (
	"cmp"
	"net/netip"
	"reflect"
	"regexp"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// diffBackends adds the operations for new and changed backends. It runs before diffMaps, so that
// a backend exists before a map routes traffic to it. Like all steps of the differ, it returns false if the change
// needs a reload.
func (d *differ) diffBackends() bool {
	for _, name := range differingBackends(d.to, d.from) {
		before, exists := d.from.Backends[name]
		after := d.to.Backends[name]
		switch {
		case !exists:
			if !d.isProfileOnly(after) || !d.add(Operation{Kind: OpBackendAdd, Backend: name, Profile: after.Profile}) {
				return false
			}

			// The new backend starts empty, so diffServers adds all of its servers.
			before = after
			before.Servers = nil
		case !onlyServersDiffer(before, after):
			return false
		}

		if !d.diffServers(before, after) {
			return false
		}
	}
	return true
}

// removeBackends adds the operations for removed backends. It runs last, after the map entries
// that route to them are gone.
func (d *differ) removeBackends() bool {
	for _, name := range differingBackends(d.from, d.to) {
		if _, kept := d.to.Backends[name]; kept {
			continue
		}

		before := d.from.Backends[name]
		after := before
		after.Servers = nil
		if !d.isProfileOnly(before) {
			return false
		}

		// after has no servers, so diffServers deletes them all before the backend is deleted.
		if !d.diffServers(before, after) || !d.add(Operation{Kind: OpBackendDelete, Backend: name}) {
			return false
		}
	}
	return true
}

// differingBackends returns the sorted names of p's backends that other lacks, or has with another text.
func differingBackends(p, other *plan.Plan) (names []string) {
	for name, b := range p.Backends {
		if counterpart, exists := other.Backends[name]; !exists || counterpart.TextDigest != b.TextDigest {
			names = append(names, name)
		}
	}

	slices.Sort(names)
	return names
}

// isProfileOnly reports whether a backend consists only of servers, their protocol keywords and a
// profile. Only such backends can be created at runtime. They also inherit the profile's rules.
func (d *differ) isProfileOnly(b plan.Backend) bool {
	if _, hasProfile := d.to.Profiles[b.Profile]; !hasProfile {
		return false
	}
	setsBalancing := b.Balance != "" || b.HashType != ""
	hasOtherSettings := b.BodyDigest != plan.LinesDigest(nil) || b.Mode != "" || b.GUID != ""
	return hasDynamicServers(b) && !setsBalancing && !hasOtherSettings
}

// onlyServersDiffer reports whether two records of a backend whose text changed differ only in
// servers and comments.
func onlyServersDiffer(before, after plan.Backend) bool {
	sameIdentity := before.Name == after.Name && before.Profile == after.Profile && before.GUID == after.GUID
	sameBalancing := before.Balance == after.Balance && before.HashType == after.HashType
	sameSettings := before.Mode == after.Mode && before.BodyDigest == after.BodyDigest &&
		sameKeywords(before.DefaultServer, after.DefaultServer)
	if !sameIdentity || !sameBalancing || !sameSettings {
		return false
	}

	// The comments or the servers must explain why the text changed. If neither differs, the change is in a setting that the
	// record does not describe.
	return before.CommentsDigest != after.CommentsDigest || !reflect.DeepEqual(before.Servers, after.Servers)
}

func sameKeywords(a, b []plan.Keyword) bool {
	return slices.EqualFunc(a, b, func(a, b plan.Keyword) bool { return a.Name == b.Name && slices.Equal(a.Args, b.Args) })
}

// diffServers adds the operations for the servers of one backend. Additions come first and
// deletions last, so that capacity does not drop in between.
func (d *differ) diffServers(before, after plan.Backend) bool {
	beforeByName := byName(before.Servers)
	afterByName := byName(after.Servers)
	hasDuplicateNames := len(beforeByName) != len(before.Servers) || len(afterByName) != len(after.Servers)
	if hasDuplicateNames || !sameOrder(before.Servers, after.Servers, beforeByName, afterByName) {
		return false
	}

	canAddAndDelete := hasDynamicServers(before) && hasDynamicServers(after)
	var adds, changes, deletes []Operation
	for _, s := range after.Servers {
		old, exists := beforeByName[s.Name]
		hasOwnSettings := len(s.Extra) > 0 || s.GUID != "" || s.Template != 0
		switch {
		case exists:
			ops, ok := changeServer(after, old, s)
			if !ok {
				return false
			}

			changes = append(changes, ops...)
		case !canAddAndDelete || hasOwnSettings || !hasLiteralAddress(s):
			return false
		default:
			adds = append(adds, Operation{
				Kind: OpServerAdd, Backend: after.Name, Server: s.Name,
				Address: s.Address, Port: s.Port, Weight: s.Weight, Disabled: s.Disabled,
			})
		}
	}

	for _, s := range before.Servers {
		if _, exists := afterByName[s.Name]; exists {
			continue
		}
		if !canAddAndDelete {
			return false
		}

		deletes = append(deletes, Operation{Kind: OpServerDelete, Backend: after.Name, Server: s.Name})
	}
	return d.add(adds...) && d.add(changes...) && d.add(deletes...)
}

// hasDynamicServers reports whether servers can be added to and deleted from a backend at runtime. Backend.Shape is
// not enough, because it is "structural" for every backend with a default-server line. That rule cannot be relaxed,
// because the shape is part of the stored format.
func hasDynamicServers(b plan.Backend) bool {
	if len(b.DefaultServer) == 0 {
		return b.Shape == plan.ShapeDynamic
	}
	keywords := b.DefaultServer
	b.DefaultServer = nil
	shape, _ := b.ComputeShape()
	return shape == plan.ShapeDynamic && plan.AreProtocolKeywords(plan.FormatKeywords(keywords))
}

func byName(servers []plan.Server) map[string]plan.Server {
	found := make(map[string]plan.Server, len(servers))
	for _, s := range servers {
		found[s.Name] = s
	}
	return found
}

// sameOrder reports whether the servers that are in both lists have the same relative order. The
// order matters for balancing algorithms such as first and hashing.
func sameOrder(before, after []plan.Server, beforeByName, afterByName map[string]plan.Server) bool {
	kept := func(servers []plan.Server, others map[string]plan.Server) (names []string) {
		for _, s := range servers {
			if _, ok := others[s.Name]; ok {
				names = append(names, s.Name)
			}
		}
		return names
	}
	return slices.Equal(kept(before, afterByName), kept(after, beforeByName))
}

// changeServer returns the operations that update an existing server, or false if it needs a
// reload.
func changeServer(backend plan.Backend, before, after plan.Server) ([]Operation, bool) {
	if before.GUID != after.GUID || before.Template != after.Template || !sameKeywords(before.Extra, after.Extra) {
		return nil, false
	}

	var ops []Operation
	if before.Address != after.Address || before.Port != after.Port {
		if !hasLiteralAddress(before) || !hasLiteralAddress(after) {
			return nil, false
		}

		ops = append(ops, Operation{
			Kind:    OpServerAddress,
			Backend: backend.Name,
			Server:  after.Name,
			Address: after.Address,
			Port:    after.Port,
		})
	}
	if !reflect.DeepEqual(before.Weight, after.Weight) {
		mayInheritWeight := after.Weight == nil && len(backend.DefaultServer) > 0
		if !plan.IsDynamicBalance(backend.Balance) || mayInheritWeight {
			return nil, false
		}

		weight := cmp.Or(after.Weight, new(int64(1))) // HAProxy's default weight
		ops = append(ops, Operation{Kind: OpServerWeight, Backend: backend.Name, Server: after.Name, Weight: weight})
	}
	if before.Disabled != after.Disabled {
		ops = append(ops, Operation{Kind: OpServerState, Backend: backend.Name, Server: after.Name, Disabled: after.Disabled})
	}
	if len(ops) == 0 {
		return nil, true
	}

	defaultsAreSafe := areRuntimeSafe(backend.DefaultServer) || plan.AreProtocolKeywords(plan.FormatKeywords(backend.DefaultServer))
	return ops, defaultsAreSafe && areRuntimeSafe(after.Extra)
}

// hasLiteralAddress reports whether a server has a literal IP address without a zone, and a valid port.
func hasLiteralAddress(s plan.Server) bool {
	address, err := netip.ParseAddr(s.Address)
	hasValidPort := s.Port > 0 && s.Port <= 65535
	return err == nil && address.Zone() == "" && hasValidPort
}

// runtimeSafeKeywords are the server keywords that do not prevent changing a server at runtime.
var runtimeSafeKeywords = []string{"check", "inter", "fastinter", "downinter", "fall", "rise", "maxconn", "maxqueue"}

var numberPattern = regexp.MustCompile(`^[0-9]+(us|ms|s|m|h|d)?$`)

func areRuntimeSafe(keywords []plan.Keyword) bool {
	for _, k := range keywords {
		for _, word := range append([]string{k.Name}, k.Args...) {
			if !IsRuntimeSafeKeyword(word) {
				return false
			}
		}
	}
	return true
}

// IsRuntimeSafeKeyword reports whether a keyword or numeric argument on a server line is
// compatible with runtime changes. Such a word neither depends on nor affects the server's
// address, weight or state. Health checks count as safe because they follow the address.
func IsRuntimeSafeKeyword(word string) bool {
	return slices.Contains(runtimeSafeKeywords, word) || numberPattern.MatchString(word)
}
