package inherit

import (
	"bytes"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// This file parses just enough of a configuration for Validation, which decides whether "haproxy -c" can be skipped.
//
// The parser gives up on anything that it does not fully understand, because the two mistakes differ in cost. Giving
// up needlessly costs one run of HAProxy. Accepting too much lets an invalid output pass as valid, and reach the pods.

// layout is a configuration split into its backends and the remaining text.
type layout struct {
	// core is all text outside of backends, without blank lines and comments.
	core     []byte
	backends map[string]backendSection
}

// backendSection is the text of a backend and where it is. position is the number of bytes of
// layout.core that precede it, which determines the defaults section that applies.
type backendSection struct {
	position int
	text     []byte
}

var commentPrefix = []byte("#")

// newLayout splits text along the plan's sections. It fails if the sections do not cover the text
// in whole lines. It also fails on NUL bytes, which HAProxy rejects even in comments.
func newLayout(p *plan.Plan, text []byte) (*layout, bool) {
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, false
	}

	l := &layout{backends: make(map[string]backendSection, len(p.Backends))}
	for _, s := range p.Sections {
		if s.Length < 0 || s.Length > int64(len(text)) {
			return nil, false
		}

		piece := text[:s.Length]
		text = text[s.Length:]
		if len(piece) > 0 && piece[len(piece)-1] != '\n' {
			return nil, false
		}
		if s.Kind == plan.SectionBackend {
			if _, twice := l.backends[s.Name]; twice {
				return nil, false
			}

			l.backends[s.Name] = backendSection{position: len(l.core), text: piece}
			continue
		}

		for line := range bytes.Lines(piece) {
			if line = trim(line); len(line) > 0 && !bytes.HasPrefix(line, commentPrefix) {
				l.core = append(append(l.core, line...), '\n')
			}
		}
	}
	return l, len(text) == 0
}

// trim removes the whitespace that HAProxy ignores around a line.
func trim(line []byte) []byte { return bytes.Trim(line, " \t\n") }

// parsedBackend is a backend section parsed into settings and servers.
//
// For example, this section has the settings "from base\nmode http\n", and the server "a" with the keywords "check":
//
//	backend web from base
//	    mode http
//	    server a 192.0.2.1:80 weight 1 check
type parsedBackend struct {
	// settings is the text of the backend without its name and its server lines.
	settings string
	servers  []parsedServer
	// isReusable means that HAProxy's verdict depends neither on the backend's name nor on which servers it has, so it
	// carries over to another backend with the same settings. For example, "mode http" is reusable. "use-server a" is not,
	// because it needs the server a, and neither is a server with "id 1", because that value must be unique.
	isReusable bool
}

// parsedServer is a server line without its address and weight. parseServer validates those two itself, so they may
// differ from those that HAProxy has accepted.
type parsedServer struct{ name, keywords string }

// reusableKeywords start lines that neither refer to a server nor have to be unique. A line with any other keyword is
// treated as specific to its backend.
var reusableKeywords = []string{
	"acl", "balance", "compression", "cookie", "default-server", "description", "errorfile", "errorfiles", "errorloc",
	"errorloc302", "errorloc303", "fullconn", "hash-balance-factor", "hash-type", "http-after-response", "http-check",
	"http-request", "http-response", "http-reuse", "http-send-name-header", "log", "max-keep-alive-queue", "mode", "no",
	"option", "redirect", "retries", "retry-on", "stick", "stick-table", "tcp-check", "tcp-request", "tcp-response", "timeout",
}

// parseBackend parses a backend section. It requires the backend line, then the settings, then the
// servers, all of which must have literal IP addresses.
func parseBackend(name string, text []byte) (b parsedBackend, ok bool) {
	var settings strings.Builder
	b.isReusable = true
	sawHeader := false
	namesService := false
	for line := range bytes.Lines(text) {
		namesService = namesService || plan.IsServiceComment(line)
		line = trim(line)
		if len(line) == 0 || bytes.HasPrefix(line, commentPrefix) {
			continue
		}

		word, rest := cutWord(line)
		switch {
		case !sawHeader:
			found, rest := cutWord(rest)
			isExpectedHeader := string(word) == "backend" && string(found) == name
			if !isExpectedHeader || !isName(name) {
				return b, false
			}

			sawHeader = true
			settings.Write(rest)
			settings.WriteByte('\n')
		case string(word) == "server":
			server, ok := parseServer(rest)
			if !ok {
				return b, false
			}

			b.servers = append(b.servers, server)
			b.isReusable = b.isReusable && !hasUniqueKeyword(server.keywords)
		case len(b.servers) > 0: // a setting after a server
			return b, false
		default:
			b.isReusable = b.isReusable && slices.Contains(reusableKeywords, string(word)) && !mayNameServer(rest)
			settings.Write(line)
			settings.WriteByte('\n')
		}
	}

	if namesService {
		// The backend gets its servers from the agent, and HAProxy checks some settings only on a server. "haproxy -c"
		// therefore sees a placeholder server in place of the comment (see package check). Count that server here too, or
		// the backend could inherit the verdict of one that was checked without any. It needs no keywords, because they are
		// those of the default-server line, which is among the settings.
		b.servers = append(b.servers, parsedServer{name: plan.ServiceMarker})
	}

	b.settings = settings.String()
	return b, sawHeader
}

// mayNameServer reports whether a setting may have a sample fetch such as srv_is_up(a).
func mayNameServer(arguments []byte) bool { return bytes.Contains(arguments, []byte("srv_")) }

func parseServer(line []byte) (s parsedServer, ok bool) {
	name, line := cutWord(line)
	address, line := cutWord(line)
	endpoint, err := netip.ParseAddrPort(string(address))
	isPlainEndpoint := err == nil && endpoint.Port() != 0 && isPlainUnicast(endpoint.Addr())
	if !isPlainEndpoint || !isName(string(name)) {
		return s, false
	}
	if word, rest := cutWord(line); string(word) == "weight" {
		number, rest := cutWord(rest)
		if weight, err := strconv.ParseUint(string(number), 10, 16); err != nil || weight > plan.MaxWeight {
			return s, false
		}

		line = rest
	}
	return parsedServer{name: string(name), keywords: string(line)}, true
}

// hasUniqueKeyword reports whether the keywords include one whose value must be unique among
// servers.
func hasUniqueKeyword(keywords string) bool {
	return slices.ContainsFunc(strings.Fields(keywords), func(word string) bool {
		word = strings.Trim(word, `"'`)
		return word == "id" || word == "guid"
	})
}

// isPlainUnicast reports whether a is a unicast address without a zone. HAProxy treats other addresses, such as 0.0.0.0,
// specially, so its verdict about one server does not carry over to them.
func isPlainUnicast(a netip.Addr) bool {
	broadcast := netip.AddrFrom4([4]byte{255, 255, 255, 255})
	isUnicast := !a.IsUnspecified() && !a.IsMulticast() && a != broadcast
	return isUnicast && a.Zone() == ""
}

func cutWord(line []byte) (word, rest []byte) {
	if at := bytes.IndexAny(line, " \t"); at >= 0 {
		return line[:at], bytes.TrimLeft(line[at:], " \t")
	}
	return line, nil
}

// maxNameBytes limits backend and server names. It is far below HAProxy's own limit.
const maxNameBytes = 128

func isName(name string) bool {
	return name != "" && len(name) <= maxNameBytes && !strings.ContainsFunc(name, func(r rune) bool { return !syntax.IsNameRune(r) })
}
