package runtimeops

import (
	"maps"
	"reflect"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// DifferOnlyInServers reports whether two plans describe the same output, except for the names,
// literal addresses, ports, weights, states and order of the servers in their backends. Servers
// may be added or removed. It is symmetric, and true for equal plans. It ignores the content of OutcomesPath.
//
// Every other difference makes it false, including a changed host name, a server keyword that only
// one of the two backends has, and a server line that was not generated from a backend record.
func DifferOnlyInServers(a, b *plan.Plan) bool {
	if !a.HasCurrentSchema() || !b.HasCurrentSchema() {
		return false
	}

	sameSection := func(x, y plan.Section) bool {
		if x == y {
			return true
		}

		sameBackend := x.Kind == plan.SectionBackend && y.Kind == plan.SectionBackend && x.Name == y.Name
		// A backend section that does not match its record may have settings that the record lacks.
		matchRecords := x.TextDigest == a.Backends[x.Name].TextDigest && y.TextDigest == b.Backends[y.Name].TextDigest
		return sameBackend && matchRecords && x.TextDigest != y.TextDigest
	}
	sameFile := func(x, y plan.File) bool {
		switch {
		case x.Path != y.Path:
			return false
		case x == y, x.Path == plan.OutcomesPath:
			return true
		}
		// The configuration file may differ if it consists of the plan's sections, because sameSection compares those.
		return x.Path == plan.ConfigPath && sectionsCoverConfig(a, x) && sectionsCoverConfig(b, y)
	}
	sameMap := func(x, y plan.Map) bool {
		return x.Path == y.Path && x.Ordered == y.Ordered && slices.Equal(x.Entries, y.Entries)
	}
	sameLayout := slices.EqualFunc(a.Sections, b.Sections, sameSection) && slices.EqualFunc(a.Files, b.Files, sameFile)
	if !sameLayout || !maps.Equal(a.Profiles, b.Profiles) {
		return false
	}

	sameEntries := maps.EqualFunc(a.Maps, b.Maps, sameMap) && maps.EqualFunc(a.CRTLists, b.CRTLists, sameCRTList)
	return sameEntries && maps.EqualFunc(a.Backends, b.Backends, sameExceptForServers)
}

// sameExceptForServers is DifferOnlyInServers for two records of one backend.
func sameExceptForServers(a, b plan.Backend) bool {
	if a.TextDigest == b.TextDigest {
		return true
	}
	if a.CommentsDigest != b.CommentsDigest || !onlyServersDiffer(a, b) {
		return false
	}
	return hasCounterparts(a.Servers, b.Servers) && hasCounterparts(b.Servers, a.Servers)
}

// hasCounterparts reports whether, for each of servers, others contains a server with the same fixedSettings. If
// others has a server of the same name, only that server is considered. Otherwise a server without fixed settings
// needs no counterpart.
//
// For example, a third server with "check" may join two that have it, but the first server with "backup" has no counterpart.
func hasCounterparts(servers, others []plan.Server) bool {
	named := byName(others)
	for _, s := range servers {
		fixed := fixedSettings(s)
		matches := func(other plan.Server) bool { return reflect.DeepEqual(fixed, fixedSettings(other)) }
		if other, exists := named[s.Name]; exists {
			if !matches(other) {
				return false
			}

			continue
		}

		hasFixedSettings := !matches(plan.Server{})
		if hasFixedSettings && !slices.ContainsFunc(others, matches) {
			return false
		}
	}
	return true
}

// fixedSettings returns s without the fields that DifferOnlyInServers allows to differ.
func fixedSettings(s plan.Server) plan.Server {
	if hasLiteralAddress(s) {
		s.Address = ""
	}
	if len(s.Extra) == 0 {
		s.Extra = nil
	}

	s.Name = ""
	s.Port = 0
	s.Weight = nil
	s.Disabled = false
	return s
}
