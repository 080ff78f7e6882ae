package parse

import (
	"errors"
	"slices"
)

const enableAccessLog = "enable-access-log"

func parseAccessLog(r *responses, value string) error {
	isLogged, err := parseBool(value)
	if err != nil {
		r.skip(enableAccessLog, err)
	}
	r.isUnlogged = err == nil && !isLogged
	return nil
}

// addAccessLogOff applies "access_log off".
func (b *block) addAccessLogOff(string, []string) error {
	b.isUnlogged = true
	return nil
}

// completeAccessLog combines enable-access-log and the directive access_log into Traffic.Unlogged, and clears the mark of
// the locations that must be logged.
func (a *annotations) completeAccessLog(options *Options) {
	server := &a.snippets.server
	configuration := &a.snippets.configuration
	byDirective := server.isUnlogged || configuration.isUnlogged
	byLocation := slices.ContainsFunc(slices.Concat(server.locations, configuration.locations), func(r snippetRule) bool { return r.isUnlogged })

	switch {
	case !a.responses.isUnlogged && !byDirective && !byLocation:
		return
	case !a.responses.isUnlogged && options.Defaults.locksAny(enableAccessLog):
		a.overruled = append(a.overruled, "a snippet's access_log")
	case options.LacksResponseRules:
		a.responses.notApplied = append(a.responses.notApplied,
			errors.New("requests are logged because the fleet's template cannot leave them out; ask the operator to update it"))
	default:
		a.traffic.Unlogged = a.responses.isUnlogged || byDirective
		return
	}

	for _, b := range []*block{server, configuration} {
		for at := range b.locations {
			b.locations[at].isUnlogged = false
		}
	}
}

// hasUnloggedRoutes reports whether some requests of the object stay out of the access log.
func (d *Declaration) hasUnloggedRoutes() bool {
	return d.Unlogged || slices.ContainsFunc(d.Rules, func(r Rule) bool {
		return slices.ContainsFunc(r.Snippets, func(c Draft) bool { return c.Traffic.Unlogged })
	})
}
