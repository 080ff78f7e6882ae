package record

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Position identifies a record and, through its link, all earlier records of its chain.
type Position struct {
	Sequence int64
	Digest   string
}

// PositionOf returns the position of a record.
func PositionOf(r *views.ChangeRecord) Position {
	return Position{Sequence: r.Status.Link.Sequence, Digest: Digest(r.Status.Envelope.Payload)}
}

// Head holds the position of the newest record in each chain of a fleet.
type Head map[views.Chain]Position

// String returns the form that ParseHead reads.
func (h Head) String() string {
	var parts []string
	for _, chain := range Chains {
		if p, ok := h[chain]; ok {
			parts = append(parts, fmt.Sprintf("%s:%d:%s", chain, p.Sequence, p.Digest))
		}
	}
	return strings.Join(parts, ",")
}

var positionPattern = regexp.MustCompile("^(deployments|access|events):([1-9][0-9]{0,17}):([0-9a-f]{64})$")

// ParseHead decodes a head that is not empty.
func ParseHead(text string) (Head, error) {
	head := Head{}
	for part := range strings.SplitSeq(strings.TrimSpace(text), ",") {
		m := positionPattern.FindStringSubmatch(part)
		if m == nil || head[views.Chain(m[1])] != (Position{}) {
			return nil, fmt.Errorf("invalid head %q: expected CHAIN:SEQUENCE:DIGEST once per chain, separated by a comma", text)
		}
		sequence, _ := strconv.ParseInt(m[2], 10, 64) // the pattern has checked it
		head[views.Chain(m[1])] = Position{Sequence: sequence, Digest: m[3]}
	}
	return head, nil
}
