package check

import (
	"bytes"
	"fmt"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// placeholder starts the line of a server that only "haproxy -c" sees. Its address is reserved for documentation.
const placeholder = "    server holdfast-placeholder 192.0.2.1:80 "

// serverKind is everything on which HAProxy's verdict about a server of a streamed backend depends.
type serverKind struct {
	// defaults counts the preceding defaults sections, and so identifies an unnamed one.
	defaults                               int
	profile, mode, balance, body, settings string
}

// withPlaceholders returns the output with a server in one streamed backend of each serverKind. A streamed backend gets
// its servers from the agent, so it has none during a check, but HAProxy checks some settings only on a server.
//
// The server replaces the comment that names the Service port (an endpoints.Reference), so all lines keep their numbers:
//
//	before: # holdfast:service web/shop:http limit=3000 proto h2
//	after:  server holdfast-placeholder 192.0.2.1:80 proto h2
//
// It fails if such a comment is malformed. The argument is not modified.
func withPlaceholders(output *checkpoint.Output) (*checkpoint.Output, error) {
	references, err := endpoints.References(output.Configuration)
	if err != nil || len(references) == 0 {
		return output, err
	}

	filled := *output
	filled.Configuration = make([]byte, 0, len(output.Configuration))
	checked := map[serverKind]bool{}
	defaults := 0
	backend := ""
	for line := range bytes.Lines(output.Configuration) {
		switch words := syntax.Fields(string(line)); {
		case len(words) > 0 && words[0] == "defaults":
			defaults++
		case len(words) > 1 && words[0] == "backend":
			backend = words[1]
		case plan.IsServiceComment(line):
			b := output.Plan.Backends[backend]
			kind := serverKind{defaults, b.Profile, b.Mode, b.Balance, b.BodyDigest, references[backend].Settings}
			if !checked[kind] {
				checked[kind] = true
				line = fmt.Appendln(nil, placeholder+kind.settings)
			}
		}

		filled.Configuration = append(filled.Configuration, line...)
	}
	return &filled, nil
}
