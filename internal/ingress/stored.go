package ingress

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
)

const (
	// MaxStoredProblems bounds the problems of one Ingress.
	MaxStoredProblems = 10
	// maxProblemBytes is divided among the namespaces with problems. Once a namespace has used its part, each of its Ingresses
	// stores only one reason. The rest of a line is part of the Ingress's parse.Cost.
	maxProblemBytes = 384 << 10
	// maxStoredIngresses exceeds the capacity of a fleet.
	maxStoredIngresses = 20_000
	// maxObjects bounds the memory for hosts, paths and problems, whose encoding can be as short as "{}".
	maxObjects = 500_000
)

// storedHeader is the first line of the file plan.OutcomesPath.
type storedHeader struct {
	StoredTemplate
	// Hosts has the sorted hosts of each namespace. It is nil if the release that wrote the file recorded no owners.
	Hosts map[string][]string
}

// StoredTemplate describes the template in the first line of the file plan.OutcomesPath.
type StoredTemplate struct {
	Classes []string
	// Modified means that the rules are not those of the shipped library. Extended means that there are further snippets.
	Modified, Extended bool `json:",omitempty"`
}

// StoredIngress is any other line of that file. It has no annotation's value, and no name from another namespace.
type StoredIngress struct {
	// Digest is the parse.Digest of the served revision. It is empty if the Ingress only closes paths.
	Namespace, Name, UID, Digest string    `json:"-"`
	Created                      time.Time `json:"-"`
	// Differs means that a field does not work as declared. Closed means that no path reaches its Service.
	Differs, Closed bool `json:",omitempty"`
	// Unserved are the declared paths that have no row of this Ingress. An expression is reduced to its literal start.
	Unserved []model.Key `json:",omitempty"`
	// Problems has the worst first. Omitted counts the others.
	Problems []StoredProblem `json:",omitempty"`
	Omitted  int32           `json:",omitempty"`
}

// StoredProblem is the part of a model.Problem that every reader of the namespace may see.
type StoredProblem struct {
	Reason, Field, Message, Fix string `json:",omitempty"`
}

// EncodeOutcomes returns the file plan.OutcomesPath. docs/design/stored-format.md describes it.
func EncodeOutcomes(r *Result, template StoredTemplate) []byte {
	details := r.storedProblems()
	detailsOf := func(o model.Object) *StoredIngress {
		details[o] = cmp.Or(details[o], &StoredIngress{})
		return details[o]
	}
	for _, o := range r.Fleet.Outcomes {
		if o.State != model.Served {
			detailsOf(o.From.Object).Differs = true
			detailsOf(o.From.Object).Closed = true
		}
	}
	for _, o := range r.Fleet.Outcomes {
		isRoute := strings.Contains(o.From.Field, ".paths[") || o.From.Field == "spec.defaultBackend"
		reachesService := isRoute && o.State <= model.Differs
		if d := details[o.From.Object]; d != nil && reachesService {
			d.Closed = false
		}
	}
	owners := make(map[model.Key]*model.Route, len(r.rendered))
	hasRows := make(map[model.Object]bool, len(r.rendered))
	hasSplit := map[model.Origin]bool{}
	for route := range r.Fleet.Routes {
		for _, split := range route.Action.Splits {
			hasSplit[split.From] = split.Selector != nil
		}
		hasRows[route.From.Object] = true
		if d := details[route.From.Object]; d != nil && route.Action.Kind == model.Redirect && route.Action.Location != nil {
			d.Closed = false // a redirect needs no declared path
		}
		if !route.Path.Shadow {
			owners[route.Key()] = route
		}
	}

	out, _ := json.Marshal(storedHeader{StoredTemplate: template, Hosts: hostsByNamespace(r.Owners)}) // these types always encode
	out = append(slices.Grow(out, 100*len(r.rendered)), '\n')
	for _, i := range r.rendered {
		for c := range i.Claims {
			winner := owners[c.Key()]
			hasRow := winner != nil && winner.From.Object == i.Object
			isValid := c.Host != "" && c.Path.Kind != ""
			if isValid && !hasRow && !hasSplit[c.From] {
				d := detailsOf(i.Object)
				d.Unserved = append(d.Unserved, model.Key{Host: c.Host, Kind: c.Path.Kind, Value: c.Path.Value})
			}
		}
		out = appendLine(out, i, i.Digest, details[i.Object])
	}
	for _, i := range r.objects.Ingresses {
		if !i.Served && hasRows[i.Object] {
			out = appendLine(out, i.Ingress, "", &StoredIngress{Closed: true})
		}
	}
	return out
}

func appendLine(out []byte, i *parse.Ingress, digest string, details *StoredIngress) []byte {
	for _, field := range []string{i.Namespace, i.Name, string(i.Source.UID), digest} {
		out = append(append(out, field...), ' ')
	}
	out = strconv.AppendInt(out, max(0, i.Source.CreationTimestamp.Unix()), 10)
	if details != nil {
		text, _ := json.Marshal(details) // these types always encode
		out = append(append(out, ' '), text...)
	}
	return append(out, '\n')
}

func (r *Result) storedProblems() map[model.Object]*StoredIngress {
	spent := map[string]int{}
	for _, p := range r.Problems {
		spent[p.Namespace] = 0
	}
	details := map[model.Object]*StoredIngress{}
	for _, p := range slices.SortedStableFunc(slices.Values(r.Problems), func(a, b model.Problem) int { return cmp.Compare(b.Effect, a.Effect) }) {
		d := cmp.Or(details[p.Object], &StoredIngress{})
		details[p.Object] = d
		switch total := spent[p.Namespace] + len(p.Field) + len(p.Message) + len(p.Fix); {
		case len(d.Problems) < MaxStoredProblems && total <= maxProblemBytes/len(spent):
			spent[p.Namespace] = total
			p = p.ForTenant()
			d.Problems = append(d.Problems, StoredProblem{string(p.Reason), p.Field, p.Message, p.Fix})
		case len(d.Problems) == 0:
			d.Problems = []StoredProblem{{Reason: string(p.Reason)}}
		default:
			d.Omitted++
		}
	}
	return details
}

// DecodeOutcomes reads a result of EncodeOutcomes. The result shares memory with text, and its strings are not validated.
func DecodeOutcomes(text string) (template StoredTemplate, all []StoredIngress, _ error) {
	header, rest, _ := strings.Cut(text, "\n")
	items := countSeparators(header)
	if strings.Count(rest, "\n") > maxStoredIngresses || items > maxObjects || json.Unmarshal([]byte(header), &template) != nil {
		return template, nil, errors.New("the outcomes are malformed or too large")
	}
	for line := range strings.Lines(rest) {
		var i StoredIngress
		fields := append(strings.SplitN(strings.TrimSuffix(line, "\n"), " ", 6), "{}")
		if len(fields) >= 6 {
			items += countSeparators(fields[5])
		}
		if len(fields) < 6 || items > maxObjects || json.Unmarshal([]byte(fields[5]), &i) != nil {
			return template, nil, fmt.Errorf("line %d of the outcomes is malformed or too large", len(all)+2)
		}
		created, _ := strconv.ParseUint(fields[4], 10, 36) // a malformed time precedes every namespace
		i.Namespace = fields[0]
		i.Name = fields[1]
		i.UID = fields[2]
		i.Digest = fields[3]
		i.Created = time.Unix(int64(created), 0).UTC()
		all = append(all, i)
	}
	return template, all, nil
}

// countSeparators counts the commas of a JSON text. It skips strings, whose content tenants choose.
func countSeparators(text string) (count int) {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == ',' && !quoted:
			count++
		}
	}
	return count
}
