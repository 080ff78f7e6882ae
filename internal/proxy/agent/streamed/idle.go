package streamed

import (
	"bytes"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
)

// IdleKeywords follow the other keywords of each server. They make HAProxy close an idle connection within about a
// second. Otherwise the pod could close it just as a request is sent, as gunicorn does after two seconds, and that
// request would be lost.
//
// The servers that the output itself lists need them too. HAProxy has one timer for all servers, so one idle connection
// with the default delay of five seconds postpones the closing of all others.
//
// They are no part of the output, because agents of release 0.2.0 refuse a reference with this keyword.
const IdleKeywords = " " + purgeKeyword + " 200ms"

const purgeKeyword = "pool-purge-delay"

// withIdleKeywords appends IdleKeywords to the servers that a configuration lists, unless they have their own delay.
func withIdleKeywords(config []byte) []byte {
	var result bytes.Buffer
	result.Grow(len(config))
	needsKeywords := false // whether the servers of the current section do
	for line := range strings.Lines(string(config)) {
		switch keyword := syntax.Keyword(line); {
		case syntax.StartsSection(keyword):
			needsKeywords = keyword == "backend" || keyword == "listen"
		case keyword == "default-server" && setsPurgeDelay(line):
			needsKeywords = false
		case keyword == "server" && needsKeywords && !setsPurgeDelay(line):
			line = appendIdleKeywords(line)
		}

		result.WriteString(line)
	}
	return result.Bytes()
}

func setsPurgeDelay(line string) bool { return slices.Contains(syntax.Fields(line), purgeKeyword) }

// appendIdleKeywords inserts IdleKeywords before a line's comment. It leaves the line alone if its # may be quoted.
func appendIdleKeywords(line string) string {
	settings, _, hasComment := strings.Cut(line, "#")
	if hasComment && strings.ContainsAny(settings, `"'\`) {
		return line
	}

	settings = strings.TrimRight(settings, " \t\r\n")
	return settings + IdleKeywords + line[len(settings):]
}
