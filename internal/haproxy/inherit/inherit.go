package inherit

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Validation reports whether HAProxy is certain to accept the next output, given that it
// accepted an earlier one. False only means that the next output must be validated with HAProxy.
//
// The outputs may differ only in:
//   - Servers with literal IP addresses. They may be added or removed, or change their address,
//     port, weight or state. Their other keywords must already occur in an accepted backend with
//     the same settings.
//   - Whole backends. A new backend must have the same settings and the same preceding defaults as
//     an accepted one.
//   - Entries of maps that are only looked up as text. HAProxy does not parse those.
//   - The content of OutcomesPath.
//   - Blank lines and comments. A comment that names a Service port counts as a server.
//
// Nothing else in the configuration, such as default_backend, may refer to an added or removed
// backend or to the changed servers. All other files must be identical, because HAProxy parses
// certificates, crt-lists and the remaining maps.
//
// acceptedText and nextText are the configurations that the plans describe. The function compares
// this text instead of the backend records, because the text is what HAProxy reads. See
// package runtimeops for the separate question of whether a change needs a reload.
func Validation(accepted *plan.Plan, acceptedText []byte, next *plan.Plan, nextText []byte) bool {
	if !accepted.HasCurrentSchema() || !next.HasCurrentSchema() || !inheritsFiles(accepted.Files, next.Files, nextText) {
		return false
	}

	before, ok := newLayout(accepted, acceptedText)
	if !ok {
		return false
	}
	after, ok := newLayout(next, nextText)
	return ok && bytes.Equal(before.core, after.core) && inheritsBackends(before, after)
}

// inheritsFiles reports whether the auxiliary files are identical, except for maps that are only
// looked up as text. It relies on equal sets of files being listed in the same order.
func inheritsFiles(accepted, next []plan.File, config []byte) bool {
	text := sync.OnceValue(func() string { return string(config) })
	return slices.EqualFunc(accepted, next, func(before, after plan.File) bool {
		sameRecord := before.Digest == after.Digest && before.Seal == after.Seal && before.Size == after.Size
		identifiesContent := after.Digest != "" || after.Seal != ""
		switch {
		case before.Path != after.Path || before.Kind != after.Kind:
			return false
		case after.Kind == plan.FileConfig, after.Path == plan.OutcomesPath:
			return true
		case sameRecord && identifiesContent:
			return true
		}
		return after.Kind == plan.FileMap && isTextMap(text(), after.Path)
	})
}

// textConverters are the HAProxy map converters that treat both keys and values as text. The
// others parse keys or values and can reject a file.
var textConverters = []string{"map", "map_str", "map_beg", "map_sub", "map_dir", "map_dom", "map_end"}

// isTextMap reports whether the configuration uses a map file, and only with textConverters.
func isTextMap(text, file string) bool { return syntax.UsesMapOnlyWith(text, file, textConverters) }

// inheritsBackends compares the backends of two configurations whose remaining text is equal.
//
// A backend's position decides which defaults section applies to it. A backend is reusable if its settings are valid with
// any name and any servers. The result is true if after needs no validation:
//
//  1. Skip each backend that keeps its position, its settings and its servers (see sameServer).
//  2. Every other backend must be reusable, and have only settings and server keywords that occur together in before.
//  3. Nothing may refer to what changed in those backends, or to a removed backend.
func inheritsBackends(before, after *layout) bool {
	accepted := acceptedBackends{
		layout:   before,
		unparsed: slices.Collect(maps.Keys(before.backends)),
		keywords: map[settingsKey]map[string]bool{},
	}
	changed := changedBackends{}
	for name, b := range after.backends {
		old, existed := before.backends[name]
		samePosition := existed && old.position == b.position
		if samePosition && bytes.Equal(old.text, b.text) {
			continue
		}

		next, ok := parseBackend(name, b.text)
		if !ok {
			return false
		}

		extent := wholeBackend
		if samePosition {
			if previous, parsed := parseBackend(name, old.text); parsed && previous.settings == next.settings {
				if slices.EqualFunc(previous.servers, next.servers, sameServer) {
					continue
				}

				extent = onlyServers
			}
		}
		if !next.isReusable || !accepted.covers(b.position, next) {
			return false
		}

		changed[name] = extent
	}

	for name := range before.backends {
		if _, exists := after.backends[name]; !exists {
			changed[name] = wholeBackend
		}
	}
	return len(changed) == 0 || !changed.referencedBy(after)
}

// sameServer reports whether two servers differ at most in address, port, weight and state.
func sameServer(before, after parsedServer) bool {
	return before.name == after.name && isAccepted(after.keywords, func(keywords string) bool { return keywords == before.keywords })
}

// disabled is the keyword that sets a server's state. It is only recognized as the last keyword.
const disabled = "disabled"

// isAccepted reports whether server keywords are valid, given those that HAProxy has accepted. Appending "disabled" to
// accepted keywords is safe. Removing it is safe only if it was the only word: in "cookie disabled" it is an argument,
// and "cookie" alone is invalid.
func isAccepted(keywords string, accepted func(string) bool) bool {
	if keywords == "" && accepted(disabled) {
		return true
	}
	withoutDisabled := strings.TrimPrefix(strings.TrimSuffix(" "+keywords, " "+disabled), " ")
	return accepted(keywords) || accepted(withoutDisabled)
}

// acceptedBackends indexes the accepted backends by their settings and records the server keywords
// seen with each. Backends are parsed lazily.
type acceptedBackends struct {
	layout   *layout
	unparsed []string
	keywords map[settingsKey]map[string]bool
}

type settingsKey struct {
	position int
	settings string
}

// covers reports whether HAProxy accepted a backend with the same settings at the same position,
// and the keywords of each of b's servers in such a backend. Server names must be unique.
func (a *acceptedBackends) covers(position int, b parsedBackend) bool {
	names := make(map[string]bool, len(b.servers))
	for _, s := range b.servers {
		names[s.name] = true
	}

	if len(names) < len(b.servers) {
		return false
	}

	key := settingsKey{position: position, settings: b.settings}
	for !a.hasSeen(key, b.servers) {
		if len(a.unparsed) == 0 {
			return false
		}

		a.parse(a.unparsed[0])
		a.unparsed = a.unparsed[1:]
	}
	return true
}

// hasSeen reports whether the backends that were parsed so far have these settings, and the keywords of all servers.
func (a *acceptedBackends) hasSeen(key settingsKey, servers []parsedServer) bool {
	seen, ok := a.keywords[key]
	if !ok {
		return false
	}
	for _, s := range servers {
		if !isAccepted(s.keywords, func(keywords string) bool { return seen[keywords] }) {
			return false
		}
	}
	return true
}

func (a *acceptedBackends) parse(name string) {
	p := a.layout.backends[name]
	b, ok := parseBackend(name, p.text)
	if !ok || !b.isReusable {
		return
	}

	key := settingsKey{position: p.position, settings: b.settings}
	if a.keywords[key] == nil {
		a.keywords[key] = map[string]bool{}
	}

	for _, s := range b.servers {
		a.keywords[key][s.keywords] = true
	}
}

// changedBackends says, by name, how much of each changed backend differs.
type changedBackends map[string]changeExtent

type changeExtent int

const (
	// onlyServers means that the backend keeps its position and its settings.
	onlyServers changeExtent = iota + 1
	// wholeBackend means that the backend was added, removed or moved, or has different settings.
	wholeBackend
)

// referencedBy reports whether the configuration may refer to a changed backend ("default_backend
// web", "table web") or to one of its servers ("srv_is_up(web/a)"). If only the servers of a
// backend changed, references to the backend itself are harmless.
func (c changedBackends) referencedBy(l *layout) bool {
	if usesTrack(l.core) || c.foundIn(l.core) {
		return true
	}

	seen := map[string]bool{} // most backends have the same settings
	for _, b := range l.backends {
		if usesTrack(b.text) {
			return true
		}

		_, settings, _ := bytes.Cut(b.text, []byte("\n"))
		for line := range bytes.Lines(settings) {
			line = trim(line)
			if word, _ := cutWord(line); string(word) == "server" {
				break
			}
			if seen[string(line)] || bytes.HasPrefix(line, commentPrefix) {
				continue
			}

			seen[string(line)] = true
			if c.foundIn(line) {
				return true
			}
		}
	}
	return false
}

// foundIn reports whether text contains a reference to a changed backend or its servers.
func (c changedBackends) foundIn(text []byte) bool {
	for len(text) > 0 {
		end := bytes.IndexFunc(text, func(r rune) bool { return !syntax.IsNameRune(r) })
		if end < 0 {
			end = len(text)
		}

		extent := c[string(text[:end])]
		namesServer := end < len(text) && text[end] == '/' // as in srv_is_up(backend/server)
		if extent == wholeBackend || (extent == onlyServers && namesServer) {
			return true
		}

		text = text[min(end+1, len(text)):]
	}
	return false
}

// usesTrack reports whether text may use the track keyword. A tracked server must exist and have
// health checks enabled, so referencedBy treats any use of the keyword as a reference.
func usesTrack(text []byte) bool {
	const keyword = "track"
	const delimiters = " \t\"'"
	for {
		at := bytes.Index(text, []byte(keyword))
		if at < 0 {
			return false
		}

		end := at + len(keyword)
		startsWord := at > 0 && strings.IndexByte(delimiters, text[at-1]) >= 0
		endsWord := end < len(text) && strings.IndexByte(delimiters, text[end]) >= 0
		if startsWord && endsWord {
			return true
		}

		text = text[end:]
	}
}
