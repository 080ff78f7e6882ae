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

// withPlaceholders returns a copy of an output in which one streamed backend of each kind has a server, because HAProxy
// checks some settings only on a server. The server replaces the reference, so that all lines keep their numbers.
// It fails if a reference is malformed.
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
